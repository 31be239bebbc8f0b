/** The tests that every pool driver must pass. They run a node's real services, with QEMU and the tiny test guest. */

import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { ConfigSchema } from '@quorate/core/config/schema';
import type { NodeCall } from '@quorate/core/nodes/link';
import { poolCalls, volumeCalls } from '@quorate/core/storage/pool-calls';
import { type CephConnection, cephConnectionRequest } from '@quorate/core/storage/rbd';
import { MIB } from '@quorate/core/units';
import { firmwareCalls } from '@quorate/core/vms/firmware';
import { seedCalls } from '@quorate/core/vms/seed-calls';
import type { PoolLocation, VmSpec, Volume } from '@quorate/core/vms/vm';
import { vmCalls, vmStreams } from '@quorate/core/vms/vm-calls';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { getBlockDriver, locateVolume } from '@quorate/qemu/block-drivers/volumes';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { expect, it, onTestFinished } from 'vitest';
import type * as z from 'zod';
import { createPoolService } from '../pools/service';
import { startServices } from '../services';
import { linkInMemory } from './link-in-memory';
import { attachConsole, createSpec, killQemusUnder, signal } from './test-node';

/** Runs a command of qemu-io. Throws if it fails, which includes reading another pattern than the expected one. */
const runIo = ({ path, format }: DiskLocation, command: string): void =>
  void execFileSync('qemu-io', [...(command.startsWith('read') ? ['-r'] : []), '-f', format, '-c', command, path]);

/** Starts a node that uses `pool`, and puts the tiny guest's base image there. The node stops when the test finishes. */
export const openPoolNode = async (pool: PoolLocation, getConnection?: () => CephConnection) => {
  const { context, links, node, close, disconnect, reconnect } = linkInMemory();
  onTestFinished(async () => {
    await close();
    killQemusUnder(context.dir);
  });
  if (getConnection !== undefined) links.handle(cephConnectionRequest, async () => getConnection());
  await startServices(context, ConfigSchema.shape.node.parse({ accel: 'tcg' }), {
    proxySettings: DIRECT,
    hostServiceDir: null,
  });
  const pools = createPoolService({ ...context, handle: () => undefined, serve: () => undefined });
  const driver = pools.getDriver(pool);
  const call = <I extends z.ZodType, O extends z.ZodType>(definition: NodeCall<I, O>, input: z.input<I>) =>
    links.call({ node, call: definition }, input, { signal });
  const newVolume = (format: Volume['format'] = 'qcow2'): Volume => ({
    pool,
    name: `${randomUUID()}.${format}`,
    format,
  });
  const base: Volume = { pool, name: 'image-tiny@0123456789abcdef.raw', format: 'raw' };
  await driver.create(base.name, (path) => writeFile(path, tinyGuestImage()));
  const createDisk = async (volume = newVolume()) => {
    await call(volumeCalls.create, { volume, sizeBytes: 2 * MIB, base });
    return { volume, sizeBytes: 2 * MIB, image: 'tiny' };
  };
  const createVm = async (overrides: Partial<VmSpec> = {}) => {
    const disk = await createDisk();
    const spec = createSpec({ hardwareVersion: 2, disks: [disk], ...overrides }, pool.name);
    return { id: spec.id, fence: '1', spec, volume: disk.volume };
  };
  const attach = async ({ id }: { readonly id: string }) =>
    attachConsole(await links.open({ node, stream: vmStreams.serial }, { id }, signal));
  const boot = async (vm: Awaited<ReturnType<typeof createVm>>) => {
    const countBoots = async () =>
      (await call(vmCalls.consoleLog, { id: vm.id, maxBytes: 65_536 })).text.split(TINY_GREETING).length;
    await call(vmCalls.define, vm);
    const boots = await countBoots();
    await call(vmCalls.start, vm);
    await expect.poll(countBoots, { timeout: 45_000 }).toBe(boots + 1);
    return attach(vm);
  };
  const stop = (vm: { readonly id: string; readonly fence: string }) =>
    call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
  const { activation, fencing, getPath, locate, tool } = pools;
  return {
    ...{ driver, activation, fencing, getPath, locate, tool },
    ...{ links, node, disconnect, reconnect },
    dir: context.dir,
    pool,
    base,
    call,
    newVolume,
    createDisk,
    createVm,
    attach,
    boot,
    stop,
  };
};
type OpenNode = () => ReturnType<typeof openPoolNode>;

