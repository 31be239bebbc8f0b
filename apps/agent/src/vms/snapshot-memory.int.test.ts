// Tests memory snapshots of paused guests with real QEMU processes. The tiny test guest takes one-letter commands on
// its serial console: C counts, W writes the count to disk, and D prints the count that is on disk.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { queryBlockNodes } from '@quorate/qemu/backup/bitmaps';
import { outgoingSocketName, startOutgoingMigration, waitForMigrationStatus } from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { cancelSave } from '@quorate/qemu/save-guest';
import { listenSocket } from '@quorate/qemu/sockets';
import { withSpareMonitor } from '@quorate/qemu/testing/guest-writes';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openTestNode, signal } from '../testing/test-node';
import { ManagedVm } from './managed-vm';

type TestNode = Awaited<ReturnType<typeof openTestNode>>;
type TestVm = ReturnType<TestNode['createVm']>;

const POLL = { timeout: 30_000 };

/** Collects QEMU's events. No vCPU runs without the event `RESUME`. */
const collectEvents = async (qmp: Qmp): Promise<string[]> => {
  const events: string[] = [];
  await qmp.run('query-status');
  qmp.listen((event) => events.push(event));
  return events;
};

const listNodes = async (qmp: Qmp) => (await queryBlockNodes(qmp)).map((node) => node['node-name']).sort();

/** Migrates the guest to a socket that discards the memory, up to QEMU's final pause. */
const migrateUntilSwitchover = async (qmp: Qmp, dir: string): Promise<void> => {
  const stopListening = await listenSocket(join(dir, outgoingSocketName(null)), (socket) => socket.resume());
  try {
    const settings = { isDirect: false, bytesPerSecond: 0, downtimeMs: 50, hasBitmaps: false };
    await startOutgoingMigration(qmp, { ...settings, signal });
    await waitForMigrationStatus(qmp, 'pre-switchover', { signal });
  } finally {
    stopListening();
  }
};

const readRecord = (dir: string) => JSON.parse(readFileSync(join(dir, 'record.json'), 'utf8'));

/** Keeps the space guard from resuming a guest that the test has marked as `out-of-space`. */
const holdOutOfSpace = (): void => {
  const { withLock } = ManagedVm.prototype;
  const spy = vi.spyOn(ManagedVm.prototype, 'withLock').mockImplementation(function (this: ManagedVm, ...args) {
    vi.spyOn(this.context.spaceGuard, 'isLow').mockImplementation(async () => this.record.state === 'out-of-space');
    return withLock.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
};

describe.skipIf(installedQemu === null)('a memory snapshot of a guest that a user has paused', () => {
  it('never runs the guest, and can be reverted', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await vm.terminal.type('CWC', 'count 2');
    await node.call(vmCalls.pause, vm);
    const saved = await withSpareMonitor(vm.dir, async (qmp) => {
      const events = await collectEvents(qmp);
      const nodes = await listNodes(qmp);
      await node.call(vmCalls.snapshot, { ...vm, name: 'first', hasMemory: true });
      const second = await node.call(vmCalls.snapshot, { ...vm, name: 'second', hasMemory: true });
      expect(await qmp.run('query-status')).toMatchObject({ status: 'paused' });
      expect(await listNodes(qmp)).toEqual(nodes);
      expect(events).not.toContain('RESUME');
      return second;
    });
    await node.call(vmCalls.resume, vm);
    await vm.terminal.type('CW', 'disk 3');
    await node.call(vmCalls.snapshot, { ...vm, name: 'live', hasMemory: true });

    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [saved] } });
    expect(await node.call(vmCalls.revert, { ...vm, ...saved })).toMatchObject({ state: 'running', detail: null });
    await vm.terminal.type('D', 'disk 1');
    await vm.terminal.type('C', 'count 3');
  });

  it.each([
    ['creates the image', 'JOB_STATUS_CHANGE'],
    ['writes the memory', 'MIGRATION'],
  ])('never runs the guest if the agent stops while QEMU %s', async (_, trigger) => {
    const node = await openTestNode();
    const vm = await node.boot();
    await node.call(vmCalls.pause, vm);
    await withSpareMonitor(vm.dir, async (qmp) => {
      const events = await collectEvents(qmp);
      const nodes = await listNodes(qmp);
      await qmp.run('migrate-set-capabilities', { capabilities: [{ capability: 'events', state: true }] });
      const reached = new Promise((resolve) => qmp.listen((event) => event === trigger && resolve(event)));
      void node.call(vmCalls.snapshot, { ...vm, name: 'cut', hasMemory: true }).catch(() => undefined);
      await reached;
      await node.restart();
      await expect.poll(() => readRecord(vm.dir).run.isSavingMemory, POLL).toBeUndefined();
      expect([await listNodes(qmp), await qmp.run('query-jobs')]).toEqual([nodes, []]);
      await node.call(vmCalls.snapshot, { ...vm, name: 'cut', hasMemory: true });
      expect(await qmp.run('query-status')).toMatchObject({ status: 'paused' });
      expect(events).not.toContain('RESUME');
    });
    await node.call(vmCalls.resume, vm);
    await (await node.serial(vm)).type('CW', 'disk 1');
  });

  it('never runs the guest if the pool fills up, and succeeds when there is space again', async ({ skip }) => {
    const node = await openTestNode();
    const pool = join(node.dir, 'small');
    mkdirSync(pool);
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=6m', 'tmpfs', pool]).status !== 0)
      skip('mounting a tmpfs requires root');
    onTestFinished(() => void execFileSync('umount', ['--lazy', pool]));
    const vm = await node.boot({}, 'small');
    await node.call(vmCalls.pause, vm);
    await withSpareMonitor(vm.dir, async (qmp) => {
      const events = await collectEvents(qmp);
      const nodes = await listNodes(qmp);
      const request = { ...vm, name: 'full', hasMemory: true };
      await expect(node.call(vmCalls.snapshot, request)).rejects.toMatchObject({ code: 'POOL_FULL' });
      expect(await listNodes(qmp)).toEqual(nodes);
      execFileSync('mount', ['-o', 'remount,size=128m', pool]);
      await node.call(vmCalls.snapshot, request);
      expect(events).not.toContain('RESUME');
    });
  });
});

