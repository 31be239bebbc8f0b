import { AuditEntrySchema } from '@quorate/core/api/audit';
import type { RestoreRecord } from '@quorate/core/restore/operation';
import { describe, expect, it } from 'vitest';
import { endOf } from './news';
import { restoreRecord } from './testing/records';

const asker = {
  actor: { kind: 'session', name: 'ada', id: 's1', role: 'admin' },
  from: '192.0.2.7',
  requestId: 'r1',
} as const;
const at = { replica: 'n1', atMs: Date.UTC(2026, 5, 6), counts: null };
const record = (part: Parameters<typeof restoreRecord>[0] = {}, more: Partial<RestoreRecord> = {}): RestoreRecord => ({
  ...restoreRecord({ asker, by: 'ada', ...part }),
  ...more,
});

describe('the end of an operation', () => {
  it('is an entry of whoever asked for the restore, with the snapshot and what came back', () => {
    const counts = { kinds: 1, records: 2, differences: [] };
    const { row, audit, event } = endOf(record(), { ...at, outcome: 'restored', counts });
    expect(row).toMatchObject({ outcome: 'restored', snapshot: 'quorate-20260606T031500Z.db', by: 'ada', counts });
    expect(audit).toMatchObject({
      ...asker,
      action: 'restore.start',
      target: 'quorate-20260606T031500Z.db',
      result: 'done',
      code: null,
      replica: 'n1',
    });
    expect(JSON.parse(audit.after ?? '')).toEqual({ id: row.id, outcome: 'restored', generation: 2, counts });
    expect(event).toEqual({
      type: 'cluster.restored',
      subject: row.id,
      detail: 'Restore from quorate-20260606T031500Z.db, requested by ada, completed as generation 2',
    });
  });

  it('is told of an undo with what it took back', () => {
    const undo = record({ kind: 'undo', undoes: 'ffeeddccbbaa9988', source: null, fromGeneration: 2, toGeneration: 3 });
    const { audit, event } = endOf(undo, { ...at, outcome: 'undone' });
    expect(audit).toMatchObject({
      action: 'restore.undo',
      target: 'ffeeddccbbaa9988',
      input: '{"id":"ffeeddccbbaa9988"}',
    });
    expect(event).toMatchObject({
      type: 'cluster.restore-undone',
      detail: 'Undo of restore ffeeddccbbaa9988, requested by ada, completed as generation 3',
    });
  });

  it('that nobody wished for is a failure of what was asked, with its reason', () => {
    const { audit, event } = endOf(record({}, { phase: 'aborted', reason: 'n2: no space' }), {
      ...at,
      outcome: 'aborted',
    });
    expect(audit).toMatchObject({ ...asker, action: 'restore.start', result: 'failed', code: 'RESTORE_REFUSED' });
    expect(event.detail).toBe(
      'Restore from quorate-20260606T031500Z.db, requested by ada, was aborted without changing any data: n2: no space',
    );
  });

  it('by hand is a deed of whoever gave it up', () => {
    const endedBy = {
      actor: { kind: 'api-token', name: 'ops', id: 't1', role: 'admin' },
      from: '192.0.2.8',
      requestId: 'r2',
    } as const;
    const { audit } = endOf(record({}, { phase: 'aborted', reason: 'given up by ops', endedBy }), {
      ...at,
      outcome: 'aborted',
    });
    expect(audit).toMatchObject({ ...endedBy, action: 'restore.abort', result: 'done', code: null });
  });

  it('has the form of the audit log, also when an earlier version did not say who asked', () => {
    for (const outcome of ['restored', 'undone', 'aborted'] as const) {
      const { audit } = endOf(record({ asker: null, by: 'bob' }), { ...at, outcome });
      expect(AuditEntrySchema.parse({ v: 1, seq: 1, prevHash: '', hash: '', ...audit }).actor).toMatchObject({
        kind: 'anonymous',
        name: 'bob',
      });
    }
  });
});
