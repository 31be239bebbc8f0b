import { describe, expect, it } from 'vitest';
import type { Clock } from './clock';
import { createClusterClock, type ToldTime } from './cluster-clock';

const START_MS = Date.parse('2026-12-22T12:00:00Z');
const HOUR = 3_600_000;
const NEVER = new AbortController().signal;

/** Hosts in one world: time passes for all alike, each has a clock that can be set, and a monotonic one that began whenever it did. */
const createWorld = () => {
  let elapsedMs = 0;
  const pass = (ms: number): void => {
    elapsedMs += ms;
  };
  const host = (id: string, beganMs: number) => {
    let offMs = 0;
    const system: Clock = {
      now: () => START_MS + elapsedMs + offMs,
      monotonic: () => elapsedMs + beganMs,
      sleep: async (ms) => pass(ms),
    };
    const set = (ms: number): void => {
      offMs = ms;
    };
    return { id, system, clock: createClusterClock(system), set };
  };
  type Host = ReturnType<typeof host>;
  return {
    host,
    pass,
    now: () => START_MS + elapsedMs,
    /** One look of a host at the others. */
    look: (from: Host, others: readonly Host[], rttMs = 2): void => {
      for (const other of others) {
        const askedAtMs = from.system.monotonic();
        elapsedMs += rttMs / 2;
        const told: ToldTime = other.clock.tell();
        elapsedMs += rttMs / 2;
        from.clock.hear(other.id, { ...told, askedAtMs, rttMs });
      }
      from.clock.judge(
        from.id,
        [from, ...others].map(({ id }) => ({ id, role: 'voter' as const })),
      );
    },
  };
};

describe('the clock of the cluster', () => {
  it('is that of the host when it is alone, and follows it when it is set', () => {
    const world = createWorld();
    const a = world.host('a', 5);
    const sets: number[] = [];
    a.clock.whenSet((byMs) => sets.push(byMs));
    world.look(a, []);
    expect(a.clock.now()).toBe(world.now());
    a.set(500 * 24 * HOUR);
    world.look(a, []);
    expect(sets).toEqual([500 * 24 * HOUR]);
    expect(a.clock.now()).toBe(world.now() + 500 * 24 * HOUR);
  });

  it('is right on a host whose clock is wrong, and on the others, as soon as they were compared', async () => {
    const world = createWorld();
    const a = world.host('a', 5);
    const b = world.host('b', 900);
    const c = world.host('c', 0);
    b.set(3 * HOUR);
    world.look(b, [a, c]);
    world.look(a, [b, c]);
    await b.clock.settled(NEVER);
    expect(Math.abs(b.clock.now() - world.now())).toBeLessThan(3);
    expect(a.clock.now()).toBe(world.now());
    expect(a.clock.offsets().find(({ memberId }) => memberId === 'b')?.offsetMs).toBeCloseTo(3 * HOUR, -2);
    expect(b.clock.offsets().find(({ memberId }) => memberId === 'b')?.offsetMs).toBeCloseTo(3 * HOUR, -2);
  });

  it('does not move in the moment in which the clock of its host is set', () => {
    const world = createWorld();
    const a = world.host('a', 5);
    const b = world.host('b', 900);
    const c = world.host('c', 0);
    world.look(a, [b, c]);
    a.set(HOUR);
    expect(Math.abs(a.clock.now() - world.now())).toBeLessThan(3);
    world.pass(1_000);
    world.look(a, [b, c]);
    expect(Math.abs(a.clock.now() - world.now())).toBeLessThan(3);
  });

  it.each([3 * HOUR, -3 * HOUR])(
    'goes on as it was when one of two clocks is set by %d ms, or begins with another',
    (offMs) => {
      const world = createWorld();
      const a = world.host('a', 5);
      const b = world.host('b', 900);
      world.look(a, [b]);
      world.look(b, [a]);
      b.set(offMs);
      world.look(a, [b]);
      world.look(b, [a]);
      for (const { clock } of [a, b]) expect(Math.abs(clock.now() - world.now())).toBeLessThan(3);

      const restarted = createClusterClock(b.system);
      const askedAtMs = b.system.monotonic();
      restarted.hear('a', { ...a.clock.tell(), askedAtMs, rttMs: 0 });
      restarted.judge('b', [
        { id: 'a', role: 'voter' },
        { id: 'b', role: 'voter' },
      ]);
      expect(Math.abs(restarted.now() - world.now())).toBeLessThan(3);
    },
  );

  it('is not moved by an answer that took long', () => {
    const world = createWorld();
    const a = world.host('a', 5);
    const b = world.host('b', 900);
    const c = world.host('c', 0);
    world.look(a, [b, c]);
    const askedAtMs = a.system.monotonic();
    const told = b.clock.tell();
    world.pass(900);
    for (const id of ['b', 'c']) a.clock.hear(id, { ...told, askedAtMs, rttMs: 900 });
    a.clock.judge(
      'a',
      [a, b, c].map(({ id }) => ({ id, role: 'voter' as const })),
    );
    expect(a.clock.now()).toBe(world.now());
  });

  it('is settled after a while also when nobody answers', async () => {
    const world = createWorld();
    const a = world.host('a', 5);
    const b = world.host('b', 900);
    const c = world.host('c', 0);
    a.clock.judge(
      'a',
      [a, b, c].map(({ id }) => ({ id, role: 'voter' as const })),
    );
    const began = world.now();
    await a.clock.settled(NEVER);
    expect(world.now() - began).toBe(15_000);
    expect(a.clock.tell().clusterTime).toBeNull();
  });
});
