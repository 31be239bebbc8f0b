// Tests when a node gives up an HA VM. The drill `lost-pool` tests the failover itself, with QEMU and Ceph.

import { AppError } from '@quorate/core/errors/app-error';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { AgentContext } from '../context';
import { createPoolWatch } from '../pools/watch';
import type { VmContext } from './deps';
import { guardVmCalls, startLostPoolFailover } from './lost-pools';
import type { VmTable } from './table';

const WAIT_MS = 120_000;

/**
 * Runs a VM with a disk in each pool, and loses the first pool. Only the pool `ceph` rejects fenced writes. With
 * `savedRun`, the agent starts during the outage.
 */
const losePool = async (pools: readonly string[], ha = true, savedRun?: object) => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const state = { isLost: savedRun !== undefined, hasTarget: true, isPrompt: false };
  const base = { clock: createFakeClock(), logger: silentLogger, signal: stop.signal };
  const poolWatch = createPoolWatch(base, async ({ name }) =>
    state.isLost && name === pools[0]
      ? { kind: 'lost', error: new AppError('POOL_UNUSABLE', { message: 'no response' }) }
      : { kind: 'responding', rejectsFencedWrites: name === 'ceph' },
  );
  const callReplica = async () => {
    const ids = state.hasTarget ? ['web'] : [];
    return { ids, promptIds: state.isPrompt ? ids : [], waitMs: WAIT_MS };
  };
  const context = { ...base, poolWatch, callReplica } as unknown as VmContext;
  const spec = { id: 'web', ha, disks: pools.map((name) => ({ volume: { pool: { name, type: 'dir' } } })) };
  const terminate = vi.fn(async () => undefined);
  const activeRun = { run: { spec }, requestedExit: null };
  const record = { spec, run: savedRun ?? activeRun.run, migration: null };
  const trySave = async (change: object) => Object.assign(record, change);
  const vm = { context, record, activeRun, interrupt: vi.fn(), terminate, trySave };
  const table = { list: () => [vm], find: () => vm } as unknown as VmTable;
  startLostPoolFailover(context, table);
  await base.clock.advance(20_000);
  state.isLost = true;
  return { clock: base.clock, poolWatch, record, table, state, terminate, advance: base.clock.advance };
};

it.each(['hasTarget', 'isLost'] as const)('restarts the wait for a failover if %s is interrupted', async (key) => {
  const { state, terminate, advance } = await losePool(['ceph']);
  await advance(WAIT_MS - 20_000);
  state[key] = false;
  await advance(2 * WAIT_MS);
  state[key] = true;
  await advance(WAIT_MS - 1);
  expect(terminate).not.toHaveBeenCalled();
  await advance(30_000);
  expect(terminate).toHaveBeenCalled();
});

it.each([
  ['at once if the other nodes have kept the pool', 0, true],
  ['only after the long wait if the other nodes had lost it too', 40_000, false],
])('fails over %s', async (_, outageMs, isPrompt) => {
  const { state, terminate, advance } = await losePool(['ceph']);
  Object.assign(state, { isPrompt: true, hasTarget: false });
  await advance(outageMs);
  state.hasTarget = true;
  await advance(25_000);
  expect(terminate.mock.calls.length > 0).toBe(isPrompt);
});

it.each([
  ['whose storage does not fence', ['nas'], true],
  ['with a second disk on storage that does not fence', ['ceph', 'nas'], true],
  ['without HA', ['ceph'], false],
])('never powers off a VM %s', async (_, pools, ha) => {
  const { terminate, advance } = await losePool(pools, ha);
  await advance(3 * WAIT_MS);
  expect(terminate).not.toHaveBeenCalled();
});

it.each([
  ['ceph', true],
  ['nas', false],
])('remembers whether %s fences if the agent starts during the outage', async (pool, failsOver) => {
  const { record } = await losePool([pool]);
  const { terminate, advance } = await losePool([pool], true, record.run);
  await advance(2 * WAIT_MS);
  expect(terminate.mock.calls.length > 0).toBe(failsOver);
});

it.each(['VM', 'volume'])('abandons a running %s call only if the pool stays lost', async (kind) => {
  const { advance, clock, poolWatch, state, table } = await losePool(['nas']);
  const onFailure = vi.fn();
  const input = kind === 'VM' ? { id: 'web' } : { to: { pool: { name: 'nas' } } };
  const handle: AgentContext['handle'] = (_, handler) =>
    void handler(input as never, { signal: new AbortController().signal, progress: vi.fn() }).catch(onFailure);
  const guarded = kind === 'VM' ? guardVmCalls({ clock, handle }, table) : poolWatch.guardCalls(handle);
  guarded(vmCalls.snapshot, () => new Promise<never>(() => undefined));
  for (const isLost of [true, false, true, false, true]) {
    state.isLost = isLost;
    await advance(25_000);
  }
  expect(onFailure).not.toHaveBeenCalled();
  await advance(25_000);
  expect(onFailure).toHaveBeenCalledWith(expect.objectContaining({ code: 'POOL_UNUSABLE' }));
});
