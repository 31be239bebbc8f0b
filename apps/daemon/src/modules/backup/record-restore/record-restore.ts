/**
 * Puts single records of a snapshot, or all below a prefix, back into the live store: a plan, its execution, and the way back for a day. Only kinds that
 * are named in core may be put back, only over what is still as it was when the plan was made, and what is there now and not in the snapshot stays.
 * The whole state is never its business: that is the room `restore`.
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
import { pluralize } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import type { AuditedChange } from '../../../platform/store/txn';
import { keyOfPath } from '../../../platform/store/walk-records';
import { applyUnits } from './apply-restore';
import { auditedUnits, selectionText, toRecordRestore } from './describe-restore';
import type { JudgeContext } from './judged-record';
import { type PlannedRestore, planRestore, type ReadSide, type Selection, type Sides } from './plan-restore';
import { requireJobPermissions } from './restorable-records';
import type { RecordRestoreRow, RecordRestoresStore } from './store';
import { undoParts } from './undo-restore';

export type RecordRestoreDeps = {
  /** Lends a snapshot that is open. Throws NOT_FOUND, SNAPSHOT_NOT_LOCAL, SNAPSHOT_CORRUPT. */
  readonly withSnapshot: <T>(name: string, act: (side: ReadSide) => Promise<T>, signal: AbortSignal) => Promise<T>;
  readonly live: Pick<EtcdClient, 'range' | 'status'>;
  readonly store: RecordRestoresStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly recordEvent: RecordEvent;
  readonly failpoint: Failpoint;
  /** Records of a kind that there may be. */
  readonly limits: Readonly<Record<string, number>>;
};

export type RecordRestores = ReturnType<typeof createRecordRestore>;

export const createRecordRestore = (deps: RecordRestoreDeps) => ({
  plan: async ({ name, ...selection }: PlanRecordRestoreInput, signal: AbortSignal): Promise<RecordRestorePlan> =>
    (
      await planAt(
        deps,
        { name, selection, revision: null, context: { nowMs: deps.clock.now(), mark: () => 0n } },
        signal,
      )
    ).plan,

  /** Throws FORBIDDEN, and STALE_EDIT when something changed since the plan, or when the store has forgotten what it was like then. */
  apply: async (
    { name, revision, ...selection }: ApplyRecordRestoreInput,
    change: AuditedChange<JobCaller>,
  ): Promise<ApplyRecordRestoreOutput> => {
    const { once, audit, signal } = change;
    const context = contextOf(deps, change);
    const target = selectionText(selection);
    audit.change({ target: `${name} ${target}` });
    const id = once.seed('record restore').toString('hex').slice(0, 32);
    const { plan, units } = await planAt(deps, { name, selection, revision: BigInt(revision), context }, signal);
    for (const write of units.flatMap(({ judged }) => judged.writes)) requireJobPermissions(change.actor, write);
    const counts = { equal: plan.counts.equal, refused: plan.counts.refused };
    const stored = await deps.store.find(id, signal);
    if (units.length === 0 && stored === null) {
      requireSomething(plan);
      return { restore: null, counts };
    }
    if (stored !== null && stored.value.undone > 0)
      throw new AppError('CONFLICT', {
        message: 'a previous attempt of this restore request has already been undone',
        hint: 'Create a new restore plan.',
      });
    audit.change(auditedUnits(units));
    const row = stored?.value ?? {
      ...newRow({ id, snapshot: name, selection: target, by: change.actor.name }),
      atMs: context.nowMs,
      planned: units.length,
    };
    const tell = (words: string) =>
      deps.recordEvent({
        type: 'records.restored',
        subject: name,
        detail: `Restore of ${target} by ${change.actor.name}: ${words}`,
      });
    try {
      const restore = await applyUnits(deps, units, { stored, row, context, signal });
      if (restore.written !== stored?.value.written)
        tell(`${restore.written} of ${pluralize(restore.planned, 'record')} restored`);
      return { restore, counts };
    } catch (error) {
      const { written } = toAppError(error).data;
      if (typeof written === 'number')
        tell(
          `stopped with the error ${toAppError(error).code} after ${written} of ${pluralize(row.planned, 'record')}`,
        );
      throw error;
    }
  },

  /** Throws NOT_FOUND, FORBIDDEN, STALE_EDIT. One that is undone already stays so. */
  undo: async (
    { id, skipChanged }: UndoRecordRestoreInput,
    change: AuditedChange<JobCaller>,
  ): Promise<UndoRecordRestoreOutput> => {
    const { audit, actor, signal } = change;
    const stored = await deps.store.find(id, signal);
    if (stored === null)
      throw new AppError('NOT_FOUND', {
        message: `record restore ${id} does not exist or is more than one day old`,
        hint: 'Run "quorate backup undo-records" without an ID to list the restores that can be undone.',
      });
    const { snapshot, selection, undone } = stored.value;
    audit.change({ target: `${snapshot} ${selection}`, before: { written: stored.value.written, undone } });
    if (stored.value.left === 0) return { restore: toRecordRestore(stored.value), skipped: [] };
    const { row, skipped } = await undoParts(deps.store, {
      stored,
      skipChanged,
      caller: actor,
      context: contextOf(deps, change),
      signal,
    });
    audit.change({ after: { written: row.written, undone: row.undone, skipped: skipped.length } });
    const left = skipped.length === 0 ? '' : `, ${skipped.length} skipped`;
    deps.recordEvent({
      type: 'records.restore-undone',
      subject: snapshot,
      detail: `Restore of ${selection} undone by ${actor.name}: ${pluralize(row.undone - undone, 'record')} reverted${left}`,
    });
    return { restore: toRecordRestore(row), skipped: [...skipped] };
  },

  list: async (signal: AbortSignal): Promise<ListRecordRestoresOutput> => ({
    restores: (await deps.store.list(signal)).map(({ value }) => toRecordRestore(value)),
  }),
});

