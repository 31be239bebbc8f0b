/** API schemas for changing, pausing and draining queues. `QueueSchema` in `jobs.ts` describes the queue itself. */
import * as z from 'zod';
import { DurationSchema } from '../text/duration';
import { JobDurationSchema } from '../text/job-duration';
import { QueueNameSchema, QueueSchema } from './jobs';

const LimitSchema = z.number().int().min(1).max(100_000).nullable();

const RetentionRuleInputSchema = z.strictObject({
  age: JobDurationSchema.refine((ms) => ms > 0, 'must be longer than 0')
    .optional()
    .describe('How long a job is kept after it has finished.'),
  count: z.number().int().min(0).nullable().optional().describe('How many jobs are kept. Use null for no limit.'),
});

/** `PATCH /v1/queues/{name}`: omitted fields keep their values. The queue is created if it does not exist. */
export const ChangeQueueInputSchema = z.object({
  name: QueueNameSchema,
  cluster: LimitSchema.optional().describe(
    'Maximum number of jobs from this queue that run concurrently in the cluster. Use null for no limit.',
  ),
  replica: LimitSchema.optional().describe(
    'Maximum number of jobs from this queue that run concurrently on each replica. Use null for no limit.',
  ),
  retention: z
    .strictObject({ succeeded: RetentionRuleInputSchema.optional(), failed: RetentionRuleInputSchema.optional() })
    .optional()
    .describe('The retention of successful jobs (default: 7d), and of failed and canceled jobs (default: 30d).'),
});
export type ChangeQueueInput = z.output<typeof ChangeQueueInputSchema>;
/** `POST /v1/queues/{name}/pause` and `…/resume`. A paused queue accepts jobs but does not start them. */
export const QueueInputSchema = z.object({ name: QueueNameSchema });

/** The maximum time that one drain request waits. */
export const DRAIN_WAIT_MAX_MS = 60_000;
/**
 * `POST /v1/queues/{name}/drain`: pauses the queue, and responds when none of its jobs is running or `wait` has
 * elapsed.
 */
export const DrainQueueInputSchema = QueueInputSchema.extend({
  wait: DurationSchema.prefault('30s').describe('How long to wait for running jobs to finish, at most 60s.'),
});
export type DrainQueueInput = z.output<typeof DrainQueueInputSchema>;
export const DrainQueueOutputSchema = z.object({
  queue: QueueSchema,
  /** False if jobs are still running. The client can repeat the request to keep waiting. */
  isDrained: z.boolean(),
  /** The number of the queue's jobs that are still running. */
  running: z.number().int().nonnegative(),
});
export type DrainQueueOutput = z.infer<typeof DrainQueueOutputSchema>;
