import type { BackupState, CatalogRecord } from '@quorate/core/cluster-backups/snapshots/catalog';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import type { Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { NO_BACKUPS } from '@quorate/core/health/backup-health';
import { describe, expect, it } from 'vitest';
import { createBackupMonitor, createCorruptSnapshotCache, findCorruptSnapshots } from './backup-monitor';
import type { FoundSnapshot } from './store';

const retention = { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const makeState = (replica: string, overrides: Partial<BackupState> = {}): BackupState => ({
  v: 1,
  replica,
  policy: { enabled: true, intervalMs: 1, dir: '/b', retention, each: false, copies: true, targetAgeMs: 1 },
  fileRules: toRulesText(BackupRulesSchema.parse({})),
  explicitKeys: {},
  freeBytes: 1,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
  ...overrides,
});
const nothingVerified = {
  states: [],
  status: { newestVerifiedAgeMs: null, newestOffHostAgeMs: null, targetAgeMs: 7 },
  places: { newestSafeAtMs: null, soleBackupHolder: null, gone: [] },
  kit: null,
} as const;
const failure = { atMs: 5, code: 'DISK_FULL', message: 'full' };

describe('createBackupMonitor', () => {
  it('starts with no backups', () => {
    const monitor = createBackupMonitor({ now: () => 1_000 });
    expect(monitor.health()).toEqual({ ...NO_BACKUPS, sinceMs: 1_000 });
    expect(monitor.getMetrics()).toMatchObject({ lastSuccessAtMs: null, failures: 0, newestVerifiedAgeMs: null });
  });

  it('lists replicas with failed backups, but not replicas with other problems', () => {
    const monitor = createBackupMonitor({ now: () => 1_000 });
    const states = [
      makeState('n1', { lastFailure: failure, failuresInRow: 2 }),
      makeState('n2', { lastFailure: failure }),
      makeState('n3'),
    ];
    monitor.updateClusterStatus({ ...nothingVerified, states });
    expect(monitor.health().failing).toEqual([{ name: 'n1', failuresInRow: 2, ...failure }]);
  });

  it('lists replicas with failing uploads or pings until an attempt succeeds', () => {
    const monitor = createBackupMonitor({ now: () => 1_000 });
    const failing = { lastSuccessAtMs: null, lastFailure: failure, failuresInRow: 3 };
    const healthy = { lastSuccessAtMs: 5, lastFailure: null, failuresInRow: 0 };
    monitor.updateClusterStatus({
      ...nothingVerified,
      states: [
        makeState('n1', { offSite: { place: 's3:b', ...failing } }),
        makeState('n2', { ping: { notifiedAtMs: null, ...failing } }),
        makeState('n3'),
      ],
    });
    expect(monitor.health().following).toEqual([
      { kind: 'off-site', name: 'n1', place: 's3:b', failuresInRow: 3, message: 'full', atMs: 5 },
      { kind: 'ping', name: 'n2', place: '', failuresInRow: 3, message: 'full', atMs: 5 },
    ]);
    monitor.updateClusterStatus({
      ...nothingVerified,
      states: [makeState('n1', { offSite: { place: 's3:b', ...healthy }, ping: { notifiedAtMs: 5, ...healthy } })],
    });
    expect(monitor.health().following).toEqual([]);
  });

  it('reports a deferred retention and the state of the recovery kit', () => {
    const monitor = createBackupMonitor({ now: () => 1_000 });
    expect(monitor.getMetrics().isKitCurrent).toBeNull();
    const desiredRetention = { ...retention, newest: 3 };
    monitor.updateClusterStatus({
      ...nothingVerified,
      states: [makeState('n1', { desiredRetention: null }), makeState('n2', { desiredRetention })],
      kit: 'older-key',
    });
    expect(monitor.health()).toMatchObject({
      heldRetention: { kept: retention, desired: desiredRetention },
      kit: 'older-key',
    });
    expect(monitor.getMetrics().isKitCurrent).toBe(false);
  });

  it('increases the reported ages between updates', () => {
    let ms = 10_000;
    const monitor = createBackupMonitor({ now: () => ms });
    monitor.updateClusterStatus({
      ...nothingVerified,
      status: { newestVerifiedAgeMs: 4_000, newestOffHostAgeMs: 6_000, targetAgeMs: 7 },
    });
    ms += 500;
    expect(monitor.getMetrics()).toMatchObject({
      newestVerifiedAgeMs: 4_500,
      newestOffHostAgeMs: 6_500,
      targetAgeMs: 7,
    });
    expect(monitor.health().newestVerifiedAtMs).toBe(6_000);
  });

  it('counts the results of this replica since its start', () => {
    const monitor = createBackupMonitor({ now: () => 1 });
    monitor.failed();
    monitor.failed();
    monitor.countFollowUpFailure('ping');
    monitor.countFollowUpFailure('off-site');
    monitor.countFollowUpFailure('ping');
    monitor.taken({ sizeBytes: 9, durationMs: 3 });
    monitor.updateLocalState(makeState('n1', { lastSuccessAtMs: 77 }));
    expect(monitor.getMetrics()).toMatchObject({
      failures: 2,
      offSiteFailures: 1,
      pingFailures: 2,
      lastSizeBytes: 9,
      lastDurationMs: 3,
      lastSuccessAtMs: 77,
    });
  });
});

const NAME = 'quorate-20260606T031500Z.db';
const verification = (outcome: 'passed' | 'failed'): Verification => ({
  v: 1,
  atMs: 1,
  by: 'a',
  checks: [
    { check: 'footer', outcome: 'passed', detail: 'whole' },
    { check: 'sha256', outcome, detail: 'another file' },
  ],
  found: outcome === 'failed' ? null : { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs: null,
});
const copy = (replica: string, result: Verification | null, name = NAME): FoundSnapshot => ({
  replica,
  name,
  modRevision: 1n,
  record: { v: 1, verification: result } as CatalogRecord,
});

describe('corrupt snapshots', () => {
  it('lists each copy that failed verification with its first failed check', () => {
    const found = [copy('a', verification('failed')), copy('b', null), { ...copy('c', null), record: null }];
    expect(findCorruptSnapshots(found)).toEqual([
      { replica: 'a', name: NAME, check: 'sha256', detail: 'another file', hasOther: false },
    ]);
  });

  it('reports whether another copy of the same snapshot is verified', () => {
    const others = [copy('b', verification('passed'))];
    expect(findCorruptSnapshots([copy('a', verification('failed')), ...others])[0]?.hasOther).toBe(true);
    expect(
      findCorruptSnapshots([copy('a', verification('failed'), 'quorate-20260607T031500Z.db'), ...others])[0]?.hasOther,
    ).toBe(false);
  });

  it('caches nothing before the first refresh, and the latest result afterward', async () => {
    const cache = createCorruptSnapshotCache({ readCached: async () => [copy('a', verification('failed'))] });
    expect(cache.now()).toEqual([]);
    await cache.refresh(new AbortController().signal);
    expect(cache.now()).toHaveLength(1);
  });
});
