import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { chooseTimers, TIMER_PROFILES, type TimerRequest } from './timers';

const choose = (overrides: Partial<TimerRequest> = {}) =>
  chooseTimers({ profile: 'default', rttMs: 0.3, fsyncP99Ms: 2, ...overrides });

describe('chooseTimers', () => {
  it('accepts the default profile regardless of the measurements', () => {
    expect(choose({ rttMs: 900, fsyncP99Ms: 4000 })).toMatchObject({
      ok: true,
      timers: { heartbeatMs: 100, electionMs: 1000 },
      profile: 'default',
    });
  });

  it.each<[string, Partial<TimerRequest>, string]>([
    ['a fast disk and network', {}, 'fast'],
    ['a disk too slow for fast', { fsyncP99Ms: 10.1 }, 'lan'],
    ['a network too slow for fast', { rttMs: 21 }, 'lan'],
    ['a network too slow for lan', { rttMs: 51 }, 'default'],
    ['a disk too slow for both', { fsyncP99Ms: 26 }, 'default'],
    ['an unknown disk', { fsyncP99Ms: null }, 'default'],
    ['an unknown network', { rttMs: null }, 'default'],
  ])('automatically chooses a profile for %s', (_title, overrides, profile) => {
    expect(choose({ profile: 'auto', ...overrides })).toMatchObject({ ok: true, profile });
  });

  it.each<[string, Partial<TimerRequest>, RegExp]>([
    [
      'fast on a slow disk',
      { profile: 'fast', fsyncP99Ms: 11 },
      /profile fast: the p99 fsync latency is 11 ms, but a heartbeat interval of 20 ms allows at most 10 ms/,
    ],
    [
      'fast on a high-latency network',
      { profile: 'fast', rttMs: 24 },
      /round-trip time between members \(24 ms\) is longer than the heartbeat interval \(20 ms\)/,
    ],
    ['lan on a high-latency network', { profile: 'lan', rttMs: 50.5 }, /50\.5 ms/],
    [
      'an election timeout of just under ten round trips',
      { heartbeatMs: 100, electionMs: 600, rttMs: 61 },
      /less than 10 times the round-trip time \(61 ms\)/,
    ],
    [
      'an election timeout of five heartbeats',
      { heartbeatMs: 100, electionMs: 500 },
      /must be more than 5 times the heartbeat/,
    ],
    ['an election timeout above the limit of etcd', { heartbeatMs: 100, electionMs: 50_001 }, /at most 50000 ms/],
    ['a heartbeat interval without an election timeout', { heartbeatMs: 100 }, /must be set together/],
    ['an election timeout without a heartbeat interval', { electionMs: 1000 }, /must be set together/],
  ])('rejects %s', (_title, overrides, reason) => {
    expect(choose(overrides)).toEqual({ ok: false, reason: expect.stringMatching(reason) });
  });

  it('accepts a named profile without measurements, and valid custom timers', () => {
    expect(choose({ profile: 'lan', rttMs: null, fsyncP99Ms: null })).toMatchObject({ ok: true, profile: 'lan' });
    expect(choose({ heartbeatMs: 300, electionMs: 3000, rttMs: 150 })).toMatchObject({
      ok: true,
      profile: 'custom',
      timers: { heartbeatMs: 300, electionMs: 3000 },
    });
  });

  it('has an election timeout of more than five heartbeats in every profile', () => {
    for (const { heartbeatMs, electionMs } of Object.values(TIMER_PROFILES))
      expect(electionMs).toBeGreaterThan(5 * heartbeatMs);
  });

  it('never automatically chooses a profile that it would reject if requested', async () => {
    await fc.assert(
      fc.property(
        fc.double({ min: 0, max: 500, noNaN: true }),
        fc.double({ min: 0, max: 500, noNaN: true }),
        (rttMs, fsyncP99Ms) => {
          const chosen = choose({ profile: 'auto', rttMs, fsyncP99Ms });
          if (!chosen.ok || chosen.profile === 'custom') throw new Error('auto must always find a profile');
          expect(choose({ profile: chosen.profile, rttMs, fsyncP99Ms }).ok).toBe(true);
        },
      ),
    );
  });
});
