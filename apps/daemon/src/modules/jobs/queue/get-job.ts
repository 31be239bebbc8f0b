import type { Job } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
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
  if (job === null) throw new AppError('NOT_FOUND', { message: `job ${id} does not exist`, data: { id } });
  return toJob(job);
};
