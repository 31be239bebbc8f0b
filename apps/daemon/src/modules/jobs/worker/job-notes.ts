/** What this room tells of its work to whoever measures it. */
import type { JobRecord, OverRecord } from '@quorate/core/jobs/job-record';

export type JobNotes = {
  readonly enqueued: (jobs: number) => void;
  /** A job began this long after it might have. */
  readonly pickedUp: (waitedMs: number) => void;
  /** A job is over, by an attempt that ended here, and took this long. */
  readonly finished: (phase: OverRecord['phase'], tookMs: number) => void;
  readonly running: (jobs: number) => void;
};

export const NO_NOTES: JobNotes = {
  enqueued: () => undefined,
  pickedUp: () => undefined,
  finished: () => undefined,
  running: () => undefined,
};

/** When a job might have begun; null where that is not known: after it was handed back, or queued again by a person. */
export const readySinceMs = ({ createdAtMs, readyAtMs, attempts, history }: JobRecord): number | null => {
  if (attempts === 0 && history !== undefined && history.length > 0) return null;
  return Math.max(createdAtMs, readyAtMs ?? 0, history?.at(-1)?.endedAtMs ?? 0);
};
