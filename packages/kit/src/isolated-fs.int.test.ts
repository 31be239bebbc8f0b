import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it, onTestFinished } from 'vitest';
import { writeFileAtomic } from './atomic-file';
import { exec } from './exec';
import { abortOnHang, findFileHelper, isolateDirectory } from './isolated-directories';
import { createReadStream, mkdir, open, readdir, readFile, stat, watch, writeFile } from './isolated-fs';
import { canHangMounts, createHangingMount } from './testing/hanging-mount';

const POLL = { timeout: 20_000 };
const HUNG = { code: 'POOL_UNUSABLE', message: 'did not respond within 2 s' };

/** `dir` is an isolated directory, which is reached through a symbolic link to the mount. */
const setUp = async (timeoutSeconds = 15) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-isolated-'));
  const mount = await createHangingMount(join(dataDir, 'mount'));
  onTestFinished(() => mount.remove().then(() => rmSync(dataDir, { recursive: true })));
  const dir = join(dataDir, 'link');
  symlinkSync(mount.path, dir);
  isolateDirectory(dir, { dataDir, timeoutSeconds, toError: (message) => new AppError('POOL_UNUSABLE', { message }) });
  return { dataDir, dir, mount, file: join(dir, 'file') };
};

describe.runIf(canHangMounts)('an isolated directory', { timeout: 60_000 }, () => {
  it('behaves like node:fs', async () => {
    const { dataDir, dir, file } = await setUp();
    expect(findFileHelper(file)).not.toBeNull();
    expect(findFileHelper(dataDir)).toBeNull();
    await expect(stat(file)).rejects.toMatchObject({ code: 'ENOENT', syscall: 'stat' });
    await writeFile(file, Readable.from([Buffer.from('abc'), Buffer.from('def')]), { flush: true });
    const handle = await open(file, 'r+');
    await handle.write(Buffer.from('xyz'), 1, 2, 2);
    expect((await handle.read(Buffer.from('....'), 1, 2, 1)).buffer.toString()).toBe('.by.');
    expect((await handle.stat({ bigint: true })).size).toBe(6n);
    expect(await text(handle.createReadStream())).toBe('abyzef');
    expect(await text(createReadStream(file, { start: 1, end: 3, highWaterMark: 2 }))).toBe('byz');
    expect((await readdir(dir, { withFileTypes: true })).map((entry) => entry.isFile())).toEqual([true]);
  });

  it('fails its own operations during a hang, blocks nothing else, and recovers', async () => {
    const { dataDir, dir, file, mount } = await setUp(2);
    const other = await setUp();
    const handle = await open(file, 'w');
    mount.hang();
    const blocked = Promise.allSettled([
      ...Array.from({ length: 200 }, (_, index) => mkdir(`${file}-${index}`)),
      handle.writeFile('late'),
      writeFileAtomic(file, 'late'),
      abortOnHang([file], undefined, (signal) => exec('cat', [file], { signal, timeoutMs: 600_000 })),
    ]);
    await writeFileAtomic(join(dataDir, 'local'), 'works');
    await writeFileAtomic(other.file, 'works');
    for (const result of await blocked) expect(result).toMatchObject({ reason: HUNG });
    await expect(stat(file)).rejects.toMatchObject(HUNG);
    await handle.close();

    mount.resume();
    await expect.poll(() => readdir(dir), POLL).toEqual(['file']);
    expect(readdirSync(mount.source)).toEqual(['file']);
  });

  it('recovers when the hung mount is replaced', { tags: ['extended'] }, async () => {
    const { dir, mount } = await setUp(2);
    mount.hang();
    await expect(readdir(dir)).rejects.toMatchObject(HUNG);
    await exec('sleep', ['2']);
    mount.detach();
    onTestFinished((await createHangingMount(mount.path)).remove);
    await expect.poll(() => readdir(dir), POLL).toEqual([]);
  });

  it('keeps waiting for slow files while the file system responds', { tags: ['extended'] }, async () => {
    const { file } = await setUp(2);
    execFileSync('mkfifo', [file]);
    const writer = exec('sh', ['-c', 'sleep 5; echo slow > "$0"', file], { timeoutMs: 30_000 });
    expect(await readFile(file, 'utf8')).toBe('slow\n');
    await writer;
  });

  it('reports changed entries', { tags: ['extended'] }, async ({ signal }) => {
    const { dir, file } = await setUp();
    const changes = watch(dir, { signal });
    const first = changes.next();
    await stat(dir);
    writeFileSync(file, '');
    expect((await first).value).toEqual({ filename: 'file' });
    await changes.return(null);
  });
});
