/**
 * The life of a job as one table. The store's compare-and-set, the API, the command line and the page ask nothing else about what may
 * follow what.
 */
import { z } from 'zod';

/**
 * - `scheduled`: waits for its time, or for the jobs it comes after
 * - `queued`: may be claimed
 * - `running`: claimed by a worker; the attempt is counted
 * - `retrying`: failed, and waits for its next attempt
 * - `succeeded`, `failed`, `cancelled`: over
 * - `quarantined`: set aside, because it killed its process repeatedly or cannot be read; a person decides
 */
export const JOB_PHASES = [
  'scheduled',
  'queued',
  'running',
  'retrying',
  'succeeded',
  'failed',
  'cancelled',
  'quarantined',
] as const;
export const JobPhaseSchema = z.enum(JOB_PHASES);
export type JobPhase = z.infer<typeof JobPhaseSchema>;

/** What can happen to a job. */
export const JOB_EVENTS = [
  'due',
  'claim',
  'succeed',
  'fail',
  'give-up',
  'hand-back',
  'lose-worker',
  'quarantine',
  'cancel',
  'retry',
] as const;
export type JobEvent = (typeof JOB_EVENTS)[number];

/**
 * The next phase; absent: the event is refused.
 * `fail` is followed by another attempt, `give-up` is not. `hand-back`: the worker stops politely, no attempt is counted.
 * `lose-worker`: its lease ended. `retry` is a person's wish.
 */
export const jobTransitions = {
  scheduled: { due: 'queued', cancel: 'cancelled', quarantine: 'quarantined' },
  queued: { claim: 'running', cancel: 'cancelled', quarantine: 'quarantined' },
  running: {
    succeed: 'succeeded',
    fail: 'retrying',
    'give-up': 'failed',
    'hand-back': 'queued',
    'lose-worker': 'queued',
    quarantine: 'quarantined',
    cancel: 'cancelled',
  },
  retrying: { due: 'queued', cancel: 'cancelled', retry: 'queued', quarantine: 'quarantined' },
  succeeded: {},
  failed: { retry: 'queued' },
  cancelled: { retry: 'queued' },
  quarantined: { retry: 'queued', cancel: 'cancelled' },
} as const satisfies Record<JobPhase, Partial<Record<JobEvent, JobPhase>>>;

/** The phase after the event, or null when the table has none. */
export const nextJobPhase = (phase: JobPhase, event: JobEvent): JobPhase | null => {
  const row: Partial<Record<JobEvent, JobPhase>> = jobTransitions[phase];
  return row[event] ?? null;
};

/** The phases of a finished job. Its record is kept for the retention period and then deleted. */
export const FINISHED_JOB_PHASES = ['succeeded', 'failed', 'cancelled'] as const satisfies readonly JobPhase[];
export type FinishedJobPhase = (typeof FINISHED_JOB_PHASES)[number];

/** Returns true if the job has finished. A quarantined job has not finished: see `isJobSettled`. */
export const isJobOver = (phase: JobPhase): boolean => FINISHED_JOB_PHASES.some((finished) => finished === phase);

/** Returns true if the job has finished or is quarantined, so that it will not run again unless a user retries it. */
export const isJobSettled = (phase: JobPhase): boolean => isJobOver(phase) || phase === 'quarantined';

/** What a person may ask for, by phase. */
export const jobCan = {
  cancel: ['scheduled', 'queued', 'running', 'retrying', 'quarantined'],
  retry: ['retrying', 'failed', 'cancelled', 'quarantined'],
  delete: ['succeeded', 'failed', 'cancelled', 'quarantined'],
} as const satisfies Record<string, readonly JobPhase[]>;