export const testVolumes = (open: OpenNode): void => {
  it('creates a disk atomically and never overwrites one', async () => {
    const { driver, newVolume } = await open();
    const disk = { ...newVolume(), sizeBytes: MIB };
    const before = await driver.names();
    await expect(
      driver.createDisk({ ...disk, fill: () => Promise.reject(new Error('interrupted')) }, signal),
    ).rejects.toThrow('interrupted');
    await expect(driver.createDisk({ ...disk, needsBytes: 2 ** 52 }, signal)).rejects.toMatchObject({
      code: 'POOL_FULL',
    });
    expect(await driver.names()).toEqual(before);
    for (const pattern of [7, 8])
      await driver.createDisk({ ...disk, fill: async (target) => runIo(target, `write -P ${pattern} 0 4k`) }, signal);
    runIo(driver.locate(disk), 'read -P 7 0 4k');
    runIo(driver.locate(disk), 'read -P 0 4k 1020k');
  });

  it('keeps the base image in disks and in their copies', async () => {
    const { pool, base, call, createDisk, newVolume, locate } = await open();
    const { volume: from } = await createDisk();
    const to = newVolume();
    runIo(locate(from), 'write -P 7 1M 4k');
    await call(volumeCalls.copy, { from, to });
    await call(volumeCalls.remove, { volume: from });
    runIo(locate(to), 'read -P 7 1M 4k');
    runIo(locate(to), 'read -P 0x55 510 1');
    const { volumes } = await call(poolCalls.list, { pool });
    expect(volumes.filter(({ name }) => name === from.name || name === to.name)).toMatchObject([
      { name: to.name, base: base.name, virtualBytes: 2 * MIB },
    ]);
    expect((await call(volumeCalls.clones, { volume: base })).names).toContain(to.name);
  });

  it('snapshots, resizes and reverts a disk that no process has open', async () => {
    const { driver, createDisk, locate } = await open();
    const { volume } = await createDisk();
    const disk = driver.openOffline(volume, { img: installedQemu?.img ?? 'qemu-img', signal });
    runIo(locate(volume), 'write -P 7 1M 4k');
    await disk.snapshot('first');
    runIo(locate(volume), 'write -P 8 1M 4k');
    await disk.resize(4 * MIB);
    expect(await disk.query()).toMatchObject({ 'virtual-size': 4 * MIB, snapshots: [{ name: 'first' }] });
    await disk.revert('first');
    runIo(locate(volume), 'read -P 7 1M 4k');
    await disk.deleteSnapshot('first');
    expect(await disk.query()).toMatchObject({ 'virtual-size': 2 * MIB, snapshots: [] });
    expect(await driver.isFull(volume.name)).toBe(false);
  });

  it('reports the space that only snapshots use', async () => {
    const { pool, call, driver, createDisk, locate } = await open();
    const { volume } = await createDisk();
    const readSnapshotBytes = async () =>
      (await call(poolCalls.list, { pool, withSnapshots: true })).volumes.find(({ name }) => name === volume.name)
        ?.snapshotBytes;
    runIo(locate(volume), 'write -P 7 0 2M');
    expect(await readSnapshotBytes()).toBeUndefined();
    await driver.openOffline(volume, { img: installedQemu?.img ?? 'qemu-img', signal }).snapshot('first');
    expect(await readSnapshotBytes()).toBeLessThan(MIB / 4);
    runIo(locate(volume), 'write -P 8 0 2M');
    expect(Math.round(((await readSnapshotBytes()) ?? 0) / MIB)).toBe(2);
  });

  it('stores volumes as its capabilities and its block driver declare', async () => {
    const { driver, base, createDisk, getPath, locate } = await open();
    const { storesFiles, hasNativeClones } = driver.capabilities;
    const { volume } = await createDisk();
    expect(locateVolume(volume, getPath)).toEqual(locate(volume));
    const backing = await getBlockDriver(volume).validate({ ...volume, path: getPath(volume) });
    expect(backing?.name).toBe(hasNativeClones ? undefined : base.name);
    if (storesFiles) expect((await readFile(getPath(base))).equals(tinyGuestImage())).toBe(true);
  });

  it('replaces a small volume with longer and with shorter content', async () => {
    const { driver, newVolume } = await open();
    const volume = newVolume('raw');
    for (const content of ['first', 'long'.repeat(5_000), 'short']) {
      await driver.replace(volume.name, (path) => writeFile(path, content));
      expect((await driver.withFile(volume, (path) => readFile(path, 'utf8'), signal)).replaceAll('\0', '')).toBe(
        content,
      );
    }
  });
};

const testFencing = (open: OpenNode): void => {
  it('detects a running process of a VM with the fencing that it declares', async () => {
    const { driver, activation, fencing, getPath, tool, createVm, boot } = await open();
    const vm = await createVm();
    const otherRun = { name: 'other', spec: vm.spec };
    await activation.activate(vm.spec);
    await activation.requireNotFull(vm.spec);
    await fencing.requireNoOtherRun(otherRun);
    const terminal = await boot(vm);
    if (driver.capabilities.fencing === 'file-locks')
      expect(await tool.isWriteBlocked(getPath(vm.volume), signal)).toBe(true);
    else {
      await expect(fencing.requireNoOtherRun(otherRun)).rejects.toMatchObject({ code: 'IN_USE' });
      await expect(fencing.fence(vm.spec, async () => undefined)).rejects.toMatchObject({ code: 'IN_USE' });
    }
    await terminal.type('CW', 'disk 1');
  });
};