type Asked = {
  readonly name: string;
  readonly selection: Selection;
  /** Null: as it is now. */
  readonly revision: bigint | null;
  readonly context: Pick<JudgeContext, 'nowMs' | 'mark'>;
};

/** The same question with the same revision has the same answer, whatever was written since. */
const planAt = (
  { withSnapshot, live, limits }: RecordRestoreDeps,
  asked: Asked,
  signal: AbortSignal,
): Promise<PlannedRestore> =>
  withSnapshot(
    asked.name,
    async (snapshot) => {
      // Confirmed, so that this member has seen whatever the caller has.
      const now = await confirmedRead(live, () =>
        live.range({ prefix: keyOfPath('ca'), limit: 1, keysOnly: true }, { signal }),
      );
      const sides: Sides = { snapshot, live: { name: 'live', etcd: live, revision: asked.revision ?? now.revision } };
      return planRestore(sides, asked.selection, { ...asked.context, limits, signal }).catch(explainRevision);
    },
    signal,
  );

const explainRevision = (error: unknown): never => {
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

const contextOf = ({ clock }: RecordRestoreDeps, { once }: AuditedChange): Pick<JudgeContext, 'nowMs' | 'mark'> => ({
  nowMs: clock.now(),
  mark: (path) => once.seed(`record ${path}`).readBigUInt64BE(0),
});

type New = Pick<RecordRestoreRow, 'id' | 'snapshot' | 'selection' | 'by'>;
const newRow = (of: New) => ({ v: 1 as const, ...of, written: 0, undone: 0, left: 0, parts: 0 });

/** Nothing to do is fine, nothing allowed is not. Throws INVALID_INPUT. */
const requireSomething = ({ counts, records, refusedKinds }: RecordRestorePlan): void => {
  if (counts.equal > 0) return;
  const record = records.find(({ action }) => action === 'refused');
  const [kind] = refusedKinds;
  const why = record === undefined ? kind && `${kind.kind} ${kind.reason}` : `${record.path} ${record.reason}`;
  throw new AppError('INVALID_INPUT', {
    message: `none of the selected records can be restored: ${why ?? 'the backup contains no matching record'}`,
  });
};
