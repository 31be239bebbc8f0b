/**
 * Runs one attempt of a job that has a commit point. The attempt runs the handler, undoes the job, or does both, as the
 * job's decision in etcd requires. See "Commit points" in ../DESIGN.md.
 */

import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { type AttemptEnd, MAX_LOST_WORKERS } from '@quorate/core/jobs/end-attempt';
import type { DecisionRecord, UndoDecision } from '@quorate/core/jobs/job-record';
import { decideRestoredJob, INTERRUPTED_ERROR, OBSOLETE_END } from '@quorate/core/jobs/restored-jobs';
import { stepsOf } from '@quorate/core/steps/advice';
import { commit as commitTxn, type Txn } from '../../../platform/store/txn';
import type { AnyJobKind, CommittingRun, JobRun } from '../job-kind';
import { CANCELED, readDecision, writeDecision } from '../store/decision-store';
import type { JobsEtcd, Registration } from '../store/worker-store';
import { type RunningJob, runAttempt, STOP } from './run-attempt';
import type { Stopper } from './stopper';

/** `signal` aborts when the worker's session ends. */
type CommittingDeps = Parameters<typeof runAttempt>[2] & {
  readonly etcd: JobsEtcd;
  readonly generation: number | undefined;
  readonly worker: Registration;
  readonly signal: AbortSignal;
};
/** `undoStopper` receives every abort except a cancellation. */
type CommittingJob = RunningJob & { readonly undoStopper: Stopper };
type Attempt = { readonly kind: AnyJobKind; readonly job: CommittingJob; readonly deps: CommittingDeps };
/** What the handler has declared so far. */
type CommitState = { isCommitted: boolean; onFailure: 'keep' | 'undo' | null };
type Failed = Extract<AttemptEnd, { kind: 'failed' }>;

const UNDO_TIMEOUT_MS = 10 * 60_000;
const MAX_ERROR_LENGTH = 2_000;
const LOST_WORKERS = {
  code: 'WORKER_LOST',
  message: `the job lost its worker ${MAX_LOST_WORKERS} times in a row`,
  hint: 'Check whether the hosts that ran the job are overloaded or were restarted. Then repeat the operation.',
};

/** Like `runAttempt`. A job ends as canceled or failed only after its undo, unless its handler allows the failure. */
export const runCommittingAttempt = async (
  kind: AnyJobKind | undefined,
  job: CommittingJob,
  deps: CommittingDeps,
): Promise<AttemptEnd | null> => {
  if (kind === undefined) return runAttempt(kind, job, deps);
  try {
    return await runOrUndo({ kind, job, deps });
  } catch (thrown) {
    // Without its decision, the job must not end.
    const error = toAppError(thrown);
    return mustContinue({
      code: error.code,
      message: errorChain(error).join(': '),
      hint: error.hint,
      ...stepsOf(error),
    });
  }
};

const mustContinue = (error: Failed['error']): Failed => ({
  kind: 'failed',
  error,
  isFinal: false,
  mustContinue: true,
});

const runOrUndo = async (attempt: Attempt): Promise<AttemptEnd | null> => {
  const { job, deps } = attempt;
  const { record } = job;
  const hasRun = record.history !== undefined;
  let decision = (await readDecision(deps.etcd, job.id, deps.signal))?.decision;
  const afterRestore = decideRestoredJob(record, deps.generation);
  if (decision === undefined && afterRestore === 'undo')
    decision = await decideToUndo(attempt, toUndoDecision('canceled', OBSOLETE_END.error));
  if (decision === undefined && afterRestore === 'fail')
    decision = await decideToUndo(attempt, toUndoDecision('failed', INTERRUPTED_ERROR));
  // A commit in restored data does not show that the job may continue, because a lost write may have replaced it.
  if (decision?.action !== 'undo' && afterRestore === 'fail')
    return { kind: 'failed', error: INTERRUPTED_ERROR, isFinal: true };
  if (decision === undefined && (record.lost ?? 0) >= MAX_LOST_WORKERS)
    decision = await decideToUndo(attempt, toUndoDecision('failed', LOST_WORKERS));
  if (decision?.action === 'undo') return undo(attempt, { decision, hasRun });

  const state: CommitState = { isCommitted: decision !== undefined, onFailure: null };
  const end = await runAttempt(withCommit(attempt, state), job, deps);
  if (end?.kind !== 'failed' && end?.kind !== 'cancelled') return end;
  if (end.kind === 'failed') {
    if (state.isCommitted && state.onFailure === null) return { ...end, mustContinue: true };
    const isLast = !end.mustContinue && (end.isFinal || job.number >= record.retry.attempts);
    if (!isLast || (state.isCommitted && state.onFailure === 'keep')) return end;
  }
  const cause = state.isCommitted ? 'rejected' : 'failed';
  // A commit whose response was lost shows up here, as the decision that came first.
  decision = await decideToUndo(attempt, end.kind === 'failed' ? toUndoDecision(cause, end.error) : CANCELED);
  return decision.action === 'undo' ? undo(attempt, { decision, hasRun: true }) : mustContinue(end.error);
};

