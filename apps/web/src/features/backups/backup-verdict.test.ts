import { HOUR_MS } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { getBackupVerdict } from './backup-verdict';
import { createBackupStatus, createReplicaStatus } from './testing/snapshots';

const failure = {
  at: '2026-11-21T03:15:00.000Z',
  code: 'FILE_PERMISSION_DENIED',
  message: 'permission denied: /var/backups/quorate',
};
const DISABLED_REPLICA = createReplicaStatus('r1', { enabled: false, lastSuccessAt: null, nextAt: null });

describe('getBackupVerdict', () => {
  it('reports no problem if a verified backup is recent enough', () => {
    expect(getBackupVerdict(createBackupStatus())).toMatchObject({ kind: 'healthy', sentences: [] });
  });

  it('does not deny the verified backups from before a restore', () => {
    const status = createBackupStatus({ newestVerifiedAgeMs: null });
    const verdict = getBackupVerdict(status, [{ state: 'verified', isFromEarlierGeneration: true }]);
    expect(verdict.title).toBe('No verified cluster backup since the restore');
  });

  it('warns if backups are disabled on every replica', () => {
    const verdict = getBackupVerdict(
      createBackupStatus({
        replicas: [DISABLED_REPLICA],
        newestVerifiedAgeMs: null,
        newestOffHostAgeMs: null,
        targetAgeMs: null,
      }),
    );
    expect(verdict).toMatchObject({ kind: 'off', tone: 'warning' });
    expect(verdict.sentences).toContain('There is no verified backup to restore if the cluster data is lost.');
  });

  it('reports the age of the latest backup if backups are disabled', () => {
    const verdict = getBackupVerdict(
      createBackupStatus({ replicas: [DISABLED_REPLICA, DISABLED_REPLICA], newestVerifiedAgeMs: 50 * HOUR_MS }),
    );
    expect(verdict.sentences).toContain('The latest verified cluster backup is 2 d old.');
    expect(verdict.sentences).toContain('No host creates backups automatically.');
  });

  it('lists each failing replica with its error, and is critical only without a recent verified backup', () => {
    const replicas = [
      createReplicaStatus('r1', { lastFailure: failure }),
      createReplicaStatus('r2'),
      createReplicaStatus('r3', { lastFailure: { ...failure, message: 'disk full' } }),
    ];
    const recentVerdict = getBackupVerdict(createBackupStatus({ replicas }));
    expect(recentVerdict).toMatchObject({
      kind: 'failing',
      tone: 'warning',
      title: 'Cluster backups are failing on r1 and r3',
    });
    expect(recentVerdict.sentences.slice(0, 2)).toEqual([
      'r1: permission denied: /var/backups/quorate',
      'r3: disk full',
    ]);
    expect(getBackupVerdict(createBackupStatus({ replicas, newestVerifiedAgeMs: 13 * HOUR_MS }))).toMatchObject({
      kind: 'failing',
      tone: 'critical',
    });
    expect(getBackupVerdict(createBackupStatus({ replicas, newestVerifiedAgeMs: null }))).toMatchObject({
      kind: 'failing',
      tone: 'critical',
    });
  });

  it('ignores an earlier failure on a replica whose backups are disabled', () => {
    expect(
      getBackupVerdict(
        createBackupStatus({
          replicas: [createReplicaStatus('r1'), createReplicaStatus('r2', { enabled: false, lastFailure: failure })],
        }),
      ).kind,
    ).toBe('healthy');
  });

  it('distinguishes waiting for the first backup from having only unverified backups', () => {
    const none = { newestVerifiedAgeMs: null, newestOffHostAgeMs: null };
    expect(
      getBackupVerdict(createBackupStatus({ ...none, replicas: [createReplicaStatus('r1', { lastSuccessAt: null })] })),
    ).toMatchObject({
      kind: 'unverified',
      tone: 'info',
    });
    expect(getBackupVerdict(createBackupStatus(none))).toMatchObject({ kind: 'unverified', tone: 'warning' });
  });

  it('is critical if the latest verified backup exceeds the target age, and states the target', () => {
    const verdict = getBackupVerdict(createBackupStatus({ newestVerifiedAgeMs: 13 * HOUR_MS }));
    expect(verdict).toMatchObject({
      kind: 'stale',
      tone: 'critical',
      title: 'The latest verified cluster backup is 13 h old',
    });
    expect(verdict.sentences[0]).toBe('The target age in the backup policy is 12 h.');
    expect(getBackupVerdict(createBackupStatus({ newestVerifiedAgeMs: 12 * HOUR_MS })).kind).toBe('healthy');
  });
});
