import { describe, expect, it } from 'vitest';
import { BackupRulesSchema } from '../../config/backup-schema';
import type { BackupState } from './catalog';
import { planOffSitePrune, planUploads, rankUploaders, sharedRetention } from './off-site';
import { formatBucketLocation, getLineageFolder, isOffSite, isSameBucket } from './off-site-location';
import type { Snapshot } from './reports';
import { toRulesText } from './rules-text';
import { formatSnapshotName } from './snapshot-name';

const LOCATION = formatBucketLocation({ endpoint: 'https://s3.example.com', bucket: 'backups', prefix: '' });
/** A time after the creation of all snapshots in these tests. */
const nowMs = Date.UTC(2026, 5, 7);
const retention = { newest: 3, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const nameAtHour = (hour: number): string => formatSnapshotName(Date.UTC(2026, 5, 6) + hour * 3_600_000);

const makeCopy = (
  replica: string,
  state: Snapshot['state'] = 'verified',
  copiedFrom: string | null = null,
): Snapshot['copies'][number] => ({
  replica,
  copiedFrom,
  isReachable: true,
  verification: { state, at: null, checks: [], restoreMs: null },
});
/** Returns a snapshot that by default is stored and verified on n1. */
const snapshot = (
  at: number,
  copies: Snapshot['copies'] = [makeCopy('n1')],
  overrides: Partial<Snapshot> = {},
): Snapshot => ({
  name: nameAtHour(at),
  origin: 'scheduled',
  takenAt: '2026-06-06T00:00:00.000Z',
  currentAt: '2026-06-06T00:00:00.000Z',
  sizeBytes: 100 + at,
  sha256: 'ab'.repeat(32),
  revision: '7',
  keys: null,
  isOfThisCluster: true,
  generation: 1,
  durationMs: 1,
  copies,
  state: copies.some(({ verification }) => verification.state === 'verified') ? 'verified' : 'pending',
  ...overrides,
});
const makeState = (
  replica: string,
  failuresInRow = 0,
  place: string | null = LOCATION,
  kept = retention,
): BackupState => ({
  v: 1,
  replica,
  policy: { enabled: true, intervalMs: 1, dir: '/b', retention: kept, each: false, copies: true, targetAgeMs: 1 },
  fileRules: toRulesText(BackupRulesSchema.parse({})),
  explicitKeys: {},
  freeBytes: null,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
  ...(place === null ? {} : { offSite: { place, lastSuccessAtMs: null, lastFailure: null, failuresInRow } }),
});
const alwaysReachable = () => true;
const makeInput = (self: string, states = [makeState('n1'), makeState('n2')]) => ({
  self,
  place: LOCATION,
  uploaders: rankUploaders(LOCATION, states, alwaysReachable),
  retention,
  unwanted: new Set<string>(),
  nowMs,
});
const names = (plan: readonly { readonly name: string }[]): string[] => plan.map(({ name }) => name);

describe('object store locations', () => {
  it('are distinguishable from replica names', () => {
    expect(LOCATION).toBe('s3:backups@s3.example.com');
    expect([isOffSite(LOCATION), isOffSite('s3'), isOffSite('n1')]).toEqual([true, false, false]);
  });

  it('differ by endpoint, prefix and lineage, while lineages count as the same bucket', () => {
    const at = { endpoint: 'https://s3.example.com:9000', bucket: 'backups', prefix: 'a/b.c/' };
    expect(formatBucketLocation(at)).toBe('s3:backups:a:b.c@s3.example.com:9000');
    const later = formatBucketLocation(at, 'g2-1f0a9c');
    expect([isSameBucket(later, formatBucketLocation(at)), isSameBucket(later, LOCATION)]).toEqual([true, false]);
    expect(['', 'g2-1f0a9c'].map((lineage) => getLineageFolder(at, { clusterId: 'c1', lineage }))).toEqual([
      'a/b.c/c1/',
      'a/b.c/c1/g2-1f0a9c/',
    ]);
  });

  it('rank the reachable replicas that are configured for them, with failing replicas last', () => {
    const states = [
      makeState('n3'),
      makeState('n1', 2),
      makeState('n2'),
      makeState('n4', 0, 's3:other'),
      makeState('n5', 0, null),
      makeState('n6'),
    ];
    expect(rankUploaders(LOCATION, states, (replica) => replica !== 'n6').map(({ replica }) => replica)).toEqual([
      'n2',
      'n3',
      'n1',
    ]);
  });

  it('use the highest retention of the replicas that are configured for them', () => {
    const more = { newest: 1, hourly: 4, daily: 0, weekly: 0, monthly: 2 };
    expect(
      sharedRetention(LOCATION, [
        makeState('n1'),
        makeState('n2', 0, LOCATION, more),
        makeState('n3', 0, null, { ...more, daily: 99 }),
      ]),
    ).toEqual({
      newest: 3,
      hourly: 4,
      daily: 0,
      weekly: 0,
      monthly: 2,
    });
  });
});

describe('planUploads', () => {
  it('selects locally verified snapshots that are not uploaded yet, newest first', () => {
    const snapshots = [
      snapshot(4),
      snapshot(3, [makeCopy('n1', 'pending')]),
      snapshot(2, [makeCopy('n1', 'failed')]),
      snapshot(1),
      snapshot(0, [makeCopy(LOCATION), makeCopy('n1')]),
    ];
    expect(planUploads(snapshots, makeInput('n1'))).toEqual([
      { name: nameAtHour(4), sha256: 'ab'.repeat(32), sizeBytes: 104 },
      { name: nameAtHour(1), sha256: 'ab'.repeat(32), sizeBytes: 101 },
    ]);
  });

  it('assigns an upload to the creator, or to the next replica with a copy if the creator is failing or unreachable', () => {
    const snapshots = [snapshot(1, [makeCopy('n1'), makeCopy('n2', 'verified', 'n1')])];
    expect(names(planUploads(snapshots, makeInput('n1')))).toEqual([nameAtHour(1)]);
    expect(planUploads(snapshots, makeInput('n2'))).toEqual([]);
    const failing = [makeState('n1', 1), makeState('n2')];
    expect(planUploads(snapshots, makeInput('n1', failing))).toEqual([]);
    expect(names(planUploads(snapshots, makeInput('n2', failing)))).toEqual([nameAtHour(1)]);
    expect(names(planUploads(snapshots, makeInput('n2', [makeState('n2')])))).toEqual([nameAtHour(1)]);
    // If both replicas are failing, only one of them retries.
    const both = [makeState('n1', 1), makeState('n2', 3)];
    expect([
      names(planUploads(snapshots, makeInput('n1', both))),
      names(planUploads(snapshots, makeInput('n2', both))),
    ]).toEqual([[nameAtHour(1)], []]);
  });

  it('skips snapshots that are being deleted, belong to another cluster or would be pruned immediately', () => {
    const snapshots = [snapshot(9), snapshot(8, [makeCopy(LOCATION)]), snapshot(7), snapshot(6), snapshot(5)];
    expect(names(planUploads(snapshots, makeInput('n1')))).toEqual([nameAtHour(9), nameAtHour(7)]);
    expect(names(planUploads(snapshots, { ...makeInput('n1'), unwanted: new Set([nameAtHour(9)]) }))).toEqual([
      nameAtHour(7),
      nameAtHour(6),
    ]);
    expect(planUploads([snapshot(9, [makeCopy('n1')], { isOfThisCluster: false })], makeInput('n1'))).toEqual([]);
  });

  it('uploads only one file for each name', () => {
    const snapshots = [snapshot(9), snapshot(9, [makeCopy('n1')], { sha256: 'cd'.repeat(32), state: 'failed' })];
    expect(planUploads(snapshots, makeInput('n1'))).toEqual([
      { name: nameAtHour(9), sha256: 'ab'.repeat(32), sizeBytes: 109 },
    ]);
  });
});

describe('planOffSitePrune', () => {
  it('deletes what retention does not keep, oldest first, and ignores copies stored elsewhere', () => {
    const snapshots = [snapshot(9), ...[8, 7, 6, 5, 4].map((at) => snapshot(at, [makeCopy(LOCATION)]))];
    expect(planOffSitePrune(snapshots, { place: LOCATION, retention, nowMs })).toEqual([nameAtHour(4), nameAtHour(5)]);
  });

  it('never deletes the newest verified snapshot', () => {
    const snapshots = [8, 7, 6].map((at) => snapshot(at, [makeCopy(LOCATION, at === 6 ? 'verified' : 'failed')]));
    expect(planOffSitePrune(snapshots, { place: LOCATION, retention: { ...retention, newest: 1 }, nowMs })).toEqual([
      nameAtHour(7),
    ]);
  });
});
