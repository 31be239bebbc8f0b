/**
 * Pure functions that describe how a restore or an undo ended. The results are written to whichever etcd data is served
 * afterward.
 */
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { RestoreCounts } from '@quorate/core/cluster-restore/restore/counts';
import type {
  RestoreOperation,
  RestoreRecord,
  RestoreRequester,
} from '@quorate/core/cluster-restore/restore/operation';
import type { RecordEvent } from '@quorate/core/events/event';
import type { OutcomeRecord } from './store';

type CompletionDetails = {
  readonly outcome: keyof typeof EVENT_TYPES;
  readonly replica: string;
  readonly atMs: number;
  readonly counts: RestoreCounts | null;
};
type AuditEntryDraft = Omit<AuditEntry, 'v' | 'class' | 'seq' | 'totalBytes' | 'prevHash' | 'hash'>;
/** The records that are written to etcd together when an operation ends. */
export type RestoreCompletion = {
  readonly outcomeRecord: OutcomeRecord;
  readonly audit: AuditEntryDraft;
  readonly event: Parameters<RecordEvent>[0];
};

/** Builds the outcome record, the audit entry and the event for a finished or aborted operation. */
export const buildRestoreCompletion = (record: RestoreRecord, details: CompletionDetails): RestoreCompletion => {
  const { operation, reason } = record;
  const { id, by, startedAtMs, source, undoes, toGeneration, coordinator } = operation;
  const { outcome, atMs, replica, counts } = details;
  const isAborted = outcome === 'aborted' || outcome === 'returned';
  const requester = (isAborted ? record.endedBy : null) ?? operation.requester ?? anonymousRequester(by);
  const after = isAborted
    ? { id, outcome, reason }
    : { id, outcome, generation: toGeneration, ...(counts === null ? {} : { counts }) };
  return {
    outcomeRecord: {
      v: 1,
      id,
      outcome,
      snapshot: source?.name ?? '',
      coordinator,
      by,
      requester: operation.requester,
      reason: isAborted ? reason : null,
      startedAtMs,
      atMs,
      counts,
    },
    audit: {
      at: new Date(atMs).toISOString(),
      ...requester,
      replica,
      ...toAuditAction(record, outcome),
      target: source?.name ?? undoes ?? id,
      input: JSON.stringify({
        ...(source === null ? { id: undoes } : { name: source.name, sha256: source.sha256, revision: source.revision }),
        accept: operation.isAccepted,
      }),
      before: null,
      after: JSON.stringify(after),
    },
    event: { type: EVENT_TYPES[outcome], subject: id, detail: formatEventDetail(record, outcome) },
  };
};

const EVENT_TYPES = {
  restored: 'cluster.restored',
  undone: 'cluster.restore-undone',
  aborted: 'cluster.restore-aborted',
  returned: 'cluster.restore-aborted',
} as const;

/**
 * Chooses the audit action and result. A manual abort is a separate action. Any other outcome is the result of the
 * original request.
 */
const toAuditAction = (
  { operation, endedBy }: RestoreRecord,
  outcome: CompletionDetails['outcome'],
): Pick<AuditEntryDraft, 'action' | 'result' | 'code'> => {
  if (outcome === 'aborted' && endedBy !== null) return { action: 'restore.abort', result: 'done', code: null };
  const action = operation.kind === 'undo' ? 'restore.undo' : 'restore.start';
  return outcome === 'aborted' || outcome === 'returned'
    ? { action, result: 'failed', code: 'RESTORE_REFUSED' }
    : { action, result: 'done', code: null };
};

const formatEventDetail = ({ operation, reason }: RestoreRecord, outcome: CompletionDetails['outcome']): string => {
  const { kind, undoes, source, by, toGeneration } = operation;
  const subject = kind === 'undo' ? `Undo of restore ${undoes ?? ''}` : `Restore from ${source?.name ?? ''}`;
  if (outcome === 'aborted')
    return `${subject}, requested by ${by}, was aborted without changing any data${reason ? `: ${reason}` : ''}`;
  if (outcome === 'returned')
    return `${subject}, requested by ${by}, was rolled back to the previous data: ${reason ?? 'a majority of replicas could not start with the restored data'}`;
  return `${subject}, requested by ${by}, completed as generation ${toGeneration}`;
};

/**
 * Builds a journal record for an operation that this replica knows only from its outcome record in etcd. When that
 * record was written, no replica had started to prepare.
 */
export const toJournalRecord = (
  outcomeRecord: OutcomeRecord,
  cluster: Pick<RestoreOperation, 'voters' | 'fromGeneration'>,
): RestoreRecord => ({
  v: 1,
  operation: {
    id: outcomeRecord.id,
    kind: outcomeRecord.snapshot === '' ? 'undo' : 'restore',
    undoes: null,
    coordinator: outcomeRecord.coordinator,
    by: outcomeRecord.by,
    requester: outcomeRecord.requester,
    startedAtMs: outcomeRecord.startedAtMs,
    source:
      outcomeRecord.snapshot === ''
        ? null
        : { name: outcomeRecord.snapshot, sha256: '', sizeBytes: 0, revision: null, keys: null },
    clusterToken: '',
    toGeneration: cluster.fromGeneration + 1,
    ...cluster,
  },
  phase: outcomeRecord.outcome === 'requested' ? 'preparing' : 'aborted',
  reason: outcomeRecord.reason,
  steps: [{ atMs: outcomeRecord.startedAtMs, text: `restore requested on ${outcomeRecord.coordinator}` }],
  isReported: true,
  endedBy: null,
  counts: null,
  failures: 0,
  earlier: [],
});

const anonymousRequester = (name: string): RestoreRequester => ({
  actor: { kind: 'anonymous', name, id: null, role: null },
  from: '',
  requestId: '',
});
