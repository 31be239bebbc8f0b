import { execFileSync } from 'node:child_process';
import { chmod, mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { JobRun } from '../../../jobs/job-kind';
import { inventoryPath, storagePoolScanKind } from './storage-pool-scan';
import { orderOf } from './storage-pool-scan-walk';

type Result = Record<
  | 'files'
  | 'bytes'
  | 'directories'
  | 'hashedFiles'
  | 'added'
  | 'changed'
  | 'removed'
  | 'unreadable'
  | 'vanished'
  | 'others',
  number
> & {
  readonly isFirst: boolean;
  readonly first: Record<'added' | 'changed' | 'removed' | 'unreadable', readonly string[]>;
};

let base: string;
let pool: string;
let scans: string;
beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'quorate-scan-'));
  pool = join(base, 'pool');
  scans = join(base, 'data', 'scans');
  await mkdir(pool);
});
afterEach(() => rm(base, { recursive: true, force: true }));

const put = async (path: string, text: string): Promise<void> => {
  await mkdir(dirname(join(pool, path)), { recursive: true });
  await writeFile(join(pool, path), text);
};
const run = (part: Partial<JobRun> = {}): JobRun => ({
  ...{
    id: 'job1',
    fence: '41',
    attempt: 1,
    signal: new AbortController().signal,
    progress: () => undefined,
    log: () => undefined,
  },
  ...part,
});
const scan = async (part: Partial<JobRun> = {}): Promise<Result> =>
  (await storagePoolScanKind({ pools: [pool], directory: scans, clock: systemClock }).run(
    { pool },
    run(part),
  )) as unknown as Result;
const inventory = async () =>
  (await readFile(inventoryPath(scans, pool), 'utf8'))
    .trimEnd()
    .split('\n')
    .slice(1)
    .map((line) => JSON.parse(line) as { p: string; s: number; h: string });

