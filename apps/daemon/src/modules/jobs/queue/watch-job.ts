/** Reads and streams the state of one job, for clients that wait for the job and for the dashboard. */
import type { Job } from '@quorate/core/api/jobs';
import { jobNotFoundError } from '@quorate/core/jobs/job-access';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import { findEvicted, jobEvictedError } from '../store/history-store';
import { watchJobKeys } from '../store/job-watch-store';
import { readProgress } from '../store/progress-store';
import { type FoundJob, findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { readOnChange } from '../worker/read-on-change';
import { toJob, withProgress } from './job-view';

type WatchDeps = { readonly etcd: JobsEtcd; readonly clock: Clock };

/** Returns a job with its progress, or null if the job does not exist. */
export const showJob = async (etcd: JobsEtcd, id: string, signal: AbortSignal): Promise<Job | null> => {
  const found = parseJobId(id) === null ? null : await findJob(etcd, id, signal);
  return found === null ? null : loadJobView(etcd, found, signal);
};

/** Converts a stored job to its API representation, and reads its progress if it is running. */
export const loadJobView = async (etcd: JobsEtcd, found: FoundJob, signal: AbortSignal): Promise<Job> =>
  withProgress(toJob(found), found.phase === 'running' ? await readProgress(etcd, [found.id], signal) : new Map());

/**
 * Yields the job immediately and after each change, until it is finished, quarantined or deleted. A claim is detected
 * by polling within a second, and all other changes by etcd watches.
 *
 * @throws AppError `NOT_FOUND` if the job does not exist at the start, or `JOB_EVICTED`.
 */
export async function* watchJob(
  { etcd, clock }: WatchDeps,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<Job, void, unknown> {
  let last: string | null = null;
  const read = async (until: AbortSignal) => {
    const job = await showJob(etcd, id, until);
    if (job === null && (await findEvicted(etcd, [id], until)).size > 0) throw jobEvictedError(id);
    if (job === null && last === null) throw jobNotFoundError(id);
    return { value: job, isLast: job === null || isJobSettled(job.phase) };
  };
  const subscribe = async (until: AbortSignal) => (await watchJobKeys(etcd, id, until)).sources;
  for await (const job of readOnChange({ clock, subscribe, read }, signal)) {
    const text = JSON.stringify(job);
    if (job !== null && text !== last) yield job;
    last = text;
  }
}
