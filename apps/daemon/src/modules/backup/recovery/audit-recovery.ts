/**
 * Writes one audit entry and one event for a quorum recovery or its undo, as soon as the resulting cluster accepts
 * writes.
 */
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { RecordEvent } from '@quorate/core/events/event';
import type { RecoveryJournal, RecoveryRequest } from './journal';

type Entry = Pick<AuditEntry, 'actor' | 'from' | 'action' | 'target' | 'input' | 'before' | 'after' | 'requestId'> & {
  readonly result: 'done';
  readonly code: null;
};

export type AuditRecoveryDeps = {
  readonly journal: RecoveryJournal;
  readonly selfName: string;
  readonly appendAudit: (entry: Entry) => Promise<unknown>;
  readonly recordEvent: RecordEvent;
};

/**
 * Audits the latest completed operation unless that has been done. Call this function after the replica has started
 * serving. A crash can cause a duplicate entry, but never a missing one.
 */
export const auditRecovery = async ({
  journal,
  selfName,
  appendAudit,
  recordEvent,
}: AuditRecoveryDeps): Promise<void> => {
  const request = journal.current();
  if (request === null || request.isReported || request.outcome !== 'done') return;
  // An undo was already audited when it was requested, but in the data that is now set aside. The current data needs
  // its own entry.
  await appendAudit(toAuditEntry(request, selfName));
  recordEvent(
    request.kind === 'recover'
      ? { type: 'cluster.recovered', subject: selfName, detail: formatEventDetail(request) }
      : {
          type: 'cluster.recovery-undone',
          subject: selfName,
          detail: `Undone by ${request.by.name}. The cluster is back at generation ${request.parameters.fromGeneration}.`,
        },
  );
  await journal.markRecorded();
};

const formatEventDetail = ({ by, parameters: params }: RecoveryRequest): string =>
  `Recovered by ${by.name} as generation ${params.toGeneration}. ${params.losses.length === 0 ? 'No acknowledged writes were lost.' : `Possible data loss: ${params.losses.join('; ')}`}`.slice(
    0,
    1_000,
  );

const toAuditEntry = ({ kind, by, parameters: params }: RecoveryRequest, target: string): Entry => {
  const { from, requestId, ...actor } = by;
  return {
    actor,
    from,
    requestId,
    action: kind === 'recover' ? 'recovery.start' : 'recovery.undo',
    target,
    input: JSON.stringify({ confirm: `${params.memberName}-g${params.toGeneration}` }),
    before: JSON.stringify({ generation: kind === 'recover' ? params.fromGeneration : params.toGeneration }),
    after: JSON.stringify({
      generation: kind === 'recover' ? params.toGeneration : params.fromGeneration,
      ...(kind === 'recover' ? { losses: params.losses } : {}),
    }),
    result: 'done',
    code: null,
  };
};
