import { AuditEntrySchema } from '@quorate/core/audit/entry';
import type { RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import { describe, expect, it } from 'vitest';
import { buildRestoreCompletion } from './completion';
import { restoreRecord } from './testing/records';

const requester = {
  actor: { kind: 'session', name: 'ada', id: 's1', role: 'admin' },
  from: '192.0.2.7',
  requestId: 'r1',
} as const;
const details = { replica: 'n1', atMs: Date.UTC(2026, 5, 6), counts: null };
const record = (
  operationOverrides: Parameters<typeof restoreRecord>[0] = {},
  recordOverrides: Partial<RestoreRecord> = {},
): RestoreRecord => ({
  ...restoreRecord({ requester, by: 'ada', ...operationOverrides }),
  ...recordOverrides,
});

describe('buildRestoreCompletion', () => {
  it('attributes a completed restore to its requester, with the backup name and record counts', () => {
    const counts = { kinds: 1, records: 2, differences: [] };
    const { outcomeRecord, audit, event } = buildRestoreCompletion(record(), {
      ...details,
      outcome: 'restored',
      counts,
    });
    expect(outcomeRecord).toMatchObject({
      outcome: 'restored',
      snapshot: 'quorate-20260606T031500Z.db',
      by: 'ada',
      counts,
    });
    expect(audit).toMatchObject({
      ...requester,
      action: 'restore.start',
      target: 'quorate-20260606T031500Z.db',
      result: 'done',
      code: null,
      replica: 'n1',
    });
    expect(JSON.parse(audit.after ?? '')).toEqual({ id: outcomeRecord.id, outcome: 'restored', generation: 2, counts });
    expect(event).toEqual({
      type: 'cluster.restored',
      subject: outcomeRecord.id,
      detail: 'Restore from quorate-20260606T031500Z.db, requested by ada, completed as generation 2',
    });
  });

  it('names the undone restore for an undo', () => {
    const undo = record({ kind: 'undo', undoes: 'ffeeddccbbaa9988', source: null, fromGeneration: 2, toGeneration: 3 });
    const { audit, event } = buildRestoreCompletion(undo, { ...details, outcome: 'undone' });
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

  it('records an automatic abort as a failure of the request, with the reason', () => {
    const { audit, event } = buildRestoreCompletion(record({}, { phase: 'aborted', reason: 'n2: no space' }), {
      ...details,
      outcome: 'aborted',
    });
    expect(audit).toMatchObject({ ...requester, action: 'restore.start', result: 'failed', code: 'RESTORE_REFUSED' });
    expect(event.detail).toBe(
      'Restore from quorate-20260606T031500Z.db, requested by ada, was aborted without changing any data: n2: no space',
    );
  });

  it('attributes a manual abort to the user who aborted the restore', () => {
    const endedBy = {
      actor: { kind: 'api-token', name: 'ops', id: 't1', role: 'admin' },
      from: '192.0.2.8',
      requestId: 'r2',
    } as const;
    const { audit } = buildRestoreCompletion(record({}, { phase: 'aborted', reason: 'given up by ops', endedBy }), {
      ...details,
      outcome: 'aborted',
    });
    expect(audit).toMatchObject({ ...endedBy, action: 'restore.abort', result: 'done', code: null });
  });

  it('builds a valid audit entry even if the requester is unknown', () => {
    for (const outcome of ['restored', 'undone', 'aborted'] as const) {
      const { audit } = buildRestoreCompletion(record({ requester: null, by: 'bob' }), { ...details, outcome });
      const link = { v: 1, class: 'security', seq: 1, totalBytes: 0, prevHash: '', hash: '' };
      expect(AuditEntrySchema.parse({ ...link, ...audit }).actor).toMatchObject({
        kind: 'anonymous',
        name: 'bob',
      });
    }
  });
});
