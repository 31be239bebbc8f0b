/** What a job says while it runs: lines, kept within bounds, the newest for longest. */
import { z } from 'zod';
import { JobIdSchema } from './jobs';

/** Kept of one job, in bytes of text; what is older goes first. */
export const JOB_LOG_MAX_BYTES = 256 * 1024;
/** One line; the rest of a longer one is cut off. */
export const JOB_LOG_LINE_MAX_BYTES = 4 * 1024;

export const JobLogLineSchema = z.object({
  /** Counts up from 1 over all attempts of the job. */
  seq: z.number().int().positive(),
  at: z.string(),
  attempt: z.number().int().positive(),
  /** `note`: Quorate itself says it. */
  stream: z.enum(['out', 'err', 'note']),
  text: z.string(),
});
export type JobLogLine = z.infer<typeof JobLogLineSchema>;

/** `GET /v1/jobs/{id}/log`: oldest first, behind line `after`. */
export const ReadJobLogInputSchema = z.object({
  id: JobIdSchema,
  after: z.coerce.number().int().nonnegative().default(0).describe('Return only lines after this line number.'),
  limit: z.coerce.number().int().min(1).max(1_000).default(500),
});
export const JobLogSchema = z.object({
  lines: z.array(JobLogLineSchema),
  /** Lines that are not kept any more. */
  dropped: z.number().int().nonnegative(),
  /** `after` of the next page; null: this was everything up to now. */
  nextAfter: z.number().int().nullable(),
  /** No line will follow: the job is over. */
  isOver: z.boolean(),
});
export type JobLog = z.infer<typeof JobLogSchema>;

/** `GET /v1/jobs/{id}/log/watch`: resumes behind `lastEventId`, the number of the last line that was seen; ends when the job is over. */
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
  isOver: z.boolean(),
});
export type JobLogMessage = z.infer<typeof JobLogMessageSchema>;
