import type { PlannedRecord, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { describe, expect, it } from 'vitest';
import {
  countWrites,
  describePastRestore,
  describePlan,
  describePlannedRecord,
  describeRestoredCount,
  describeSelection,
  toRestoreInput,
} from './describe-plan';

const SNAPSHOT = 'quorate-20260606T031500Z.db';
const plan = (
  counts: Partial<RecordRestorePlan['counts']>,
  overrides: Partial<RecordRestorePlan> = {},
): RecordRestorePlan => ({
  snapshot: { name: SNAPSHOT, revision: '9' },
  live: { name: 'live', revision: '12' },
  counts: { create: 0, change: 0, equal: 0, refused: 0, ...counts },
  records: [],
  rejectedKinds: [],
  onlyLive: 0,
  ...overrides,
});
const record = (overrides: Partial<PlannedRecord>): PlannedRecord => ({
  path: 'schedules/a',
  kind: 'schedules',
  action: 'create',
  reason: null,
  fields: [],
  snapshotRevision: '3',
  liveRevision: null,
  ...overrides,
});

describe('record restore descriptions', () => {
  it('selects records by paths or by prefix', () => {
    expect(toRestoreInput({ snapshot: SNAPSHOT, paths: ['schedules/a'] })).toEqual({
      name: SNAPSHOT,
      paths: ['schedules/a'],
    });
    expect(toRestoreInput({ snapshot: SNAPSHOT, paths: { prefix: 'schedules/' } })).toEqual({
      name: SNAPSHOT,
      prefix: 'schedules/',
    });
    expect(
      [['a'], ['a', 'b'], { prefix: 'a/' }].map((paths) => describeSelection({ snapshot: SNAPSHOT, paths })),
    ).toEqual(['a', '2 records', 'all records with the prefix a/']);
  });

  it('summarizes a plan', () => {
    expect(describePlan(plan({ create: 1, change: 2, equal: 1 }))).toBe(
      '1 record will be created, 2 records will be updated and 1 record is unchanged.',
    );
    const kinds = { rejectedKinds: [{ kind: 'access/sessions', records: 3, reason: 'x' }], onlyLive: 2 };
    expect(describePlan(plan({ refused: 1 }, kinds))).toBe(
      '4 records cannot be restored and 2 newer records will be kept.',
    );
    expect(describePlan(plan({}))).toBe('The backup contains no matching records.');
    expect(countWrites(plan({ create: 1, change: 2, equal: 5 }))).toBe(3);
  });

  it("lists a record's changed fields, or the reason why it cannot be restored", () => {
    expect(describePlannedRecord(record({}))).toBeNull();
    expect(describePlannedRecord(record({ action: 'change', fields: ['timing.cron', 'isPaused'] }))).toBe(
      'timing.cron and isPaused',
    );
    expect(describePlannedRecord(record({ action: 'refused', reason: 'is not in the snapshot' }))).toBe(
      'is not in the snapshot',
    );
  });

  it('reports how many records were restored', () => {
    expect(describeRestoredCount({ written: 1, planned: 1 })).toBe('1 record restored');
    expect(describeRestoredCount({ written: 3, planned: 9 })).toBe('3 of 9 records restored');
    expect(describePastRestore({ selection: 'schedules/*', by: 'ada', written: 2, planned: 2 })).toBe(
      'schedules/*: 2 records restored by ada',
    );
  });
});
