// Tests when a node gives up an HA VM. The drill `lost-pool` tests the failover itself, with QEMU and Ceph.
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createPoolWatch } from '../pools/watch';
import type { VmContext } from './deps';
import { startLostPoolFailover } from './lost-pools';
import type { VmTable } from './table';

const WAIT_MS = 120_000;

/** Runs a VM with a disk in each pool, and loses the first pool. Only the pool `ceph` rejects fenced writes. */
const losePool = async (pools: readonly string[], ha = true) => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const state = { isLost: false, hasTarget: true };
  const base = { clock: createFakeClock(), logger: silentLogger, signal: stop.signal };
  const poolWatch = createPoolWatch(base, async ({ name }) =>
    state.isLost && name === pools[0]
      ? { kind: 'lost', error: new AppError('POOL_UNUSABLE', { message: 'no response' }) }
      : { kind: 'responding', rejectsFencedWrites: name === 'ceph' },
  );
  const callReplica = async () => ({ ids: state.hasTarget ? ['web'] : [], waitMs: WAIT_MS });
  const context = { ...base, poolWatch, callReplica } as unknown as VmContext;
  const spec = { id: 'web', ha, disks: pools.map((name) => ({ volume: { pool: { name } } })) };
  const terminate = vi.fn(async () => undefined);
  const activeRun = { run: { spec }, requestedExit: null };
  const vm = { context, record: { spec, run: activeRun.run, move: null }, activeRun, interrupt: vi.fn(), terminate };
  startLostPoolFailover(context, { list: () => [vm] } as unknown as VmTable);
  await base.clock.advance(20_000);
  state.isLost = true;
  return { state, terminate, advance: base.clock.advance };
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
  ['whose storage does not fence', ['nas'], true],
  ['with a second disk on storage that does not fence', ['ceph', 'nas'], true],
  ['without HA', ['ceph'], false],
])('never powers off a VM %s', async (_, pools, ha) => {
  const { terminate, advance } = await losePool(pools, ha);
  await advance(3 * WAIT_MS);
  expect(terminate).not.toHaveBeenCalled();
});
