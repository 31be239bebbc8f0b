/** One job as it changes, until it is over: for whoever waits for it, and for the page. */
import type { Job } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import { watchPlaces } from '../store/places-store';
import { readProgress } from '../store/progress-store';
import { type FoundJob, findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { lookAgain } from '../worker/look-again';
import { toJob, withProgress } from './job-view';

type WatchDeps = { readonly etcd: JobsEtcd; readonly clock: Clock };

/** The job with how far it is. Null: there is none. */
export const showJob = async (etcd: JobsEtcd, id: string, signal: AbortSignal): Promise<Job | null> => {
  const found = parseJobId(id) === null ? null : await findJob(etcd, id, signal);
  return found === null ? null : viewOf(etcd, found, signal);
};

/** A job that was found, with how far it is. */
export const viewOf = async (etcd: JobsEtcd, found: FoundJob, signal: AbortSignal): Promise<Job> =>
  withProgress(toJob(found), found.phase === 'running' ? await readProgress(etcd, [found.id], signal) : new Map());

/**
 * The job at once, then whenever it has changed; ends when it is over, set aside or deleted. That it has been claimed is seen a second late at
 * most, everything else by watch. Throws NOT_FOUND when there is none to begin with.
 */
export async function* watchJob(
  { etcd, clock }: WatchDeps,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<Job, void, unknown> {
  let last: string | null = null;
  const look = async (until: AbortSignal) => {
    const job = await showJob(etcd, id, until);
    if (job === null && last === null)
      throw new AppError('NOT_FOUND', { message: `job ${id} does not exist`, data: { id } });
    return { value: job, isLast: job === null || isJobSettled(job.phase) };
  };
  const hear = async (until: AbortSignal) => (await watchPlaces(etcd, id, until)).sources;
  for await (const job of lookAgain({ clock, hear, look }, signal)) {
    const text = JSON.stringify(job);
    if (job !== null && text !== last) yield job;
    last = text;
  }
}
