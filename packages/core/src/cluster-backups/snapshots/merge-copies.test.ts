import { describe, expect, it } from 'vitest';
import { BackupRulesSchema } from '../../config/backup-schema';
import type { BackupState, CatalogRecord } from './catalog';
import { type CatalogEntry, computeBackupStatus, mergeCopies, summarizeBackupRedundancy } from './merge-copies';
import { planOffSitePrune } from './off-site';
import { getNextSnapshotSequence } from './order';
import { toRulesText } from './rules-text';
import { formatSnapshotName } from './snapshot-name';
import type { Verification } from './verification';

const T0 = Date.UTC(2026, 5, 6, 3, 15);
const HOUR = 3_600_000;
const view = { isReachable: (replica: string) => replica !== 'n3', clusterId: 'c1', generation: 2 };

const verification = (atMs: number, outcome: 'passed' | 'failed' = 'passed', restoreMs = 100): Verification => ({
  v: 1,
  atMs,
  by: 'n1',
  checks: [{ check: 'footer', outcome, detail: 'as it says' }],
  found: { revision: '42', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs,
});
type ManifestOverrides = {
  readonly takenAtMs?: number;
  readonly sha?: string;
  readonly clusterId?: string | null;
  readonly generation?: number;
};
const makeEntry = (
  replica: string,
  overrides: ManifestOverrides & Partial<Omit<CatalogRecord, 'manifest'>> = {},
): CatalogEntry => {
  const { takenAtMs = T0, sha = 'a', clusterId = 'c1', generation = 2, ...record } = overrides;
  const cluster =
    clusterId === null ? null : { clusterId, generation, caFingerprint: 'ff', replica: 'n1', memberId: 'a' };
  return {
    replica,
    record: {
      v: 1,
      manifest: {
        v: 1,
        name: formatSnapshotName(takenAtMs),
        takenAtMs,
        origin: 'scheduled',
        sizeBytes: 100,
        sha256: sha.repeat(64),
        revision: '42',
        keys: null,
        cluster,
        versions: { quorate: '0', etcd: '3' },
        durationMs: 1,
        signature: null,
      },
      verification: null,
      copiedFrom: null,
      currentAtMs: takenAtMs,
      ...record,
    },
  };
};
const state = (replica: string, enabled: boolean, targetAgeMs: number): BackupState => ({
  v: 1,
  replica,
  policy: {
    enabled,
    intervalMs: HOUR,
    dir: '/backups',
    retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    each: false,
    copies: true,
    targetAgeMs,
  },
  fileRules: toRulesText(BackupRulesSchema.parse({})),
  explicitKeys: {},
  freeBytes: 5,
  lastSuccessAtMs: T0,
  lastFailure: { atMs: T0, code: 'DISK_FULL', message: 'full' },
  failuresInRow: 1,
  nextAtMs: null,
});

describe('mergeCopies', () => {
  it('merges copies of one file into a snapshot that lists the location, source and reachability of each copy', () => {
    const [snapshot, ...others] = mergeCopies([makeEntry('n3', { copiedFrom: 'n1' }), makeEntry('n1')], view);
    expect(others).toEqual([]);
    expect(snapshot).toMatchObject({
      name: 'quorate-20260606T031500Z.db',
      takenAt: '2026-06-06T03:15:00.000Z',
      isOfThisCluster: true,
      generation: 2,
    });
    expect(snapshot?.copies.map(({ replica, copiedFrom, isReachable }) => [replica, copiedFrom, isReachable])).toEqual([
      ['n1', null, true],
      ['n3', 'n1', false],
    ]);
  });

  it('uses the best verification state and the latest currentAt of all copies', () => {
    const mergeWithVerifications = (...verifications: (Verification | null)[]) =>
      mergeCopies(
        verifications.map((verification, index) => makeEntry(`n${index}`, { verification, currentAtMs: T0 + index })),
        view,
      )[0];
    expect(mergeWithVerifications(null, verification(T0, 'failed'))?.state).toBe('pending');
    expect(mergeWithVerifications(verification(T0), verification(T0, 'failed'), null)).toMatchObject({
      state: 'verified',
      currentAt: '2026-06-06T03:15:00.002Z',
    });
    expect(mergeWithVerifications(verification(T0, 'failed'))?.state).toBe('failed');
  });

  it('includes the encoding only for an encoded file', () => {
    const encoding = {
      compression: 'gzip',
      encryption: 'none',
      keyId: null,
      plainSizeBytes: 400,
      plainSha256: 'b'.repeat(64),
    } as const;
    const { record } = makeEntry('n1');
    const [encoded] = mergeCopies(
      [{ replica: 'n1', record: { ...record, manifest: { ...record.manifest, encoding } } }],
      view,
    );
    expect(encoded).toMatchObject({ sizeBytes: 100, encoding });
    expect(mergeCopies([makeEntry('n1')], view)[0]).not.toHaveProperty('encoding');
  });

  it('treats different files with the same name as different snapshots', () => {
    const found = mergeCopies([makeEntry('n1'), makeEntry('n2', { sha: 'b', verification: verification(T0) })], view);
    expect(found.map(({ sha256, copies }) => [sha256[0], copies[0]?.replica])).toEqual([
      ['b', 'n2'],
      ['a', 'n1'],
    ]);
  });

  it('distinguishes snapshots of other clusters and earlier generations', () => {
    const found = mergeCopies(
      [makeEntry('n1', { clusterId: null }), makeEntry('n1', { takenAtMs: T0 + HOUR, generation: 1 })],
      view,
    );
    expect(
      found.map(({ isOfThisCluster, isFromEarlierGeneration, generation }) => [
        isOfThisCluster,
        isFromEarlierGeneration,
        generation,
      ]),
    ).toEqual([
      [false, true, 1],
      [false, undefined, null],
    ]);
  });
});

describe('copies on removed replicas', () => {
  const verified = verification(T0 + HOUR);
  const now = { ...view, isReplicaRemoved: (replica: string) => replica.startsWith('old') };

  it('do not count as verified, and their replicas are reported', () => {
    const [newer, older] = mergeCopies(
      [
        makeEntry('old1', { takenAtMs: T0 + HOUR, verification: verified }),
        makeEntry('n1', { verification: verified }),
      ],
      now,
    );
    expect([newer?.state, newer?.copies[0]?.isReplicaRemoved, older?.state]).toEqual(['pending', true, 'verified']);
    const snapshots = [newer, older].flatMap((entry) => entry ?? []);
    expect(computeBackupStatus([], snapshots, T0 + 10 * HOUR)).toMatchObject({
      newestVerifiedAgeMs: 10 * HOUR,
      newestOffHostAgeMs: null,
    });
    expect(summarizeBackupRedundancy([], snapshots, T0 + 24 * HOUR)).toEqual({
      newestSafeAtMs: null,
      soleBackupHolder: 'n1',
      gone: ['old1'],
    });
  });

  it('are not reported once a current replica has a newer verified snapshot', () => {
    const snapshots = mergeCopies(
      [
        makeEntry('old1', { verification: verified }),
        makeEntry('n1', { takenAtMs: T0 + HOUR, verification: verified }),
      ],
      now,
    );
    expect(summarizeBackupRedundancy([], snapshots, T0 + 24 * HOUR).gone).toEqual([]);
  });
});

describe('summarizeBackupRedundancy', () => {
  const verified = { verification: verification(T0 + HOUR) };
  const mergeEntries = (...entries: CatalogEntry[]) => mergeCopies(entries, view);

  it('treats a snapshot as safe if it is verified on two replicas, in an object store, or on a separate disk', () => {
    expect(
      summarizeBackupRedundancy([], mergeEntries(makeEntry('n1', verified), makeEntry('n2', verified)), T0)
        .newestSafeAtMs,
    ).toBe(T0);
    expect(summarizeBackupRedundancy([], mergeEntries(makeEntry('s3:b', verified)), T0).newestSafeAtMs).toBe(T0);
    expect(
      summarizeBackupRedundancy(
        [{ ...state('n1', true, HOUR), isOnDataDisk: false }],
        mergeEntries(makeEntry('n1', verified)),
        T0,
      ).newestSafeAtMs,
    ).toBe(T0);
    expect(
      summarizeBackupRedundancy(
        [{ ...state('n1', true, HOUR), isOnDataDisk: true }],
        mergeEntries(makeEntry('n1', verified), makeEntry('n2')),
        T0,
      ),
    ).toMatchObject({
      newestSafeAtMs: null,
      soleBackupHolder: 'n1',
    });
  });
});

describe('computeBackupStatus', () => {
  const now = T0 + 10 * HOUR;
  it('reports the age of the newest verified snapshot and of the newest one that is verified on two hosts', () => {
    const snapshots = mergeCopies(
      [
        makeEntry('n1', { takenAtMs: T0 + HOUR, verification: verification(T0 + 2 * HOUR, 'passed', 70) }),
        makeEntry('n1', { verification: verification(T0 + HOUR, 'passed', 500), currentAtMs: T0 + 1 }),
        makeEntry('n2', { verification: verification(T0 + HOUR) }),
        makeEntry('n2', { takenAtMs: T0 + 2 * HOUR }),
        makeEntry('n2', { takenAtMs: T0 + 3 * HOUR, clusterId: 'other', verification: verification(T0 + 4 * HOUR) }),
      ],
      view,
    );
    const status = computeBackupStatus(
      [state('n1', true, 6 * HOUR), state('n2', true, 4 * HOUR), state('n3', false, HOUR)],
      snapshots,
      now,
    );
    expect(status).toMatchObject({
      newestVerifiedAgeMs: 9 * HOUR,
      newestOffHostAgeMs: 10 * HOUR - 1,
      targetAgeMs: 4 * HOUR,
      restoreMs: 70,
    });
    expect(status.replicas[0]).toMatchObject({
      replica: 'n1',
      enabled: true,
      lastFailure: { code: 'DISK_FULL', at: '2026-06-06T03:15:00.000Z' },
      nextAt: null,
    });
  });

  it('counts a copy in an object store as off-host, even if it is the only copy', () => {
    const verified = verification(T0 + HOUR);
    const uploaded = mergeCopies(
      [makeEntry('n1', { verification: verified }), makeEntry('s3:b', { verification: verified, copiedFrom: 'n1' })],
      view,
    );
    expect(computeBackupStatus([], uploaded, now)).toMatchObject({
      newestVerifiedAgeMs: 10 * HOUR,
      newestOffHostAgeMs: 10 * HOUR,
    });
    const last = mergeCopies([makeEntry('s3:b', { verification: verified, copiedFrom: 'n1' })], view);
    expect(computeBackupStatus([], last, now).newestOffHostAgeMs).toBe(10 * HOUR);
  });

  it('includes the upload and ping states only for replicas that have them configured', () => {
    const failure = { atMs: T0, code: 'OBJECT_STORE_DENIED', message: 'no' };
    const offSite = { place: 's3:b', lastSuccessAtMs: null, lastFailure: failure, failuresInRow: 3 };
    const ping = { lastSuccessAtMs: T0, lastFailure: null, failuresInRow: 0, notifiedAtMs: T0 };
    const [first, other] = computeBackupStatus(
      [{ ...state('n1', true, HOUR), offSite, ping }, state('n2', true, HOUR)],
      [],
      now,
    ).replicas;
    expect(first).toMatchObject({
      offSite: { place: 's3:b', lastSuccessAt: null, lastFailure: { code: 'OBJECT_STORE_DENIED' } },
      ping: { lastSuccessAt: '2026-06-06T03:15:00.000Z', lastFailure: null },
    });
    expect(other).not.toHaveProperty('offSite');
    expect(other).not.toHaveProperty('ping');
  });

  it('returns null values when there are no backups', () => {
    expect(computeBackupStatus([], [], now)).toEqual({
      replicas: [],
      newestVerifiedAgeMs: null,
      newestOffHostAgeMs: null,
      targetAgeMs: null,
      restoreMs: null,
    });
  });

  it('ignores timestamps in the future', () => {
    const ahead = now + 24 * HOUR;
    const found = [
      makeEntry('n1', { takenAtMs: ahead, verification: verification(ahead, 'passed', 9) }),
      // A clock that was ahead set `currentAtMs`, so the age is computed from the creation time.
      makeEntry('n1', { verification: verification(T0 + HOUR, 'passed', 70), currentAtMs: ahead }),
    ];
    expect(computeBackupStatus([], mergeCopies(found, view), now)).toMatchObject({
      newestVerifiedAgeMs: 10 * HOUR,
      restoreMs: 70,
    });
  });

  it('never reports a negative age when clocks differ slightly', () => {
    expect(
      computeBackupStatus(
        [],
        mergeCopies([makeEntry('n1', { takenAtMs: now + 5, verification: verification(now) })], view),
        now,
      ).newestVerifiedAgeMs,
    ).toBe(0);
  });
});

describe('snapshots from a wrong clock', () => {
  const take = (hours: number, fields: Partial<CatalogRecord['manifest']>): CatalogEntry => {
    const takenAtMs = T0 + hours * HOUR;
    const { replica, record } = makeEntry('n1', { takenAtMs, verification: verification(takenAtMs) });
    return { replica, record: { ...record, manifest: { ...record.manifest, ...fields } } };
  };
  const entries = [take(480, { revision: '10' }), take(1, { revision: '11' }), take(2, { revision: '12' })];
  const snapshots = mergeCopies(entries, view);

  it.each([3, 481])('do not hide the age of the latest backup after %i hours', (hours) => {
    expect(snapshots.map(({ revision }) => revision)).toEqual(['12', '11', '10']);
    expect(computeBackupStatus([], snapshots, T0 + hours * HOUR).newestVerifiedAgeMs).toBe((hours - 2) * HOUR);
  });

  it('do not displace newer backups once their date has passed', () => {
    const retention = { newest: 2, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
    const pruned = planOffSitePrune(snapshots, { place: 'n1', retention, nowMs: T0 + 481 * HOUR });
    expect(pruned).toEqual([formatSnapshotName(T0 + 480 * HOUR)]);
  });

  it('are followed by a new backup even if the revision has decreased', () => {
    const next = take(0, { revision: '5', sequence: String(getNextSnapshotSequence(entries, view)) });
    expect(mergeCopies([...entries, next], view)[0]?.revision).toBe('5');
  });
});
