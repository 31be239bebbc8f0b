import { describe, expect, it } from 'vitest';
import { judgeBackups } from './judge-backups';
import { replicaStatus, statusOf } from './testing/snapshots';

const HOUR_MS = 3_600_000;
const failure = {
  at: '2026-11-21T03:15:00.000Z',
  code: 'FILE_PERMISSION_DENIED',
  message: 'permission denied: /var/backups/quorate',
};
const OFF = replicaStatus('r1', { enabled: false, lastSuccessAt: null, nextAt: null });

describe('judgeBackups', () => {
  it('says nothing where a proven snapshot is young enough', () => {
    expect(judgeBackups(statusOf())).toMatchObject({ kind: 'fine', sentences: [] });
  });

  it('says what it means that no replica takes any', () => {
    const verdict = judgeBackups(
      statusOf({ replicas: [OFF], newestVerifiedAgeMs: null, newestOffHostAgeMs: null, targetAgeMs: null }),
    );
    expect(verdict).toMatchObject({ kind: 'off', tone: 'warning' });
    expect(verdict.sentences).toContain('There is no verified backup to restore if the cluster data is lost.');
  });

  it('says how old the last one is where backups were turned off', () => {
    const verdict = judgeBackups(statusOf({ replicas: [OFF, OFF], newestVerifiedAgeMs: 50 * HOUR_MS }));
    expect(verdict.sentences).toContain('The latest verified backup is 2 d old.');
    expect(verdict.sentences).toContain('No replica creates backups automatically.');
  });

  it('names the replicas that fail, with the reason of each, and is loud only where nothing young is left', () => {
    const replicas = [
      replicaStatus('r1', { lastFailure: failure }),
      replicaStatus('r2'),
      replicaStatus('r3', { lastFailure: { ...failure, message: 'disk full' } }),
    ];
    const young = judgeBackups(statusOf({ replicas }));
    expect(young).toMatchObject({ kind: 'failing', tone: 'warning', title: 'Backups are failing on r1 and r3' });
    expect(young.sentences.slice(0, 2)).toEqual(['r1: permission denied: /var/backups/quorate', 'r3: disk full']);
    expect(judgeBackups(statusOf({ replicas, newestVerifiedAgeMs: 13 * HOUR_MS }))).toMatchObject({
      kind: 'failing',
      tone: 'critical',
    });
    expect(judgeBackups(statusOf({ replicas, newestVerifiedAgeMs: null }))).toMatchObject({
      kind: 'failing',
      tone: 'critical',
    });
  });

  it('does not count what a replica failed at before its backups were turned off', () => {
    expect(
      judgeBackups(
        statusOf({ replicas: [replicaStatus('r1'), replicaStatus('r2', { enabled: false, lastFailure: failure })] }),
      ).kind,
    ).toBe('fine');
  });

  it('tells waiting for the first snapshot from snapshots that nobody could prove', () => {
    const none = { newestVerifiedAgeMs: null, newestOffHostAgeMs: null };
    expect(judgeBackups(statusOf({ ...none, replicas: [replicaStatus('r1', { lastSuccessAt: null })] }))).toMatchObject(
      {
        kind: 'unproven',
        tone: 'info',
      },
    );
    expect(judgeBackups(statusOf(none))).toMatchObject({ kind: 'unproven', tone: 'warning' });
  });

  it('is critical where the newest proven one is older than was promised, and says by which setting', () => {
    const verdict = judgeBackups(statusOf({ newestVerifiedAgeMs: 13 * HOUR_MS }));
    expect(verdict).toMatchObject({ kind: 'stale', tone: 'critical', title: 'The latest verified backup is 13 h old' });
    expect(verdict.sentences[0]).toBe('The target age in the backup policy is 12 h.');
    expect(judgeBackups(statusOf({ newestVerifiedAgeMs: 12 * HOUR_MS })).kind).toBe('fine');
  });
});
