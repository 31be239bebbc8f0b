/** The interface through which the job queue reports metrics. */
import type { FinishedJobRecord, JobRecord } from '@quorate/core/jobs/job-record';

export type JobMetricsSink = {
  readonly enqueued: (jobs: number) => void;
  /** Reports how long a job waited between becoming ready and starting. */
  readonly recordPickup: (waitedMs: number) => void;
  /** Reports that an attempt on this replica finished a job, with the attempt's duration. */
  readonly finished: (phase: FinishedJobRecord['phase'], tookMs: number) => void;
  readonly running: (jobs: number) => void;
};

export const NOOP_METRICS: JobMetricsSink = {
  enqueued: () => undefined,
  recordPickup: () => undefined,
  finished: () => undefined,
  running: () => undefined,
};

/**
 * Returns the time at which a job became ready to run, in Unix milliseconds. Returns null if that time is unknown,
 * because the job was released or manually retried.
 */
export const readySinceMs = ({ createdAtMs, readyAtMs, attempts, history }: JobRecord): number | null => {
  if (attempts === 0 && history !== undefined && history.length > 0) return null;
  return Math.max(createdAtMs, readyAtMs ?? 0, history?.at(-1)?.endedAtMs ?? 0);
};
