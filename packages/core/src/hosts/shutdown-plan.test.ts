import { describe, expect, it } from 'vitest';
import { decideShutdownRole, FORCE_STOP_MS, planGuestStep, type RunningGuest } from './shutdown-plan';

const DEADLINE_MS = 300_000;

/** Runs the phase with one round per second. A guest stops `takesMs` after its first request, or when it is forced. */
const simulate = (
  guests: Record<string, { startOrder: number; takesMs: number; survivesForce?: boolean; project?: string }>,
) => {
  let shutdown: Parameters<typeof planGuestStep>[0] = {
    currentGroup: null,
    forcedVms: [],
    requestedAt: new Date(0).toISOString(),
    deadline: new Date(DEADLINE_MS).toISOString(),
  };
  const requestedAtMs: Record<string, number> = {};
  const stopped = new Set<string>();
  for (let nowMs = 0; ; nowMs += 1_000) {
    const running = Object.entries(guests)
      .filter(([name, { takesMs }]) => !stopped.has(name) && nowMs < (requestedAtMs[name] ?? nowMs) + takesMs)
      .map(
        ([name, { startOrder, project = 'default' }]): RunningGuest => ({
          id: name,
          name,
          node: 'n1',
          project,
          startOrder,
          state: 'running',
        }),
      );
    const step = planGuestStep(shutdown, running, nowMs);
    if (step.kind === 'done')
      return {
        requestedAtMs,
        endMs: nowMs,
        failed: step.failedVms,
        forced: shutdown.forcedVms,
        poweredOff: [...stopped],
      };
    shutdown = { ...shutdown, ...step.changes };
    for (const { name } of step.guests) requestedAtMs[name] ??= nowMs;
    for (const { name } of step.forced) if (!guests[name]?.survivesForce) stopped.add(name);
  }
};

describe('planGuestStep', () => {
  it('stops one start order after another, and leaves unused time to the later groups', () => {
    const result = simulate({
      db: { startOrder: 1, takesMs: 250_000 },
      web1: { startOrder: 9, takesMs: 5_000 },
      web2: { startOrder: 9, takesMs: 20_000 },
    });
    expect(result).toMatchObject({ requestedAtMs: { web1: 0, web2: 0, db: 20_000 }, forced: [], failed: [] });
  });

  it("powers off a guest that hangs when its group's share of the time is over", () => {
    const result = simulate({ db: { startOrder: 1, takesMs: 100_000 }, web: { startOrder: 9, takesMs: 1e9 } });
    expect(result).toMatchObject({ requestedAtMs: { db: 151_000 }, forced: ['web'], failed: [] });
  });

  it('keeps the time of other projects although one project has 250 start orders that hang', () => {
    const others = {
      dns: { startOrder: 1, takesMs: 140_000 },
      db: { project: 'shop', startOrder: 10, takesMs: 100_000 },
      web: { project: 'shop', startOrder: 20, takesMs: 20_000 },
    };
    expect(simulate(others).requestedAtMs).toEqual({ web: 0, db: 20_000, dns: 120_000 });
    const noisy = Array.from({ length: 250 }, (_, index) => [
      `a${index}`,
      { project: 'noisy', startOrder: 1_000 - index, takesMs: 1e9 },
    ]);
    const result = simulate({ ...others, ...Object.fromEntries(noisy) });
    expect(result).toMatchObject({ requestedAtMs: { web: 0, db: 20_000, dns: 150_000 }, failed: [] });
    expect(result.poweredOff.filter((name) => name in others)).toEqual([]);
  });

  it('stops the other guests and ends in time although a guest cannot be powered off', () => {
    const stuck = { startOrder: 9, takesMs: 1e9, survivesForce: true };
    const result = simulate({ db: { startOrder: 1, takesMs: 10_000 }, stuck });
    expect(result).toMatchObject({ forced: ['stuck'], failed: ['stuck'], endMs: DEADLINE_MS + FORCE_STOP_MS + 1_000 });
  });
});

describe('decideShutdownRole', () => {
  it.each([
    ['the coordinator', 'stopping-vms', { name: 'r1' }, 'coordinate'],
    ['another replica', 'stopping-vms', {}, 'wait'],
    ['another replica after the coordinator has died', 'stopping-nodes', { quietMs: 9_000 }, 'coordinate'],
    ['every replica at the end', 'stopping-replicas', {}, 'power-off'],
    ['a replica that boots while others shut down', 'stopping-replicas', { isWitness: false }, 'wait'],
    ['the former coordinator after a power failure', 'stopping-vms', { name: 'r1', isWitness: false }, 'wait'],
    ['a replica after the power-on', 'stopping-replicas', { isWitness: false, quietMs: 21_000 }, 'end'],
    ['a replica that returns from a long partition', 'stopping-replicas', { nowMs: 600_000 }, 'wait'],
    ['a replica whose host has stayed on', 'stopping-replicas', { quietMs: 121_000 }, 'end'],
  ] as const)('decides for %s', (_, phase, observer, role) => {
    const shutdown = { phase, coordinator: 'r1', updatedAtMs: 0 };
    expect(decideShutdownRole(shutdown, { name: 'r2', isWitness: true, quietMs: 0, nowMs: 0, ...observer })).toBe(role);
  });
});
