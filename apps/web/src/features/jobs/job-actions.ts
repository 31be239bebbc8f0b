/** What a person may ask of a job in each phase, and what will happen then, in words. Pure. */

import type { Job } from '@quorate/core/api/jobs';
import { canRetryKind } from '@quorate/core/jobs/built-in-kinds';
import { jobCan } from '@quorate/core/jobs/phase';

export const JOB_ACTIONS = ['retry', 'cancel', 'delete'] as const;
export type JobAction = (typeof JOB_ACTIONS)[number];

/** The actions that the API accepts for a job of this phase and kind. */
export const actionsOf = ({ phase, kind }: Pick<Job, 'phase' | 'kind'>): readonly JobAction[] =>
  JOB_ACTIONS.filter(
    (action) => jobCan[action].some((allowed) => allowed === phase) && (action !== 'retry' || canRetryKind(kind)),
  );

export type ActionPlan = {
  readonly title: string;
  readonly verb: string;
  /** What will happen. */
  readonly consequences: readonly string[];
  /** A word to be typed, for what cannot be taken back; null: a click is enough. */
  readonly word: string | null;
  readonly isDanger: boolean;
  /** "The job was not cancelled". */
  readonly failed: string;
  readonly done: string;
};

/** What a dialog says before the action is done. */
export const planAction = (
  job: Pick<Job, 'phase' | 'kind' | 'attempts' | 'maxAttempts' | 'history'>,
  action: JobAction,
): ActionPlan => {
  if (action === 'delete')
    return {
      title: 'Delete this job?',
      verb: 'Delete',
      consequences: [
        'The job, its log and its result will be permanently deleted.',
        'Changes that the job has already made are not rolled back.',
      ],
      word: 'delete',
      isDanger: true,
      failed: 'Failed to delete the job',
      done: 'The job was deleted.',
    };
  if (action === 'cancel')
    return {
      title: 'Cancel this job?',
      verb: 'Cancel job',
      consequences: [...cancelConsequences(job), 'Jobs that depend on this job will also be canceled.'],
      word: null,
      isDanger: true,
      failed: 'Failed to cancel the job',
      done: job.phase === 'running' ? 'The job is being canceled.' : 'The job was canceled.',
    };
  const isQuarantined = job.phase === 'quarantined';
  return {
    title: isQuarantined ? 'Retry this quarantined job?' : 'Retry this job?',
    verb: isQuarantined ? 'Retry anyway' : 'Retry now',
    consequences: [
      ...(isQuarantined
        ? [
            'The job was quarantined because it may have crashed its worker process. It could cause another crash on any replica.',
          ]
        : []),
      job.phase === 'retrying'
        ? 'The job will be queued immediately, without waiting for the retry delay.'
        : 'The job will be queued again with the same payload and will run on the next available worker.',
      'The attempt count is reset. Changes made by earlier attempts are not rolled back.',
    ],
    word: isQuarantined ? 'retry' : null,
    isDanger: isQuarantined,
    failed: 'Failed to retry the job',
    done: 'The job was queued again.',
  };
};

const cancelConsequences = ({ phase, kind }: Pick<Job, 'phase' | 'kind'>): readonly string[] => {
  if (phase === 'running')
    return [
      'The job and any processes that it started will be stopped. The job is shown as running until it has stopped.',
      'Changes that the job has already made are not rolled back.',
    ];
  if (!canRetryKind(kind)) return ['The job will not run, and it cannot be retried.'];
  if (phase === 'quarantined') return ['The job will not run again unless you retry it.'];
  return ['The job will not run. You can retry it later.'];
};
