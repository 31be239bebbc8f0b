import { describe, expect, it } from 'vitest';
import type { BackupState, CatalogueRecord } from './catalogue';
import { backupPlacesOf, backupStatusOf, type CatalogueEntry, mergeCopies } from './merge-copies';
import { snapshotNameAt } from './snapshot-name';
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
type Part = {
  readonly takenAtMs?: number;
  readonly sha?: string;
  readonly clusterId?: string | null;
  readonly generation?: number;
};
const entry = (replica: string, part: Part & Partial<Omit<CatalogueRecord, 'manifest'>> = {}): CatalogueEntry => {
  const { takenAtMs = T0, sha = 'a', clusterId = 'c1', generation = 2, ...record } = part;
  const cluster =
    clusterId === null ? null : { clusterId, generation, caFingerprint: 'ff', replica: 'n1', memberId: 'a' };
  return {
    replica,
    record: {
      v: 1,
      manifest: {
        v: 1,
        name: snapshotNameAt(takenAtMs),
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
  freeBytes: 5,
  lastSuccessAtMs: T0,
  lastFailure: { atMs: T0, code: 'DISK_FULL', message: 'full' },
  failuresInRow: 1,
  nextAtMs: null,
});

describe('copies of one file', () => {
  it('are one snapshot, with who has it, from whom, and whether that replica is there', () => {
    const [snapshot, ...others] = mergeCopies([entry('n3', { copiedFrom: 'n1' }), entry('n1')], view);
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

  it('make it as good as the best of them, and as current as the most current', () => {
    const stateOf = (...verifications: (Verification | null)[]) =>
      mergeCopies(
        verifications.map((one, at) => entry(`n${at}`, { verification: one, currentAtMs: T0 + at })),
        view,
      )[0];
    expect(stateOf(null, verification(T0, 'failed'))?.state).toBe('not-yet');
    expect(stateOf(verification(T0), verification(T0, 'failed'), null)).toMatchObject({
      state: 'verified',
      currentAt: '2026-06-06T03:15:00.002Z',
    });
    expect(stateOf(verification(T0, 'failed'))?.state).toBe('failed');
  });

  it('tell how it is stored, when that is not as etcd wrote it', () => {
    const encoding = {
      compression: 'gzip',
      encryption: 'none',
      keyId: null,
      plainSizeBytes: 400,
      plainSha256: 'b'.repeat(64),
    } as const;
    const { record } = entry('n1');
    const [encoded] = mergeCopies(
      [{ replica: 'n1', record: { ...record, manifest: { ...record.manifest, encoding } } }],
      view,
    );
    expect(encoded).toMatchObject({ sizeBytes: 100, encoding });
    expect(mergeCopies([entry('n1')], view)[0]).not.toHaveProperty('encoding');
  });

  it('that only share a name are different snapshots', () => {
    const found = mergeCopies([entry('n1'), entry('n2', { sha: 'b', verification: verification(T0) })], view);
    expect(found.map(({ sha256, copies }) => [sha256[0], copies[0]?.replica])).toEqual([
      ['b', 'n2'],
      ['a', 'n1'],
    ]);
  });

  it('of another cluster or generation are told from those of this one', () => {
    const found = mergeCopies(
      [entry('n1', { clusterId: null }), entry('n1', { takenAtMs: T0 + HOUR, generation: 1 })],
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

describe('hosts that are members no more', () => {
  const proven = verification(T0 + HOUR);
  const now = { ...view, isReplicaRemoved: (replica: string) => replica.startsWith('old') };

  it('prove nothing, and are told', () => {
    const [newer, older] = mergeCopies(
      [entry('old1', { takenAtMs: T0 + HOUR, verification: proven }), entry('n1', { verification: proven })],
      now,
    );
    expect([newer?.state, newer?.copies[0]?.isReplicaRemoved, older?.state]).toEqual(['not-yet', true, 'verified']);
    const snapshots = [newer, older].flatMap((one) => one ?? []);
    expect(backupStatusOf([], snapshots, T0 + 10 * HOUR)).toMatchObject({
      newestVerifiedAgeMs: 10 * HOUR,
      newestOffHostAgeMs: null,
    });
    expect(backupPlacesOf([], snapshots)).toEqual({ newestSafeAtMs: null, loneReplica: 'n1', gone: ['old1'] });
  });

  it('are no matter once a member has something as new', () => {
    const snapshots = mergeCopies(
      [entry('old1', { verification: proven }), entry('n1', { takenAtMs: T0 + HOUR, verification: proven })],
      now,
    );
    expect(backupPlacesOf([], snapshots).gone).toEqual([]);
  });
});

describe('the place of the newest proof', () => {
  const proven = { verification: verification(T0 + HOUR) };
  const at = (...entries: CatalogueEntry[]) => mergeCopies(entries, view);

  it('is safe on two replicas, in an object store, and on a disk that is not that of the data', () => {
    expect(backupPlacesOf([], at(entry('n1', proven), entry('n2', proven))).newestSafeAtMs).toBe(T0);
    expect(backupPlacesOf([], at(entry('s3:b', proven))).newestSafeAtMs).toBe(T0);
    expect(
      backupPlacesOf([{ ...state('n1', true, HOUR), isOnDataDisk: false }], at(entry('n1', proven))).newestSafeAtMs,
    ).toBe(T0);
    expect(
      backupPlacesOf([{ ...state('n1', true, HOUR), isOnDataDisk: true }], at(entry('n1', proven), entry('n2'))),
    ).toMatchObject({
      newestSafeAtMs: null,
      loneReplica: 'n1',
    });
  });
});

describe('how backups stand', () => {
  const now = T0 + 10 * HOUR;
  it('is told by the newest proven snapshot, on one host and on two', () => {
    const snapshots = mergeCopies(
      [
        entry('n1', { takenAtMs: T0 + HOUR, verification: verification(T0 + 2 * HOUR, 'passed', 70) }),
        entry('n1', { verification: verification(T0 + HOUR, 'passed', 500), currentAtMs: T0 + 1 }),
        entry('n2', { verification: verification(T0 + HOUR) }),
        entry('n2', { takenAtMs: T0 + 2 * HOUR }),
        entry('n2', { takenAtMs: T0 + 3 * HOUR, clusterId: 'other', verification: verification(T0 + 4 * HOUR) }),
      ],
      view,
    );
    const status = backupStatusOf(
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

  it('counts a copy in an object store as one on another host, also when it is the last one', () => {
    const proven = verification(T0 + HOUR);
    const brought = mergeCopies(
      [entry('n1', { verification: proven }), entry('s3:b', { verification: proven, copiedFrom: 'n1' })],
      view,
    );
    expect(backupStatusOf([], brought, now)).toMatchObject({
      newestVerifiedAgeMs: 10 * HOUR,
      newestOffHostAgeMs: 10 * HOUR,
    });
    const last = mergeCopies([entry('s3:b', { verification: proven, copiedFrom: 'n1' })], view);
    expect(backupStatusOf([], last, now).newestOffHostAgeMs).toBe(10 * HOUR);
  });

  it('tells of what follows a backup where it is set up', () => {
    const failure = { atMs: T0, code: 'OBJECT_STORE_DENIED', message: 'no' };
    const offSite = { place: 's3:b', lastSuccessAtMs: null, lastFailure: failure, failuresInRow: 3 };
    const ping = { lastSuccessAtMs: T0, lastFailure: null, failuresInRow: 0, toldAtMs: T0 };
    const [one, other] = backupStatusOf(
      [{ ...state('n1', true, HOUR), offSite, ping }, state('n2', true, HOUR)],
      [],
      now,
    ).replicas;
    expect(one).toMatchObject({
      offSite: { place: 's3:b', lastSuccessAt: null, lastFailure: { code: 'OBJECT_STORE_DENIED' } },
      ping: { lastSuccessAt: '2026-06-06T03:15:00.000Z', lastFailure: null },
    });
    expect(other).not.toHaveProperty('offSite');
    expect(other).not.toHaveProperty('ping');
  });

  it('says nothing where there is nothing', () => {
    expect(backupStatusOf([], [], now)).toEqual({
      replicas: [],
      newestVerifiedAgeMs: null,
      newestOffHostAgeMs: null,
      targetAgeMs: null,
      restoreMs: null,
    });
  });

  it('takes nothing from the future for fresh', () => {
    const ahead = now + 24 * HOUR;
    const found = [
      entry('n1', { takenAtMs: ahead, verification: verification(ahead, 'passed', 9) }),
      // Found "still current" by a clock that was ahead: as old as itself.
      entry('n1', { verification: verification(T0 + HOUR, 'passed', 70), currentAtMs: ahead }),
    ];
    expect(backupStatusOf([], mergeCopies(found, view), now)).toMatchObject({
      newestVerifiedAgeMs: 10 * HOUR,
      restoreMs: 70,
    });
  });

  it('knows no negative age: clocks of replicas differ', () => {
    expect(
      backupStatusOf([], mergeCopies([entry('n1', { takenAtMs: now + 5, verification: verification(now) })], view), now)
        .newestVerifiedAgeMs,
    ).toBe(0);
  });
});