const toUndoDecision = (cause: UndoDecision['cause'], error: Failed['error']): UndoDecision => ({
  v: 1,
  action: 'undo',
  cause,
  error: { ...error, message: error.message.slice(0, MAX_ERROR_LENGTH), hint: error.hint?.slice(0, MAX_ERROR_LENGTH) },
});

/** Returns the job's decision, which differs from `decision` if another one came first. */
const decideToUndo = async ({ job: { id }, deps }: Attempt, decision: UndoDecision): Promise<DecisionRecord> => {
  const { etcd, worker, signal } = deps;
  const replaces = decision.cause === 'rejected' ? (await readDecision(etcd, id, signal))?.modRevision : undefined;
  const result = await writeDecision(etcd, { id, worker, decision, replaces }, signal);
  if (result === 'ended' || result === 'conflict') throw STOP.lost;
  return result === 'written' ? decision : result;
};

/** Returns the kind with a handler that receives a `CommittingRun`. */
const withCommit = ({ kind, job, deps }: Attempt, state: CommitState): AnyJobKind => {
  const { etcd, worker } = deps;
  const commit = async ({ id, fence, signal }: JobRun, txn?: Txn): Promise<boolean> => {
    signal.throwIfAborted();
    if (state.isCommitted) return txn === undefined || (await commitTxn({ etcd }, txn, { signal })).ok;
    const result = await writeDecision(etcd, { id, worker, decision: { v: 1, action: 'finish', fence }, txn }, signal);
    if (result === 'conflict') return false;
    if (result === 'ended') throw STOP.lost;
    if (result !== 'written' && result.action === 'undo') {
      // The watch may not have delivered the cancel request yet.
      job.stopper.abort(STOP.cancelled);
      throw STOP.cancelled;
    }
    state.isCommitted = true;
    if (result === 'written') return true;
    // The handler does not know what that commit has written, so the next attempt starts from the stored state.
    throw new AppError('TIMEOUT', { message: 'the commit of an earlier attempt was applied after that attempt ended' });
  };
  const run: AnyJobKind['run'] = async (payload, jobRun) => {
    const committingRun: CommittingRun = {
      ...jobRun,
      commit: (txn) => commit(jobRun, txn),
      isCommitted: () => state.isCommitted,
      allowFailure: (then) => {
        state.onFailure = then;
      },
    };
    const result = await kind.run(payload, committingRun);
    // A handler that had nothing to do must not succeed after a cancellation was accepted.
    if (!state.isCommitted) await committingRun.commit();
    return result;
  };
  return { ...kind, run };
};

const undo = async (
  { kind, job, deps }: Attempt,
  { decision: { cause, error }, hasRun }: { readonly decision: UndoDecision; readonly hasRun: boolean },
): Promise<AttemptEnd | null> => {
  const { payload, history = [] } = job.record;
  const run: AnyJobKind['run'] = async (_, jobRun) => {
    await kind.undo?.(payload, { ...jobRun, cause, hasRun });
    return null;
  };
  // With a history, the log continues after the lines that the handler has written.
  const record = { ...job.record, history, timeoutMs: UNDO_TIMEOUT_MS };
  // The undo must also work if the job has failed because its secrets cannot be decrypted.
  const vault = { decrypt: () => payload };
  const end = await runAttempt({ ...kind, run }, { ...job, record, stopper: job.undoStopper }, { ...deps, vault });
  if (end?.kind === 'succeeded')
    return cause === 'canceled' ? { kind: 'cancelled', error } : { kind: 'failed', error, isFinal: true };
  if (end?.kind !== 'failed') return end;
  const message = `${error.message}; its changes have not been undone yet: ${end.error.message}`;
  return mustContinue({ ...end.error, message });
};
