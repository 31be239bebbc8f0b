import { describe, expect, it } from 'vitest';
import { newestVerifiedFigure, nextRunFigure, offHostFigure, restoreFigure } from './backup-figures';
import { replicaStatus, statusOf } from './testing/snapshots';

const HOUR_MS = 3_600_000;
const NOW = Date.parse('2026-11-21T08:15:00.000Z');

describe('newestVerifiedFigure', () => {
  it('sets the age against what was promised', () => {
    expect(newestVerifiedFigure(statusOf())).toEqual({
      value: '10 min old',
      note: 'target: under 12 h',
      tone: undefined,
    });
    expect(newestVerifiedFigure(statusOf({ newestVerifiedAgeMs: 13 * HOUR_MS }))).toEqual({
      value: '13 h old',
      note: 'overdue (target: under 12 h)',
      tone: 'critical',
    });
    expect(newestVerifiedFigure(statusOf({ newestVerifiedAgeMs: null, targetAgeMs: null }))).toEqual({
      value: 'None',
      note: 'scheduled backups are disabled',
      tone: 'warning',
    });
  });
});

describe('offHostFigure', () => {
  it('does not blame a single replica for having no second host', () => {
    expect(offHostFigure(statusOf({ newestOffHostAgeMs: null }), { replicaCount: 1 })).toMatchObject({
      value: 'None',
      tone: undefined,
    });
    expect(offHostFigure(statusOf({ newestOffHostAgeMs: null }), { replicaCount: 3 })).toMatchObject({
      value: 'None',
      tone: 'warning',
    });
    expect(offHostFigure(statusOf(), { replicaCount: 3 })).toMatchObject({ value: '10 min old', tone: undefined });
    expect(offHostFigure(statusOf({ newestOffHostAgeMs: 13 * HOUR_MS }), { replicaCount: 3 })).toMatchObject({
      tone: 'warning',
    });
  });

  it('names the object store where there is one', () => {
    const offSite = { place: 's3:backups', lastSuccessAt: null, lastFailure: null };
    expect(offHostFigure(statusOf({ replicas: [replicaStatus('r1', { offSite })] }), { replicaCount: 1 }).note).toMatch(
      /object store/,
    );
    expect(offHostFigure(statusOf(), { replicaCount: 3 }).note).not.toMatch(/object store/);
  });
});

describe('restoreFigure', () => {
  it.each([
    [null, 'Unknown'],
    [820, '820 ms'],
    [12_300, '12.3 s'],
    [240_000, '4 min'],
  ])('tells %s milliseconds as %s', (restoreMs, value) => {
    expect(restoreFigure(statusOf({ restoreMs })).value).toBe(value);
  });
});

describe('nextRunFigure', () => {
  it('names the replica whose turn is first', () => {
    const replicas = [
      replicaStatus('r1', { nextAt: '2026-11-21T10:15:00.000Z' }),
      replicaStatus('r2'),
      replicaStatus('r3', { nextAt: null }),
    ];
    expect(nextRunFigure(statusOf({ replicas }), NOW)).toEqual({ value: 'in 1 h', note: 'on r2', tone: undefined });
  });

  it('names all that take theirs at the same time', () => {
    expect(nextRunFigure(statusOf({ replicas: [replicaStatus('r1'), replicaStatus('r2')] }), NOW).note).toBe(
      'on r1 and r2',
    );
  });

  it('tells what is due from what is not planned, and from what is off', () => {
    expect(nextRunFigure(statusOf(), NOW + 2 * HOUR_MS).value).toBe('Due now');
    expect(nextRunFigure(statusOf({ replicas: [replicaStatus('r1', { nextAt: null })] }), NOW)).toMatchObject({
      value: 'Not scheduled',
      tone: 'warning',
    });
    expect(
      nextRunFigure(statusOf({ replicas: [replicaStatus('r1', { nextAt: null, enabled: false })] }), NOW),
    ).toMatchObject({ value: 'Never' });
  });
});
