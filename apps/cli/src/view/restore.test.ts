import type { RestorePlan } from '@quorate/core/api/restore';
import { describe, expect, it } from 'vitest';
import { restoreStatus } from '../testing/samples';
import { formatRestorePlan, formatRestoreStatus } from './restore';

const RESTORE_SNAPSHOT = 'quorate-20260606T031500Z.db';

const restorePlan = (overrides: Partial<RestorePlan> = {}): RestorePlan => ({
  ...{ name: RESTORE_SNAPSHOT, takenAt: '2026-06-06T03:15:00.000Z', sizeBytes: 20_480, revision: '7' },
  checks: [{ id: 'replica', host: 'n2', verdict: 'pass', detail: 'reachable', fix: null }],
  ...{ replicas: ['n1', 'n2'], changes: [], preview: null, consequences: [], isAllowed: true },
  ...overrides,
});

/** Builds the status of a restore. By default, the restore has completed and n2 is unreachable. */
describe('formatRestorePlan', () => {
  it('shows the fix for a failed check', () => {
    const failed = {
      id: 'replica',
      host: 'n2',
      verdict: 'fail' as const,
      detail: 'is a learner',
      fix: 'Wait until it is a voter, or remove it.',
    };
    const view = formatRestorePlan(restorePlan({ checks: [failed], isAllowed: false }));
    expect(view).toContain('fail  replica  n2  is a learner\n      fix: Wait until it is a voter, or remove it.\n');
    expect(view).toContain('The restore cannot start. Apply the fix shown for each failed check.');
  });

  it('shows no fix when all checks passed', () => {
    expect(formatRestorePlan(restorePlan())).not.toContain('fix:');
  });
});

describe('formatRestoreStatus', () => {
  it('shows the record counts and any mismatches', () => {
    expect(formatRestoreStatus(restoreStatus({ counts: { kinds: 2, records: 5, differences: [] } }))).toMatch(
      /records +5 records of 2 kinds; all counts match/,
    );
    const differences = [{ kind: 'jobs', inSnapshot: 3, restored: 2 }];
    expect(formatRestoreStatus(restoreStatus({ counts: { kinds: 2, records: 4, differences } }))).toContain(
      'jobs: 2 restored, 3 in the backup',
    );
    expect(formatRestoreStatus(restoreStatus())).not.toMatch(/^records/m);
  });

  it('reports that the cluster has never been restored', () => {
    expect(formatRestoreStatus(null)).toBe('This cluster has not been restored since it was created or recovered.\n');
  });
});
