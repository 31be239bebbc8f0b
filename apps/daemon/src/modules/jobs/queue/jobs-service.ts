/** What people ask of the job queue: enqueue, look, cancel, retry, remove. The work itself is the engine's. */

import type { JobLog, JobLogMessage, ReadJobLogInputSchema } from '@quorate/core/api/job-log';
import type { EnqueueJob, Job, ListJobsOutputSchema, Queue } from '@quorate/core/api/jobs';
import { parseJobId } from '@quorate/core/jobs/job-id';
import type { Clock } from '@quorate/kit/clock';
import type { z } from 'zod';
import { readingAs } from '../../../platform/store/local-reads';
import { readingNear } from '../../../platform/store/near-reads';
import { createBuckets } from '../store/buckets';
import { createQueuesReader, findJobs, sumClasses } from '../store/read-store';
import type { JobsIndex } from '../store/search-index';
import type { JobsEtcd } from '../store/worker-store';
import { readJobLog, watchJobLog } from '../worker/job-log';
import { type Accepted, type Asking, createAcceptJobs } from './accept-jobs';
import { createChangeJobs } from './change-jobs';
import type { JobsEngine } from './engine';
import { type ListInput, listJobs } from './list-jobs';
import type { AskedJob } from './new-job';
import { toQueue } from './queue-settings';
import { viewOf, watchJob } from './watch-job';

type ServiceDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly engine: JobsEngine;
  readonly replica: string;
  /** For searches. */
  readonly index?: JobsIndex;
  /** Throws NO_SPACE when these are not to be taken any more. Default: all are. */
  readonly requireRoom?: (jobs: readonly EnqueueJob[]) => void;
};

export type JobsService = {
  /** Throws INVALID_INPUT, PAYLOAD_TOO_LARGE, IDEMPOTENCY_MISMATCH, and what etcd refuses with. */
  readonly enqueue: (jobs: readonly AskedJob[], asking: Asking) => Promise<readonly Accepted[]>;
  readonly show: (id: string, signal: AbortSignal) => Promise<Job>;
  /** Returns the distinct kinds of these jobs. IDs that do not exist are ignored. */
  readonly kindsOf: (ids: readonly string[], signal: AbortSignal) => Promise<readonly string[]>;
  /** Lines behind a number, oldest first. Throws NOT_FOUND. */
  readonly log: (input: z.output<typeof ReadJobLogInputSchema>, signal: AbortSignal) => Promise<JobLog>;
  /** Lines as they come, until the job is over; `seq` is the number of the last one told. */
  readonly watchLog: (
    input: { readonly id: string; readonly after: number },
    signal: AbortSignal,
  ) => AsyncIterable<{ readonly seq: number; readonly message: JobLogMessage }>;
  /** The job as it changes, until it is over, set aside or deleted. */
  readonly watch: (id: string, signal: AbortSignal) => AsyncIterable<Job>;
  readonly list: (input: ListInput, signal: AbortSignal) => Promise<z.output<typeof ListJobsOutputSchema>>;
  /** A job that runs is told to end: it may still be running in the answer. */
  readonly cancel: (id: string, signal: AbortSignal) => Promise<Job>;
  readonly retry: (id: string, signal: AbortSignal) => Promise<Job>;
  readonly remove: (id: string, signal: AbortSignal) => Promise<Job>;
  readonly queues: (signal: AbortSignal) => Promise<readonly Queue[]>;
};

export const createJobsService = ({ etcd, clock, engine, replica, index, requireRoom }: ServiceDeps): JobsService => {
  const buckets = createBuckets(etcd);
  const { find, cancel, retry, remove } = createChangeJobs({ etcd, clock, engine, replica, buckets });

  const accept = createAcceptJobs({ engine, etcd, clock, buckets });
  const near = readingNear(etcd);
  const queuesNow = createQueuesReader(etcd);
  const queuesHere = createQueuesReader(readingAs(etcd, 'local'));

  return {
    enqueue: async (jobs, asking) => {
      requireRoom?.(jobs);
      return accept(jobs, asking);
    },
    show: async (id, signal) => viewOf(etcd, await find(id, signal), signal),
    kindsOf: async (ids, signal) => {
      const validIds = ids.filter((id) => parseJobId(id) !== null);
      return [...new Set((await findJobs(etcd, validIds, signal)).map(({ record }) => record.kind))];
    },
    log: (input, signal) => readJobLog(etcd, input, signal),
    watchLog: (input, signal) => watchJobLog({ etcd, clock }, input, signal),
    watch: (id, signal) => watchJob({ etcd, clock }, id, signal),
    list: (input, signal) =>
      listJobs(
        {
          etcd: readingAs(near, input.consistency),
          ...(input.consistency === 'local' ? { counts: queuesHere } : { counts: queuesNow, index }),
        },
        input,
        signal,
      ),
    cancel,
    retry,
    remove,
    queues: async (signal) => sumClasses(await queuesNow(signal)).map(toQueue),
  };
};
