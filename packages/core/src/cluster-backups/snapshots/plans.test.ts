import { describe, expect, it } from 'vitest';
import { listUnverifiedSafetyBackups, planCopies } from './plan-copies';
import { describeDeletion, planDeletion } from './plan-deletion';
import type { Snapshot } from './reports';
import { formatSnapshotName } from './snapshot-name';

type CopyOverrides = { readonly state?: Snapshot['state']; readonly isReachable?: boolean };
/** A time after the creation of all snapshots in these tests. */
const nowMs = Date.UTC(2026, 5, 7);
const name = (second: number): string => formatSnapshotName(Date.UTC(2026, 5, 6) + second * 1_000);
const snapshot = (
  second: number,
  copies: Readonly<Record<string, CopyOverrides>>,
  overrides: Partial<Snapshot> = {},
): Snapshot => ({
  name: name(second),
  origin: 'scheduled',
  takenAt: 'then',
  currentAt: 'then',
  sizeBytes: 10 + second,
  sha256: `sha of ${second}`,
  revision: null,
  keys: null,
  isOfThisCluster: true,
  generation: 1,
  durationMs: 1,
  copies: Object.entries(copies).map(([replica, { state = 'pending', isReachable = true }]) => ({
    replica,
    copiedFrom: null,
    isReachable,
    verification: { state, at: null, checks: [], restoreMs: null },
  })),
  state: Object.values(copies).some(({ state }) => state === 'verified') ? 'verified' : 'pending',
  ...overrides,
});
const makeRetention = (newest: number) => ({ newest, hourly: 0, daily: 0, weekly: 0, monthly: 0 });
const makeInput = (overrides: object = {}) => ({
  self: 'n2',
  retention: makeRetention(7),
  present: [],
  unwanted: new Set<string>(),
  nowMs,
  ...overrides,
});

it('lists the safety backups from before a restore that this replica has not verified', () => {
  const safety = { origin: 'safety', isOfThisCluster: false, isFromEarlierGeneration: true } as const;
  const all = [
    snapshot(1, { n1: {} }, safety),
    snapshot(2, { n1: { state: 'failed' } }, safety),
    snapshot(3, { n2: {} }, safety),
    snapshot(4, { n1: {} }, { origin: 'safety' }),
  ];
  expect(listUnverifiedSafetyBackups(all, 'n1')).toEqual([name(1)]);
});

describe('planCopies', () => {
  it('selects missing snapshots, newest first, and prefers a verified source', () => {
    const all = [
      snapshot(3, { n1: {} }),
      snapshot(2, { n1: {}, n2: {} }),
      snapshot(1, { n1: {}, n3: { state: 'verified' } }),
    ];
    expect(planCopies(all, makeInput({ present: [name(2)] }))).toEqual([
      { name: name(3), sha256: 'sha of 3', sizeBytes: 13, from: 'n1' },
      { name: name(1), sha256: 'sha of 1', sizeBytes: 11, from: 'n3' },
    ]);
  });

  it('selects no more than retention keeps, counting the local snapshots', () => {
    const all = [4, 3, 2, 1].map((second) => snapshot(second, { n1: {} }));
    expect(planCopies(all, makeInput({ retention: makeRetention(2) })).map((copy) => copy.name)).toEqual([
      name(4),
      name(3),
    ]);
    expect(
      planCopies(all.slice(0, 3), makeInput({ retention: makeRetention(2), present: [name(4), name(5)] })),
    ).toEqual([]);
  });

  it('skips snapshots that are unreachable, failed verification, belong to another cluster or are being deleted', () => {
    const all = [
      snapshot(1, { n1: { isReachable: false } }),
      snapshot(2, { n1: { state: 'failed' } }),
      snapshot(3, { n1: {} }, { isOfThisCluster: false }),
      snapshot(4, { n1: {} }),
      snapshot(5, { n2: {} }),
    ];
    expect(planCopies(all, makeInput({ unwanted: new Set([name(4)]) }))).toEqual([]);
  });

  it('selects the better of two files with the same name', () => {
    const all = [snapshot(1, { n1: { state: 'verified' } }), snapshot(1, { n3: {} }, { sha256: 'other' })];
    expect(planCopies(all, makeInput()).map(({ from }) => from)).toEqual(['n1']);
  });

  it('never copies from an object store', () => {
    expect(planCopies([snapshot(1, { 's3:b': { state: 'verified' } })], makeInput())).toEqual([]);
    expect(
      planCopies([snapshot(1, { 's3:b': { state: 'verified' }, n3: {} })], makeInput()).map(({ from }) => from),
    ).toEqual(['n3']);
  });
});

