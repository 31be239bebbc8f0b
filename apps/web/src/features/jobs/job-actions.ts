/** What a person may ask of a job in each phase, and what will happen then, in words. Pure. */

import type { Job } from '@quorate/core/api/jobs';
import { canRetryKind } from '@quorate/core/jobs/built-in-kinds';
import type { JobPhase } from '@quorate/core/jobs/phase';

export const JOB_ACTIONS = ['retry', 'cancel', 'delete'] as const;
export type JobAction = (typeof JOB_ACTIONS)[number];

/** The table of the core, without what the page need not load for it; a test compares the two. */
const allowed = {
  scheduled: ['cancel'],
  queued: ['cancel'],
  running: ['cancel'],
  retrying: ['retry', 'cancel'],
  succeeded: ['delete'],
  failed: ['retry', 'delete'],
  cancelled: ['retry', 'delete'],
  quarantined: ['retry', 'cancel', 'delete'],
} as const satisfies Record<JobPhase, readonly JobAction[]>;

/** The actions that the API accepts for a job of this phase and kind. */
export const actionsOf = ({ phase, kind }: Pick<Job, 'phase' | 'kind'>): readonly JobAction[] =>
  allowed[phase].filter((action) => action !== 'retry' || canRetryKind(kind));
export const isOver = (phase: JobPhase): boolean => phase === 'succeeded' || phase === 'failed' || phase === 'cancelled';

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
export const planAction = (job: Pick<Job, 'phase' | 'kind' | 'attempts' | 'maxAttempts' | 'history'>, action: JobAction): ActionPlan => {
  if (action === 'delete')
    return {
      title: 'Delete the job?',
      verb: 'Delete',
      consequences: ['Its record, its log and its result go, for everybody and for good.', 'What it did stays done.'],
      word: 'delete',
      isDanger: true,
      failed: 'The job was not deleted',
      done: 'The job was deleted.',
    };
  if (action === 'cancel')
    return {
      title: 'Cancel the job?',
      verb: 'Cancel the job',
      consequences: [...cancelConsequences(job), 'Jobs that come after it are cancelled too.'],
      word: null,
      isDanger: true,
      failed: 'The job was not cancelled',
      done: job.phase === 'running' ? 'The job was told to stop.' : 'The job was cancelled.',
    };
  const isQuarantined = job.phase === 'quarantined';
  return {
    title: isQuarantined ? 'Let the job out of quarantine?' : 'Run the job again?',
    verb: isQuarantined ? 'Run it again' : 'Retry now',
    consequences: [
      ...(isQuarantined ? ['It was set aside because it may have killed the process that ran it. It may do so again, on any replica.'] : []),
      job.phase === 'retrying'
        ? 'It does not wait for its time: it is queued now.'
        : 'It is queued again with the same input, and runs on the next free worker.',
      'Its attempts are counted anew. What the earlier ones did is not undone.',
    ],
    word: isQuarantined ? 'retry' : null,
    isDanger: isQuarantined,
    failed: 'The job was not queued again',
    done: 'The job was queued again.',
  };
};

const cancelConsequences = ({ phase, kind }: Pick<Job, 'phase' | 'kind'>): readonly string[] => {
  if (phase === 'running')
    return ['It is told to stop, and what it has started ends with it. Until it has stopped, it is still shown as running.', 'What it did so far stays done.'];
  if (!canRetryKind(kind)) return ['The job will not run, and it cannot be retried.'];
  if (phase === 'quarantined') return ['It will not run any more, unless you retry it.'];
  return ['It will not run. You can retry it later.'];
};
