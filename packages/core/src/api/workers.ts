/**
 * Workers outside of Quorate: programs in any language that claim jobs of their own kinds over REST or tRPC, under the same fence as the built-in
 * ones. A worker registers under a lease; while it sends heartbeats its claims hold, on every replica alike, whichever it speaks to.
 */
import { z } from 'zod';
import { JobIdSchema, JobKindSchema, JobSchema, QueueNameSchema } from './jobs';
import { JsonSchema } from './json';
import { SearchSchema, TotalSchema } from './search';

export const WorkerIdSchema = z
  .string()
  .regex(/^[a-z0-9][a-z0-9-]{7,95}$/, 'must be the worker ID that was returned at registration');
const NameSchema = z
  .string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, 'must be 1 to 63 letters, digits, ".", "_" or "-"');

/** `POST /v1/workers`. */
export const RegisterWorkerInputSchema = z.object({
  name: NameSchema.describe(
    'Display name of the worker, such as a host or application name. The name does not need to be unique.',
  ),
  lease: z.coerce
    .number()
    .int()
    .min(5)
    .max(300)
    .default(30)
    .describe('Lease duration in seconds. If the worker sends no heartbeat for this long, its jobs are reassigned.'),
});
export const WorkerSchema = z.object({
  id: WorkerIdSchema,
  name: z.string(),
  /** `replica`: a built-in worker. */
  type: z.enum(['replica', 'external']),
  startedAt: z.string(),
  /** Null: of a built-in worker, whose replica was configured with it. */
  leaseSeconds: z.number().int().nullable(),
  running: z.number().int().nonnegative(),
  /** Of a worker from outside: what it has asked for so far. A built-in one runs every kind of Quorate's own. */
  kinds: z.array(z.string()).default([]),
  /** Of a built-in worker: the commands that `command.run` may run there; null: not known. */
  commands: z.array(z.string()).nullable().default(null),
});
export type Worker = z.infer<typeof WorkerSchema>;
/** `GET /v1/workers`: by id. */
export const ListWorkersInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(100),
  cursor: WorkerIdSchema.optional().describe('The `nextCursor` value from the previous page.'),
  search: SearchSchema,
});
export const ListWorkersOutputSchema = z.object({
  workers: z.array(WorkerSchema),
  nextCursor: z.string().nullable(),
  total: TotalSchema,
});
export const WorkerInputSchema = z.object({ id: WorkerIdSchema });

/**
 * `POST /v1/workers/{id}/claim`: waits up to `wait` seconds for jobs of these kinds, and answers with none when there are none. Renews the lease. Kinds
 * that Quorate itself runs cannot be claimed. A worker waits in one call at a time: a second one ends the first. An answer can be lost on its way; who
 * says what it holds is given the rest again.
 */
export const ClaimJobsInputSchema = z.object({
  id: WorkerIdSchema,
  kinds: z.array(JobKindSchema).min(1).max(32),
  queues: z.array(QueueNameSchema).min(1).max(32).optional().describe('Claim jobs only from these queues.'),
  max: z.number().int().min(1).max(100).default(1),
  wait: z.number().int().min(0).max(60).default(20).describe('How long to wait for a job, in seconds (long polling).'),
  holding: z
    .array(JobIdSchema)
    .max(1_000)
    .optional()
    .describe(
      'IDs of the jobs that the worker is currently running. If the worker has claimed a job that is not listed (for example, because a response was lost), that job is returned again with the same fencing token. If a replica has started in the meantime, the job is claimed again with a higher token.',
    ),
});
export type ClaimJobsInput = z.output<typeof ClaimJobsInputSchema>;
export const ClaimedJobSchema = z.object({
  job: JobSchema,
  attempt: z.number().int().positive(),
  /** Grows with every attempt of a job: whoever keeps the highest one it has seen can refuse the effects of a lost worker. */
  fence: z.string(),
  /** Milliseconds that the attempt may take; null: no limit. */
  timeoutMs: z.number().int().nullable(),
});
export type ClaimedJob = z.infer<typeof ClaimedJobSchema>;
export const ClaimJobsOutputSchema = z.object({ jobs: z.array(ClaimedJobSchema) });

/**
 * `POST /v1/workers/{id}/heartbeat`: renews the lease, and says which of the worker's jobs somebody wishes to cancel. The worker fails or hands back
 * such a job; one that it keeps for longer than its lease is taken away.
 */
export const HeartbeatOutputSchema = z.object({ leaseSeconds: z.number().int(), cancelled: z.array(JobIdSchema) });

const Attempt = { id: WorkerIdSchema, jobId: JobIdSchema, fence: z.string().regex(/^\d{1,20}$/) };
/** `POST /v1/workers/{id}/jobs/{jobId}/progress`: each part replaces the one before; lines are added. */
export const ReportProgressInputSchema = z.object({
  ...Attempt,
  percent: z.number().min(0).max(100).nullable().optional(),
  message: z.string().max(256).optional(),
  lines: z
    .array(z.object({ stream: z.enum(['out', 'err']).default('out'), text: z.string().max(4_096) }))
    .max(200)
    .default([]),
});
export type ReportProgressInput = z.output<typeof ReportProgressInputSchema>;
/** `POST /v1/workers/{id}/jobs/{jobId}/complete`. Repeating one of these three with the same fence answers the same. */
export const CompleteJobInputSchema = z.object({ ...Attempt, result: JsonSchema.default(null) });
/** `POST /v1/workers/{id}/jobs/{jobId}/fail`. */
export const FailJobInputSchema = z.object({
  ...Attempt,
  error: z.object({
    code: z.string().min(1).max(64).default('FAILED'),
    message: z.string().max(2_000),
    hint: z.string().max(1_000).optional().describe('How to fix the error.'),
  }),
  isFinal: z.boolean().default(false).describe('Mark the failure as permanent, so that the job is not retried.'),
});
/** `POST /v1/workers/{id}/jobs/{jobId}/release`: no attempt is counted. */
export const HandBackJobInputSchema = z.object(Attempt);
/** `DELETE /v1/workers/{id}`: ends the registration; what it had runs elsewhere at once. */

export type AttemptInput = z.output<typeof HandBackJobInputSchema>;
