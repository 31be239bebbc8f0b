/**
 * Cancels, retries and deletes single jobs for the API. Each change is one transaction that compares what was read, and
 * is retried if the job changed in between.
 */

import type { Job } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { builtInRule, canRetryKind } from '@quorate/core/jobs/built-in-kinds';
import { canRetryJob, hasCommitPoint } from '@quorate/core/jobs/commit-points';
import { jobNotFoundError } from '@quorate/core/jobs/job-access';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { type JobPhase, PHASES_BY_JOB_ACTION } from '@quorate/core/jobs/phase';
import { decideRestoredJob } from '@quorate/core/jobs/restored-jobs';
import { advice, step } from '@quorate/core/steps/advice';
import { isTransient } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { Idempotency } from '../../../platform/store/txn';
import { prepareCancellation } from '../lifecycle/cancel-inactive';
import {
  cancelInactiveJob,
  deleteInactiveJob,
  putCancelRequest,
  requestUndo,
  retryInactiveJob,
} from '../store/changes-store';
import { createChannelMutex } from '../store/channel-mutex';
import { planLogDeletion } from '../store/log-store';
import { type FoundJob, findJob } from '../store/read-store';
import { joinWrites } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';
import { createWriteChannel, type QueueWrite } from '../store/write-channel';
import type { JobsEngine } from './engine';
import { toJob, waitsForReplica } from './job-view';

type ChangeDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly engine: JobsEngine;
  readonly replica: string;
};

/** How long a cancel call waits for the job to stop before it returns. */
const CANCEL_WAIT_MS = 1_500;
const CANCEL_POLL_MS = 25;
const MAX_TRIES = 20;
/**
 * How often to try to cancel a job directly while other jobs of its page are claimed or become due. After that, a
 * cancel request is stored instead.
 */
const CANCEL_TRIES = 3;

/** The phases in which a repeated request finds a job that its earlier attempt has changed. */
const PHASES_AFTER_ACTION: { readonly [Action in JobAction]?: readonly JobPhase[] } = {
  cancel: ['cancelled'],
  retry: ['scheduled', 'queued', 'running', 'succeeded'],
};

type JobAction = keyof typeof PHASES_BY_JOB_ACTION;
type ChangeRequest = { readonly id: string; readonly action: JobAction; readonly signal: AbortSignal };
/** With `isRetry`, an earlier attempt of the same request may have made the change, which then counts as a success. */
export type ChangeOptions = Partial<Pick<Idempotency, 'isRetry'>>;

/** Commits a write. Returns false if something has changed since the job was read. */
type Write = (write: QueueWrite) => Promise<boolean>;

/**
 * Creates the operations on one job. They throw AppError `NOT_FOUND` for an unknown job, `JOB_NOT_ALLOWED` if the job's
 * phase or kind forbids the action, `JOB_COMMITTED` for a cancellation after the commit point, and `CONFLICT` after
 * repeated conflicts.
 */
