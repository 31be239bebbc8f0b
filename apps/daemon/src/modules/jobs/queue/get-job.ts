import type { Job } from '@quorate/core/api/jobs';
import { jobNotFoundError } from '@quorate/core/jobs/job-access';
import { findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { toJob } from './job-view';

/**
 * Reads a job and returns its API representation.
 *
 * @throws AppError `NOT_FOUND` if the job does not exist.
 */
export const getJob = async (etcd: JobsEtcd, id: string, signal: AbortSignal): Promise<Job> => {
  const job = await findJob(etcd, id, signal);
  if (job === null) throw jobNotFoundError(id);
  return toJob(job);
};
