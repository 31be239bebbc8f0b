/**
 * The operations that users perform on the job queue: enqueue, read, list, cancel, retry and delete. The engine runs
 * the jobs.
 */

import type { JobLog, JobLogMessage, ReadJobLogInputSchema } from '@quorate/core/api/job-log';
import type { Job, ListJobsOutputSchema, Queue } from '@quorate/core/api/jobs';
import { parseJobId } from '@quorate/core/jobs/job-id';
import type { Clock } from '@quorate/kit/clock';
import type * as z from 'zod';
import { createRecordLeases } from '../../../platform/idempotency/retention';
import { withBoundedRanges } from '../../../platform/store/bounded-ranges';
import { withConsistency } from '../../../platform/store/local-reads';
import { createQueuesReader, findJobs } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { readJobLog, watchJobLog } from '../worker/job-log';
import { type BatchCaller, type BatchItem, type BatchResult, createAcceptBatch } from './accept-batch';
import { createAcceptJobs, type EnqueueCaller, type EnqueueResult } from './accept-jobs';
import { type ChangeOptions, createChangeJobs } from './change-jobs';
import type { JobsEngine } from './engine';
import type { ItemResult } from './item-results';
import { type ListInput, listJobs } from './list-jobs';
import { createListTasks, type TaskFilter, type TaskJobs } from './list-tasks';
import type { JobRequest } from './new-job';
import { createQueueList } from './queue-settings';
import type { SpaceCheck } from './space-check';
import { createWaitForJobs, type WaitForJobs } from './wait-for-jobs';
import { loadJobView, watchJob } from './watch-job';

type ServiceDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly engine: JobsEngine;
  readonly replica: string;
  /** Throws `NO_SPACE` if the database is too full for these jobs. By default, all jobs are accepted. */
  readonly admitJobs?: SpaceCheck['admitJobs'];
};

export type JobsService = {
  /** Enqueues jobs. Throws `INVALID_INPUT`, `PAYLOAD_TOO_LARGE`, `IDEMPOTENCY_MISMATCH` or an etcd error. */
  readonly enqueue: (jobs: readonly JobRequest[], caller: EnqueueCaller) => Promise<readonly EnqueueResult[]>;
  /** Enqueues independent jobs, and returns one result or rejection for each. Throws only if the cluster fails. */
  readonly enqueueBatch: (
    items: readonly BatchItem[],
    caller: BatchCaller,
  ) => Promise<readonly ItemResult<BatchResult>[]>;
  readonly show: (id: string, signal: AbortSignal) => Promise<Job>;
  /** Returns the distinct kinds of these jobs. IDs that do not exist are ignored. */
  readonly getKinds: (ids: readonly string[], signal: AbortSignal) => Promise<readonly string[]>;
  /** Returns the log lines after a line number, oldest first. Throws `NOT_FOUND`. */
  readonly log: (input: z.output<typeof ReadJobLogInputSchema>, signal: AbortSignal) => Promise<JobLog>;
  /** Streams log lines until the job finishes. `seq` is the number of the last line sent. */
  readonly watchLog: (
    input: { readonly id: string; readonly after: number },
    signal: AbortSignal,
  ) => AsyncIterable<{ readonly seq: number; readonly message: JobLogMessage }>;
  /** Streams the job's state until the job is finished, quarantined or deleted. */
  readonly watch: (id: string, signal: AbortSignal) => AsyncIterable<Job>;
  readonly wait: WaitForJobs;
  readonly list: (input: ListInput, signal: AbortSignal) => Promise<z.output<typeof ListJobsOutputSchema>>;
  /** Returns the unfinished and recently failed jobs of the system queues. */
  readonly tasks: (filter: TaskFilter, signal: AbortSignal) => Promise<TaskJobs>;
  /** Cancels a job, which may still be stopping or being undone in the response. Throws `JOB_COMMITTED`. */
  readonly cancel: (id: string, signal: AbortSignal, options?: ChangeOptions) => Promise<Job>;
  readonly retry: (id: string, signal: AbortSignal, options?: ChangeOptions) => Promise<Job>;
  readonly remove: (id: string, signal: AbortSignal) => Promise<Job>;
  readonly queues: (signal: AbortSignal) => Promise<readonly Queue[]>;
};

export const createJobsService = ({ etcd, clock, engine, replica, admitJobs }: ServiceDeps): JobsService => {
  const leases = createRecordLeases(etcd, clock);
  const { find, cancel, retry, remove } = createChangeJobs({ etcd, clock, engine, replica });

  const acceptDeps = { engine, etcd, clock, leases, admitJobs };
  const nearEtcd = withBoundedRanges(etcd);
  const readQueueCounts = createQueuesReader(etcd);
  const readLocalQueueCounts = createQueuesReader(withConsistency(etcd, 'local'));

  return {
    enqueue: createAcceptJobs(acceptDeps),
    enqueueBatch: createAcceptBatch(acceptDeps),
    show: async (id, signal) => loadJobView(etcd, await find(id, signal), signal),
    getKinds: async (ids, signal) => {
      const validIds = ids.filter((id) => parseJobId(id) !== null);
      return [...new Set((await findJobs(etcd, validIds, signal)).map(({ record }) => record.kind))];
    },
    log: (input, signal) => readJobLog(etcd, input, signal),
    watchLog: (input, signal) => watchJobLog({ etcd, clock }, input, signal),
    watch: (id, signal) => watchJob({ etcd, clock }, id, signal),
    wait: createWaitForJobs({ etcd, clock }),
    list: (input, signal) =>
      listJobs(
        {
          etcd: withConsistency(nearEtcd, input.consistency),
          counts: input.consistency === 'local' ? readLocalQueueCounts : readQueueCounts,
        },
        input,
        signal,
      ),
    tasks: createListTasks({ etcd: nearEtcd, clock, counts: readQueueCounts }),
    cancel,
    retry,
    remove,
    queues: createQueueList(etcd, readQueueCounts),
  };
};
