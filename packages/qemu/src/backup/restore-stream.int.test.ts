import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { createLatch, raceAbort } from '@quorate/kit/abort';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { FILES } from '../arguments';
import { hasRestoreBacking, RESTORE_BACKING, validateDiskHeader } from '../disk-header';
import { createDiskTool } from '../disk-tool';
import { canChangeUser, confinementArguments } from '../guest-users';
import { buildDiskNodeArguments } from '../hardware/devices';
import type { Qmp } from '../qmp';
import { buildRestoreMap, restoreMapNode, toRestoreMapName, toRestoringName } from '../restore-map';
import { installedQemu, TEST_SEARCH_PATH } from '../testing/installed';
import { startExportServer } from './export-server';
import { startNbdServer } from './nbd-server';
import { flushDisk, isIoError, releaseStream, streamDisk, withOfflineNode } from './restore-stream';

const SIZE_BYTES = 16 * MIB;
const DATA_BYTES = 4 * MIB;
const { signal } = new AbortController();

/** Creates an incomplete disk. Its backup consists of `DATA_BYTES` of the byte 7, followed by a hole. */
const createRestore = async () => {
  const dir = mkdtempSync(join(tmpdir(), 'restore-stream-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const path = join(dir, 'disk.qcow2');
  const file = { path, format: 'qcow2', sizeBytes: SIZE_BYTES, base: RESTORE_BACKING, clusterBytes: 65_536 } as const;
  await createDiskTool(TEST_SEARCH_PATH).create(file, signal);
  const content = Buffer.alloc(SIZE_BYTES).fill(7, 0, DATA_BYTES);
  const serve = async (beforeRead?: (offset: number, readSignal: AbortSignal) => Promise<void>) => {
    const read = async (target: Buffer, offset: number, readSignal: AbortSignal) => {
      await beforeRead?.(offset, readSignal);
      content.copy(target, 0, offset, offset + target.length);
    };
    const disk = { sizeBytes: SIZE_BYTES, extents: [{ offset: 0, length: DATA_BYTES }], read };
    const stop = await startNbdServer(join(dir, FILES.restoreSource), new Map([['disk0.raw', disk]]));
    onTestFinished(stop);
    return stop;
  };
  const volume = { pool: { name: 'local', type: 'dir', path: null }, name: 'disk.qcow2', format: 'qcow2' } as const;
  const disk = { slot: 0, volume, sizeBytes: SIZE_BYTES, image: null, base: null, isIncomplete: true };
  const process = { system: installedQemu?.system ?? '', searchPath: TEST_SEARCH_PATH, dir };
  const diskArgs = buildDiskNodeArguments(disk, () => path);
  const withDisk = (use: (qmp: Qmp) => Promise<void>, nodeArgs = diskArgs) =>
    withOfflineNode({ ...process, nodeArgs }, use, signal);
  const stream = (qmp: Qmp) =>
    streamDisk(qmp, { dir, slot: 0, onProgress: async () => true, syncFile: (flush) => flush() }, signal);
  const readDisk = (): Buffer => {
    execFileSync('qemu-img', ['convert', '-U', '-f', 'qcow2', '-O', 'raw', path, join(dir, 'disk.raw')]);
    return readFileSync(join(dir, 'disk.raw'));
  };
  return { dir, path, content, diskArgs, serve, withDisk, stream, readDisk };
};

beforeEach(({ skip }) => skip(installedQemu === null, 'QEMU is not installed'));

it('keeps the writes and discards of the guest, and stores a thin disk before QEMU exits', async () => {
  const { path, content, serve, withDisk, stream, readDisk } = await createRestore();
  await serve(async (offset) => {
    if (offset >= DATA_BYTES) throw new Error('the copy must skip holes');
  });
  await withDisk(async (qmp) => {
    for (const command of ['write -P 9 4k 4k', 'discard 1M 1M'])
      await qmp.run('human-monitor-command', { 'command-line': `qemu-io disk0 "${command}"` });
  });
  await expect(validateDiskHeader({ path, name: 'disk', format: 'qcow2' })).rejects.toMatchObject({ code: 'VM_BUSY' });

  await withDisk(async (qmp) => {
    await stream(qmp);
    // Another process sees what a crash of QEMU would leave.
    const expected = Buffer.from(content).fill(9, 4_096, 8_192);
    expect(readDisk().equals(expected.fill(0, MIB, 2 * MIB))).toBe(true);
    await releaseStream(qmp, 0, signal);
    expect(JSON.stringify(await qmp.run('query-named-block-nodes'))).not.toContain('restore-source0');
  });
  expect(await validateDiskHeader({ path, name: 'disk', format: 'qcow2' })).toBeNull();
  expect(statSync(path).size).toBeLessThan(DATA_BYTES + MIB);
});

it('gives a raw volume with a restore map every write and zero, and then closes the map', async () => {
  const { dir, content, serve, withDisk } = await createRestore();
  await serve();
  const volume = { pool: { name: 'ceph', type: 'rbd', path: 'vms' }, name: 'disk', format: 'raw' } as const;
  const path = join(dir, toRestoringName('disk'));
  writeFileSync(path, Buffer.alloc(SIZE_BYTES));
  writeFileSync(
    join(dir, toRestoreMapName('disk')),
    buildRestoreMap(SIZE_BYTES, [{ offset: 0, length: DATA_BYTES }]).map,
  );
  const disk = { slot: 0, volume, sizeBytes: SIZE_BYTES, image: null, isIncomplete: true };
  const nodeArgs = buildDiskNodeArguments(disk, ({ name }) => join(dir, name));
  await withDisk(async (qmp) => {
    const send = (command: string) =>
      qmp.run('human-monitor-command', { 'command-line': `qemu-io disk0 "${command}"` });
    for (const command of ['write -P 9 4k 4k', 'write -P 9 1M 4k', 'write -z -u 1M 2M', 'discard 3M 1M'])
      await send(command);
    const request = { dir, slot: 0, node: restoreMapNode(0), onProgress: async () => true };
    await streamDisk(qmp, { ...request, syncFile: (flush) => flush() }, signal);
    await releaseStream(qmp, 0, signal);
    expect(JSON.stringify(await qmp.run('query-named-block-nodes'))).not.toMatch(/restore-(map|source)0/);
    await send('write -P 9 8k 4k');
  }, nodeArgs);
  expect(
    readFileSync(path).equals(
      Buffer.from(content)
        .fill(9, 4_096, 12_288)
        .fill(0, MIB, 3 * MIB),
    ),
  ).toBe(true);
});

it('continues when the backup is served again', async () => {
  const { content, serve, withDisk, stream, readDisk } = await createRestore();
  const blocked = createLatch<null>();
  const stop = await serve(async (offset, readSignal) => {
    if (offset < 2 * MIB) return;
    blocked.resolve(null);
    await raceAbort(new Promise<never>(() => undefined), readSignal);
  });
  await withDisk(async (qmp) => {
    const copied = stream(qmp);
    await expect.poll(() => blocked.peek(), { timeout: 10_000 }).not.toBeNull();
    await stop();
    await serve();
    await copied;
  });
  expect(readDisk().equals(content)).toBe(true);
});

it('leaves a disk incomplete if the copied data cannot be synced', async () => {
  const { dir, path, serve, withDisk } = await createRestore();
  await serve();
  const request = { dir, slot: 0, onProgress: async () => true, syncFile: () => Promise.reject(new Error('EIO')) };
  await expect(withDisk((qmp) => streamDisk(qmp, request, signal))).rejects.toThrow('EIO');
  expect(await hasRestoreBacking(path)).toBe(true);
});

it.each([
  { iotype: 'write', errno: 5, code: 'QEMU_FAILED' },
  { iotype: 'write', errno: 28, code: 'POOL_FULL' },
  { iotype: 'flush', errno: 5, code: 'QEMU_FAILED' },
])('repeats a final flush whose $iotype has failed in QEMU with error $errno', async ({ code, ...fault }) => {
  const { dir, path, content, diskArgs, serve, withDisk, stream, readDisk } = await createRestore();
  await serve();
  const node = JSON.parse(diskArgs.at(-1) ?? '');
  const file = {
    driver: 'blkdebug',
    image: node.file,
    'inject-error': [{ event: 'flush_to_os', once: true, ...fault }],
  };
  // As the process of a running VM does, QEMU changes its user if the test runs as root.
  const confinement = confinementArguments((await canChangeUser()) ? 65_534 : null, installedQemu?.version ?? '');
  chmodSync(dir, 0o711);
  const use = async (qmp: Qmp) => {
    const error = await stream(qmp).catch((cause: unknown) => cause);
    expect(error).toMatchObject({ code });
    expect(isIoError(error)).toBe(fault.errno === 5);
    expect(await hasRestoreBacking(path)).toBe(true);
    await stream(qmp);
    expect(readDisk().equals(content)).toBe(true);
  };
  await withDisk(use, [...diskArgs.slice(0, -1), JSON.stringify({ ...node, file }), ...confinement]);
});

it('replaces an NBD server that an interrupted flush has left, and leaves none behind', async () => {
  const { dir, serve, withDisk } = await createRestore();
  await serve();
  await withDisk(async (qmp) => {
    await startExportServer({ qmp, dir });
    await qmp.run('block-export-add', { type: 'nbd', id: 'flush-disk0', 'node-name': 'disk0' });
    await flushDisk({ qmp, dir }, 'disk0', signal);
    expect(await qmp.run('query-block-exports')).toEqual([]);
    await startExportServer({ qmp, dir });
  });
});

it('flushes a disk while it is being copied', async () => {
  const { dir, content, serve, withDisk, readDisk } = await createRestore();
  await serve();
  await withDisk(async (qmp) => {
    const job = { 'job-id': 'restore-disk0', device: 'disk0', 'auto-finalize': false };
    await qmp.run('block-stream', { ...job, speed: 1 });
    const onProgress = async () => {
      await flushDisk({ qmp, dir }, 'disk0', signal);
      await qmp.run('block-job-set-speed', { device: job['job-id'], speed: 0 }).catch(() => undefined);
      return true;
    };
    await streamDisk(qmp, { dir, slot: 0, onProgress, syncFile: (flush) => flush() }, signal);
    expect(readDisk().equals(content)).toBe(true);
  });
});

it('leaves no finished job in QEMU if the caller is interrupted at the end', async () => {
  const { dir, path, serve, withDisk } = await createRestore();
  await serve();
  await withDisk(async (qmp) => {
    const interrupt = new AbortController();
    qmp.listen((event) => event === 'BLOCK_JOB_COMPLETED' && interrupt.abort());
    const request = { dir, slot: 0, onProgress: async () => true, syncFile: (flush: () => Promise<void>) => flush() };
    await streamDisk(qmp, request, interrupt.signal).catch(() => undefined);
    expect(await qmp.run('query-jobs')).toEqual([]);
  });
  expect(await hasRestoreBacking(path)).toBe(false);
});

it('leaves a disk incomplete if the backup cannot be read', async () => {
  const { path, serve, withDisk, stream } = await createRestore();
  await serve(async (offset) => {
    if (offset >= 2 * MIB) throw new Error('corrupt');
  });
  await expect(withDisk(stream)).rejects.toThrow('failed to copy disk 0');
  expect(await hasRestoreBacking(path)).toBe(true);
});

it('gives the process a monitor that does not listen, and explains a process that cannot start', async () => {
  const { serve, withDisk, stream } = await createRestore();
  await expect(withDisk(stream, ['-no-such-option'])).rejects.toThrow('invalid option');
  await expect(withDisk(stream)).rejects.toThrow(FILES.restoreSource);
  await serve();
  await withDisk(async (qmp) => expect(JSON.stringify(await qmp.run('query-chardev'))).not.toContain('server'));
});
