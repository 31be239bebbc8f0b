/** The actions that a user can perform on a job in each phase, and the text of their confirmation dialogs. */

import type { Job } from '@quorate/core/api/jobs';
import { canRetryJob, hasCommitPoint } from '@quorate/core/jobs/commit-points';
import { isJobSettled, PHASES_BY_JOB_ACTION } from '@quorate/core/jobs/phase';

export const JOB_ACTIONS = ['retry', 'cancel', 'delete'] as const;
export type JobAction = (typeof JOB_ACTIONS)[number];

/** The actions that the API accepts for a job. */
export const getJobActions = (job: Pick<Job, 'phase' | 'kind' | 'isCancelable'>): readonly JobAction[] => {
  const isAllowed = { retry: canRetryJob(job), cancel: job.isCancelable, delete: true };
  return JOB_ACTIONS.filter(
    (action) => isAllowed[action] && PHASES_BY_JOB_ACTION[action].some((allowed) => allowed === job.phase),
  );
};

/** The content of the confirmation dialog for a job action. */
export type ActionPlan = {
  readonly title: string;
  readonly verb: string;
  readonly consequences: readonly string[];
  /** The text that the user must type to confirm a risky action, or null if a click is enough. */
  readonly confirmationText: string | null;
  readonly isDanger: boolean;
  /** The title of the error notice, for example "Failed to cancel the job". */
  readonly failureTitle: string;
  readonly successMessage: string;
};

/** Returns the content of the confirmation dialog for an action on a job. */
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
      confirmationText: 'delete',
      isDanger: true,
      failureTitle: 'Failed to delete the job',
      successMessage: 'The job was deleted.',
    };
  if (action === 'cancel')
    return {
      title: 'Cancel this job?',
      verb: 'Cancel job',
      consequences: [...cancelConsequences(job), 'Jobs that depend on this job will also be canceled.'],
      confirmationText: null,
      isDanger: true,
      failureTitle: 'Failed to cancel the job',
      successMessage: 'The job is being canceled.',
    };
  const isQuarantined = job.phase === 'quarantined';
  return {
    title: isQuarantined ? 'Retry this quarantined job?' : 'Retry this job?',
    verb: isQuarantined ? 'Retry anyway' : 'Retry now',
    consequences: [
      ...(isQuarantined
        ? [
            'The job was quarantined because it may have crashed its worker process. It could cause another crash on any host.',
          ]
        : []),
      job.phase === 'retrying'
        ? 'The job will be queued immediately, without waiting for the retry delay.'
        : 'The job will be queued again with the same payload and will run on the next available worker.',
      'The attempt count is reset. Changes made by earlier attempts are not rolled back.',
    ],
    confirmationText: isQuarantined ? 'retry' : null,
    isDanger: isQuarantined,
    failureTitle: 'Failed to retry the job',
    successMessage: 'The job was queued again.',
  };
};

/** Returns the message to show for an accepted action. A message about its progress ends when the job has settled. */
export const describeActionResult = (successMessage: string, phase: Job['phase']): string => {
  if (!isJobSettled(phase)) return successMessage;
  return phase === 'cancelled' ? 'The job was canceled.' : '';
};

const cancelConsequences = ({ phase, kind }: Pick<Job, 'phase' | 'kind'>): readonly string[] => {
  const canRetry = canRetryJob({ kind, phase: 'cancelled' });
  if (hasCommitPoint(kind))
    return [
      `The job will be stopped, and its changes will be undone. ${canRetry ? 'You can retry it later.' : 'It cannot be retried.'}`,
      'If the job passes its commit point first, the cancellation is rejected and the job finishes.',
    ];
  if (phase === 'running')
    return [
      'The job and any processes that it started will be stopped. The job is shown as running until it has stopped.',
      'Changes that the job has already made are not rolled back.',
    ];
  if (!canRetry) return ['The job will not run, and it cannot be retried.'];
  if (phase === 'quarantined') return ['The job will not run again unless you retry it.'];
  return ['The job will not run. You can retry it later.'];
};
