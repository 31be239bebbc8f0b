import { describe, expect, it } from 'vitest';
import { BackupRulesSchema } from '../../config/backup-schema';
import type { BackupState } from './catalog';
import { type BackupPlanInput, planBackup } from './plan-backup';
import { toRulesText } from './rules-text';

const HOUR = 3_600_000;
const NOW = Date.UTC(2026, 5, 10, 12);
const retention = { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const makeState = (
  replica: string,
  overrides: Partial<BackupState> = {},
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
  fileRules: toRulesText(BackupRulesSchema.parse({})),
  explicitKeys: {},
  freeBytes: 1,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
  ...overrides,
});
const failed = (agoMs: number, times = 1): Partial<BackupState> => ({
  lastFailure: { atMs: NOW - agoMs, code: 'DISK_FULL', message: 'full' },
  failuresInRow: times,
});
const replicas = ['n1', 'n2', 'n3'].map((name) => ({ name, isReachable: true, isLeader: name === 'n1' }));
const makeInput = (local: BackupState, overrides: Partial<BackupPlanInput> = {}): BackupPlanInput => ({
  nowMs: NOW,
  local,
  states: ['n1', 'n2', 'n3'].map((name) => makeState(name)),
  replicas,
  takenAtMs: [NOW - 6 * HOUR],
  sinceMs: NOW - 1_000,
  ...overrides,
});

describe('with one backup for the whole cluster', () => {
  it('is due after the interval, and only on the first follower', () => {
    const plans = ['n1', 'n2', 'n3'].map((name) => planBackup(makeInput(makeState(name))));
    expect(plans.map(({ isDue }) => isDue)).toEqual([false, true, false]);
    expect(plans.map(({ nextAtMs }) => nextAtMs)).toEqual([null, NOW, null]);
    expect(planBackup(makeInput(makeState('n2'), { takenAtMs: [NOW - 6 * HOUR + 1] })).isDue).toBe(false);
  });

  it('falls back to the next replica after every ten minutes of delay', () => {
    const dueAfterDelay = (byMs: number) =>
      ['n1', 'n2', 'n3'].map(
        (name) => planBackup(makeInput(makeState(name), { takenAtMs: [NOW - 6 * HOUR - byMs] })).isDue,
      );
    expect(dueAfterDelay(599_999)).toEqual([false, true, false]);
    expect(dueAfterDelay(600_000)).toEqual([false, true, true]);
    expect(dueAfterDelay(1_200_000)).toEqual([true, true, true]);
  });

  it.each<[string, Partial<BackupPlanInput>]>([
    ['is not a member', { replicas: replicas.filter(({ name }) => name !== 'n2') }],
    ['is unreachable', { replicas: replicas.map((replica) => ({ ...replica, isReachable: replica.name !== 'n2' })) }],
    ['has backups disabled', { states: [makeState('n2', {}, { enabled: false }), makeState('n1')] }],
    ['creates per-replica backups', { states: [makeState('n2', {}, { each: true }), makeState('n1')] }],
    ['failed the last time', { states: [makeState('n2', failed(HOUR)), makeState('n1')] }],
  ])('skips a replica that %s', (_, overrides) => {
    expect(planBackup(makeInput(makeState('n3'), overrides))).toEqual({ isDue: true, nextAtMs: NOW });
  });

  it('uses the leader if no other replica is left, and is due immediately if no snapshot exists', () => {
    const alone = { states: [], replicas: replicas.filter(({ name }) => name === 'n1') };
    expect(planBackup(makeInput(makeState('n1'), alone)).isDue).toBe(true);
    expect(planBackup(makeInput(makeState('n2'), { takenAtMs: [], sinceMs: NOW })).isDue).toBe(true);
    expect(planBackup(makeInput(makeState('n3'), { takenAtMs: [], sinceMs: NOW })).isDue).toBe(false);
  });
});

describe('with one backup per replica', () => {
  it('does not wait for other replicas', () => {
    for (const name of ['n1', 'n2', 'n3'])
      expect(planBackup(makeInput(makeState(name, {}, { each: true }))).isDue).toBe(true);
  });
});

describe('after a failure', () => {
  const local = (agoMs: number, times: number, intervalMs = 6 * HOUR) =>
    makeInput(makeState('n2', failed(agoMs, times), { intervalMs }), { states: [] });

  it('retries after one minute, with exponential backoff up to 30 minutes', () => {
    expect(planBackup(local(59_999, 1)).isDue).toBe(false);
    expect(planBackup(local(60_000, 1)).isDue).toBe(true);
    expect(planBackup(local(119_999, 2)).isDue).toBe(false);
    expect(planBackup(local(1_799_999, 400)).isDue).toBe(false);
    expect(planBackup(local(1_800_000, 400)).isDue).toBe(true);
  });

  it('never waits longer than the backup interval', () => {
    expect(planBackup(local(5_000, 9, 5_000)).isDue).toBe(true);
  });
});

describe('with clock skew', () => {
  it('ignores a failure that is dated in the future', () => {
    expect(planBackup(makeInput(makeState('n2', failed(-365 * 24 * HOUR)), { states: [] }))).toEqual({
      isDue: true,
      nextAtMs: NOW,
    });
  });

  it('accepts a snapshot time slightly in the future, but ignores one far in the future', () => {
    expect(planBackup(makeInput(makeState('n2'), { takenAtMs: [NOW + 200_000] })).isDue).toBe(false);
    expect(planBackup(makeInput(makeState('n2'), { takenAtMs: [NOW + 90 * 24 * HOUR, NOW - 6 * HOUR] })).isDue).toBe(
      true,
    );
  });
});
