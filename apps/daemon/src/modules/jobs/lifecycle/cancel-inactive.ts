/**
 * Applies the cancel request of a job that is not running. The replica that has accepted the request does that, and the
 * primary worker covers a replica that fails.
 */

import { succeeds } from '@quorate/core/errors/attempt';
import { hasCommitPoint } from '@quorate/core/jobs/commit-points';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import type { AnyJobKind, UndoRun } from '../job-kind';
import { cancelInactiveJob, skipDelay } from '../store/changes-store';
import type { FoundJob } from '../store/read-store';
import { deleteOp, joinWrites, unchanged } from '../store/records';
import type { QueueWrite } from '../store/write-channel';

type CancelDeps = {
  readonly kinds: ReadonlyMap<string, AnyJobKind>;
  readonly clock: Pick<Clock, 'now'>;
};

const UNDO_TIMEOUT_MS = 3_000;

/**
 * Returns the write that cancels an unfinished job, or that leaves the job to a worker for its undo. The request of a
 * job that has never run is undone here, so that the cancellation needs no free worker and works in a paused queue.
 */
export const prepareCancellation = async (
  deps: CancelDeps,
  job: FoundJob,
  signal: AbortSignal,
): Promise<QueueWrite> => {
  const dropRequest = { compares: [unchanged(job.kv)], ops: [deleteOp(keys.jobs.cancel(job.id))] };
  if (hasCommitPoint(job.record.kind) && job.isReadable) {
    // The request is left from before a user retried the job.
    if (job.decision?.action !== 'undo') return joinWrites([dropRequest]);
    if (!(await tryUndo(deps, job, signal))) {
      const isWaiting = job.phase === 'retrying' || job.phase === 'scheduled';
      return joinWrites([dropRequest, isWaiting ? skipDelay(job) : {}]);
    }
  }
  return cancelInactiveJob(job, { nowMs: deps.clock.now() });
};

/** Returns true if nothing of the job is left to undo. */
const tryUndo = async ({ kinds }: CancelDeps, { id, record }: FoundJob, signal: AbortSignal): Promise<boolean> => {
  const undo = kinds.get(record.kind)?.undo;
  if (undo === null) return true;
  const hasRun = record.history !== undefined;
  // Undoing an attempt can involve a VM, which requires the fencing token of a claim. A job that is bound to a replica
  // changes no VM, and must not wait for that replica.
  if (undo === undefined || (hasRun && record.replica === undefined)) return false;
  const run: UndoRun = {
    id,
    signal: withTimeout(signal, UNDO_TIMEOUT_MS),
    fence: '0',
    attempt: 1,
    progress: () => undefined,
    log: () => undefined,
    cause: 'canceled',
    hasRun,
  };
  // After a failure, a worker repeats the undo and records its error in the job.
  return succeeds(undo(record.payload, run));
};