export const createChangeJobs = ({ etcd, clock, engine, replica }: ChangeDeps) => {
  const withChannel = createChannelMutex(createWriteChannel(etcd, `${replica}-a0`));

  const find = async (id: string, signal: AbortSignal): Promise<FoundJob> => {
    const job = parseJobId(id) === null ? null : await findJob(etcd, id, signal);
    if (job === null) throw jobNotFoundError(id);
    return job;
  };

  /**
   * Applies a change, retrying on conflicts, and returns the job as it was before. The job is read while holding the
   * channel, because the jobs of one page share their keys.
   */
  const change = async (
    { id, action, signal, isRetry }: ChangeRequest & ChangeOptions,
    apply: (job: FoundJob, write: Write, tries: number) => Promise<boolean>,
  ): Promise<FoundJob> => {
    return retryOnConflict({ signal, maxAttempts: MAX_TRIES }, async (attempt) => {
      const changed = await withChannel(async (channel) => {
        const job = await find(id, signal);
        if (isRetry && PHASES_AFTER_ACTION[action]?.includes(job.phase)) return job;
        if (!(PHASES_BY_JOB_ACTION[action] as readonly JobPhase[]).includes(job.phase)) throw notAllowed(job, action);
        return (await apply(
          job,
          async (write) => (await channel.write(write, { signal, retryUntilKnown: false })).ok,
          attempt - 1,
        ))
          ? job
          : null;
      });
      return changed ?? RETRY;
    });
  };

  /** Cancels a job whose undo is decided, unless a worker must undo it. After a conflict, the primary worker does. */
  const cancelIfInactive = async (id: string, signal: AbortSignal): Promise<void> => {
    const job = await findJob(etcd, id, signal);
    if (job?.decision === undefined || job.phase === 'running') return;
    const write = await prepareCancellation({ kinds: engine.kinds, clock }, job, signal);
    await withChannel((channel) => channel.write(write, { signal, retryUntilKnown: false }));
  };

  const cancel = async (id: string, signal: AbortSignal, { isRetry = false }: ChangeOptions = {}): Promise<Job> => {
    const before = await change({ id, action: 'cancel', signal, isRetry }, (job, write, tries) =>
      write(planCancel(job, { nowMs: clock.now(), tries })),
    );
    if (hasCommitPoint(before.record.kind)) await cancelIfInactive(id, signal);
    const deadline = clock.monotonic() + CANCEL_WAIT_MS;
    let current = await findJob(etcd, id, signal);
    while (PHASES_BY_JOB_ACTION.cancel.some((phase) => phase === current?.phase) && clock.monotonic() < deadline) {
      await clock.sleep(CANCEL_POLL_MS, signal);
      current = await findJob(etcd, id, signal);
    }
    // Update the dependent jobs in the same call, so that no client sees them waiting for a finished job.
    await engine.dependents.updateNow(id, signal);
    return toJob(current ?? before);
  };

  const retry = async (id: string, signal: AbortSignal, { isRetry = false }: ChangeOptions = {}): Promise<Job> => {
    const before = await change({ id, action: 'retry', signal, isRetry }, async (job, write) => {
      requireRetryable(job, engine.generation);
      // A job that is waiting or quarantined is already part of the backlog.
      const problem = job.finishedRecord === null ? null : await engine.backlog.check([job]);
      if (problem !== null) throw problem;
      if (job.isReadable) return write(retryInactiveJob(job));
      throw new AppError('JOB_NOT_ALLOWED', {
        message: `the record of job ${id} is unreadable`,
        hint: 'You can cancel or delete this job, but not run it. Enqueue a new job instead.',
      });
    });
    return toJob((await findJob(etcd, id, signal)) ?? before);
  };

  /** Deletes a job and its log. */
  const remove = async (id: string, signal: AbortSignal): Promise<Job> => {
    const before = await change({ id, action: 'delete', signal }, async (job, write) =>
      write(joinWrites([await deleteInactiveJob(etcd, job, signal), await planLogDeletion(etcd, id, signal)])),
    );
    // A repeated request could not find the job, so the periodic sweep takes over after a temporary error.
    await engine.dependents.updateNow(id, signal).catch((error: unknown) => {
      if (!isTransient(error)) throw error;
    });
    return toJob(before);
  };

  return { find, cancel, retry, remove };
};

/** Throws `JOB_COMMITTED`. An unreadable job cannot finish, so it can always be canceled. */
const planCancel = (job: FoundJob, options: Parameters<typeof requestUndo>[1] & { readonly tries: number }) => {
  const { id, phase, record, decision } = job;
  if (hasCommitPoint(record.kind) && job.isReadable) {
    if (decision?.action !== 'finish' || waitsForReplica(job)) return requestUndo(job, options);
    throw new AppError('JOB_COMMITTED', {
      message: `job ${id} (${record.kind}) can no longer be canceled, because it has passed its commit point`,
      hint: advice`The job continues until it has finished. Follow it with ${step('wait-for-job', id)}.`,
      data: { phase },
    });
  }
  const isContended = (phase === 'queued' || job.storage === 'page') && options.tries >= CANCEL_TRIES;
  return phase === 'running' || isContended ? putCancelRequest(id, options) : cancelInactiveJob(job, options);
};

const requireRetryable = ({ id, phase, record }: FoundJob, generation: number | undefined): void => {
  const { kind } = record;
  if (decideRestoredJob(record, generation) === 'cancel')
    throw new AppError('JOB_NOT_ALLOWED', {
      message: `job ${id} cannot be retried, because it was requested before the cluster was restored or recovered`,
      hint: 'Request the operation again.',
      data: { kind },
    });
  if (canRetryJob({ kind, phase })) return;
  const reason = canRetryKind(kind) ? 'its request was undone when it was canceled' : `${kind} jobs are destructive`;
  throw new AppError('JOB_NOT_ALLOWED', {
    message: `job ${id} cannot be retried, because ${reason}`,
    hint: `If you still want this change, run "${builtInRule(kind)?.command}" again.`,
    data: { kind },
  });
};

const notAllowed = (job: FoundJob, action: JobAction): AppError =>
  new AppError('JOB_NOT_ALLOWED', {
    message: `cannot ${action} job ${job.id} in the state ${job.phase}; allowed states: ${PHASES_BY_JOB_ACTION[action].join(', ')}`,
    data: { phase: job.phase },
  });
