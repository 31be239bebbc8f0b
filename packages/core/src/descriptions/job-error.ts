/** Adds advice to the errors that the queue itself records, which have no handler that could give a hint. */

import { builtInRule, canRetryKind } from '../jobs/built-in-kinds';
import { canRetryJob } from '../jobs/commit-points';
import type { JobRecord } from '../jobs/job-record';
import type { JobPhase } from '../jobs/phase';
import { advice, step, stepsOf, type Wording } from '../steps/advice';

type JobState = {
  readonly id: string;
  readonly phase: JobPhase;
  readonly record: Pick<JobRecord, 'kind' | 'error'>;
};

/** Returns the job's last error with the hint that fits the job's current phase, or null if the job has no error. */
export const getJobError = (job: JobState): NonNullable<JobRecord['error']> | null => {
  const { error } = job.record;
  if (error === undefined) return null;
  const hint = error.hint ?? queueHint(job, error.code);
  return hint === null ? error : { ...error, hint: String(hint), ...stepsOf(error, hint) };
};

const queueHint = ({ id, phase, record: { kind } }: JobState, code: string): Wording | null => {
  const repeatCommand = `run "${builtInRule(kind)?.command}" again`;
  if (phase === 'cancelled')
    return canRetryJob({ kind, phase })
      ? null
      : `This job cannot be retried. To repeat the operation, ${repeatCommand}.`;
  if (code !== 'WORKER_LOST') return null;
  if (phase !== 'quarantined') return 'The job will run again automatically.';
  const cause = 'Check whether the host that ran the job is overloaded or was restarted.';
  return advice`${cause} Then ${canRetryKind(kind) ? advice`run ${step('retry-job', id)}` : repeatCommand}.`;
};
