import type { SnapshotRecord } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import { findRedactedChanges, summarizeComparison } from './summarize-comparison';

const record: SnapshotRecord = {
  path: 'schedules/a',
  kind: 'schedules',
  sizeBytes: 3,
  createRevision: '1',
  modRevision: '2',
  isLeased: false,
  form: 'json',
  value: 1,
  problem: null,
  isRedacted: false,
};
const live = { name: 'live', revision: '9' };

describe('comparison of one record', () => {
  it('reports whether the record is missing on one side, identical or different', () => {
    const field = { field: '', before: 1, after: 2 };
    expect(summarizeComparison({ after: live, records: { before: record, after: null }, fields: [field] }).label).toBe(
      'Not in the live data',
    );
    expect(summarizeComparison({ after: live, records: { before: null, after: record }, fields: [field] }).label).toBe(
      'Only in the live data',
    );
    expect(summarizeComparison({ after: live, records: { before: record, after: record }, fields: [] })).toEqual({
      tone: 'ok',
      label: 'Identical to the live data',
    });
    expect(
      summarizeComparison({
        after: { ...live, name: 'b.db' },
        records: { before: record, after: record },
        fields: [field],
      }).label,
    ).toBe('Differs from b.db');
  });

  it('lists the changed fields whose values are redacted', () => {
    const fields = [
      { field: 'role', before: 'viewer', after: 'admin' },
      { field: 'password', before: '[redacted]', after: '[redacted]' },
      { field: 'new', after: '[redacted]' },
    ];
    expect([...findRedactedChanges(fields)]).toEqual(['password']);
  });
});
