/**
 * The job state machine. The job store, the API, the CLI and the dashboard all use this table to decide which
 * transitions are allowed.
 */
import * as z from 'zod';

/**
 * The phases of a job:
 * - `scheduled`: waiting for its start time or for its dependencies
 * - `queued`: ready to be claimed
 * - `running`: claimed by a worker, which counts as an attempt
 * - `retrying`: failed, and waiting for its next attempt
 * - `succeeded`, `failed`, `cancelled`: finished
 * - `quarantined`: held until a user decides, because it repeatedly killed its worker or cannot be decoded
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

/** The events that change a job's phase. */
export const JOB_EVENTS = [
  'due',
  'claim',
  'succeed',
  'fail',
  'give-up',
  'release',
  'lose-worker',
  'quarantine',
  'cancel',
  'retry',
] as const;
export type JobEvent = (typeof JOB_EVENTS)[number];

/**
 * The next phase for each phase and event. An event that is not listed is rejected.
 * - `fail`: the attempt failed, and another will follow
 * - `give-up`: the attempt failed, and no other will follow
 * - `release`: the worker released the job, so the attempt is not counted
 * - `lose-worker`: the worker's lease expired
 * - `retry`: a user requested a retry
 */
export const jobTransitions = {
  scheduled: { due: 'queued', cancel: 'cancelled', quarantine: 'quarantined' },
  queued: { claim: 'running', cancel: 'cancelled', quarantine: 'quarantined' },
  running: {
    succeed: 'succeeded',
    fail: 'retrying',
    'give-up': 'failed',
    release: 'queued',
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

/** Returns the phase after the event, or null if the event is not allowed in this phase. */
export const nextJobPhase = (phase: JobPhase, event: JobEvent): JobPhase | null => {
  const row: Partial<Record<JobEvent, JobPhase>> = jobTransitions[phase];
  return row[event] ?? null;
};

/** The phases of a finished job. Its record is kept in the history until it is evicted. */
export const FINISHED_JOB_PHASES = ['succeeded', 'failed', 'cancelled'] as const satisfies readonly JobPhase[];
export type FinishedJobPhase = (typeof FINISHED_JOB_PHASES)[number];

/** Returns true if the job has finished. A quarantined job has not finished: see `isJobSettled`. */
export const isJobFinished = (phase: JobPhase): boolean => FINISHED_JOB_PHASES.some((finished) => finished === phase);

/** Returns true if the job has finished or is quarantined, so that it will not run again unless a user retries it. */
export const isJobSettled = (phase: JobPhase): boolean => isJobFinished(phase) || phase === 'quarantined';

/** The phases in which a user can cancel, retry or delete a job. */
export const PHASES_BY_JOB_ACTION = {
  cancel: ['scheduled', 'queued', 'running', 'retrying', 'quarantined'],
  retry: ['retrying', 'failed', 'cancelled', 'quarantined'],
  delete: ['succeeded', 'failed', 'cancelled', 'quarantined'],
} as const satisfies Record<string, readonly JobPhase[]>;
