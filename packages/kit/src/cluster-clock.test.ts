import { describe, expect, it } from 'vitest';
import type { Clock } from './clock';
import { createClusterClock, type TimeReport } from './cluster-clock';

const START_MS = Date.parse('2026-12-22T12:00:00Z');
const HOUR = 3_600_000;
const NEVER_ABORTED = new AbortController().signal;

/**
 * Simulates several hosts. Real time passes equally for all of them. Each host has a wall clock that the test can
 * offset, and a monotonic clock with its own origin.
 */
const createSimulation = () => {
  let elapsedMs = 0;
  const advance = (ms: number): void => {
    elapsedMs += ms;
  };
  const host = (id: string, monotonicOriginMs: number) => {
    let offsetMs = 0;
    const system: Clock = {
      now: () => START_MS + elapsedMs + offsetMs,
      monotonic: () => elapsedMs + monotonicOriginMs,
      sleep: async (ms) => advance(ms),
    };
    const setOffset = (ms: number): void => {
      offsetMs = ms;
    };
    return { id, system, clock: createClusterClock(system), setOffset };
  };
  type Host = ReturnType<typeof host>;
  return {
    host,
    advance,
    now: () => START_MS + elapsedMs,
    /** Makes the host `from` read the clocks of the other hosts once and recompute the cluster time. */
    compareClocks: (from: Host, others: readonly Host[], rttMs = 2): void => {
      for (const other of others) {
        const requestedAtMs = from.system.monotonic();
        elapsedMs += rttMs / 2;
        const report: TimeReport = other.clock.report();
        elapsedMs += rttMs / 2;
        from.clock.recordReading(other.id, { ...report, requestedAtMs, rttMs });
      }
      from.clock.recompute(
        from.id,
        [from, ...others].map(({ id }) => ({ id, role: 'voter' as const })),
      );
    },
  };
};

describe('createClusterClock', () => {
  it('follows the host clock on a single replica, including when that clock jumps', () => {
    const simulation = createSimulation();
    const a = simulation.host('a', 5);
    const jumps: number[] = [];
    a.clock.onHostClockJump((byMs) => jumps.push(byMs));
    simulation.compareClocks(a, []);
    expect(a.clock.now()).toBe(simulation.now());
    a.setOffset(500 * 24 * HOUR);
    simulation.compareClocks(a, []);
    expect(jumps).toEqual([500 * 24 * HOUR]);
    expect(a.clock.now()).toBe(simulation.now() + 500 * 24 * HOUR);
  });

  it('is correct on all hosts after one comparison, even if one host clock is wrong', async () => {
    const simulation = createSimulation();
    const a = simulation.host('a', 5);
    const b = simulation.host('b', 900);
    const c = simulation.host('c', 0);
    b.setOffset(3 * HOUR);
    simulation.compareClocks(b, [a, c]);
    simulation.compareClocks(a, [b, c]);
    await b.clock.settled(NEVER_ABORTED);
    expect(Math.abs(b.clock.now() - simulation.now())).toBeLessThan(3);
    expect(a.clock.now()).toBe(simulation.now());
    expect(a.clock.offsets().find(({ memberId }) => memberId === 'b')?.offsetMs).toBeCloseTo(3 * HOUR, -2);
    expect(b.clock.offsets().find(({ memberId }) => memberId === 'b')?.offsetMs).toBeCloseTo(3 * HOUR, -2);
  });

  it('does not jump when the host clock jumps', () => {
    const simulation = createSimulation();
    const a = simulation.host('a', 5);
    const b = simulation.host('b', 900);
    const c = simulation.host('c', 0);
    simulation.compareClocks(a, [b, c]);
    a.setOffset(HOUR);
    expect(Math.abs(a.clock.now() - simulation.now())).toBeLessThan(3);
    simulation.advance(1_000);
    simulation.compareClocks(a, [b, c]);
    expect(Math.abs(a.clock.now() - simulation.now())).toBeLessThan(3);
  });

  it.each([3 * HOUR, -3 * HOUR])(
    'ignores a jump of %d ms in one of two host clocks, even after that replica restarts',
    (offsetMs) => {
      const simulation = createSimulation();
      const a = simulation.host('a', 5);
      const b = simulation.host('b', 900);
      simulation.compareClocks(a, [b]);
      simulation.compareClocks(b, [a]);
      b.setOffset(offsetMs);
      simulation.compareClocks(a, [b]);
      simulation.compareClocks(b, [a]);
      for (const { clock } of [a, b]) expect(Math.abs(clock.now() - simulation.now())).toBeLessThan(3);

      const restarted = createClusterClock(b.system);
      const requestedAtMs = b.system.monotonic();
      restarted.recordReading('a', { ...a.clock.report(), requestedAtMs, rttMs: 0 });
      restarted.recompute('b', [
        { id: 'a', role: 'voter' },
        { id: 'b', role: 'voter' },
      ]);
      expect(Math.abs(restarted.now() - simulation.now())).toBeLessThan(3);
    },
  );

  it('is not shifted by a slow response', () => {
    const simulation = createSimulation();
    const a = simulation.host('a', 5);
    const b = simulation.host('b', 900);
    const c = simulation.host('c', 0);
    simulation.compareClocks(a, [b, c]);
    const requestedAtMs = a.system.monotonic();
    const report = b.clock.report();
    simulation.advance(900);
    for (const id of ['b', 'c']) a.clock.recordReading(id, { ...report, requestedAtMs, rttMs: 900 });
    a.clock.recompute(
      'a',
      [a, b, c].map(({ id }) => ({ id, role: 'voter' as const })),
    );
    expect(a.clock.now()).toBe(simulation.now());
  });

  it('settles after a timeout if no other replica responds', async () => {
    const simulation = createSimulation();
    const a = simulation.host('a', 5);
    const b = simulation.host('b', 900);
    const c = simulation.host('c', 0);
    a.clock.recompute(
      'a',
      [a, b, c].map(({ id }) => ({ id, role: 'voter' as const })),
    );
    const startedAtMs = simulation.now();
    await a.clock.settled(NEVER_ABORTED);
    expect(simulation.now() - startedAtMs).toBe(15_000);
    expect(a.clock.report().clusterTime).toBeNull();
  });
});