describe('a scan', () => {
  it('takes stock: files with size and SHA-256, in the order of the walk', async () => {
    await put('b/2', 'two');
    await put('b-1', 'x');
    await put('a', '');
    expect(await scan()).toMatchObject({
      isFirst: true,
      files: 3,
      bytes: 4,
      directories: 1,
      hashedFiles: 3,
      added: 3,
      changed: 0,
      removed: 0,
    });
    const lines = await inventory();
    expect(lines.map(({ p }) => p)).toEqual(['a', 'b/2', 'b-1']);
    expect(lines[1]).toMatchObject({ s: 3, h: '3fc4ccfe745870e2c0d99f71f30ff0656c8dedd41cc1d7d3d376b0dbe685e2f3' });
    expect(lines.map(({ p }) => orderOf(p)).sort()).toEqual(lines.map(({ p }) => orderOf(p)));
  });

  it('again reads nothing; then what was added, changed and removed, and no more', async () => {
    for (let at = 0; at < 30; at += 1) await put(`d${at % 3}/f${at}`, `text ${at}`);
    await scan();
    expect(await scan()).toMatchObject({ isFirst: false, files: 30, hashedFiles: 0, added: 0, changed: 0, removed: 0 });
    await put('d1/new', 'new');
    await put('d0/f3', 'longer than before');
    await rm(join(pool, 'd2'), { recursive: true });
    await utimes(join(pool, 'd1/f1'), 1, 1);
    const third = await scan();
    expect(third).toMatchObject({
      files: 21,
      hashedFiles: 3,
      added: 1,
      changed: 1,
      removed: 10,
      first: { added: ['d1/new'], changed: ['d0/f3'] },
    });
    expect(third.first.removed.every((path) => path.startsWith('d2/'))).toBe(true);
    expect(await scan()).toMatchObject({ files: 21, hashedFiles: 0, removed: 0 });
  });

  it('takes names of every alphabet, and tells of one that is no text', async () => {
    const names = [
      'Ünïcødé',
      'файл',
      '日本語/ファイル',
      'emoji 🦆',
      'new\nline',
      '"quoted"',
      'a\u0301 composed',
      '\u00e1 composed',
    ];
    for (const name of names) await put(name, name);
    await writeFile(Buffer.concat([Buffer.from(`${pool}/bad-`), Buffer.from([0xff, 0xfe])]), 'x');
    const first = await scan();
    expect(first).toMatchObject({ files: names.length, added: names.length, unreadable: 1 });
    expect([...first.first.added].sort()).toEqual([...names].sort());
    expect(await scan()).toMatchObject({ files: names.length, hashedFiles: 0, added: 0, removed: 0 });
  });

  it('follows no link and waits for no pipe', async () => {
    await put('a', '1');
    await symlink('/etc', join(pool, 'etc'));
    await symlink(join(pool, 'a'), join(pool, 'link'));
    await symlink(pool, join(pool, 'loop'));
    execFileSync('/usr/bin/mkfifo', [join(pool, 'pipe')]);
    expect(await scan()).toMatchObject({ files: 1, directories: 0, others: 4, unreadable: 0 });
  });

  it('sees a file become a directory, a directory a file, and a file a link', async () => {
    await put('x', '1');
    await put('y/z', '2');
    await put('w', '3');
    await scan();
    for (const name of ['x', 'y', 'w']) await rm(join(pool, name), { recursive: true });
    await put('x/z', '1');
    await put('y', '2');
    await symlink('/etc/hostname', join(pool, 'w'));
    const { first } = await scan();
    expect(first).toMatchObject({ added: ['x/z', 'y'], removed: ['w', 'x', 'y/z'] });
  });

  it('keeps what it knows of what it may not read', async () => {
    await put('open', '1');
    await put('shut', '2');
    await put('dark/a', '3');
    await put('dark/b/c', '4');
    await scan();
    await put('shut', '2 and more');
    await chmod(join(pool, 'shut'), 0);
    await chmod(join(pool, 'dark'), 0);
    await chmod(base, 0o755);
    await chmod(join(base, 'data'), 0o777);
    await chmod(scans, 0o777);
    await chmod(inventoryPath(scans, pool), 0o666);
    const logged: string[] = [];
    const before = process.geteuid?.() ?? 0;
    // Root may read everything; nobody may not.
    if (before === 0) process.seteuid?.(65_534);
    try {
      expect(await scan({ log: (text) => logged.push(text) })).toMatchObject({
        files: 4,
        unreadable: 2,
        removed: 0,
        added: 0,
        changed: 0,
        first: { unreadable: ['dark', 'shut'] },
      });
    } finally {
      if (before === 0) process.seteuid?.(before);
    }
    expect(logged.slice(0, 2)).toEqual(['dark: EACCES', 'shut: EACCES']);
    await chmod(join(pool, 'shut'), 0o600);
    await chmod(join(pool, 'dark'), 0o700);
    expect(await scan()).toMatchObject({ files: 4, changed: 1, removed: 0, added: 0 });
  });

  it('goes on when files and directories vanish under it', async () => {
    for (let at = 0; at < 400; at += 1) await put(`d${String(at % 20).padStart(2, '0')}/f${at}`, 'x');
    let told = 0;
    // In the middle of the walk, by what it tells: half of what is still to come goes.
    const removing = (): void => {
      told += 1;
      if (told === 2) execFileSync('rm', ['-r', join(pool, 'd15'), join(pool, 'd19'), join(pool, 'd16')]);
    };
    const result = await scan({ progress: removing });
    expect([told >= 2, result.files]).toEqual([true, 340]);
    expect(result.files).toBe((await inventory()).length);
  });

  it('that is ended leaves the inventory before it, and no other file', async () => {
    for (let at = 0; at < 50; at += 1) await put(`f${at}`, 'x');
    await scan();
    const before = await readFile(inventoryPath(scans, pool), 'utf8');
    await put('g', 'y');
    const ended = new AbortController();
    const ending = scan({ signal: ended.signal, progress: () => ended.abort(new Error('cancelled')) });
    await expect(ending).rejects.toThrow('cancelled');
    expect(await readFile(inventoryPath(scans, pool), 'utf8')).toBe(before);
    expect(await readdir(scans)).toHaveLength(1);
    expect(await scan()).toMatchObject({ added: 1 });
  });

  it('clears away what a killed one left, and begins anew behind a damage', async () => {
    for (let at = 0; at < 10; at += 1) await put(`f${at}`, 'x');
    await scan();
    const path = inventoryPath(scans, pool);
    const lines = (await readFile(path, 'utf8')).split('\n');
    await writeFile(path, [...lines.slice(0, 4), 'garbage', ...lines.slice(5)].join('\n'));
    await writeFile(join(scans, `.${path.split('/').at(-1)}.job0-1.tmp`), 'half');
    const logged: string[] = [];
    expect(await scan({ log: (text) => logged.push(text) })).toMatchObject({
      files: 10,
      hashedFiles: 7,
      added: 7,
      removed: 0,
    });
    expect(logged[0]).toContain('corrupt');
    expect(await readdir(scans)).toHaveLength(1);
    expect(await scan()).toMatchObject({ hashedFiles: 0 });
  });

  it('shows the first paths only, however long they are', async () => {
    const long = 'n'.repeat(200);
    for (let at = 0; at < 150; at += 1) await put(`${long}/${at}`, '');
    const result = await scan();
    expect([result.added, result.first.added.length < 100]).toEqual([150, true]);
    expect(JSON.stringify(result).length).toBeLessThan(64 * 1024);
  });

  it('is refused where the replica does not allow it, and fails where nothing is', async () => {
    const kind = storagePoolScanKind({ pools: [pool], directory: scans, clock: systemClock });
    await expect(kind.run({ pool: '/etc' }, run())).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(kind.run({ pool: `${pool}/..` }, run())).rejects.toMatchObject({ code: 'FORBIDDEN' });
    expect(kind.problem({ pool: 'relative' })).not.toBeNull();
    await rename(pool, `${pool}-away`);
    await expect(kind.run({ pool }, run())).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
