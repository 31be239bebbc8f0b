// Tests a replica whose guests share a file system of 64 MiB with etcd. etcd needs 16 MiB of it, guests are paused
// below 24 MiB, and resume at 28 MiB. Other writers leave 30 MiB.

import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, statfsSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { createTestMember, testCerts } from '@quorate/etcd/testing/test-member';
import { untilAborted } from '@quorate/kit/abort';
import { runDiskCommand, withSpareMonitor } from '@quorate/qemu/testing/guest-writes';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished, type TestContext } from 'vitest';
import * as z from 'zod';
import { getFileBytes, readEtcdSpace, releaseEtcdReserve } from '../etcd-reserve';
import { limitWritesForEtcd, readGuestReserveBytes } from '../pools/etcd-space';
import { openTestNode, signal } from '../testing/test-node';
import { reserveSpace } from './full-pool';
import { predictGuestPause } from './guest-pause';

const POLL = { timeout: 30_000 };
const EXTENDED = { tags: ['extended'], timeout: 120_000 };
const StatusSchema = z.object({ running: z.boolean() });

const openReplica = async (skip: TestContext['skip'], size = '64m') => {
  const disk = mkdtempSync(join(tmpdir(), 'quorate-etcd-disk-'));
  onTestFinished(() => rmSync(disk, { recursive: true, force: true }));
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', disk]).status !== 0)
    skip('mounting a tmpfs requires root');
  onTestFinished(() => void execFileSync('umount', ['--lazy', disk]));
  const node = await openTestNode({}, undefined, join(disk, 'etcd'));
  const filler = join(disk, 'filler');
  return {
    node,
    disk,
    directories: { dir: node.dir, etcdDir: join(disk, 'etcd') },
    waitForReserve: () => expect.poll(() => getFileBytes(join(node.dir, 'etcd-reserve')), POLL).toBe(16 * MIB),
    getFreeBytes: () => statfsSync(disk).bavail * statfsSync(disk).bsize,
    write: (bytes: number) => appendFileSync(filler, Buffer.alloc(bytes)),
    /** The write is synchronous, so the agent cannot react before the file system is full. */
    fill: () => expect(() => writeFileSync(filler, Buffer.alloc(64 * MIB))).toThrow(/ENOSPC/),
    free: () => rmSync(filler),
  };
};

