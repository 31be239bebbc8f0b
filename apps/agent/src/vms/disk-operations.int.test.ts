// Tests VM snapshots with real QEMU processes. The tiny test guest takes one-letter commands on its serial console: C
// counts, W writes the count to disk, and D prints the count that is on disk.

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { MIB } from '@quorate/core/units';
import type { SnapshotMemory, VmSnapshot, VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withSpareMonitor } from '@quorate/qemu/testing/guest-writes';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openTestNode } from '../testing/test-node';
import * as guestAgent from './guest-agent';

const inspectImage = (disk: string) => {
  const info = JSON.parse(
    execFileSync(installedQemu?.img ?? '', ['info', '-U', '--output=json', disk], { encoding: 'utf8' }),
  );
  return {
    sizeBytes: info['virtual-size'],
    snapshots: (info.snapshots ?? []).map(({ name }: { name: string }) => name),
  };
};

const withMemory = (saved: VmSnapshot, changes: Partial<SnapshotMemory>): VmSnapshot => ({
  ...saved,
  memory: saved.memory && { ...saved.memory, ...changes },
});
/** QEMU opens a qcow2 image with this flag only for reading. The flag is bit 1 of `incompatible_features`. */
const toggleCorruptFlag = (disk: string): void => {
  const content = readFileSync(disk);
  content.writeUInt8(content.readUInt8(79) ^ 2, 79);
  writeFileSync(disk, content);
};