describe('describeDeletion', () => {
  const verified = { state: 'verified' } as const;
  const newest = snapshot(3, { n1: verified });
  const older = snapshot(2, { n1: verified, n2: { isReachable: false } });

  it('names the offline replicas and the backups that remain', () => {
    expect(describeDeletion([newest, older], older)).toEqual({
      effects: [
        expect.stringContaining('will be deleted from n1, n2.'),
        'n2 is offline. Its copy will be deleted when it reconnects.',
        `1 verified backup will remain. The latest is ${name(3)}.`,
      ],
      requiresForce: false,
    });
  });

  it('requires force for the latest verified backup, and counts no unverified or foreign backup', () => {
    const foreign = snapshot(4, { n1: verified }, { isOfThisCluster: false });
    const all = [foreign, newest, snapshot(1, { n1: {} })];
    expect(describeDeletion(all, newest)).toEqual({
      effects: [expect.any(String), 'This is the latest verified backup.', 'No verified backups will remain.'],
      requiresForce: true,
    });
    expect(describeDeletion(all, foreign).requiresForce).toBe(false);
  });
});

describe('planDeletion', () => {
  const all = [
    snapshot(3, { n1: {} }),
    snapshot(2, { n1: { state: 'verified' }, n2: { state: 'verified' }, n3: {} }),
    snapshot(1, { n1: { state: 'verified' } }),
  ];
  it('deletes all copies, or the copy of one replica', () => {
    expect(planDeletion(all, { name: name(3), replica: null })).toEqual({ from: ['n1'], rejection: null });
    expect(planDeletion(all, { name: name(2), replica: 'n1' })).toEqual({ from: ['n1'], rejection: null });
    expect(planDeletion(all, { name: name(1), replica: null })).toEqual({ from: ['n1'], rejection: null });
    expect(planDeletion(all, { name: name(9), replica: null }).from).toEqual([]);
  });

  it('protects the newest verified snapshot, whatever the dates are', () => {
    const ahead = snapshot(9, { n1: { state: 'verified' } }, { takenAt: new Date(nowMs + 86_400_000).toISOString() });
    expect(planDeletion([...all, ahead], { name: name(2), replica: null }).rejection).toContain('latest verified');
    expect(planDeletion([ahead, ...all], { name: name(9), replica: null }).rejection).toContain('latest verified');
  });

  it('rejects deleting the last verified copy of the newest verified snapshot', () => {
    expect(planDeletion(all, { name: name(2), replica: null }).rejection).toContain('latest verified');
    const alone = [snapshot(2, { n1: { state: 'verified' }, n2: {} })];
    expect(planDeletion(alone, { name: name(2), replica: 'n1' }).rejection).toContain('latest verified');
    expect(planDeletion(alone, { name: name(2), replica: 'n2' }).rejection).toBeNull();
    const uploaded = [snapshot(2, { n1: { state: 'verified' }, 's3:b': { state: 'verified' } })];
    expect(planDeletion(uploaded, { name: name(2), replica: 'n1' }).rejection).toBeNull();
    expect(planDeletion(uploaded, { name: name(2), replica: null })).toMatchObject({
      from: ['n1', 's3:b'],
      rejection: expect.stringContaining('latest verified'),
    });
  });
});
