import { describe, expect, it } from 'vitest';
import type { Snapshot } from '../api/backups';
import type { BackupState } from './catalogue';
import { lineFor, planOffSitePrune, planUploads, sharedRetention } from './off-site';
import { folderIn, isOffSite, isSameBucket, placeOfBucket } from './off-site-place';
import { snapshotNameAt } from './snapshot-name';

const PLACE = placeOfBucket({ endpoint: 'https://s3.example.com', bucket: 'backups', prefix: '' });
/** After all that is taken here. */
const nowMs = Date.UTC(2026, 5, 7);
const retention = { newest: 3, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const nameOf = (at: number): string => snapshotNameAt(Date.UTC(2026, 5, 6) + at * 3_600_000);

const copyAt = (
  replica: string,
  state: Snapshot['state'] = 'verified',
  copiedFrom: string | null = null,
): Snapshot['copies'][number] => ({
  replica,
  copiedFrom,
  isReachable: true,
  verification: { state, at: null, checks: [], restoreMs: null },
});
/** Taken by n1. */
const snapshot = (at: number, copies: Snapshot['copies'] = [copyAt('n1')], part: Partial<Snapshot> = {}): Snapshot => ({
  name: nameOf(at),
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
  state: copies.some(({ verification }) => verification.state === 'verified') ? 'verified' : 'not-yet',
  ...part,
});
const stateOf = (replica: string, failuresInRow = 0, place: string | null = PLACE, kept = retention): BackupState => ({
  v: 1,
  replica,
  policy: { enabled: true, intervalMs: 1, dir: '/b', retention: kept, each: false, copies: true, targetAgeMs: 1 },
  freeBytes: null,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
  ...(place === null ? {} : { offSite: { place, lastSuccessAtMs: null, lastFailure: null, failuresInRow } }),
});
const all = () => true;
const around = (self: string, states = [stateOf('n1'), stateOf('n2')]) => ({
  self,
  place: PLACE,
  line: lineFor(PLACE, states, all),
  retention,
  unwanted: new Set<string>(),
  nowMs,
});
const names = (plan: readonly { readonly name: string }[]): string[] => plan.map(({ name }) => name);

describe('a place off the hosts', () => {
  it('is told from replicas', () => {
    expect(PLACE).toBe('s3:backups@s3.example.com');
    expect([isOffSite(PLACE), isOffSite('s3'), isOffSite('n1')]).toEqual([true, false, false]);
  });

  it('is another one at another store, below another prefix, and for another lineage, which whoever has access to the one may read', () => {
    const at = { endpoint: 'https://s3.example.com:9000', bucket: 'backups', prefix: 'a/b.c/' };
    expect(placeOfBucket(at)).toBe('s3:backups:a:b.c@s3.example.com:9000');
    const later = placeOfBucket(at, 'g2-1f0a9c');
    expect([isSameBucket(later, placeOfBucket(at)), isSameBucket(later, PLACE)]).toEqual([true, false]);
    expect(['', 'g2-1f0a9c'].map((lineage) => folderIn(at, { clusterId: 'c1', lineage }))).toEqual([
      'a/b.c/c1/',
      'a/b.c/c1/g2-1f0a9c/',
    ]);
  });

  it('is known to those whose configuration names this very one; who fails stands last, who is away nowhere', () => {
    const states = [
      stateOf('n3'),
      stateOf('n1', 2),
      stateOf('n2'),
      stateOf('n4', 0, 's3:other'),
      stateOf('n5', 0, null),
      stateOf('n6'),
    ];
    expect(lineFor(PLACE, states, (replica) => replica !== 'n6').map(({ replica }) => replica)).toEqual([
      'n2',
      'n3',
      'n1',
    ]);
  });

  it('keeps what the most generous of them keeps', () => {
    const more = { newest: 1, hourly: 4, daily: 0, weekly: 0, monthly: 2 };
    expect(
      sharedRetention(PLACE, [
        stateOf('n1'),
        stateOf('n2', 0, PLACE, more),
        stateOf('n3', 0, null, { ...more, daily: 99 }),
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

describe('what is brought there', () => {
  it('is what is verified here and not there yet, the newest first', () => {
    const found = [
      snapshot(4),
      snapshot(3, [copyAt('n1', 'not-yet')]),
      snapshot(2, [copyAt('n1', 'failed')]),
      snapshot(1),
      snapshot(0, [copyAt(PLACE), copyAt('n1')]),
    ];
    expect(planUploads(found, around('n1'))).toEqual([
      { name: nameOf(4), sha256: 'ab'.repeat(32), sizeBytes: 104 },
      { name: nameOf(1), sha256: 'ab'.repeat(32), sizeBytes: 101 },
    ]);
  });

  it('is brought by one: who took it, or when that one fails or is away the next that has it', () => {
    const found = [snapshot(1, [copyAt('n1'), copyAt('n2', 'verified', 'n1')])];
    expect(names(planUploads(found, around('n1')))).toEqual([nameOf(1)]);
    expect(planUploads(found, around('n2'))).toEqual([]);
    const failing = [stateOf('n1', 1), stateOf('n2')];
    expect(planUploads(found, around('n1', failing))).toEqual([]);
    expect(names(planUploads(found, around('n2', failing)))).toEqual([nameOf(1)]);
    expect(names(planUploads(found, around('n2', [stateOf('n2')])))).toEqual([nameOf(1)]);
    // Both fail: then it is again one of them that tries.
    const both = [stateOf('n1', 1), stateOf('n2', 3)];
    expect([names(planUploads(found, around('n1', both))), names(planUploads(found, around('n2', both)))]).toEqual([
      [nameOf(1)],
      [],
    ]);
  });

  it('is nothing that somebody wants gone, that is of another cluster, or that would be taken away at once', () => {
    const found = [snapshot(9), snapshot(8, [copyAt(PLACE)]), snapshot(7), snapshot(6), snapshot(5)];
    expect(names(planUploads(found, around('n1')))).toEqual([nameOf(9), nameOf(7)]);
    expect(names(planUploads(found, { ...around('n1'), unwanted: new Set([nameOf(9)]) }))).toEqual([
      nameOf(7),
      nameOf(6),
    ]);
    expect(planUploads([snapshot(9, [copyAt('n1')], { isOfThisCluster: false })], around('n1'))).toEqual([]);
  });

  it('is one file for each name', () => {
    const found = [snapshot(9), snapshot(9, [copyAt('n1')], { sha256: 'cd'.repeat(32), state: 'failed' })];
    expect(planUploads(found, around('n1'))).toEqual([{ name: nameOf(9), sha256: 'ab'.repeat(32), sizeBytes: 109 }]);
  });
});

describe('what goes from there', () => {
  it('is what retention does not keep, oldest first; what lies elsewhere does not count', () => {
    const found = [snapshot(9), ...[8, 7, 6, 5, 4].map((at) => snapshot(at, [copyAt(PLACE)]))];
    expect(planOffSitePrune(found, { place: PLACE, retention, nowMs })).toEqual([nameOf(4), nameOf(5)]);
  });

  it('is never the newest verified one', () => {
    const found = [8, 7, 6].map((at) => snapshot(at, [copyAt(PLACE, at === 6 ? 'verified' : 'failed')]));
    expect(planOffSitePrune(found, { place: PLACE, retention: { ...retention, newest: 1 }, nowMs })).toEqual([
      nameOf(7),
    ]);
  });
});
