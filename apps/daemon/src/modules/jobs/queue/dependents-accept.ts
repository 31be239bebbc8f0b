/** What a new job has to wait for, of all that it comes after. */
import { AppError } from '@quorate/core/errors/app-error';
import { readStates } from '../store/dependents-store';
import type { JobsEtcd } from '../store/worker-store';
import { failedWords } from './dependents';
import type { NewJob } from './enqueue';

export type Dependent = {
  readonly jobs: readonly NewJob[] /** Why they cannot be taken in. */;
  readonly problem: AppError | null;
};

/** The jobs with what they wait for; what has succeeded by now counts. A job that no other comes before is left as it is. */
export const waitForOthers = async (
  etcd: Pick<JobsEtcd, 'txn' | 'range'>,
  jobs: readonly NewJob[],
  signal: AbortSignal,
): Promise<Dependent> => {
  const all = [...new Set(jobs.flatMap(({ record }) => record.after ?? []))];
  if (all.length === 0) return { jobs, problem: null };
  const states = await readStates(etcd, all, signal);
  for (const id of all) {
    const state = states.get(id);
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
      return { jobs, problem: new AppError('DEPENDENCY_FAILED', { message: failedWords(id, state), data: { id } }) };
  }
  return {
    problem: null,
    jobs: jobs.map((job) => {
      const awaits = (job.record.after ?? []).filter((id) => states.get(id) !== 'succeeded');
      return awaits.length === 0 ? job : { ...job, record: { ...job.record, awaits } };
    }),
  };
};
