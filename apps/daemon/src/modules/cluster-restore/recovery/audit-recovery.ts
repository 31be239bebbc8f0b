/**
 * Writes one audit entry and one event for a quorum recovery, as soon as the resulting cluster accepts
 * writes. The dismissal of a newer generation gets an audit entry in the same way.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { RecordEvent } from '@quorate/core/events/event';
import { tryParseJson } from '@quorate/core/text/json';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { OFFLINE_REQUESTER, type RecoveryJournal, type RecoveryRequest } from './journal';
import { recoveryDirPath } from './recovery-state';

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
  await appendAudit(toAuditEntry(request, selfName));
  recordEvent({ type: 'cluster.recovered', subject: selfName, detail: formatEventDetail(request) });
  await journal.markRecorded();
};

const DismissalSchema = z.object({ generation: z.number(), holder: z.string(), atMs: z.number() });
type Dismissal = z.output<typeof DismissalSchema>;
// @stored data/recovery/dismissals.json
export const DismissalsSchema = z.object({ v: z.literal(1), dismissals: z.array(DismissalSchema) });

const dismissalsFile = (dataDir: string): string => join(recoveryDirPath(dataDir), 'dismissals.json');
const readDismissals = async (dataDir: string): Promise<Dismissal[]> =>
  DismissalsSchema.safeParse(tryParseJson(await readFileIfExists(dismissalsFile(dataDir)))).data?.dismissals ?? [];

/** Saves a dismissal for `auditDismissals`, because `quorated recover dismiss` runs while the replica is stopped. */
export const recordDismissal = async (dataDir: string, dismissal: Dismissal): Promise<void> => {
  await mkdir(recoveryDirPath(dataDir), { recursive: true, mode: 0o700 });
  const dismissals = [...(await readDismissals(dataDir)), dismissal];
  await writeFileAtomic(dismissalsFile(dataDir), `${JSON.stringify({ v: 1, dismissals })}\n`);
};

/** Audits the saved dismissals. A crash can cause a duplicate entry, but never a missing one. */
export const auditDismissals = async (
  dataDir: string,
  { selfName, appendAudit }: Pick<AuditRecoveryDeps, 'selfName' | 'appendAudit'>,
): Promise<void> => {
  const dismissals = await readDismissals(dataDir);
  if (dismissals.length === 0) return;
  const { from, requestId, ...actor } = OFFLINE_REQUESTER;
  for (const { generation, holder, atMs } of dismissals)
    await appendAudit({
      actor,
      from,
      requestId,
      action: 'recovery.dismiss',
      target: selfName,
      input: JSON.stringify({ generation, dismissedAt: new Date(atMs).toISOString() }),
      before: JSON.stringify({ reportedGeneration: generation, holder }),
      after: null,
      result: 'done',
      code: null,
    });
  await removeFile(dismissalsFile(dataDir));
};

const formatEventDetail = ({ by, parameters: params }: RecoveryRequest): string =>
  `Recovered by ${by.name} as generation ${params.toGeneration}. ${params.losses.length === 0 ? 'No acknowledged writes were lost.' : `Possible data loss: ${params.losses.join('; ')}`}`.slice(
    0,
    1_000,
  );

const toAuditEntry = ({ by, parameters: params }: RecoveryRequest, target: string): Entry => {
  const { from, requestId, ...actor } = by;
  return {
    actor,
    from,
    requestId,
    action: 'recovery.start',
    target,
    input: JSON.stringify({ confirm: `${params.memberName}-g${params.toGeneration}` }),
    before: JSON.stringify({ generation: params.fromGeneration }),
    after: JSON.stringify({ generation: params.toGeneration, losses: params.losses }),
    result: 'done',
    code: null,
  };
};
