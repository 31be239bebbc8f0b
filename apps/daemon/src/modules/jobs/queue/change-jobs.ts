/** What people change of one job: each change is one transaction that compares what was read, repeated while the job moves under our hands. */

import type { Job } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { builtInRule, canRetryKind } from '@quorate/core/jobs/built-in-kinds';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { type JobPhase, jobCan } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import type { Buckets } from '../store/buckets';
import { cancelResting, removeResting, retryResting, wishCancel } from '../store/changes-store';
import { createLane, LANE_OPS_MAX, type LaneWrite } from '../store/lane';
import { dropLog } from '../store/log-store';
import { type FoundJob, findJob, type JobNow } from '../store/read-store';
import { joinWrites, unchanged } from '../store/records';
import type { JobsEtcd } from '../store/worker-store';
import { createTurns } from '../worker/turns';
import type { JobsEngine } from './engine';
import { toJob } from './job-view';

type ChangeDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly engine: JobsEngine;
  readonly replica: string;
  readonly buckets: Buckets;
};

/** How long an answer to a cancellation waits for it to be carried out. */
const CANCEL_WAIT_MS = 1_500;
const CANCEL_LOOK_MS = 25;
const TRIES = 20;
/** Tries to take a queued job from those who claim beside it. */
const CANCEL_TRIES = 3;
/** Chunks of a log that one transaction deletes: the record of the job goes with the last ones. */
const DROPS_AT_ONCE = LANE_OPS_MAX - 18;

/** False: something has changed since the job was read. */
type Write = (write: LaneWrite) => Promise<boolean>;

export const createChangeJobs = ({ etcd, clock, engine, replica, buckets }: ChangeDeps) => {
  const withLane = createTurns(createLane(etcd, `${replica}-a0`));

  const find = async (id: string, signal: AbortSignal): Promise<JobNow> => {
    const job = parseJobId(id) === null ? null : await findJob(etcd, id, signal);
    if (job === null) throw new AppError('NOT_FOUND', { message: `job ${id} does not exist`, data: { id } });
    return job;
  };

  /** Repeats a change while the job moves under our hands; resolves to the job as it was before. Reads in its turn: jobs of one page share their keys. */
  const change = async (
    { id, action, signal }: { id: string; action: keyof typeof jobCan; signal: AbortSignal },
    once: (job: JobNow, write: Write, tries: number) => Promise<boolean>,
  ): Promise<JobNow> => {
    for (let tries = 0; tries < TRIES; tries += 1) {
      const changed = await withLane(async (lane) => {
        const job = await find(id, signal);
        if (!(jobCan[action] as readonly JobPhase[]).includes(job.phase)) throw notAllowed(job, action);
        return (await once(job, async (write) => (await lane.write(write, { signal, untilSure: false })).ok, tries))
          ? job
          : null;
      });
      if (changed !== null) return changed;
    }
    throw new AppError('CONFLICT', { message: `could not update job ${id} because of repeated concurrent changes` });
  };

  const cancel = async (id: string, signal: AbortSignal): Promise<Job> => {
    const before = await change({ id, action: 'cancel', signal }, async (job, write, tries) => {
      const nowMs = clock.now();
      const at = { nowMs, bucket: await buckets('cancelled', nowMs, signal) };
      return write(
        job.phase === 'running' || (job.phase === 'queued' && tries >= CANCEL_TRIES)
          ? wishCancel(id, at)
          : cancelResting(job, at),
      );
    });
    const until = clock.monotonic() + CANCEL_WAIT_MS;
    let now = await findJob(etcd, id, signal);
    while (jobCan.cancel.some((phase) => phase === now?.phase) && clock.monotonic() < until) {
      await clock.sleep(CANCEL_LOOK_MS, signal);
      now = await findJob(etcd, id, signal);
    }
    // Who waits for it is told in the same call, so that nobody sees it wait for what has ended.
    await engine.dependents.settle(id, signal);
    return toJob(now ?? before);
  };

  const retry = async (id: string, signal: AbortSignal): Promise<Job> => {
    await engine.board.knowCrew();
    const before = await change({ id, action: 'retry', signal }, (job, write) => {
      requireRetryable(job);
      if (job.isReadable) return write(retryResting(job, engine.home()));
      throw new AppError('JOB_NOT_ALLOWED', {
        message: `the record of job ${id} is unreadable`,
        hint: 'You can cancel or delete this job, but not run it. Enqueue a new job instead.',
      });
    });
    return toJob((await findJob(etcd, id, signal)) ?? before);
  };

  /** With its log. One of too many chunks for a transaction goes in steps, the oldest lines first: cut short, the job is still there and can be deleted again. */
  const remove = async (id: string, signal: AbortSignal): Promise<Job> => {
    const before = await change({ id, action: 'delete', signal }, async (job, write) => {
      let drops = await dropLog(etcd, id, signal);
      for (; drops.length > DROPS_AT_ONCE; drops = drops.slice(DROPS_AT_ONCE))
        if (!(await write({ compares: [unchanged(job.kv)], ops: drops.slice(0, DROPS_AT_ONCE), counts: [] })))
          return false;
      return write(joinWrites([await removeResting(etcd, job, signal), { ops: drops }]));
    });
    await engine.dependents.settle(id, signal);
    return toJob(before);
  };

  return { find, cancel, retry, remove };
};

const requireRetryable = ({ id, record: { kind } }: FoundJob): void => {
  if (canRetryKind(kind)) return;
  throw new AppError('JOB_NOT_ALLOWED', {
    message: `job ${id} cannot be retried, because ${kind} jobs are destructive`,
    hint: `If you still want this change, run "${builtInRule(kind)?.command}" again.`,
    data: { kind },
  });
};

const notAllowed = (job: FoundJob, action: keyof typeof jobCan): AppError =>
  new AppError('JOB_NOT_ALLOWED', {
    message: `cannot ${action} job ${job.id} in the state ${job.phase}; allowed states: ${jobCan[action].join(', ')}`,
    data: { phase: job.phase },
  });
