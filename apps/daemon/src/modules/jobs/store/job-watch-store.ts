/** Watches all etcd keys at which a job can be stored, to detect changes to one job. */
import { getPageName } from '@quorate/core/jobs/job-id';
import { FINISHED_JOB_PHASES } from '@quorate/core/jobs/phase';
import { keys } from '../../../platform/store/keys';
import type { JobsEtcd } from './worker-store';

type JobWatches = { readonly revision: bigint; readonly sources: readonly AsyncIterable<unknown>[] };

/**
 * Starts one watch per key. Each watch yields for every write or delete after the returned revision, and throws if that
 * history was compacted. A caller that reads the job afterward misses no change, except for a claim, which writes none
 * of these keys.
 */
export const watchJobKeys = async (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  id: string,
  signal: AbortSignal,
): Promise<JobWatches> => {
  const { revision } = await etcd.range({ prefix: keys.jobs.waiting(id), keysOnly: true, limit: 1 }, { signal });
  const prefixes = [
    keys.jobs.live(id),
    keys.jobs.own(id),
    keys.jobs.pageCompletions(getPageName(id)),
    keys.jobs.waiting(id),
    keys.jobs.quarantined(id),
    ...FINISHED_JOB_PHASES.map((phase) => keys.jobs.finished(phase, id)),
    keys.jobs.progress(id),
  ];
  return { revision, sources: prefixes.map((prefix) => etcd.watch({ prefix, fromRevision: revision + 1n, signal })) };
};
