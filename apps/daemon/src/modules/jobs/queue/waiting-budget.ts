/** Enforces the budget `waitingJobs` of projects, before a job is written. See "Job slots" in ../DESIGN.md. */
import { createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { createQueuesReader } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import type { JobsEngine } from './engine';

const READ_TIMEOUT_MS = 30_000;

/**
 * Creates a function that runs `write`, which enqueues one job, if the job fits in its project's budget. A job without
 * a project always fits. The jobs that this replica is still writing count too, so a burst of requests cannot
 * overshoot. `reserve` is a number of jobs that is added to the budget for this call. The function throws AppError
 * `QUOTA_EXCEEDED` without calling `write`.
 */
export const createWaitingBudget = (etcd: JobsEtcd, findProject: JobsEngine['findProject']) => {
  const readQueues = createQueuesReader(etcd);
  const inFlight = new Map<string, number>();
  return async <T>(name: string | null, write: () => Promise<T>, reserve = 0): Promise<T> => {
    if (name === null) return write();
    const project = findProject(name);
    const limit = getBudget(project, 'waitingJobs') + reserve;
    if (limit === Number.POSITIVE_INFINITY) return write();
    const adding = (inFlight.get(name) ?? 0) + 1;
    inFlight.set(name, adding);
    try {
      const required = (await readQueues(AbortSignal.timeout(READ_TIMEOUT_MS)))
        .filter(({ record }) => record.project === name)
        .reduce((sum, { counts }) => sum + counts.queued + counts.scheduled + counts.retrying, adding);
      const remedy = 'Wait for the jobs of the project to finish, or cancel some of them.';
      if (required > limit) throw createBudgetError(project, 'waitingJobs', { required, remedy });
      return await write();
    } finally {
      inFlight.set(name, (inFlight.get(name) ?? 1) - 1);
    }
  };
};
