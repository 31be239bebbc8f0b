/**
 * API schemas for external workers: programs in any language that claim jobs of their own kinds over REST or tRPC, with
 * the same fencing as built-in workers. A worker registers with a lease. Its claims stay valid on all replicas as long
 * as it sends heartbeats to any of them.
 */
import * as z from 'zod';
import { JobIdSchema } from '../jobs/job-id-schema';
import { createNameSchema } from '../jobs/job-names';
import { JsonSchema } from '../text/json-value';
import { ItemErrorSchema, JobKindSchema, JobSchema, QueueNameSchema } from './jobs';
import { SearchSchema, TotalSchema } from './search';

export const WorkerIdSchema = z
  .string()
  .regex(/^[a-z0-9][a-z0-9-]{7,95}$/, 'must be the worker ID that was returned at registration');

/** `POST /v1/workers`: registers an external worker. */
export const RegisterWorkerInputSchema = z.object({
  name: createNameSchema('a worker name').describe(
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
  /** `replica` means a replica's built-in worker. */
  type: z.enum(['replica', 'external']),
  startedAt: z.string(),
  /** Null for a built-in worker, whose lease is set in its replica's configuration. */
  leaseSeconds: z.number().int().nullable(),
  running: z.number().int().nonnegative(),
  /** The job kinds that an external worker has requested so far. A built-in worker runs all built-in kinds. */
  kinds: z.array(z.string()).default([]),
  /** The commands that `command.run` jobs may run on a built-in worker, or null if they are unknown. */
  commands: z.array(z.string()).nullable().default(null),
});
export type Worker = z.infer<typeof WorkerSchema>;
/** `GET /v1/workers`: lists workers, sorted by ID. */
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
 * `POST /v1/workers/{id}/claim`: waits up to `wait` seconds for jobs of the given kinds, and renews the lease. The
 * response is empty if no job is available. Built-in kinds cannot be claimed.
 *
 * A worker can wait in only one request at a time, so a second request ends the first. A worker that sends `holding`
 * receives the jobs from a lost response again.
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
  /**
   * The fencing token, which increases with each attempt of a job. A system that stores the highest token it has seen
   * can reject requests from a lost worker.
   */
  fence: z.string(),
  /** The timeout of the attempt, or null if there is no limit. */
  timeoutMs: z.number().int().nullable(),
});
export type ClaimedJob = z.infer<typeof ClaimedJobSchema>;
export const ClaimJobsOutputSchema = z.object({ jobs: z.array(ClaimedJobSchema) });

/**
 * `POST /v1/workers/{id}/heartbeat`: renews the lease, and lists the worker's jobs for which a cancellation was
 * requested. The worker must fail or release such a job. If it keeps the job for longer than its lease duration, the
 * job is taken from it.
 */
export const HeartbeatOutputSchema = z.object({ leaseSeconds: z.number().int(), cancelled: z.array(JobIdSchema) });

const attemptFields = { id: WorkerIdSchema, jobId: JobIdSchema, fence: z.string().regex(/^\d{1,20}$/) };
/**
 * `POST /v1/workers/{id}/jobs/{jobId}/progress`: `percent` and `message` replace their previous values, and `lines` are
 * appended to the log.
 */
export const ReportProgressInputSchema = z.object({
  ...attemptFields,
  percent: z.number().min(0).max(100).nullable().optional(),
  message: z.string().max(256).optional(),
  lines: z
    .array(z.object({ stream: z.enum(['out', 'err']).default('out'), text: z.string().max(4_096) }))
    .max(200)
    .default([]),
});
export type ReportProgressInput = z.output<typeof ReportProgressInputSchema>;
/**
 * `POST /v1/workers/{id}/jobs/{jobId}/complete`. Retrying a complete, fail or release request with the same fencing
 * token returns the same response.
 */
export const CompleteJobInputSchema = z.object({ ...attemptFields, result: JsonSchema.default(null) });
/** `POST /v1/workers/{id}/jobs/{jobId}/fail`: reports that the attempt failed. */
export const FailJobInputSchema = z.object({
  ...attemptFields,
  error: z.object({
    code: z.string().min(1).max(64).default('FAILED'),
    message: z.string().describe('What failed. The first 2,000 bytes are stored.'),
    hint: z.string().optional().describe('How to fix the error. The first 1,000 bytes are stored.'),
    causes: z
      .array(z.string())
      .optional()
      .describe('The underlying errors, outermost first. The first 300 bytes of the first eight are stored.'),
    stack: z.string().optional().describe('The stack trace. The first 4,000 bytes are stored.'),
  }),
  isFinal: z.boolean().default(false).describe('Mark the failure as permanent, so that the job is not retried.'),
});
/** `POST /v1/workers/{id}/jobs/{jobId}/release`: returns the job to its queue without counting the attempt. */
export const ReleaseJobInputSchema = z.object(attemptFields);

