import { describe, expect, it } from 'vitest';
import type { BackupState } from './catalogue';
import { type BackupSurroundings, planBackup } from './plan-backup';

const HOUR = 3_600_000;
const NOW = Date.UTC(2026, 5, 10, 12);
const retention = { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const stateOf = (
  replica: string,
  part: Partial<BackupState> = {},
  policy: Partial<BackupState['policy']> = {},
): BackupState => ({
  v: 1,
  replica,
  policy: {
    enabled: true,
    intervalMs: 6 * HOUR,
    dir: '/b',
    retention,
    each: false,
    copies: true,
    targetAgeMs: 12 * HOUR,
    ...policy,
  },
  freeBytes: 1,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
  ...part,
});
const failed = (agoMs: number, times = 1): Partial<BackupState> => ({
  lastFailure: { atMs: NOW - agoMs, code: 'DISK_FULL', message: 'full' },
  failuresInRow: times,
});
const replicas = ['n1', 'n2', 'n3'].map((name) => ({ name, isReachable: true, isLeader: name === 'n1' }));
const around = (own: BackupState, part: Partial<BackupSurroundings> = {}): BackupSurroundings => ({
  nowMs: NOW,
  own,
  states: ['n1', 'n2', 'n3'].map((name) => stateOf(name)),
  replicas,
  takenAtMs: [NOW - 6 * HOUR],
  sinceMs: NOW - 1_000,
  ...part,
});

describe('one snapshot for the cluster', () => {
  it('is due after the interval, and taken by the first follower alone', () => {
    const plans = ['n1', 'n2', 'n3'].map((name) => planBackup(around(stateOf(name))));
    expect(plans.map(({ isDue }) => isDue)).toEqual([false, true, false]);
    expect(plans.map(({ nextAtMs }) => nextAtMs)).toEqual([null, NOW, null]);
    expect(planBackup(around(stateOf('n2'), { takenAtMs: [NOW - 6 * HOUR + 1] })).isDue).toBe(false);
  });

  it('is taken by the next in the line when the first has not, after ten minutes each', () => {
    const late = (byMs: number) =>
      ['n1', 'n2', 'n3'].map((name) => planBackup(around(stateOf(name), { takenAtMs: [NOW - 6 * HOUR - byMs] })).isDue);
    expect(late(599_999)).toEqual([false, true, false]);
    expect(late(600_000)).toEqual([false, true, true]);
    expect(late(1_200_000)).toEqual([true, true, true]);
  });

  it.each<[string, Partial<BackupSurroundings>]>([
    ['is away', { replicas: replicas.filter(({ name }) => name !== 'n2') }],
    ['does not answer', { replicas: replicas.map((one) => ({ ...one, isReachable: one.name !== 'n2' })) }],
    ['does not take any', { states: [stateOf('n2', {}, { enabled: false }), stateOf('n1')] }],
    ['takes its own', { states: [stateOf('n2', {}, { each: true }), stateOf('n1')] }],
    ['failed the last time', { states: [stateOf('n2', failed(HOUR)), stateOf('n1')] }],
  ])('passes over a replica that %s', (_, part) => {
    expect(planBackup(around(stateOf('n3'), part))).toEqual({ isDue: true, nextAtMs: NOW });
  });

  it('is the leader’s when no other is left, and at once when there is none yet', () => {
    const alone = { states: [], replicas: replicas.filter(({ name }) => name === 'n1') };
    expect(planBackup(around(stateOf('n1'), alone)).isDue).toBe(true);
    expect(planBackup(around(stateOf('n2'), { takenAtMs: [], sinceMs: NOW })).isDue).toBe(true);
    expect(planBackup(around(stateOf('n3'), { takenAtMs: [], sinceMs: NOW })).isDue).toBe(false);
  });
});

describe('a snapshot of each replica', () => {
  it('waits for nobody', () => {
    for (const name of ['n1', 'n2', 'n3'])
      expect(planBackup(around(stateOf(name, {}, { each: true }))).isDue).toBe(true);
  });
});

describe('after a failure', () => {
  const own = (agoMs: number, times: number, intervalMs = 6 * HOUR) =>
    around(stateOf('n2', failed(agoMs, times), { intervalMs }), { states: [] });

  it('it is tried again after a minute, then ever later, half an hour at most', () => {
    expect(planBackup(own(59_999, 1)).isDue).toBe(false);
    expect(planBackup(own(60_000, 1)).isDue).toBe(true);
    expect(planBackup(own(119_999, 2)).isDue).toBe(false);
    expect(planBackup(own(1_799_999, 400)).isDue).toBe(false);
    expect(planBackup(own(1_800_000, 400)).isDue).toBe(true);
  });

  it('it is never tried later than it would be anyway', () => {
    expect(planBackup(own(5_000, 9, 5_000)).isDue).toBe(true);
  });
});

describe('clocks', () => {
  it('put nothing off by a failure that they have dated ahead', () => {
    expect(planBackup(around(stateOf('n2', failed(-365 * 24 * HOUR)), { states: [] }))).toEqual({
      isDue: true,
      nextAtMs: NOW,
    });
  });

  it('that are a little off delay a snapshot; a time from far in the future is not believed', () => {
    expect(planBackup(around(stateOf('n2'), { takenAtMs: [NOW + 200_000] })).isDue).toBe(false);
    expect(planBackup(around(stateOf('n2'), { takenAtMs: [NOW + 90 * 24 * HOUR, NOW - 6 * HOUR] })).isDue).toBe(true);
  });
});
