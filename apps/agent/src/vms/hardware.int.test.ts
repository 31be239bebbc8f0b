// Tests hardware version 2 with real QEMU processes. On the tiny test guest's serial console, P panics and C counts.
import { join } from 'node:path';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { FILES } from '@quorate/qemu/arguments';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openTestNode } from '../testing/test-node';

const VERSION_2 = { hardwareVersion: 2, cpuModel: 'x86-64-v3' } as const;
const POLL = { timeout: 45_000, interval: 20 };

const openSpareMonitor = async (dir: string) => {
  const qmp = await openQmp(await connectSocket(join(dir, FILES.spareMonitor)));
  onTestFinished(() => qmp.close());
  return {
    qmp,
    monitor: (command: string) => qmp.run('human-monitor-command', { 'command-line': command }),
    machineType: () => qmp.run('qom-get', { path: '/machine', property: 'type' }),
  };
};

describe.skipIf(installedQemu === null)('hardware version 2', () => {
  it.each([
    ['linux', 'virtio-blk-pci'],
    ['windows', 'ide-hd'],
  ] as const)('boots and shuts down with the profile %s', async (profile, diskDriver) => {
    const node = await openTestNode();
    const vm = await node.boot({ ...VERSION_2, profile });
    await vm.terminal.type('CW', 'disk 1');
    const { qmp } = await openSpareMonitor(vm.dir);
    expect(await qmp.run('qom-get', { path: 'disk-device0', property: 'type' })).toBe(diskDriver);
    expect(await qmp.run('qom-get', { path: '/machine/unattached/device[0]', property: 'avx2' })).toBe(true);
    const stopped = await node.call(vmCalls.stop, { ...vm, waitMs: 40_000, isForced: false });
    expect(stopped).toMatchObject({ state: 'stopped' });
  });

  it('restarts a guest after a panic, also one that happened without an agent, and gives up after three restarts', async () => {
    const node = await openTestNode();
    const vm = await node.boot({ ...VERSION_2, onPanic: 'restart' });
    const { monitor } = await openSpareMonitor(vm.dir);
    const untilStatus = (expected: object) => expect.poll(() => node.status(vm), POLL).toMatchObject(expected);
    await node.restart(() => monitor('o /b 0x505 1'));
    await untilStatus({ state: 'running', pid: vm.pid, detail: 'the VM was restarted because the guest panicked' });
    await expect.poll(() => node.reported.map(({ state }) => state), POLL).toEqual(['panicked', 'running']);

    const countBoots = async () =>
      (await node.call(vmCalls.consoleLog, { id: vm.id, maxBytes: 8_192 })).text.split(TINY_GREETING).length - 1;
    // Each panic waits for a complete boot, because the firmware resets the guest once more during a restart.
    for (const boots of [2, 3, 4]) {
      await expect.poll(countBoots, POLL).toBe(boots);
      await untilStatus({ state: 'running' });
      await monitor('o /b 0x505 1');
    }
    await untilStatus({ state: 'panicked', detail: expect.stringContaining('not restarted again') });
  });

  it('treats an expired watchdog like a panic', { tags: ['extended'] }, async () => {
    const node = await openTestNode();
    const vm = await node.boot({ ...VERSION_2, onPanic: 'restart' });
    const { monitor } = await openSpareMonitor(vm.dir);
    // These writes enable the watchdog through the PCI configuration of device 6, as a guest's driver does. The first
    // pair selects the fast clock, so that the default timeout is about two seconds.
    for (const write of ['/w 0xcf8 0x80003060', '/h 0xcfc 4', '/w 0xcf8 0x80003068', '/b 0xcfc 2'])
      await monitor(`o ${write}`);
    const detail = "the VM was restarted because the guest's watchdog expired";
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'running', pid: vm.pid, detail });
    await vm.terminal.waitFor(TINY_GREETING);
  });

  it('gives a reverted guest a new generation ID, and loads memory that was saved with other settings', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await vm.terminal.type('C', 'count 1');
    const old = await node.call(vmCalls.snapshot, { ...vm, name: 'old', hasMemory: true });
    const edited = { ...vm.spec, ...VERSION_2, snapshots: [old] };
    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    await node.call(vmCalls.start, { ...vm, spec: edited });
    const first = await openSpareMonitor(vm.dir);
    expect(await first.machineType()).toMatch(/^pc-q35-/);
    const generationId = await first.qmp.run('query-vm-generation-id');
    const snapshots = [old, await node.call(vmCalls.snapshot, { ...vm, name: 'new', hasMemory: true })];

    await node.call(vmCalls.define, { ...vm, spec: { ...edited, snapshots, revertedBy: 'a job' } });
    expect(await node.call(vmCalls.revert, { ...vm, name: 'new', hasMemory: true })).toMatchObject({
      isRestartNeeded: false,
    });
    expect(await (await openSpareMonitor(vm.dir)).qmp.run('query-vm-generation-id')).not.toEqual(generationId);

    const reverted = await node.call(vmCalls.revert, { ...vm, name: 'old', hasMemory: true });
    expect(reverted).toMatchObject({ state: 'running', isRestartNeeded: true });
    await (await node.serial(vm)).type('C', 'count 2');
  });
});

describe.skipIf(installedQemu === null)('the reported state', () => {
  it('is paused while the guest has suspended itself, and a resume wakes the guest', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    const { monitor, qmp } = await openSpareMonitor(vm.dir);
    // This writes sleep type S3 and the enable bit to the ACPI control register, as a guest's kernel does.
    await monitor('o /h 0x604 0x2400');
    await expect
      .poll(() => node.status(vm), POLL)
      .toMatchObject({ state: 'paused', detail: expect.stringContaining('suspended itself') });
    expect(await node.call(vmCalls.resume, vm)).toMatchObject({ state: 'running' });
    expect(await qmp.run('query-status')).toMatchObject({ status: 'running' });
  });
});