describe.skipIf(installedQemu === null)('the space that etcd needs', () => {
  it('pauses a guest before that space is used, and resumes it without losing a write', async ({ skip }) => {
    const { node, waitForReserve, getFreeBytes, write, free } = await openReplica(skip);
    const vm = await node.boot();
    const pausedByUser = await node.boot();
    await node.call(vmCalls.pause, pausedByUser);
    await waitForReserve();
    write(41 * MIB);
    const paused = { id: vm.id, state: 'out-of-space', detail: expect.stringContaining('reserved for etcd') };
    await expect.poll(() => node.reported.at(-1), POLL).toMatchObject(paused);
    await expect.poll(getFreeBytes, POLL).toBeGreaterThanOrEqual(16 * MIB);
    for (const target of [vm, pausedByUser])
      await expect(node.call(vmCalls.resume, target)).rejects.toMatchObject({ code: 'POOL_FULL' });
    await vm.terminal.type('CW');

    free();
    await vm.terminal.waitFor('disk 1');
    await expect.poll(() => node.reported.at(-1), POLL).toMatchObject({ id: vm.id, state: 'running' });
    expect(await node.status(pausedByUser)).toMatchObject({ state: 'paused' });
  });

  it('predicts a pause only for a write that does not fit, and only while a guest runs', async ({ skip }) => {
    const { node, directories } = await openReplica(skip);
    expect(await predictGuestPause(directories, 40 * MIB)).toBeNull();
    const vm = await node.boot();
    // The test node keeps its pools directly in its directory.
    symlinkSync('.', join(node.dir, 'pools'));
    expect(await predictGuestPause(directories, MIB)).toBeNull();
    await expect.poll(() => predictGuestPause(directories, 40 * MIB), POLL).toMatchObject({ guestCount: 1 });
    await node.call(vmCalls.pause, vm);
    await expect.poll(() => predictGuestPause(directories, 40 * MIB), POLL).toBeNull();
  });

  it('is released after a writer has outrun the agent, also if the agent was down', async ({ skip }) => {
    const { node, directories, waitForReserve, getFreeBytes, fill, free } = await openReplica(skip);
    const vm = await node.boot();
    await waitForReserve();
    fill();
    await expect.poll(getFreeBytes, POLL).toBeGreaterThan(15 * MIB);
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'out-of-space' });
    await node.restart();
    await node.waitForState(vm, 'out-of-space');
    free();
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'running', pid: vm.pid });

    await waitForReserve();
    await node.restart();
    expect(getFileBytes(join(node.dir, 'etcd-reserve'))).toBe(16 * MIB);
    await node.restart(() => {
      fill();
      releaseEtcdReserve(directories);
      expect(getFreeBytes()).toBeGreaterThan(15 * MIB);
    });
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'out-of-space' });
    expect(await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true })).toMatchObject({ state: 'stopped' });
  });

  it('is not taken by saved memory, an upload or a copy', async ({ skip }) => {
    const { node, directories, waitForReserve, write } = await openReplica(skip);
    const vm = await node.boot({ memoryBytes: 48 * MIB });
    await waitForReserve();
    expect(await readGuestReserveBytes({ ...directories, root: node.dir })).toBe((30 - 16) * MIB);
    expect(await readGuestReserveBytes({ ...directories, root: tmpdir() })).toBe(0);
    await expect(node.call(vmCalls.snapshot, { ...vm, name: 'large', hasMemory: true })).rejects.toMatchObject({
      code: 'POOL_FULL',
      message: expect.stringMatching(/requires 184(\.0)? MiB of free space \(2\.5 times/),
    });
    expect(await node.status(vm)).toMatchObject({ state: 'running' });

    const copy = async (copySignal: AbortSignal): Promise<void> => {
      write(41 * MIB);
      await untilAborted(copySignal);
      throw new Error('the copy was interrupted');
    };
    await expect(
      limitWritesForEtcd({ ...directories, root: node.dir, pool: 'local', signal }, copy),
    ).rejects.toMatchObject({ code: 'POOL_FULL' });
  });

  it('includes the copy that a defragmentation writes, which therefore pauses no guest', async ({ skip }) => {
    const { node, directories, waitForReserve, write } = await openReplica(skip);
    const snapDir = join(directories.etcdDir, 'member', 'snap');
    mkdirSync(snapDir, { recursive: true });
    writeFileSync(join(snapDir, 'db'), Buffer.alloc(10 * MIB));
    const vm = await node.boot();
    await waitForReserve();
    const getReserveBytes = () => getFileBytes(join(node.dir, 'etcd-reserve'));
    write((readEtcdSpace(directories)?.availableBytes ?? 0) - 27 * MIB);
    await expect.poll(getReserveBytes, POLL).toBe(8 * MIB);
    writeFileSync(join(snapDir, 'db.tmp.1'), Buffer.alloc(10 * MIB));
    // The guard resizes the reserve file after it has paused guests.
    await expect.poll(getReserveBytes, POLL).toBe(4 * MIB);
    expect(await node.status(vm)).toMatchObject({ state: 'running' });
  });

  it('lets a real etcd restart and write after a fast guest has filled the file system', EXTENDED, async ({ skip }) => {
    const { node, disk, getFreeBytes } = await openReplica(skip, '576m');
    const address = '127.0.0.1';
    const etcd = await createTestMember({ directory: disk, name: 'etcd', address, certs: testCerts(disk, [address]) });
    onTestFinished(async () => {
      etcd.client.close();
      await etcd.kill();
    });
    await etcd.start();
    const vm = node.createVm({ hardwareVersion: 2, cpuModel: 'x86-64-v2' });
    execFileSync(installedQemu?.img ?? '', ['resize', '-q', vm.disk, '1G']);
    await node.call(vmCalls.start, vm);
    await expect.poll(() => getFileBytes(join(node.dir, 'etcd-reserve')), POLL).toBeGreaterThanOrEqual(128 * MIB);

    await withSpareMonitor(vm.dir, async (qmp) => {
      const isRunning = async () => StatusSchema.parse(await qmp.run('query-status')).running;
      for (let offset = MIB; offset < 576 * MIB && (await isRunning()); offset += 8 * MIB)
        await runDiskCommand(qmp, 0, `write -q -P 7 ${offset} ${8 * MIB}`);
    });
    const paused = { state: 'out-of-space', detail: expect.stringContaining('reserved for etcd') };
    await expect.poll(() => node.status(vm), POLL).toMatchObject(paused);
    await expect.poll(getFreeBytes, POLL).toBeGreaterThan(100 * MIB);

    await etcd.kill();
    await etcd.start();
    const before = await etcd.client.status();
    await etcd.client.txn({ compares: [], then: [{ kind: 'put', key: 'restarted', value: Buffer.from('yes') }] });
    expect((await etcd.client.status()).revision).toBe(before.revision + 1n);
  });
});

