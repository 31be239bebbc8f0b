import type { SnapshotRecord } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import { hiddenFields, judgeComparison } from './judge-comparison';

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

describe('the comparison of one record', () => {
  it('says where it is, and whether it is the same', () => {
    const field = { field: '', before: 1, after: 2 };
    expect(judgeComparison({ after: live, records: { before: record, after: null }, fields: [field] }).words).toBe(
      'Not in the live data',
    );
    expect(judgeComparison({ after: live, records: { before: null, after: record }, fields: [field] }).words).toBe(
      'Only in the live data',
    );
    expect(judgeComparison({ after: live, records: { before: record, after: record }, fields: [] })).toEqual({
      tone: 'ok',
      words: 'Identical to the live data',
    });
    expect(
      judgeComparison({ after: { ...live, name: 'b.db' }, records: { before: record, after: record }, fields: [field] })
        .words,
    ).toBe('Differs from b.db');
  });

  it('names the fields whose difference is not shown', () => {
    const fields = [
      { field: 'role', before: 'viewer', after: 'admin' },
      { field: 'password', before: '[redacted]', after: '[redacted]' },
      { field: 'new', after: '[redacted]' },
    ];
    expect([...hiddenFields(fields)]).toEqual(['password']);
  });
});
