/** API schemas for the task list, which contains the unfinished and recently failed jobs that Quorate runs itself. */
import { z } from 'zod';
import { JobSchema } from './jobs';

export const TaskSchema = JobSchema.pick({
  id: true,
  kind: true,
  phase: true,
  isUndoing: true,
  createdAt: true,
  endedAt: true,
  waitsFor: true,
  progress: true,
}).extend({
  subject: z
    .object({ type: z.enum(['vm', 'image', 'pool', 'policy', 'replica']), name: z.string() })
    .nullable()
    .describe('The resource that the job operates on. It may no longer exist.'),
  reason: z.string().nullable().describe('Why the job or its latest attempt failed.'),
  canCancel: z.boolean().describe('True if the job can still be canceled, and the caller may cancel it.'),
});
export type Task = z.infer<typeof TaskSchema>;

/** `GET /v1/task-summary`. */
export const TaskSummarySchema = z.object({
  active: z.array(TaskSchema).describe('Up to 50 unfinished jobs, starting with those that are running.'),
  failed: z.array(TaskSchema).describe('Up to 20 jobs that are quarantined or failed in the last 7 days.'),
  isPartial: z.boolean().describe('True if there may be further unfinished jobs.'),
});
