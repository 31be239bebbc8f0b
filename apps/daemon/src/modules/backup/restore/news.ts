/** How the end of an operation is told in the audit log and among the events: in the data that are served afterwards. Pure. */
import type { AuditEntry } from '@quorate/core/api/audit';
import type { RecordEvent } from '@quorate/core/events/event';
import type { RestoreCounts } from '@quorate/core/restore/counts';
import type { RestoreAsker, RestoreOperation, RestoreRecord } from '@quorate/core/restore/operation';
import type { Restored } from './store';

type End = {
  readonly outcome: keyof typeof EVENTS;
  readonly replica: string;
  readonly atMs: number;
  readonly counts: RestoreCounts | null;
};
type Draft = Omit<AuditEntry, 'v' | 'seq' | 'prevHash' | 'hash'>;
export type RestoreEnd = { readonly row: Restored; readonly audit: Draft; readonly event: Parameters<RecordEvent>[0] };

/** Row, entry and event of an operation that is over. */
export const endOf = (record: RestoreRecord, end: End): RestoreEnd => {
  const { operation, reason } = record;
  const { id, by, beganAtMs, source, undoes, toGeneration, coordinator } = operation;
  const { outcome, atMs, replica, counts } = end;
  const isGivenUp = outcome === 'aborted' || outcome === 'returned';
  const asker = (isGivenUp ? record.endedBy : null) ?? operation.asker ?? unknown(by);
  const after = isGivenUp
    ? { id, outcome, reason }
    : { id, outcome, generation: toGeneration, ...(counts === null ? {} : { counts }) };
  return {
    row: {
      v: 1,
      id,
      outcome,
      snapshot: source?.name ?? '',
      coordinator,
      by,
      asker: operation.asker,
      reason: isGivenUp ? reason : null,
      beganAtMs,
      atMs,
      counts,
    },
    audit: {
      at: new Date(atMs).toISOString(),
      ...asker,
      replica,
      ...deedOf(record, outcome),
      target: source?.name ?? undoes ?? id,
      input: JSON.stringify(
        source === null ? { id: undoes } : { name: source.name, sha256: source.sha256, revision: source.revision },
      ),
      before: null,
      after: JSON.stringify(after),
    },
    event: { type: EVENTS[outcome], subject: id, detail: detailOf(record, outcome) },
  };
};

const EVENTS = {
  restored: 'cluster.restored',
  undone: 'cluster.restore-undone',
  aborted: 'cluster.restore-aborted',
  returned: 'cluster.restore-aborted',
} as const;

/** By hand it is a deed of its own; otherwise it is what became of the one that was asked for. */
const deedOf = (
  { operation, endedBy }: RestoreRecord,
  outcome: End['outcome'],
): Pick<Draft, 'action' | 'result' | 'code'> => {
  if (outcome === 'aborted' && endedBy !== null) return { action: 'restore.abort', result: 'done', code: null };
  const action = operation.kind === 'undo' ? 'restore.undo' : 'restore.start';
  return outcome === 'aborted' || outcome === 'returned'
    ? { action, result: 'failed', code: 'RESTORE_REFUSED' }
    : { action, result: 'done', code: null };
};

const detailOf = ({ operation, reason }: RestoreRecord, outcome: End['outcome']): string => {
  const { kind, undoes, source, by, toGeneration } = operation;
  const what = kind === 'undo' ? `Undo of restore ${undoes ?? ''}` : `Restore from ${source?.name ?? ''}`;
  if (outcome === 'aborted')
    return `${what}, requested by ${by}, was aborted without changing any data${reason ? `: ${reason}` : ''}`;
  if (outcome === 'returned')
    return `${what}, requested by ${by}, was rolled back to the previous data: ${reason ?? 'a majority of replicas could not start with the restored data'}`;
  return `${what}, requested by ${by}, completed as generation ${toGeneration}`;
};

/** Of an operation that this replica knows from its row alone: nobody had begun to prepare it when that was written. */
export const recordOf = (row: Restored, of: Pick<RestoreOperation, 'voters' | 'fromGeneration'>): RestoreRecord => ({
  v: 1,
  operation: {
    id: row.id,
    kind: row.snapshot === '' ? 'undo' : 'restore',
    undoes: null,
    coordinator: row.coordinator,
    by: row.by,
    asker: row.asker,
    beganAtMs: row.beganAtMs,
    source: row.snapshot === '' ? null : { name: row.snapshot, sha256: '', sizeBytes: 0, revision: null, keys: null },
    clusterToken: '',
    toGeneration: of.fromGeneration + 1,
    ...of,
  },
  phase: row.outcome === 'asked' ? 'preparing' : 'aborted',
  reason: row.reason,
  steps: [{ atMs: row.beganAtMs, text: `restore requested on ${row.coordinator}` }],
  isTold: true,
  endedBy: null,
  counts: null,
  failures: 0,
  earlier: [],
});

const unknown = (name: string): RestoreAsker => ({
  actor: { kind: 'anonymous', name, id: null, role: null },
  from: '',
  requestId: '',
});
