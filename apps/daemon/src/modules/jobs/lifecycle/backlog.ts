/**
 * Gives producers backpressure while the unfinished jobs of users fill their budget. The decision uses counters that
 * are read in the background, plus the jobs that this replica has written since.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { builtInRule } from '@quorate/core/jobs/built-in-kinds';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { advice, step } from '@quorate/core/steps/advice';
import { formatBytes } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import { sumUserBacklog } from '../store/history-store';
import { getBacklogBytes } from '../store/job-bytes';
import { createQueuesReader } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import type { JobSpace } from './evictor';

type Jobs = readonly { readonly record: JobRecord }[];
export type Backlog = {
  /**
   * Returns the error `JOB_BACKLOG_FULL` if the backlog is full and a user's job is among these. The size of the jobs
   * does not matter, so that all transactions of a request get the same decision.
   */
  readonly check: (jobs: Jobs) => Promise<AppError | null>;
  /** Counts jobs that were just written, until the counters are read again. */
  readonly add: (jobs: Jobs) => void;
};

type BacklogDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Without it, the backlog has no limit. */
  readonly space?: JobSpace | undefined;
  readonly signal: AbortSignal;
};

/** While jobs are enqueued, the counters are read at this interval. */
const REFRESH_INTERVAL_MS = 250;

const isUserJob = ({ record }: Jobs[number]): boolean => builtInRule(record.kind)?.queue === undefined;

export const createBacklog = ({ etcd, clock, space, signal }: BacklogDeps): Backlog => {
  const readClasses = createQueuesReader(etcd, { skipsUnreadable: true });
  let countedBytes = 0;
  let addedBytes = 0;
  let readAtMs = Number.NEGATIVE_INFINITY;
  let reading: Promise<void> | null = null;

  const read = async (): Promise<void> => {
    const includedBytes = addedBytes;
    // If etcd fails, the write that follows reports it.
    const classes = await readClasses(signal).catch(() => null);
    if (classes !== null) {
      countedBytes = sumUserBacklog(classes);
      addedBytes -= includedBytes;
    }
    readAtMs = clock.monotonic();
    reading = null;
  };

  return {
    check: async (jobs) => {
      if (space === undefined || !jobs.some(isUserJob)) return null;
      const limitBytes = space.budgets.jobBacklog;
      if (clock.monotonic() - readAtMs >= REFRESH_INTERVAL_MS) reading ??= read();
      if (countedBytes + addedBytes >= limitBytes) await reading;
      return countedBytes + addedBytes < limitBytes ? null : backlogFullError(limitBytes);
    },
    add: (jobs) => {
      for (const job of jobs) if (isUserJob(job)) addedBytes += getBacklogBytes(job.record);
    },
  };
};

const backlogFullError = (limitBytes: number): AppError =>
  new AppError('JOB_BACKLOG_FULL', {
    message: `new jobs are rejected, because the unfinished jobs have reached their limit of ${formatBytes(limitBytes)}`,
    hint: advice`Retry with the same idempotency key when workers have caught up. Run ${step('list-queues')} to find the backlog. To raise the limit, increase etcd.quota_backend_bytes on every control plane host.`,
    data: { limitBytes, retryAfterSeconds: 1 },
  });
