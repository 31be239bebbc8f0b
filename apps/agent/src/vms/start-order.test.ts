// Tests how long a node retries an automatic start. Every start fails here, because the node has no QEMU.

import { AppError } from '@quorate/core/errors/app-error';
import { MINUTE_MS } from '@quorate/core/units';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createPoolWatch } from '../pools/watch';
import type { VmContext } from './deps';
import type { ManagedVm } from './managed-vm';
import { startRestartLoop } from './start-order';

it('does not give up on a VM while its storage is down after a power-on', async () => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const { signal } = stop;
  const base = { clock: createFakeClock(), logger: silentLogger, signal };
  let isLost = true;
  const poolWatch = createPoolWatch(base, async () =>
    isLost
      ? { kind: 'lost', error: new AppError('POOL_UNUSABLE', { message: 'no response' }) }
      : { kind: 'responding', rejectsFencedWrites: true },
  );
  const callReplica = async () => ({ isShuttingDown: false, waiting: [] });
  const context = { ...base, poolWatch, callReplica, boot: 'second', qemu: null } as unknown as VmContext;
  const spec = { id: 'web', ha: false, startOrder: 0, disks: [{ volume: { pool: { name: 'ceph', type: 'rbd' } } }] };
  const record = { spec, run: { boot: 'first', spec }, migration: null };
  const setState = vi.fn(async (_state: object, changes: object) => Object.assign(record, changes));
  const vm = {
    ...{ context, record, setState, activeRun: null, restore: {}, trySave: async () => undefined },
    ...{ setTransientState: () => undefined, stateFields: () => ({}) },
    withLock: (_: null, lockSignal: AbortSignal, work: (workSignal: AbortSignal) => unknown) => work(lockSignal),
  } as unknown as ManagedVm;
  startRestartLoop(context, () => [vm]);

  await base.clock.advance(12 * MINUTE_MS);
  isLost = false;
  await base.clock.advance(MINUTE_MS);
  expect(setState).not.toHaveBeenCalled();
  await base.clock.advance(10 * MINUTE_MS);
  expect(setState).toHaveBeenCalledWith(expect.objectContaining({ state: 'crashed' }), { run: null });
});

it("starts a project's VM soon after its wait, although another project has 250 earlier VMs", async () => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const clock = createFakeClock();
  const started: string[] = [];
  const callReplica = async () => ({ isShuttingDown: false, waiting: [] });
  const base = { clock, logger: silentLogger, signal: stop.signal };
  const poolWatch = createPoolWatch(base, async () => ({ kind: 'responding', rejectsFencedWrites: true }));
  const context = { ...base, poolWatch, callReplica, boot: 'second' } as unknown as VmContext;
  const createVm = (name: string, project: string, startOrder: number) => {
    const spec = { id: name, name, project, startOrder, disks: [] };
    const run = { boot: 'first', spec };
    // A start takes one second, and `web` has to wait during its first turn.
    const withLock = async () => {
      if (name === 'web' && started.length < 2) return;
      await clock.sleep(1_000, stop.signal);
      started.push(name);
      run.boot = 'second';
    };
    return { context, record: { spec, run, migration: null }, activeRun: null, withLock } as unknown as ManagedVm;
  };
  const vms = [
    ...Array.from({ length: 250 }, (_, index) => createVm(`a${index}`, 'noisy', 0)),
    createVm('web', 'shop', 100),
  ];
  startRestartLoop(context, () => vms);
  await clock.advance(10_000);
  expect(started).toContain('web');
});