describe.skipIf(installedQemu === null)('a nearly full pool with the VMs of several projects', () => {
  it('pauses a small project that takes the last space, and not the largest project', async ({ skip }) => {
    const { node, directories, waitForReserve } = await openReplica(skip);
    const large = node.createVm({ project: 'shop' });
    appendFileSync(large.disk, Buffer.alloc(24 * MIB));
    await node.call(vmCalls.start, large);
    const small = await node.boot();
    await waitForReserve();
    // The agent would otherwise create these files at any time.
    for (const { dir } of [large, small]) reserveSpace(dir);
    // This leaves 1.5 MiB of the margin of 2 MiB.
    const availableBytes = readEtcdSpace(directories)?.availableBytes ?? 0;
    appendFileSync(small.disk, Buffer.alloc(availableBytes - 25.5 * MIB));
    const paused = { state: 'out-of-space', detail: expect.stringContaining('other than default') };
    await expect.poll(() => node.status(small), POLL).toMatchObject(paused);
    expect(await node.status(large)).toMatchObject({ state: 'running' });
  });

  it('pauses only the project that fills it, and resumes no guest whose write has failed', async ({ skip }) => {
    const node = await openTestNode();
    const pool = join(node.dir, 'local');
    mkdirSync(pool);
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=64m', 'tmpfs', pool]).status !== 0)
      skip('mounting a tmpfs requires root');
    onTestFinished(() => void execFileSync('umount', ['--lazy', pool]));
    const [noisy, quiet, late] = await Promise.all([
      node.boot({ project: 'noisy' }),
      node.boot({ project: 'shop' }),
      node.boot(),
    ]);
    // A project is paused below 2 MiB. QEMU ignores data after the last cluster of a disk.
    const { bavail, bsize } = statfsSync(pool);
    appendFileSync(noisy.disk, Buffer.alloc(bavail * bsize - MIB));
    const paused = { state: 'out-of-space', detail: expect.stringContaining('other than noisy') };
    await expect.poll(() => node.status(noisy), POLL).toMatchObject(paused);
    await expect(node.call(vmCalls.resume, noisy)).rejects.toMatchObject({ code: 'POOL_FULL' });
    await quiet.terminal.type('CW', 'disk 1');

    expect(() => writeFileSync(join(pool, 'filler'), Buffer.alloc(2 * MIB))).toThrow(/ENOSPC/);
    await late.terminal.type('CW', 'count 1');
    await expect.poll(() => node.status(late), POLL).toMatchObject({ state: 'out-of-space' });
    execFileSync('mount', ['-o', 'remount,size=128m', pool]);
    await expect.poll(() => node.reported.at(-1), POLL).toMatchObject({ id: noisy.id, state: 'running' });
    expect(await node.status(late)).toMatchObject({ state: 'out-of-space' });
  });
});
