/** Checks the dependencies (`after`) of new jobs before the jobs are written. */
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare } from '@quorate/etcd/api';
import { formatDependencyError } from '../lifecycle/dependents';
import type { NewJob } from '../lifecycle/page-drafts';
import { readStates } from '../store/dependents-store';
import { findEvicted, jobEvictedError, readWatermarkCompare } from '../store/history-store';
import type { JobsEtcd } from '../store/worker-store';

export type DependencyCheck = {
  readonly jobs: readonly NewJob[];
  /** The reason why the jobs cannot be enqueued, or null. */
  readonly problem: AppError | null;
  /** The write must include this comparison, so that no dependency is evicted before its edge exists. */
  readonly watermark?: Compare;
};

/**
 * Sets `awaits` on each job to its dependencies that have not succeeded yet. Returns a `problem` if a dependency is
 * missing, failed or was canceled.
 */
export const resolveDependencies = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range' | 'get'>,
  jobs: readonly NewJob[],
  signal: AbortSignal,
): Promise<DependencyCheck> => {
  const dependencyIds = [...new Set(jobs.flatMap(({ record }) => record.after ?? []))];
  if (dependencyIds.length === 0) return { jobs, problem: null };
  const watermark = await readWatermarkCompare(etcd, signal);
  const states = await readStates(etcd, dependencyIds, signal);
  for (const id of dependencyIds) {
    const state = states.get(id);
    if (state === 'gone' && (await findEvicted(etcd, [id], signal)).size > 0)
      return { jobs, problem: jobEvictedError(id) };
    if (state === 'gone')
      return {
        jobs,
        problem: new AppError('INVALID_INPUT', {
          message: `after: job ${id} does not exist`,
          hint: 'Specify the IDs of existing jobs. The ID is returned when a job is enqueued.',
          data: { id },
        }),
      };
    if (state === 'failed' || state === 'cancelled')
      return {
        jobs,
        problem: new AppError('DEPENDENCY_FAILED', { message: formatDependencyError(id, state), data: { id } }),
      };
  }
  return {
    problem: null,
    watermark,
    jobs: jobs.map((job) => {
      const awaits = (job.record.after ?? []).filter((id) => states.get(id) !== 'succeeded');
      return awaits.length === 0 ? job : { ...job, record: { ...job.record, awaits } };
    }),
  };
};
