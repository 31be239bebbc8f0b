// Tests changes to the disks and CDs of real QEMU processes. The tiny test guest never releases a disk, so a removal
// stays pending until the VM is reset.

import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import type { VmIso, VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { getAllDisks, type SlottedDisk, withChangedDisk, withDisks } from '@quorate/core/vms/vm-disks';
import { FILES } from '@quorate/qemu/arguments';
import { chooseDiskIo, readMount } from '@quorate/qemu/disk-access';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { installedDiskIo } from '@quorate/qemu/testing/disk-io';
import { createTestLauncher, installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it } from 'vitest';
import { openTestNode } from '../../testing/test-node';

const VERSION_2 = { hardwareVersion: 2, cpuModel: 'x86-64-v2' } as const;
const POOL = { name: 'local', type: 'dir', path: null } as const;
const EXTENDED = { tags: ['extended'] };
const qemuImg = installedQemu?.img ?? '';

type Block = { qdev: string; inserted?: { 'node-name': string; iops: number; image: { 'virtual-size': number } } };

/** Boots a VM. If the tests run as root, QEMU changes its user and can then open no file in the pool. */
const boot = async () => {
  const node = await openTestNode({ launcher: await createTestLauncher() });
  const vm = await node.boot(VERSION_2);
  const getPath = (name: string) => join(node.dir, POOL.name, name);
  const qmp = async (command: string, args = {}) => {
    const monitor = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
    return monitor.run(command, args).finally(monitor.close);
  };
  return {
    node,
    vm,
    qmp,
    apply: (spec: VmSpec) => node.call(vmCalls.apply, { ...vm, spec }),
    findNode: async (name: string) =>
      ((await qmp('query-block')) as Block[]).find(({ inserted }) => inserted?.['node-name'] === name)?.inserted,
    isLocked: ({ volume }: SlottedDisk) => spawnSync(qemuImg, ['info', getPath(volume.name)]).status !== 0,
    listSnapshots: ({ volume }: SlottedDisk) =>
      String(execFileSync(qemuImg, ['snapshot', '-l', '-U', getPath(volume.name)])),
    createDisk: (slot: number): SlottedDisk => {
      const name = `data${slot}.qcow2`;
      execFileSync(qemuImg, [
        'create',
        '-q',
        '-f',
        'qcow2',
        '-F',
        'qcow2',
        '-b',
        `image-data@0123456789abcdef.qcow2`,
        '-u',
        getPath(name),
        '1M',
      ]);
      if (slot === 3)
        execFileSync(qemuImg, ['create', '-q', '-f', 'qcow2', getPath('image-data@0123456789abcdef.qcow2'), '1M']);
      return { slot, volume: { pool: POOL, name, format: 'qcow2' }, sizeBytes: MIB, image: 'data' };
    },
    createIso: (image: string, sizeBytes: number): VmIso => {
      writeFileSync(getPath(`${image}.raw`), Buffer.alloc(sizeBytes));
      return { image, volume: { pool: POOL, name: `${image}.raw`, format: 'raw' } };
    },
  };
};

const withSlots = (spec: VmSpec, added: readonly SlottedDisk[], slots: readonly number[]): VmSpec =>
  withDisks(spec, [...getAllDisks(spec), ...added], slots);

describe.skipIf(installedQemu === null)('disks and CDs of a running VM', () => {
  it('hot-plugs, locks, limits and resizes a disk, and changes CDs', async () => {
    const { node, vm, qmp, apply, findNode, isLocked, createDisk, createIso } = await boot();
    const disk = { ...createDisk(3), limits: { iops: 50 } };
    const spec = { ...withSlots(vm.spec, [disk], [0, 3]), iso: createIso('a', 4096), secondIso: createIso('b', 8192) };
    expect(await apply(spec)).toMatchObject({ pid: vm.pid, isRestartNeeded: false });
    expect(isLocked(disk)).toBe(true);
    expect(await qmp('qom-get', { path: 'disk-device3', property: 'serial' })).toBe('quorate-disk3');
    expect(await qmp('query-fdsets')).not.toContainEqual(expect.objectContaining({ fds: [expect.anything()] }));
    await node.call(vmCalls.resizeDisk, { ...vm, disk: 3, sizeBytes: 2 * MIB });
    expect(await findNode('disk3')).toMatchObject({ iops: 50, image: { 'virtual-size': 2 * MIB } });

    const changed = { ...withChangedDisk(spec, 3, { limits: undefined }), iso: spec.secondIso, secondIso: undefined };
    expect(await apply(changed)).toMatchObject({ isRestartNeeded: false });
    expect(await findNode('disk3')).toMatchObject({ iops: 0 });
    expect(await findNode('iso0')).toMatchObject({ image: { 'virtual-size': 8192 } });
    expect(await findNode('iso1')).toBeUndefined();
  });

  it('hot-plugs a SCSI disk at the address that it has after a restart, and boots from it', async () => {
    const { node, vm, qmp, apply, findNode, createDisk } = await boot();
    const serial = '0123456789abcdef-0123456789abcdef.01';
    const spec = withSlots(vm.spec, [{ ...createDisk(3), bus: 'scsi', serial, limits: { iops: 50 } }], [0, 3]);
    const read = (path: string, property: string) => qmp('qom-get', { path, property });
    const describeDisk = async () => {
      const values = [];
      for (const property of ['serial', 'device_id', 'scsi-id', 'lun', 'parent_bus'])
        values.push(await read('scsi-disk3', property));
      return [...values, await read('disk-device3', 'parent_bus')];
    };
    expect(await apply(spec)).toMatchObject({ pid: vm.pid, isRestartNeeded: false });
    const plugged = await describeDisk();
    expect(plugged.slice(0, 2)).toEqual([serial, serial]);
    await node.call(vmCalls.resizeDisk, { ...vm, disk: 3, sizeBytes: 2 * MIB });
    expect(await findNode('disk3')).toMatchObject({ iops: 50, image: { 'virtual-size': 2 * MIB } });
    expect(await apply(withChangedDisk(spec, 3, { serial: 'other' }))).toMatchObject({ isRestartNeeded: true });

    const smbiosUuid = '0f8fad5b-d9cb-469f-a165-70867728950e';
    await node.call(vmCalls.stop, { ...vm, isForced: true, waitMs: 0 });
    await node.call(vmCalls.start, { ...vm, spec: { ...spec, smbiosUuid, bootOrder: ['disk3', 'disk'] } });
    expect(await describeDisk()).toEqual(plugged);
    expect(await read('scsi-disk3', 'bootindex')).toBeLessThan(Number(await read('disk-device0', 'bootindex')));
    expect(await qmp('query-uuid')).toEqual({ UUID: smbiosUuid });
  });

  it('gives disks their sector sizes and their exact WWNs, and the VM its clock', async () => {
    const { node, vm, qmp, apply, createDisk } = await boot();
    const disks = [
      { ...createDisk(1), bus: 'virtio', sectorFormat: '4kn' },
      { ...createDisk(2), bus: 'scsi', sectorFormat: '4kn', wwn: 'f000c500a1b2c3d5' },
      { ...createDisk(3), bus: 'sata', sectorFormat: '512e', wwn: '5000c500a1b2c3d7' },
    ] as const;
    const spec = withSlots(vm.spec, [...disks], [0, 1, 2, 3]);
    const listDevices = () => qmp('human-monitor-command', { 'command-line': 'info qtree' });
    const readSectors = (path: string) =>
      Promise.all(['logical', 'physical'].map((kind) => qmp('qom-get', { path, property: `${kind}_block_size` })));
    await apply(spec);
    expect(await listDevices()).toContain('0xf000c500a1b2c3d5');

    await node.call(vmCalls.stop, { ...vm, isForced: true, waitMs: 0 });
    await node.call(vmCalls.start, { ...vm, spec: { ...spec, clock: 'local' } });
    expect(await listDevices()).toContain('0xf000c500a1b2c3d5');
    expect(await listDevices()).toContain('0x5000c500a1b2c3d7');
    expect(await readSectors('disk-device1')).toEqual([4_096, 4_096]);
    expect(await readSectors('scsi-disk2')).toEqual([4_096, 4_096]);
    expect(await readSectors('disk-device3')).toEqual([512, 4_096]);
    expect(readFileSync(`/proc/${(await node.status(vm))?.pid}/cmdline`, 'utf8')).toContain('-rtc\0base=localtime\0');
  });

  it('uses the disk I/O that the node supports, after a hot-plug and after a start', async () => {
    const { node, vm, qmp, apply, findNode, createDisk } = await boot();
    const { fileSystem } = await readMount(node.dir);
    const { ioUringFailure = null, ioThreadFailure } = installedDiskIo ?? {};
    const { mode } = await chooseDiskIo(fileSystem, { path: vm.disk, ioUringFailure });
    const expectDiskIo = async (slot: number): Promise<void> => {
      expect(await findNode(`disk${slot}`)).toMatchObject({ cache: { direct: mode !== 'cached' } });
      const thread = await qmp('qom-get', { path: `disk-device${slot}`, property: 'iothread' });
      expect(thread).toBe(ioThreadFailure === null ? '/objects/disk-io' : '');
    };
    const spec = withSlots(vm.spec, [createDisk(3)], [0, 3]);
    await apply(spec);
    await expectDiskIo(3);
    expect(readFileSync(`/proc/${vm.pid}/cmdline`, 'utf8').includes('"aio":"io_uring"')).toBe(mode === 'io_uring');
    await node.call(vmCalls.stop, { ...vm, isForced: true, waitMs: 0 });
    await node.call(vmCalls.start, { ...vm, spec });
    for (const slot of [0, 3]) await expectDiskIo(slot);
  });

  it('shows a removal as pending until the guest releases the disk', EXTENDED, async () => {
    const { node, vm, apply, isLocked, createDisk } = await boot();
    const disk = createDisk(3);
    await apply(withSlots(vm.spec, [disk], [0, 3]));
    expect(await apply(withSlots(vm.spec, [disk], [0]))).toMatchObject({ pendingDiskSlots: [3] });
    await node.restart();
    expect(isLocked(disk)).toBe(true);
    await node.call(vmCalls.reset, vm);
    await expect.poll(() => node.status(vm)).toMatchObject({ pid: vm.pid, isRestartNeeded: false });
    expect(isLocked(disk)).toBe(false);
  });

  it('completes a hot-plug that an agent left unfinished, and leaves a SATA disk pending', EXTENDED, async () => {
    const { node, vm, findNode, createDisk } = await boot();
    const spec = withSlots(vm.spec, [createDisk(3), { ...createDisk(5), bus: 'sata' }], [0, 3, 5]);
    await node.call(vmCalls.define, { ...vm, spec });
    await node.restart();
    await expect.poll(async () => (await node.status(vm))?.pendingDiskSlots).toEqual([5]);
    expect(await findNode('disk3')).toBeDefined();
    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    expect(await node.call(vmCalls.start, { ...vm, spec })).toMatchObject({ isRestartNeeded: false });
    expect(await findNode('disk5')).toBeDefined();
  });

  it('reverts to the disks of a memory snapshot, whichever CD is inserted', EXTENDED, async () => {
    const { node, vm, apply, findNode, listSnapshots, createDisk, createIso } = await boot();
    const old = createDisk(3);
    const added = createDisk(7);
    await apply({ ...withSlots(vm.spec, [old], [0, 3]), iso: createIso('a', 4096) });
    await vm.terminal.type('CC');
    const snapshots = [await node.call(vmCalls.snapshot, { ...vm, name: 'before', hasMemory: true })];
    const later = withSlots({ ...vm.spec, snapshots }, [old, added], [0, 7]);
    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    await node.call(vmCalls.start, { ...vm, spec: later });

    const status = await node.call(vmCalls.revert, { ...vm, name: 'before', hasMemory: true });
    expect(status).toMatchObject({ state: 'running', isRestartNeeded: false, detail: null });
    expect((await node.call(vmCalls.specs, {})).vms[0]?.spec).toMatchObject({ unusedDisks: [added] });
    expect(await findNode('disk3')).toBeDefined();
    expect(await findNode('disk7')).toBeUndefined();

    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    await node.call(vmCalls.start, { ...vm, spec: later });
    expect(listSnapshots(old)).toContain('before');
    await node.call(vmCalls.deleteSnapshot, { ...vm, name: 'before' });
    expect(listSnapshots(old)).toBe('');
  });

  it('boots from an ISO for one run only', EXTENDED, async () => {
    const { node, vm, qmp, apply, findNode, createIso } = await boot();
    const getBootIndex = (path: string) => qmp('qom-get', { path, property: 'bootindex' }).then(Number);
    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    await node.call(vmCalls.start, { ...vm, bootIso: createIso('rescue', 4096) });
    await node.restart();
    expect(await apply(vm.spec)).toMatchObject({ bootIso: 'rescue', isRestartNeeded: false });
    expect(await findNode('iso0')).toBeDefined();
    expect(await getBootIndex('cd-device0')).toBeLessThan(await getBootIndex('disk-device0'));

    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    expect((await node.call(vmCalls.start, vm)).bootIso).toBeUndefined();
    expect(await findNode('iso0')).toBeUndefined();
    expect(await getBootIndex('cd-device0')).toBeGreaterThan(await getBootIndex('disk-device0'));
  });
});
