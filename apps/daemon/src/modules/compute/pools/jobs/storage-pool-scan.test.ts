// Tests the directory scan job on a temporary directory.

import { execFileSync } from 'node:child_process';
import { chmod, mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { JobRun } from '../../../jobs/job-kind';
import { inventoryPath, storagePoolScanKind } from './storage-pool-scan';
import { toSortKey } from './storage-pool-scan-walk';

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
const run = (overrides: Partial<JobRun> = {}): JobRun => ({
  ...{
    id: 'job1',
    fence: '41',
    attempt: 1,
    signal: new AbortController().signal,
    progress: () => undefined,
    log: () => undefined,
  },
  ...overrides,
});
const scan = async (overrides: Partial<JobRun> = {}): Promise<Result> =>
  (await storagePoolScanKind({ pools: [pool], directory: scans, clock: systemClock }).run(
    { pool },
    run(overrides),
  )) as unknown as Result;
const inventory = async () =>
  (await readFile(inventoryPath(scans, pool), 'utf8'))
    .trimEnd()
    .split('\n')
    .slice(1)
    .map((line) => JSON.parse(line) as { p: string; s: number; h: string });

describe('the directory scan job', () => {
  it('records the size and SHA-256 of each file, in walk order', async () => {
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
    expect(lines.map(({ p }) => toSortKey(p)).sort()).toEqual(lines.map(({ p }) => toSortKey(p)));
  });

  it('hashes only new and modified files, and reports added, changed and removed ones', async () => {
    for (let index = 0; index < 30; index += 1) await put(`d${index % 3}/f${index}`, `text ${index}`);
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

  it('accepts any Unicode file name, and reports an invalid UTF-8 name as unreadable', async () => {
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

  it('does not follow symbolic links or block on pipes', async () => {
    await put('a', '1');
    await symlink('/etc', join(pool, 'etc'));
    await symlink(join(pool, 'a'), join(pool, 'link'));
    await symlink(pool, join(pool, 'loop'));
    execFileSync('/usr/bin/mkfifo', [join(pool, 'pipe')]);
    expect(await scan()).toMatchObject({ files: 1, directories: 0, others: 4, unreadable: 0 });
  });

  it('detects paths that change between file, directory and symbolic link', async () => {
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

  it('keeps the previous entries of unreadable files and directories', async () => {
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
    // Root can read every file, so the scan runs as the user "nobody".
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

  it('continues when files and directories are deleted during the scan', async () => {
    for (let index = 0; index < 400; index += 1) await put(`d${String(index % 20).padStart(2, '0')}/f${index}`, 'x');
    let progressCount = 0;
    // Deletes directories that the walk has not reached yet, on the second progress report.
    const deleteDirectories = (): void => {
      progressCount += 1;
      if (progressCount === 2) execFileSync('rm', ['-r', join(pool, 'd15'), join(pool, 'd19'), join(pool, 'd16')]);
    };
    const result = await scan({ progress: deleteDirectories });
    expect([progressCount >= 2, result.files]).toEqual([true, 340]);
    expect(result.files).toBe((await inventory()).length);
  });

  it('keeps the previous inventory and leaves no temporary file when it is canceled', async () => {
    for (let index = 0; index < 50; index += 1) await put(`f${index}`, 'x');
    await scan();
    const before = await readFile(inventoryPath(scans, pool), 'utf8');
    await put('g', 'y');
    const controller = new AbortController();
    const canceledScan = scan({ signal: controller.signal, progress: () => controller.abort(new Error('cancelled')) });
    await expect(canceledScan).rejects.toThrow('cancelled');
    expect(await readFile(inventoryPath(scans, pool), 'utf8')).toBe(before);
    expect(await readdir(scans)).toHaveLength(1);
    expect(await scan()).toMatchObject({ added: 1 });
  });

  it('deletes the temporary file of a killed scan, and rehashes the files after a corrupt line', async () => {
    for (let index = 0; index < 10; index += 1) await put(`f${index}`, 'x');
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

  it('limits the paths in the result so that it stays below 64 KiB', async () => {
    const long = 'n'.repeat(200);
    for (let index = 0; index < 150; index += 1) await put(`${long}/${index}`, '');
    const result = await scan();
    expect([result.added, result.first.added.length < 100]).toEqual([150, true]);
    expect(JSON.stringify(result).length).toBeLessThan(64 * 1024);
  });

  it('rejects a directory that the replica does not allow, and fails for a missing one', async () => {
    const kind = storagePoolScanKind({ pools: [pool], directory: scans, clock: systemClock });
    await expect(kind.run({ pool: '/etc' }, run())).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(kind.run({ pool: `${pool}/..` }, run())).rejects.toMatchObject({ code: 'FORBIDDEN' });
    expect(kind.problem({ pool: 'relative' })).not.toBeNull();
    await rename(pool, `${pool}-away`);
    await expect(kind.run({ pool }, run())).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
