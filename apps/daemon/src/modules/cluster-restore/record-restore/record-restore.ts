/**
 * Restores individual records, or all records under a prefix, from a cluster backup into the live store. A restore is
 * planned first, then applied, and can be undone for one day.
 *
 * Only the kinds in `@quorate/core/browse/restorable` can be restored. A record is overwritten only if no user has
 * changed it since the plan, and records that are not in the backup are kept. For a restore of the whole cluster, see
 * `../restore`.
 */

import type {
  ApplyRecordRestoreInput,
  ApplyRecordRestoreOutput,
  ListRecordRestoresOutput,
  PlanRecordRestoreInput,
  RecordRestorePlan,
  UndoRecordRestoreInput,
  UndoRecordRestoreOutput,
} from '@quorate/core/api/record-restore';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import { stepsOf } from '@quorate/core/steps/advice';
import { pluralize } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { requireConsent } from '../../../platform/consent/consent';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { pathToKey } from '../../../platform/store/walk-records';
import { toRestoredProtection } from '../protection-change';
import { applyUnits } from './apply-restore';
import { formatSelection, toAuditChange, toRecordRestore } from './describe-restore';
import type { EvaluationContext } from './evaluation';
import { type PlannedRestore, planRecordRestore, type ReadSide, type Selection, type Sides } from './plan-restore';
import { requireJobPermissions } from './restorable-records';
import type { RecordRestoresStore, RestoreProgressRecord } from './store';
import { undoParts } from './undo-restore';

export type RecordRestoreDeps = {
  /**
   * Opens the named backup for the duration of the callback.
   * @throws AppError `NOT_FOUND`, `SNAPSHOT_NOT_LOCAL` or `SNAPSHOT_CORRUPT`.
   */
  readonly withSnapshot: <T>(name: string, act: (side: ReadSide) => Promise<T>, signal: AbortSignal) => Promise<T>;
  readonly live: Pick<EtcdClient, 'range' | 'status'>;
  readonly store: RecordRestoresStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly recordEvent: RecordEvent;
  readonly failpoint: Failpoint;
  /** The maximum number of records of each kind that the cluster may have. */
  readonly limits: Readonly<Record<string, number>>;
};

export type RecordRestoreService = ReturnType<typeof createRecordRestoreService>;

export const createRecordRestoreService = (deps: RecordRestoreDeps) => ({
  plan: async ({ name, ...selection }: PlanRecordRestoreInput, signal: AbortSignal): Promise<RecordRestorePlan> =>
    (
      await planAt(
        deps,
        { name, selection, revision: null, context: { nowMs: deps.clock.now(), mark: () => 0n } },
        signal,
      )
    ).plan,

  /**
   * Applies the plan that was made at `revision`. A retry continues a partial restore.
   *
   * @throws AppError `FORBIDDEN`, or `STALE_EDIT` if a record has changed since the plan or etcd has compacted the
   *   plan's revision.
   */
  apply: async (
    { name, revision, acceptConsequences: _, ...selection }: ApplyRecordRestoreInput,
    mutation: AuditedMutationContext<JobCaller>,
  ): Promise<ApplyRecordRestoreOutput> => {
    const { idempotency, audit, signal } = mutation;
    const context = createEvaluationContext(deps, mutation);
    const target = formatSelection(selection);
    audit.change({ target: `${name} ${target}` });
    const id = idempotency.seed('record restore').toString('hex').slice(0, 32);
    const { plan, units } = await planAt(deps, { name, selection, revision: BigInt(revision), context }, signal);
    const writes = units.flatMap(({ evaluation }) => evaluation.writes);
    for (const write of writes) requireJobPermissions(mutation.actor, write);
    await requireConsent(mutation, { change: toRestoredProtection(writes) });
    const counts = { equal: plan.counts.equal, refused: plan.counts.refused };
    const stored = await deps.store.find(id, signal);
    if (units.length === 0 && stored === null) {
      assertRestorableSelection(plan);
      return { restore: null, counts };
    }
    if (stored !== null && stored.value.undone > 0)
      throw new AppError('CONFLICT', {
        message: 'a previous attempt of this restore request has already been undone',
        hint: 'Create a new restore plan.',
      });
    audit.change(toAuditChange(units));
    const progress = stored?.value ?? {
      ...createProgress({ id, snapshot: name, selection: target, by: mutation.actor.name }),
      atMs: context.nowMs,
      planned: units.length,
    };
    const recordRestoreEvent = (text: string) =>
      deps.recordEvent({
        type: 'records.restored',
        subject: name,
        detail: `Restore of ${target} by ${mutation.actor.name}: ${text}`,
      });
    try {
      const restore = await applyUnits(deps, units, { stored, progress, context, signal });
      if (restore.written !== stored?.value.written)
        recordRestoreEvent(`${restore.written} of ${pluralize(restore.planned, 'record')} restored`);
      return { restore, counts };
    } catch (error) {
      const { written } = toAppError(error).data;
      if (typeof written === 'number')
        recordRestoreEvent(
          `stopped with the error ${toAppError(error).code} after ${written} of ${pluralize(progress.planned, 'record')}`,
        );
      throw error;
    }
  },

  /**
   * Undoes a restore. Does nothing if it has already been undone.
   *
   * @throws AppError `NOT_FOUND`, `FORBIDDEN` or `STALE_EDIT`.
   */
  undo: async (
    { id, skipChanged }: UndoRecordRestoreInput,
    mutation: AuditedMutationContext<JobCaller>,
  ): Promise<UndoRecordRestoreOutput> => {
    const { audit, actor, signal } = mutation;
    const stored = await deps.store.find(id, signal);
    if (stored === null)
      throw new AppError('NOT_FOUND', {
        message: `record restore ${id} does not exist or is more than one day old`,
        hint: 'Run "quorate cluster backup restore-records --undo" without an ID to list the restores that can be undone.',
      });
    const { snapshot, selection, undone } = stored.value;
    audit.change({ target: `${snapshot} ${selection}`, before: { written: stored.value.written, undone } });
    if (stored.value.left === 0) return { restore: toRecordRestore(stored.value), skipped: [] };
    const { progress, skipped } = await undoParts(deps.store, {
      stored,
      skipChanged,
      caller: actor,
      consent: mutation.consent,
      context: createEvaluationContext(deps, mutation),
      signal,
    });
    audit.change({ after: { written: progress.written, undone: progress.undone, skipped: skipped.length } });
    const skippedText = skipped.length === 0 ? '' : `, ${skipped.length} skipped`;
    deps.recordEvent({
      type: 'records.restore-undone',
      subject: snapshot,
      detail: `Restore of ${selection} undone by ${actor.name}: ${pluralize(progress.undone - undone, 'record')} reverted${skippedText}`,
    });
    return { restore: toRecordRestore(progress), skipped: [...skipped] };
  },

  list: async (signal: AbortSignal): Promise<ListRecordRestoresOutput> => ({
    restores: (await deps.store.list(signal)).map(({ value }) => toRecordRestore(value)),
  }),
});

