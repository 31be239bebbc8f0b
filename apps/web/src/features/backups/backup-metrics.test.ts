import { HOUR_MS } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { getNewestVerifiedMetric, getNextRunMetric, getOffHostMetric, getRestoreTimeMetric } from './backup-metrics';
import { createBackupStatus, createReplicaStatus } from './testing/snapshots';

const NOW = Date.parse('2026-11-21T08:15:00.000Z');

describe('getNewestVerifiedMetric', () => {
  it('compares the age with the target age', () => {
    expect(getNewestVerifiedMetric(createBackupStatus())).toEqual({
      value: '10 min old',
      note: 'target: under 12 h',
      tone: undefined,
    });
    expect(getNewestVerifiedMetric(createBackupStatus({ newestVerifiedAgeMs: 13 * HOUR_MS }))).toEqual({
      value: '13 h old',
      note: 'overdue (target: under 12 h)',
      tone: 'critical',
    });
    expect(getNewestVerifiedMetric(createBackupStatus({ newestVerifiedAgeMs: null, targetAgeMs: null }))).toEqual({
      value: 'None',
      note: 'of the current data (scheduled backups are disabled)',
      tone: 'warning',
    });
  });
});

describe('getOffHostMetric', () => {
  it('warns about a missing or old off-host copy, except on a single replica', () => {
    expect(getOffHostMetric(createBackupStatus({ newestOffHostAgeMs: null }), { replicaCount: 1 })).toMatchObject({
      value: 'None',
      tone: undefined,
    });
    expect(getOffHostMetric(createBackupStatus({ newestOffHostAgeMs: null }), { replicaCount: 3 })).toMatchObject({
      value: 'None',
      tone: 'warning',
    });
    expect(getOffHostMetric(createBackupStatus(), { replicaCount: 3 })).toMatchObject({
      value: '10 min old',
      tone: undefined,
    });
    expect(
      getOffHostMetric(createBackupStatus({ newestOffHostAgeMs: 13 * HOUR_MS }), { replicaCount: 3 }),
    ).toMatchObject({
      tone: 'warning',
    });
  });

  it('mentions the object store if one is configured', () => {
    const offSite = { place: 's3:backups', lastSuccessAt: null, lastFailure: null };
    expect(
      getOffHostMetric(createBackupStatus({ replicas: [createReplicaStatus('r1', { offSite })] }), { replicaCount: 1 })
        .note,
    ).toMatch(/object store/);
    expect(getOffHostMetric(createBackupStatus(), { replicaCount: 3 }).note).not.toMatch(/object store/);
  });
});

describe('getRestoreTimeMetric', () => {
  it.each([
    [null, 'Unknown'],
    [820, '820 ms'],
    [12_300, '12.3 s'],
    [240_000, '4 min'],
  ])('formats %s milliseconds as %s', (restoreMs, value) => {
    expect(getRestoreTimeMetric(createBackupStatus({ restoreMs })).value).toBe(value);
  });
});

describe('getNextRunMetric', () => {
  it('names the replica that is scheduled first', () => {
    const replicas = [
      createReplicaStatus('r1', { nextAt: '2026-11-21T10:15:00.000Z' }),
      createReplicaStatus('r2'),
      createReplicaStatus('r3', { nextAt: null }),
    ];
    expect(getNextRunMetric(createBackupStatus({ replicas }), NOW)).toEqual({
      value: 'in 1 h',
      note: 'on r2',
      tone: undefined,
    });
  });

  it('names all replicas that are scheduled at the same time', () => {
    expect(
      getNextRunMetric(createBackupStatus({ replicas: [createReplicaStatus('r1'), createReplicaStatus('r2')] }), NOW)
        .note,
    ).toBe('on r1 and r2');
  });

  it('distinguishes between due, unscheduled and disabled backups', () => {
    expect(getNextRunMetric(createBackupStatus(), NOW + 2 * HOUR_MS).value).toBe('Due now');
    expect(
      getNextRunMetric(createBackupStatus({ replicas: [createReplicaStatus('r1', { nextAt: null })] }), NOW),
    ).toMatchObject({
      value: 'Not scheduled',
      tone: 'warning',
    });
    expect(
      getNextRunMetric(
        createBackupStatus({ replicas: [createReplicaStatus('r1', { nextAt: null, enabled: false })] }),
        NOW,
      ),
    ).toMatchObject({ value: 'Never' });
  });
});