describe.skipIf(installedQemu === null)('VM snapshots', () => {
  const nic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: null, forwards: [] };
  it.each([
    ['other NICs', [nic, { ...nic, mac: '52:54:00:00:00:02' }]],
    ['another MTU', [{ ...nic, network: { ...DEFAULT_NETWORK, mtu: 1_280 } }]],
  ])('boots the guest from the reverted disks if the memory was saved with %s', async (_, nics) => {
    const node = await openTestNode();
    const vm = await node.boot({ nics: [nic] });
    await vm.terminal.type('CW', 'disk 1');
    const snapshots = [await node.call(vmCalls.snapshot, { ...vm, name: 'before', hasMemory: true })];
    await vm.terminal.type('CW', 'disk 2');
    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots, nics } });

    const status = await node.call(vmCalls.revert, { ...vm, name: 'before', hasMemory: true });
    expect(status).toMatchObject({
      state: 'running',
      detail: expect.stringContaining('its network configuration has changed'),
    });
    await vm.terminal.waitFor(TINY_GREETING);
    await vm.terminal.type('D', 'disk 1');
    expect(node.reported).toEqual([]);
  });

  it.each([
    ['saved with KVM', { accel: 'kvm' }],
    ['machine type pc-q35-99.0', { machineType: 'pc-q35-99.0' }],
    ['lost.raw', { volumeName: 'lost.raw' }],
    ['Machine type received is', { machineType: 'pc-q35-6.2' }],
  ] as const)(
    'boots from the reverted disks if the memory cannot be loaded, and reports "%s"',
    async (reason, change) => {
      const node = await openTestNode();
      const vm = await node.boot();
      const saved = await node.call(vmCalls.snapshot, { ...vm, name: 'before', hasMemory: true });
      expect(saved.memory?.accel).toBe('tcg');
      await vm.terminal.type('CW', 'disk 1');
      await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [withMemory(saved, change)] } });
      const status = await node.call(vmCalls.revert, { ...vm, ...saved });
      expect(status).toMatchObject({ state: 'running', detail: expect.stringContaining(reason) });
      await vm.terminal.waitFor(TINY_GREETING);
      await vm.terminal.type('D', 'disk 0');
    },
  );

  it('changes no disk if a volume is missing or corrupt, or if the VM cannot start', async () => {
    const node = await openTestNode();
    const second = node.createVm();
    const vm = await node.boot({ disks: [...node.createVm().spec.disks, ...second.spec.disks] });
    const saved = await node.call(vmCalls.snapshot, { ...vm, name: 'before', hasMemory: true });
    await vm.terminal.type('CW', 'disk 1');
    const revert = async (changes: Partial<VmSpec>, hasMemory = true) => {
      await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [saved], ...changes } });
      await node.call(vmCalls.revert, { ...vm, name: saved.name, hasMemory });
    };

    const missing = { pool: { name: 'local', type: 'dir', path: null }, name: 'lost.qcow2', format: 'qcow2' } as const;
    await expect(revert({ seed: missing })).rejects.toThrow('lost.qcow2');
    await expect(revert({ tpmState: missing })).rejects.toThrow('lost.qcow2');
    await expect(node.call(vmCalls.deleteSnapshot, { ...vm, ...saved })).rejects.toThrow('lost.qcow2');
    expect(await node.status(vm)).toMatchObject({ state: 'running', pid: vm.pid });

    await expect(revert({ cpuModel: 'x86-64-v4', snapshots: [withMemory(saved, { accel: 'kvm' })] })).rejects.toThrow(
      /is stopped and was not reverted: .*x86-64-v4: avx512f/,
    );
    toggleCorruptFlag(second.disk);
    await expect(revert({}, false)).rejects.toThrow(/corrupt/);
    toggleCorruptFlag(second.disk);
    await node.call(vmCalls.start, vm);
    await vm.terminal.waitFor(TINY_GREETING);
    await vm.terminal.type('D', 'disk 1');
  });

  it('saves only the disks by default, and never pauses the guest for that', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await vm.terminal.type('CW', 'disk 1');
    const events: string[] = [];
    const saved = await withSpareMonitor(vm.dir, async (qmp) => {
      await qmp.run('query-status');
      qmp.listen((event) => events.push(event));
      return node.call(vmCalls.snapshot, { ...vm, name: 'disks' });
    });
    expect([saved.hasMemory, saved.wasFrozen, events.includes('STOP')]).toEqual([false, false, false]);
    await vm.terminal.type('CW', 'disk 2');
    expect(await node.call(vmCalls.revert, { ...vm, ...saved })).toMatchObject({ state: 'stopped' });
    await expect(node.call(vmCalls.snapshot, { ...vm, name: 'none', hasMemory: true })).rejects.toMatchObject({
      code: 'VM_STATE',
    });
    await node.call(vmCalls.start, vm);
    await vm.terminal.waitFor(TINY_GREETING);
    await vm.terminal.type('D', 'disk 1');
  });

  it("creates a snapshot of the disks while the guest's file systems are frozen", async () => {
    const snapshots: { atFreeze?: string[]; atThaw?: string[] } = {};
    const startGuestAgent = vi.spyOn(guestAgent, 'startGuestAgent');
    onTestFinished(() => void startGuestAgent.mockRestore());
    startGuestAgent.mockReturnValue({
      getReport: () => undefined,
      checkClock: () => undefined,
      whileFrozen: async (work) => {
        snapshots.atFreeze = inspectImage(vm.disk).snapshots;
        await work();
        snapshots.atThaw = inspectImage(vm.disk).snapshots;
        return true;
      },
    });
    const node = await openTestNode();
    const vm = await node.boot();
    expect(await node.call(vmCalls.snapshot, { ...vm, name: 'frozen' })).toMatchObject({ wasFrozen: true });
    expect(snapshots).toEqual({ atFreeze: [], atThaw: ['frozen'] });
  });

  it('keeps a paused guest paused and its disks writable after saving its memory', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await node.call(vmCalls.pause, vm);
    for (const name of ['first', 'second']) await node.call(vmCalls.snapshot, { ...vm, name, hasMemory: true });
    expect(await withSpareMonitor(vm.dir, (qmp) => qmp.run('query-status'))).toMatchObject({ status: 'paused' });
    expect([(await node.status(vm))?.state, inspectImage(vm.disk).snapshots]).toEqual(['paused', ['first', 'second']]);
  });

  it('resumes the guest without a new agent if the agent stops during the final pause', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await withSpareMonitor(vm.dir, async (qmp) => {
      await qmp.run('query-status');
      const paused = new Promise((resolve) => qmp.listen((event) => event === 'STOP' && resolve(event)));
      void node.call(vmCalls.snapshot, { ...vm, name: 'cut', hasMemory: true }).catch(() => undefined);
      await paused;
      await node.restart(() => expect.poll(() => qmp.run('query-status')).toMatchObject({ status: 'running' }));
    });
    await (await node.serial(vm)).type('CW', 'disk 1');
    await node.call(vmCalls.deleteSnapshot, { ...vm, name: 'cut' });
    expect(readdirSync(dirname(vm.disk)).filter((name) => name.startsWith('memory-'))).toEqual([]);
  });

  it('resumes a guest that a killed agent had paused for a snapshot', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await node.call(vmCalls.pause, vm);
    await node.restart(() => {
      const file = join(vm.dir, 'record.json');
      const record = JSON.parse(readFileSync(file, 'utf8'));
      const run = { ...record.run, isSavingMemory: true };
      writeFileSync(file, JSON.stringify({ ...record, run, state: 'running' }));
    });
    await (await node.serial(vm)).type('C', 'count 1');
    expect(await node.status(vm)).toMatchObject({ state: 'running', pid: vm.pid });
    expect(await node.call(vmCalls.pause, vm)).toMatchObject({ state: 'paused' });
  });

  it('leaves a partly reverted VM powered off, so that high availability does not boot it', async () => {
    let launches = 0;
    const updateSeed = async (): Promise<void> => {
      launches += 1;
      // The first two launches are the boot and the revert's trial start.
      if (launches === 3) throw new Error('the pool failed');
    };
    const node = await openTestNode({ updateSeed });
    const vm = await node.boot();
    const saved = await node.call(vmCalls.snapshot, { ...vm, name: 'before', hasMemory: true });
    // Only a guest that boots instead of loading its memory needs a seed.
    const snapshots = [withMemory(saved, { accel: 'kvm' })];
    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots } });
    const request = { ...vm, ...saved, requestId: 'job1' };
    await expect(node.call(vmCalls.revert, request)).rejects.toMatchObject({
      message: expect.stringContaining('partly reverted'),
      data: { isPartlyReverted: true, isFinal: false },
    });
    expect(await node.status(vm)).toMatchObject({ state: 'powered-off', detail: expect.stringContaining('repeat') });
    const { state, pid } = await node.call(vmCalls.revert, request);
    expect(state).toBe('running');
    // A job that has missed the response must not discard what the guest has written since.
    expect(await node.call(vmCalls.revert, request)).toMatchObject({ state, pid });
  });

  it('reverts memory and disk, or only the disk, and does not shrink a disk that was resized since', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    const { terminal } = vm;
    await terminal.type('CWC', 'count 2');
    const warm = await node.call(vmCalls.snapshot, { ...vm, name: 'warm', hasMemory: true });
    expect(warm).toMatchObject({ name: 'warm', hasMemory: true });
    vm.spec.snapshots.push(warm);
    await node.call(vmCalls.define, vm);
    await terminal.type('CW', 'disk 3');
    await node.call(vmCalls.resizeDisk, { ...vm, disk: 0, sizeBytes: 2 * MIB });
    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    expect(inspectImage(vm.disk).sizeBytes).toBe(2 * MIB);
    for (const _ of ['first call', 'retry'])
      expect(await node.call(vmCalls.snapshot, { ...vm, name: 'cold' })).toMatchObject({ hasMemory: false });
    for (const _ of ['first call', 'retry'])
      await node.call(vmCalls.resizeDisk, { ...vm, disk: 0, sizeBytes: 3 * MIB });
    await expect(node.call(vmCalls.resizeDisk, { ...vm, disk: 0, sizeBytes: MIB })).rejects.toMatchObject({
      code: 'VM_STATE',
    });

    expect(await node.call(vmCalls.revert, { ...vm, name: 'warm', hasMemory: true })).toMatchObject({
      state: 'running',
    });
    await terminal.type('D', 'disk 1');
    await terminal.type('C', 'count 3');
    await expect(node.call(vmCalls.revert, { ...vm, name: 'none', hasMemory: false })).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
    await node.call(vmCalls.define, {
      ...vm,
      spec: {
        ...vm.spec,
        memoryBytes: 32 * MIB,
        disks: vm.spec.disks.map((disk) => ({ ...disk, sizeBytes: 3 * MIB })),
      },
    });
    await expect(node.call(vmCalls.revert, { ...vm, name: 'warm', hasMemory: true })).rejects.toMatchObject({
      code: 'VM_STATE',
      message: expect.stringContaining('and 16 MiB of memory'),
    });
    for (const _ of ['first call', 'retry']) await node.call(vmCalls.deleteSnapshot, { ...vm, name: 'warm' });
    await terminal.type('C', 'count 4');

    expect(await node.call(vmCalls.revert, { ...vm, name: 'cold', hasMemory: false })).toMatchObject({
      state: 'stopped',
    });
    expect(inspectImage(vm.disk)).toEqual({ sizeBytes: 3 * MIB, snapshots: ['cold'] });
    await node.call(vmCalls.start, vm);
    await terminal.waitFor(TINY_GREETING);
    await terminal.type('D', 'disk 3');
    expect(node.reported).toEqual([]);
  });
});