export const testVms = (open: OpenNode): void => {
  testFencing(open);

  it('neither copies nor deletes the disk of a running VM', async () => {
    const { call, createVm, boot, stop, newVolume, driver } = await open();
    const vm = await createVm();
    await boot(vm);
    await expect(call(volumeCalls.remove, vm)).rejects.toMatchObject({ code: 'IN_USE' });
    await expect(call(volumeCalls.copy, { from: vm.volume, to: newVolume() })).rejects.toMatchObject({
      code: 'IN_USE',
    });
    await stop(vm);
    await call(volumeCalls.remove, vm);
    expect(await driver.fileSize(vm.volume.name)).toBeNull();
  });

  it('reports which disks a VM has open, in every format', async () => {
    const { call, createVm, stop, newVolume } = await open();
    const volumes = [newVolume('qcow2'), newVolume('raw')];
    const checkUses = () =>
      Promise.all(volumes.map(async (volume) => (await call(volumeCalls.checkUse, { volume })).use));
    expect(await checkUses()).toEqual(['missing', 'missing']);
    for (const volume of volumes) await call(volumeCalls.create, { volume, sizeBytes: MIB, base: null });
    const vm = await createVm({ disks: volumes.map((volume) => ({ volume, sizeBytes: MIB, image: null })) });
    await call(vmCalls.start, vm);
    expect(await checkUses()).toEqual(['open', 'open']);
    await stop(vm);
    expect(await checkUses()).toEqual(['closed', 'closed']);
  });

  it('reverts to snapshots with and without memory, and keeps a later resize', async () => {
    const { call, createVm, boot, attach, stop, driver } = await open();
    const vm = await createVm();
    await call(vmCalls.define, vm);
    const cold = await call(vmCalls.snapshot, { ...vm, name: 'cold' });
    const terminal = await boot(vm);
    await terminal.type('CWC', 'count 2');
    const warm = await call(vmCalls.snapshot, { ...vm, name: 'warm', hasMemory: true });
    await call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [cold, warm] } });
    await call(vmCalls.resizeDisk, { ...vm, disk: 0, sizeBytes: 16 * MIB });
    await terminal.type('CCW', 'disk 4');
    await call(vmCalls.revert, { ...vm, ...warm });
    await (await attach(vm)).type('DC', 'disk 1\r\ncount 3');
    expect(await driver.fileSize(warm.memory?.volumeName ?? '')).toBe(warm.memory?.storedBytes);
    await call(vmCalls.deleteSnapshot, { ...vm, name: 'warm' });
    expect(await driver.names()).not.toContain(warm.memory?.volumeName);
    await stop(vm);
    expect((await driver.describe(vm.volume.name))?.virtualBytes).toBe(16 * MIB);
    await expect(call(vmCalls.revert, { ...vm, ...warm })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await call(vmCalls.revert, { ...vm, ...cold });
    await (await boot(vm)).type('D', 'disk 0');
    await call(vmCalls.snapshot, { ...vm, name: 'last' });
    await stop(vm);
    await call(volumeCalls.remove, vm);
    expect((await driver.names()).filter((name) => name.includes(vm.volume.name))).toEqual([]);
  });

  it('hot-plugs a disk and a CD', async () => {
    const { call, base, createVm, createDisk, boot, driver } = await open();
    const vm = await createVm();
    await boot(vm);
    const disk = { ...(await createDisk()), slot: 1 };
    const spec = { ...vm.spec, disks: [...vm.spec.disks, disk], iso: { image: 'tiny', volume: base } };
    expect(await call(vmCalls.apply, { ...vm, spec })).toMatchObject({ isRestartNeeded: false });
    expect(await driver.isInUse(disk.volume, signal)).toBe(true);
  });

  it('runs, copies and reverts a VM with a seed, UEFI variables and a TPM', async () => {
    const { call, createVm, newVolume, stop, driver } = await open();
    const volumes = { firmwareVars: newVolume(), tpmState: newVolume() };
    const seed = newVolume('raw');
    const vm = await createVm({ ...volumes, seed, firmware: 'uefi', tpm: true, memoryBytes: 128 * MIB });
    await call(firmwareCalls.create, { volumes });
    await call(seedCalls.create, { vm: { ...vm.spec, id: randomUUID(), name: 'original' }, settings: {} });
    await call(vmCalls.start, vm);
    const read = (volume: Volume) => driver.withFile(volume, (path) => readFile(path, 'latin1'), signal);
    expect((await read(seed)).includes(vm.id)).toBe(true);
    await expect
      .poll(async () => (await read(volumes.tpmState)).includes('"state":"'), { timeout: 60_000, interval: 500 })
      .toBe(true);
    const snapshot = await call(vmCalls.snapshot, { ...vm, name: 'warm', hasMemory: true });
    await call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [snapshot] } });
    expect(await call(vmCalls.revert, { ...vm, ...snapshot })).toMatchObject({ state: 'running' });
    await call(vmCalls.pause, vm);
    const to = { firmwareVars: newVolume(), tpmState: newVolume() };
    await call(firmwareCalls.copy, { id: vm.id, to });
    expect([(await read(to.firmwareVars)).includes('_FVH'), (await read(to.tpmState)).includes('"state":"')]).toEqual([
      true,
      true,
    ]);
    await call(vmCalls.deleteSnapshot, { ...vm, name: 'warm' });
    await stop(vm);
  });
};
