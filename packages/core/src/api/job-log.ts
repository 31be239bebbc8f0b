/**
 * API schemas for the log that a job writes while it runs. The log has a size limit, and the oldest lines are dropped
 * first.
 */
import * as z from 'zod';
import { JobIdSchema } from '../jobs/job-id-schema';

/** The maximum size of the log text that is kept for one job. */
export const JOB_LOG_MAX_BYTES = 256 * 1024;
/** The maximum size of one line. Longer lines are truncated. */
export const JOB_LOG_LINE_MAX_BYTES = 4 * 1024;

export const JobLogLineSchema = z.object({
  /** The line number, counted from 1 across all attempts of the job. */
  seq: z.number().int().positive(),
  at: z.string(),
  attempt: z.number().int().positive(),
  /** `note` marks a line that Quorate itself wrote. */
  stream: z.enum(['out', 'err', 'note']),
  text: z.string(),
});
export type JobLogLine = z.infer<typeof JobLogLineSchema>;

/** `GET /v1/jobs/{id}/log`: returns the lines after line number `after`, oldest first. */
export const ReadJobLogInputSchema = z.object({
  id: JobIdSchema,
  after: z.coerce.number().int().nonnegative().default(0).describe('Return only lines after this line number.'),
  limit: z.coerce.number().int().min(1).max(1_000).default(500),
});
export const JobLogSchema = z.object({
  lines: z.array(JobLogLineSchema),
  /** The number of lines that were dropped because of the size limit. */
  dropped: z.number().int().nonnegative(),
  /** The `after` value for the next page, or null if there are currently no more lines. */
  nextAfter: z.number().int().nullable(),
  /** True if the job has finished, so that no more lines will follow. */
  isFinished: z.boolean(),
});
export type JobLog = z.infer<typeof JobLogSchema>;

/**
 * `GET /v1/jobs/{id}/log/watch`: streams the log until the job finishes. `lastEventId` is the number of the last line
 * that the client received.
 */
export const WatchJobLogInputSchema = z.object({
  id: JobIdSchema,
  lastEventId: z
    .string()
    .regex(/^\d{1,15}$/)
    .optional(),
});
export const JobLogMessageSchema = z.object({
  lines: z.array(JobLogLineSchema),
  dropped: z.number().int().nonnegative(),
  isFinished: z.boolean(),
});
export type JobLogMessage = z.infer<typeof JobLogMessageSchema>;
