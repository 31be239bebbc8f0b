import type { BackupState, CatalogueRecord } from '@quorate/core/backup/catalogue';
import type { Verification } from '@quorate/core/backup/verification';
import { NO_BACKUPS } from '@quorate/core/health/backup-health';
import { describe, expect, it } from 'vitest';
import { brokenAmong, createBackupsNow, createBrokenSnapshots } from './backups-now';
import type { FoundSnapshot } from './store';

const retention = { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
const stateOf = (replica: string, part: Partial<BackupState> = {}): BackupState => ({
  v: 1,
  replica,
  policy: { enabled: true, intervalMs: 1, dir: '/b', retention, each: false, copies: true, targetAgeMs: 1 },
  freeBytes: 1,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow: 0,
  nextAtMs: null,
  ...part,
});
const unproven = {
  states: [],
  status: { newestVerifiedAgeMs: null, newestOffHostAgeMs: null, targetAgeMs: 7 },
  places: { newestSafeAtMs: null, loneReplica: null, gone: [] },
  kit: null,
} as const;
const noted = { atMs: 5, code: 'DISK_FULL', message: 'full' };

describe('what a replica knows of backups', () => {
  it('is nothing at first', () => {
    const now = createBackupsNow({ now: () => 1_000 });
    expect(now.health()).toEqual({ ...NO_BACKUPS, sinceMs: 1_000 });
    expect(now.figures()).toMatchObject({ lastSuccessAtMs: null, failures: 0, newestVerifiedAgeMs: null });
  });

  it('names replicas whose backups fail, not those where something else went wrong', () => {
    const now = createBackupsNow({ now: () => 1_000 });
    const states = [
      stateOf('n1', { lastFailure: noted, failuresInRow: 2 }),
      stateOf('n2', { lastFailure: noted }),
      stateOf('n3'),
    ];
    now.looked({ ...unproven, states });
    expect(now.health().failing).toEqual([{ name: 'n1', failuresInRow: 2, ...noted }]);
  });

  it('names replicas whose copies or signs of life do not get through, until one does', () => {
    const now = createBackupsNow({ now: () => 1_000 });
    const wrong = { lastSuccessAtMs: null, lastFailure: noted, failuresInRow: 3 };
    const well = { lastSuccessAtMs: 5, lastFailure: null, failuresInRow: 0 };
    now.looked({
      ...unproven,
      states: [
        stateOf('n1', { offSite: { place: 's3:b', ...wrong } }),
        stateOf('n2', { ping: { toldAtMs: null, ...wrong } }),
        stateOf('n3'),
      ],
    });
    expect(now.health().following).toEqual([
      { what: 'off-site', name: 'n1', place: 's3:b', failuresInRow: 3, message: 'full', atMs: 5 },
      { what: 'ping', name: 'n2', place: '', failuresInRow: 3, message: 'full', atMs: 5 },
    ]);
    now.looked({
      ...unproven,
      states: [stateOf('n1', { offSite: { place: 's3:b', ...well }, ping: { toldAtMs: 5, ...well } })],
    });
    expect(now.health().following).toEqual([]);
  });

  it('tells that more is kept than the policy says, and whether the recovery kit is good', () => {
    const now = createBackupsNow({ now: () => 1_000 });
    expect(now.figures().isKitCurrent).toBeNull();
    const wantedRetention = { ...retention, newest: 3 };
    now.looked({
      ...unproven,
      states: [stateOf('n1', { wantedRetention: null }), stateOf('n2', { wantedRetention })],
      kit: 'older-key',
    });
    expect(now.health()).toMatchObject({
      heldRetention: { kept: retention, wanted: wantedRetention },
      kit: 'older-key',
    });
    expect(now.figures().isKitCurrent).toBe(false);
  });

  it('grows older between two looks', () => {
    let ms = 10_000;
    const now = createBackupsNow({ now: () => ms });
    now.looked({ ...unproven, status: { newestVerifiedAgeMs: 4_000, newestOffHostAgeMs: 6_000, targetAgeMs: 7 } });
    ms += 500;
    expect(now.figures()).toMatchObject({ newestVerifiedAgeMs: 4_500, newestOffHostAgeMs: 6_500, targetAgeMs: 7 });
    expect(now.health().newestVerifiedAtMs).toBe(6_000);
  });

  it('counts this replica’s own since its start', () => {
    const now = createBackupsNow({ now: () => 1 });
    now.failed();
    now.failed();
    now.stuck('ping');
    now.stuck('off-site');
    now.stuck('ping');
    now.taken({ sizeBytes: 9, durationMs: 3 });
    now.tracked(stateOf('n1', { lastSuccessAtMs: 77 }));
    expect(now.figures()).toMatchObject({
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
const copy = (replica: string, of: Verification | null, name = NAME): FoundSnapshot => ({
  replica,
  name,
  modRevision: 1n,
  record: { v: 1, verification: of } as CatalogueRecord,
});

describe('broken snapshots', () => {
  it('are the copies with a check that failed, and the first such check', () => {
    const found = [copy('a', verification('failed')), copy('b', null), { ...copy('c', null), record: null }];
    expect(brokenAmong(found)).toEqual([
      { replica: 'a', name: NAME, check: 'sha256', detail: 'another file', hasOther: false },
    ]);
  });

  it('are less bad when another copy of the same one is good', () => {
    const others = [copy('b', verification('passed'))];
    expect(brokenAmong([copy('a', verification('failed')), ...others])[0]?.hasOther).toBe(true);
    expect(
      brokenAmong([copy('a', verification('failed'), 'quorate-20260607T031500Z.db'), ...others])[0]?.hasOther,
    ).toBe(false);
  });

  it('are none before the first look, and as of the last one then', async () => {
    const broken = createBrokenSnapshots({ known: async () => [copy('a', verification('failed'))] });
    expect(broken.now()).toEqual([]);
    await broken.look(new AbortController().signal);
    expect(broken.now()).toHaveLength(1);
  });
});