type PlanRequest = {
  readonly name: string;
  readonly selection: Selection;
  /** The revision of the live store, or null for the current revision. */
  readonly revision: bigint | null;
  readonly context: Pick<EvaluationContext, 'nowMs' | 'mark'>;
};

/**
 * Builds the plan at a revision of the live store. The same selection and revision always produce the same plan,
 * regardless of later writes.
 */
const planAt = (
  { withSnapshot, live, limits }: RecordRestoreDeps,
  request: PlanRequest,
  signal: AbortSignal,
): Promise<PlannedRestore> =>
  withSnapshot(
    request.name,
    async (snapshot) => {
      // A read with quorum ensures that this member has every revision that the caller has seen.
      const currentRead = await confirmedRead(live, () =>
        live.range({ prefix: pathToKey('ca'), limit: 1, keysOnly: true }, { signal }),
      );
      const sides: Sides = {
        snapshot,
        live: { name: 'live', etcd: live, revision: request.revision ?? currentRead.revision },
      };
      return planRecordRestore(sides, request.selection, { ...request.context, limits, signal }).catch(
        rethrowAsStalePlan,
      );
    },
    signal,
  );

const rethrowAsStalePlan = (error: unknown): never => {
  const reason = isAppError(error) ? error.data.etcd : null;
  if (reason === 'compacted' || reason === 'future-revision')
    throw new AppError('STALE_EDIT', {
      message:
        'this restore plan is no longer valid, because it is more than one hour old or was created for a different database',
      hint: 'Create a new restore plan.',
      cause: error,
    });
  throw error;
};

const createEvaluationContext = (
  { clock }: RecordRestoreDeps,
  { idempotency }: AuditedMutationContext,
): Pick<EvaluationContext, 'nowMs' | 'mark'> => ({
  nowMs: clock.now(),
  mark: (path) => idempotency.seed(`record ${path}`).readBigUInt64BE(0),
});

type NewRestoreFields = Pick<RestoreProgressRecord, 'id' | 'snapshot' | 'selection' | 'by'>;
const createProgress = (fields: NewRestoreFields) => ({
  v: 1 as const,
  ...fields,
  written: 0,
  undone: 0,
  left: 0,
  parts: 0,
});

/**
 * Checks a plan that has nothing to write. Such a plan is valid only if some record already matches the backup.
 *
 * @throws AppError `INVALID_INPUT` otherwise.
 */
const assertRestorableSelection = ({ counts, records, rejectedKinds }: RecordRestorePlan): void => {
  if (counts.equal > 0) return;
  const record = records.find(({ action }) => action === 'refused');
  const [kind] = rejectedKinds;
  const reason = record === undefined ? kind && `${kind.kind} ${kind.reason}` : `${record.path} ${record.reason}`;
  throw new AppError('INVALID_INPUT', {
    message: `none of the selected records can be restored: ${reason ?? 'the backup contains no matching record'}`,
    ...stepsOf(record ?? kind),
  });
};
