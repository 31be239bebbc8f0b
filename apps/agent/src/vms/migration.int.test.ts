// Tests the source of a live migration that fails before it sends the memory, with a real QEMU process.
import { migrationCalls } from '@quorate/core/vms/migration-calls';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withSpareMonitor } from '@quorate/qemu/testing/guest-writes';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openTestNode } from '../testing/test-node';
import { ManagedVm } from './managed-vm';

/** Boots a VM and marks it as the source of a migration. `fail` applies the verdict that the VM stays on its node. */
const startMigration = async ({ isPaused }: { readonly isPaused: boolean }) => {
  const node = await openTestNode();
  const withLock = vi.spyOn(ManagedVm.prototype, 'withLock');
  onTestFinished(() => withLock.mockRestore());
  const vm = await node.boot();
  const managed = withLock.mock.contexts[0] as ManagedVm;
  if (isPaused) await node.call(vmCalls.pause, vm);
  await node.call(migrationCalls.leave, {
    id: vm.id,
    fence: vm.fence,
    mark: { attempt: '00000001', role: 'source', peer: 'other', generation: 1, volumes: [] },
    isLive: true,
    acceptedDowntime: 'pause',
    waitMs: 1_000,
  });
  const fail = async (): Promise<void> => {
    vi.spyOn(managed.context, 'callReplica').mockResolvedValue({ kind: 'keep', spec: null });
    expect(await node.call(migrationCalls.settle, { id: vm.id })).toMatchObject({ isSettled: true });
  };
  return { node, vm, managed, fail };
};

describe.skipIf(installedQemu === null)('a migration that fails before its final pause', () => {
  it('never runs a guest that a user has paused', async () => {
    const { node, vm, fail } = await startMigration({ isPaused: true });
    await withSpareMonitor(vm.dir, async (qmp) => {
      const events: string[] = [];
      await qmp.run('query-status');
      qmp.listen((event) => events.push(event));
      await fail();
      expect(await qmp.run('query-status')).toMatchObject({ status: 'paused' });
      expect(events).not.toContain('RESUME');
    });
    await node.call(vmCalls.resume, vm);
    await vm.terminal.type('CW', 'disk 1');
  });

  it('leaves a guest that the space guard has paused to the guard, which resumes it', async () => {
    const { node, vm, managed, fail } = await startMigration({ isPaused: false });
    await managed.requireMonitor('QEMU has exited').run('stop');
    await managed.setState({ state: 'out-of-space' });
    await fail();
    await expect
      .poll(() => node.status(vm), { timeout: 20_000 })
      .toMatchObject({ state: 'running', detail: 'the VM was resumed because its storage pool has free space' });
  });

  it('resumes a guest that was paused only for the memory copy', async () => {
    const { node, vm, managed, fail } = await startMigration({ isPaused: false });
    await managed.requireMonitor('QEMU has exited').run('stop');
    await managed.refreshState();
    await fail();
    expect(await node.status(vm)).toMatchObject({ state: 'running' });
    await vm.terminal.type('CW', 'disk 1');
  });
});
