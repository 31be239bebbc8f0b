/** The places that one job can be in, and what tells that it has moved or gone on. */
import { pageOf } from '@quorate/core/jobs/job-id';
import { FINISHED_JOB_PHASES } from '@quorate/core/jobs/phase';
import { keys } from '../../../platform/store/keys';
import type { JobsEtcd } from './worker-store';

type Watching = { readonly revision: bigint; readonly sources: readonly AsyncIterable<unknown>[] };

/**
 * One source for each place: each yields whenever something there is written or deleted behind the revision, and throws when that history is
 * compacted. Whoever reads the job after it has these misses nothing. A claim leaves the job where it is: nothing tells of it.
 */
export const watchPlaces = async (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  id: string,
  signal: AbortSignal,
): Promise<Watching> => {
  const { revision } = await etcd.range({ prefix: keys.jobs.waiting(id), keysOnly: true, limit: 1 }, { signal });
  const places = [
    keys.jobs.live(id),
    keys.jobs.own(id),
    keys.jobs.ends(pageOf(id)),
    keys.jobs.waiting(id),
    keys.jobs.quarantined(id),
    ...FINISHED_JOB_PHASES.map((phase) => keys.jobs.over(phase, id)),
    keys.jobs.progress(id),
  ];
  return { revision, sources: places.map((prefix) => etcd.watch({ prefix, fromRevision: revision + 1n, signal })) };
};
