import { isJobActive } from '../../vms/state/tasks';
import type { ReadContext } from '../kind-handler';

type Store<T> = { readonly read: (signal: AbortSignal) => Promise<{ readonly all: () => readonly T[] }> };

/**
 * Reads the resources of a store, each with its active job. A resource without an active job includes the results of
 * all its jobs.
 *
 * @param getJobId - Returns the job that a resource's record calls unfinished. That job may have failed.
 */
export const readWithActiveJobs = async <T>(
  { findJob, signal }: ReadContext,
  store: Store<T>,
  getJobId: (resource: T) => string | undefined,
) => {
  const resources = (await store.read(signal)).all();
  const finished = new Set<string | undefined>();
  for (const id of resources.map(getJobId)) if (id !== undefined && !isJobActive(await findJob(id))) finished.add(id);
  const current = finished.size === 0 ? resources : (await store.read(signal)).all();
  return current.map((resource) => ({
    resource,
    jobId: finished.has(getJobId(resource)) ? undefined : getJobId(resource),
  }));
};