/** Identifies one attempt of a job by its worker ID, job ID and fencing token. */
export type AttemptInput = z.output<typeof ReleaseJobInputSchema>;

/** The limits of one sync request: reports, jobs in the response, and job IDs in `holding`. */
export const SYNC_LIMITS = { reports: 1_000, jobs: 500, holding: 10_000 } as const;

/** What a worker reports about one job. Progress and log lines are stored before the outcome. */
export const JobReportSchema = z
  .strictObject({
    ...ReportProgressInputSchema.omit({ id: true }).shape,
    outcome: z
      .enum(['succeeded', 'failed', 'released'])
      .optional()
      .describe('Ends the attempt. A released job returns to its queue, and the attempt is not counted.'),
    result: JsonSchema.optional().describe('The result of a job that succeeded, at most 64 KiB of JSON.'),
    error: FailJobInputSchema.shape.error.optional().describe('Why the attempt failed.'),
    isFinal: FailJobInputSchema.shape.isFinal,
  })
  .refine(({ outcome, error }) => (outcome === 'failed') === (error !== undefined), {
    path: ['error'],
    message: 'must be present if the outcome is "failed", and absent otherwise',
  });
export type JobReport = z.output<typeof JobReportSchema>;

/**
 * `POST /v1/workers/{id}/sync`: renews the lease, stores the reports, and claims jobs. Resending a request is
 * safe, except that its log lines can be stored twice.
 */
export const SyncWorkerInputSchema = z.object({
  id: WorkerIdSchema,
  turn: z
    .string()
    .max(64)
    .optional()
    .describe(
      'The `turn` of the latest response to a claim. With it, the unused part of `claim.max` stands as credit for one second after the response. New jobs are claimed with that credit, and the next response returns them even if they exceed its own `claim.max`.',
    ),
  reports: z
    .array(JobReportSchema)
    .max(SYNC_LIMITS.reports)
    .refine((reports) => new Set(reports.map(({ jobId }) => jobId)).size === reports.length, {
      message: 'must have at most one report for each job',
    })
    .default([])
    .describe('Outcomes, progress and log lines of jobs that the worker holds.'),
  claim: z
    .strictObject({
      ...ClaimJobsInputSchema.pick({ kinds: true, queues: true }).shape,
      max: z.number().int().min(1).max(SYNC_LIMITS.jobs).default(1),
      wait: ClaimJobsInputSchema.shape.wait.describe(
        'How long to wait for a job, in seconds. A request with reports waits at most 250 ms, so that they are acknowledged promptly.',
      ),
      holding: z
        .array(JobIdSchema)
        .max(SYNC_LIMITS.holding)
        .describe(
          'IDs of all jobs that the worker still holds after these reports. A claimed job that is not listed is returned again, which recovers the jobs of a lost response.',
        ),
    })
    .optional()
    .describe('Claims more jobs. Send only one request with `claim` at a time, because a second one ends the first.'),
});
export type SyncWorkerInput = z.output<typeof SyncWorkerInputSchema>;

/** A claimed job with only the fields that a handler needs. */
export const AssignedJobSchema = z.object({
  id: JobIdSchema,
  kind: z.string(),
  queue: z.string(),
  /** The payload, including its secrets. */
  payload: JobSchema.shape.payload,
  ...ClaimedJobSchema.omit({ job: true }).shape,
});
export type AssignedJob = z.infer<typeof AssignedJobSchema>;
export const SyncWorkerOutputSchema = z.object({
  jobs: z.array(AssignedJobSchema),
  /** Present if the request has claimed. The worker may send the value with its next requests. */
  turn: z.string().optional(),
  /** The reports that were not accepted. The worker no longer holds these jobs. All other reports are stored. */
  rejected: z.array(z.object({ jobId: JobIdSchema, error: ItemErrorSchema })),
  /** `leaseSeconds` is the time from the start of the request for which the lease is certain to last. */
  ...HeartbeatOutputSchema.shape,
});
export type SyncWorkerOutput = z.infer<typeof SyncWorkerOutputSchema>;
