/** What the cluster that came of a recovery is told of it, once it can write: one event, and one entry of the audit log. */
import type { AuditEntry } from '@quorate/core/api/audit';
import type { RecordEvent } from '@quorate/core/events/event';
import type { AskedJournal, AskedRecovery } from './asked';

type Entry = Pick<AuditEntry, 'actor' | 'from' | 'action' | 'target' | 'input' | 'before' | 'after' | 'requestId'> & {
  readonly result: 'done';
  readonly code: null;
};

export type TellDeps = {
  readonly journal: AskedJournal;
  readonly selfName: string;
  readonly appendAudit: (entry: Entry) => Promise<unknown>;
  readonly recordEvent: RecordEvent;
};

/** Once this replica serves. Killed in between it is told again, never not at all. */
export const tellRecovery = async ({ journal, selfName, appendAudit, recordEvent }: TellDeps): Promise<void> => {
  const asked = journal.current();
  if (asked === null || asked.isTold || asked.outcome !== 'done') return;
  // Taking it back was recorded before it happened, in the data that are set aside now; these learn of both.
  await appendAudit(entryOf(asked, selfName));
  recordEvent(
    asked.kind === 'recover'
      ? { type: 'cluster.recovered', subject: selfName, detail: describe(asked) }
      : {
          type: 'cluster.recovery-undone',
          subject: selfName,
          detail: `Undone by ${asked.by.name}. The cluster is back at generation ${asked.wish.fromGeneration}.`,
        },
  );
  await journal.told();
};

const describe = ({ by, wish }: AskedRecovery): string =>
  `Recovered by ${by.name} as generation ${wish.toGeneration}. ${wish.losses.length === 0 ? 'No acknowledged writes were lost.' : `Possible data loss: ${wish.losses.join('; ')}`}`.slice(
    0,
    1_000,
  );

const entryOf = ({ kind, by, wish }: AskedRecovery, target: string): Entry => {
  const { from, requestId, ...actor } = by;
  return {
    actor,
    from,
    requestId,
    action: kind === 'recover' ? 'recovery.start' : 'recovery.undo',
    target,
    input: JSON.stringify({ confirm: `${wish.memberName}-g${wish.toGeneration}` }),
    before: JSON.stringify({ generation: kind === 'recover' ? wish.fromGeneration : wish.toGeneration }),
    after: JSON.stringify({
      generation: kind === 'recover' ? wish.toGeneration : wish.fromGeneration,
      ...(kind === 'recover' ? { losses: wish.losses } : {}),
    }),
    result: 'done',
    code: null,
  };
};
