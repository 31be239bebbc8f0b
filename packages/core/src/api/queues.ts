/** Changing queues. What a queue is, and its counts: `QueueSchema` in jobs.ts. */
import { z } from 'zod';
import { DurationSchema } from '../config/duration';
import { QueueNameSchema, QueueSchema } from './jobs';

const LimitSchema = z.number().int().min(1).max(100_000).nullable();

/** `PATCH /v1/queues/{name}`: what is absent stays. Makes the queue when it is new. */
export const ChangeQueueInputSchema = z.object({
  name: QueueNameSchema,
  cluster: LimitSchema.optional().describe(
    'Maximum number of jobs from this queue that run concurrently in the cluster. Use null for no limit.',
  ),
  replica: LimitSchema.optional().describe(
    'Maximum number of jobs from this queue that run concurrently on each replica. Use null for no limit.',
  ),
});
export type ChangeQueueInput = z.output<typeof ChangeQueueInputSchema>;
/** `POST /v1/queues/{name}/pause|resume`. A paused queue takes jobs in and begins none. */
export const QueueInputSchema = z.object({ name: QueueNameSchema });

/** Longest wait of one call, milliseconds. */
export const DRAIN_WAIT_MAX_MS = 60_000;
/** `POST /v1/queues/{name}/drain`: pauses, and answers when nothing of it runs any more, or after `wait`. */
export const DrainQueueInputSchema = QueueInputSchema.extend({
  wait: DurationSchema.prefault('30s').describe('How long to wait for running jobs to finish, at most 60s.'),
});
export type DrainQueueInput = z.output<typeof DrainQueueInputSchema>;
export const DrainQueueOutputSchema = z.object({
  queue: QueueSchema,
  /** False: jobs of it still run; repeat the call to go on waiting. */
  isDrained: z.boolean(),
  /** Jobs of it that run. */
  running: z.number().int().nonnegative(),
});
export type DrainQueueOutput = z.infer<typeof DrainQueueOutputSchema>;