describe.skipIf(installedQemu === null)('a guest that the space guard pauses at the end of a memory snapshot', () => {
  const expectUsable = async (node: TestNode, vm: TestVm): Promise<void> => {
    await expect.poll(() => readRecord(vm.dir).run.isSavingMemory, POLL).toBeUndefined();
    expect(await node.status(vm)).toMatchObject({ state: 'out-of-space' });
    await node.call(vmCalls.resizeDisk, { ...vm, disk: 0, sizeBytes: 2 ** 21 });
    await withSpareMonitor(vm.dir, async (qmp) => {
      expect(await qmp.run('query-status')).toMatchObject({ status: 'paused' });
      await migrateUntilSwitchover(qmp, vm.dir);
      await cancelSave(qmp, signal);
    });
  };

  it('stays paused, and can be resized and migrated', async () => {
    holdOutOfSpace();
    const node = await openTestNode();
    const vm = await node.boot();
    const { requireMonitor } = ManagedVm.prototype;
    const spy = vi.spyOn(ManagedVm.prototype, 'requireMonitor').mockImplementation(function (this: ManagedVm, reason) {
      const qmp = requireMonitor.call(this, reason);
      // The guard's pause reaches QEMU before the final pause, and the save notices it only in that pause.
      const run: Qmp['run'] = async (command, ...rest) => {
        if (command !== 'migrate') return qmp.run(command, ...rest);
        await qmp.run('stop');
        await this.setState({ state: 'out-of-space' });
        await qmp.run(command, ...rest);
        return waitForMigrationStatus(qmp, 'pre-switchover', { signal });
      };
      return { ...qmp, run };
    });
    onTestFinished(() => spy.mockRestore());
    await expect(node.call(vmCalls.snapshot, { ...vm, name: 'cut', hasMemory: true })).rejects.toThrow(
      'the guest stopped running',
    );
    await expectUsable(node, vm);
  });

  it.each(['pre-switchover', 'completed'])('is usable if the agent was killed in the status %s', async (status) => {
    holdOutOfSpace();
    const node = await openTestNode();
    const vm = await node.boot();
    await node.restart(() =>
      withSpareMonitor(vm.dir, async (qmp) => {
        await qmp.run('stop');
        await migrateUntilSwitchover(qmp, vm.dir);
        if (status === 'completed') {
          await qmp.run('migrate-continue', { state: 'pre-switchover' });
          await waitForMigrationStatus(qmp, 'completed', { signal });
        }
        const record = readRecord(vm.dir);
        const run = { ...record.run, isSavingMemory: true };
        writeFileSync(join(vm.dir, 'record.json'), JSON.stringify({ ...record, run, state: 'out-of-space' }));
      }),
    );
    await expectUsable(node, vm);
  });
});
