/** API schemas for jobs and queues, shared by the daemon, the CLI and the dashboard. */

import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { JobErrorSchema } from '../jobs/job-error-schema';
import { JobIdSchema } from '../jobs/job-id-schema';
import { createNameSchema, RESERVED_KINDS, RESERVED_QUEUES } from '../jobs/job-names';
import { JobPhaseSchema } from '../jobs/phase';
import { RetryPolicySchema } from '../jobs/retry';
import { StepsSchema } from '../steps/step-schema';
import { DelaySchema, JobDurationSchema } from '../text/job-duration';
import { JsonSchema } from '../text/json-value';
import { ConsistencySchema, MaxAgeSchema } from './consistency';
import { SearchSchema } from './search';

/** The maximum size of a payload, as JSON text. */
export const JOB_PAYLOAD_MAX_BYTES = 256 * 1024;
export const JOB_RESULT_MAX_BYTES = 64 * 1024;
/** The maximum request body size for one job, including the fields around the payload. */
export const JOB_BODY_MAX_BYTES = JOB_PAYLOAD_MAX_BYTES + 64 * 1024;
export const JOB_BULK_BODY_MAX_BYTES = 2 * 1024 * 1024;
/** The maximum number of jobs in one bulk request. */
export const JOB_BULK_MAX = 1_000;
/** The maximum number of jobs that one job can depend on. */
export const JOB_AFTER_MAX = 64;
/** The range of job priorities. Jobs with a lower number are claimed first. */
export const JOB_PRIORITY = { first: 0, default: 5, last: 9 } as const;

export const QueueNameSchema = createNameSchema('a queue name', RESERVED_QUEUES);
export const JobKindSchema = createNameSchema('a job kind', RESERVED_KINDS);

/** `POST /v1/jobs`: a request to enqueue a job. */
export const EnqueueJobSchema = z.object({
  kind: JobKindSchema.describe('Job kind, for example "http.request".'),
  payload: z.record(z.string(), JsonSchema).default({}).describe('Input for the job, at most 256 KiB of JSON.'),
  secrets: z
    .array(z.string().min(1).max(128))
    .max(32)
    .optional()
    .describe(
      'Names of payload fields that contain secrets. They are stored encrypted and revealed only to the worker that runs the job. URLs, headers and passwords are always treated as secrets.',
    ),
  queue: QueueNameSchema.default('default'),
  priority: z
    .number()
    .int()
    .min(0)
    .max(9)
    .default(JOB_PRIORITY.default)
    .describe('Priority from 0 (highest) to 9 (lowest).'),
  delay: DelaySchema.optional().describe('How long to wait before the job can start. A negative delay counts as 0.'),
  runAt: z.iso
    .datetime({ offset: true })
    .optional()
    .describe('Earliest start time of the job, which can be in the past. Use either `runAt` or `delay`.'),
  after: z
    .array(JobIdSchema)
    .max(JOB_AFTER_MAX)
    .default([])
    .describe('IDs of jobs that must succeed before this job starts. If one of them fails, this job is canceled.'),
  uniqueKey: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .describe(
      'Deduplication key. If an unfinished job of the same kind has this key, that job is returned and no new job is created.',
    ),
  retry: RetryPolicySchema.optional().describe('Retry policy. Overrides the default policy of the job kind.'),
  timeout: JobDurationSchema.optional().describe(
    'Timeout for each attempt. For external workers, the default is 15 minutes and "0s" means no timeout.',
  ),
  replica: MemberNameSchema.optional().describe(
    'Run the job only on this replica. The job waits while the replica is unavailable.',
  ),
});
export type EnqueueJob = z.output<typeof EnqueueJobSchema>;
export const EnqueueJobsInputSchema = z.object({ jobs: z.array(EnqueueJobSchema).min(1).max(JOB_BULK_MAX) });

export const JobAttemptSchema = z.object({
  number: z.number().int().positive(),
  replica: z.string(),
  worker: z.string(),
  startedAt: z.string(),
  endedAt: z.string().nullable(),
  outcome: z.enum(['running', 'succeeded', 'failed', 'cancelled', 'released', 'worker-lost']),
  error: JobErrorSchema.nullable(),
});

export const JobSchema = z.object({
  id: JobIdSchema,
  kind: z.string(),
  queue: z.string(),
  project: z
    .string()
    .nullable()
    .default(null)
    .describe("The project that the job's resource was in when the job was created. Null for a job of the cluster."),
  phase: JobPhaseSchema,
  isCancelable: z
    .boolean()
    .describe('False once the job has passed its commit point, is being undone, or has finished.'),
  isUndoing: z
    .boolean()
    .optional()
    .describe('True while the changes of a job that was canceled or has failed are being undone.'),
  priority: z.number().int(),
  /** The payload with each secret replaced by "…". Only the worker that claims the job receives the secrets. */
  payload: z.record(z.string(), JsonSchema),
  /** The number of attempts started so far. */
  attempts: z.number().int().nonnegative(),
  maxAttempts: z.number().int().positive(),
  createdAt: z.string(),
  createdBy: z.string(),
  /** The earliest time of the next attempt. Null if the job is ready, running or finished. */
  runAt: z.string().nullable(),
  startedAt: z.string().nullable(),
  endedAt: z.string().nullable(),
  uniqueKey: z.string().nullable(),
  after: z.array(JobIdSchema),
  /** The replica to which the job is pinned, or null if it can run anywhere. */
  replica: z.string().nullable(),
  /** A description of the replica or worker that a ready job is waiting for, or null if any worker can run the job. */
  waitsFor: z.string().nullable().default(null),
  waitSteps: StepsSchema.describe('The next steps that `waitsFor` quotes as commands.'),
  /** True if the job is ready but cannot run, because no worker handles its kind or its replica is not a member. */
  isStranded: z.boolean().optional(),
  /** Percentage and status message. Null if the handler reports no progress. */
  progress: z.object({ percent: z.number().min(0).max(100).nullable(), message: z.string() }).nullable(),
  result: JsonSchema.nullable(),
  error: JobErrorSchema.nullable(),
  /** The last ten attempts, oldest first. */
  history: z.array(JobAttemptSchema),
});
export type Job = z.infer<typeof JobSchema>;

/** The 202 response: the job was written to a majority of the voters and will run. */
export const EnqueuedSchema = z.object({
  job: JobSchema,
  /** False if the unique key or the idempotency key matched an existing job, which is returned instead. */
  isNew: z.boolean(),
  links: z.object({ self: z.string() }),
});

/** `GET /v1/jobs`: lists jobs, newest first within each phase. */
export const ListJobsInputSchema = z.object({
  phase: JobPhaseSchema.optional().describe('Filter by job phase.'),
  queue: QueueNameSchema.optional(),
  kind: JobKindSchema.optional(),
  search: SearchSchema,
  stranded: z.boolean().optional().describe('Return only jobs that are ready to run but have no eligible worker.'),
  limit: z.number().int().min(1).max(200).default(50),
  cursor: z
    .string()
    .max(256)
    .optional()
    .describe(
      'The `nextCursor` value from the previous page. All pages reflect the state at the time of the first request.',
    ),
  consistency: ConsistencySchema,
});
export const ListJobsOutputSchema = z.object({
  jobs: z.array(JobSchema),
  nextCursor: z.string().nullable(),
  maxAgeMs: MaxAgeSchema,
});

/** Finished jobs are evicted when they are older than `ageMs` or beyond the latest `count`. Null means no limit. */
const RetentionRuleSchema = z.object({ ageMs: z.number(), count: z.number().int().nullable() });

/** The finished jobs that are kept, and their estimated size with results and logs. */
const JobHistorySchema = z.object({
  jobs: z.number().int().nonnegative(),
  bytes: z.number().nonnegative(),
  /** When the oldest of these jobs finished, or null if there is none. */
  oldestAt: z.iso.datetime().nullable(),
});

/** A queue with its number of jobs in each phase. The numbers come from counters, never from a scan. */
export const QueueSchema = z.object({
  name: z.string(),
  isPaused: z.boolean(),
  /** The maximum number of concurrent jobs in the cluster and on each replica. Null means no limit. */
  concurrency: z.object({ cluster: z.number().int().nullable(), replica: z.number().int().nullable() }),
  counts: z.record(JobPhaseSchema, z.number().int().nonnegative()),
  /** `failed` also applies to canceled jobs. Jobs are evicted earlier if the history exceeds its budget. */
  retention: z.object({ succeeded: RetentionRuleSchema, failed: RetentionRuleSchema }),
  /** The estimated size of the unfinished and quarantined jobs. */
  backlogBytes: z.number().nonnegative(),
  history: JobHistorySchema,
  /** The kinds of the ready jobs in this queue that no worker handles. */
  idleKinds: z.array(z.string()).default([]),
});
export type Queue = z.infer<typeof QueueSchema>;
export const ListQueuesOutputSchema = z.object({ queues: z.array(QueueSchema) });

/** `POST /v1/jobs/bulk`: the enqueued jobs, in the order of the request. */
export const EnqueuedJobsSchema = z.object({ jobs: z.array(EnqueuedSchema) });

/** One job of `POST /v1/jobs/batch`. */
export const BatchJobSchema = z.strictObject({
  ...EnqueueJobSchema.shape,
  idempotencyKey: z
    .string()
    .regex(/^[!-~]{1,128}$/, 'must be 1 to 128 printable ASCII characters without spaces')
    .optional(),
});
/**
 * `POST /v1/jobs/batch`: enqueues independent jobs. The handler validates each job with `BatchJobSchema`, so that an
 * invalid job does not fail the request.
 */
export const EnqueueBatchInputSchema = z.object({
  jobs: z
    .array(JsonSchema)
    .min(1)
    .max(JOB_BULK_MAX)
    .describe(
      'The jobs, each with the fields of `POST /v1/jobs`. A job can also have its own `idempotencyKey`. The `Idempotency-Key` header of the request covers all other jobs.',
    ),
  includeJobs: z.boolean().default(false).describe('Return each job that still exists in full, and not only its ID.'),
});
/** Why one item of a batch request was rejected. The fields have the same meaning as in an error response. */
export const ItemErrorSchema = z.object({
  code: z.string(),
  message: z.string(),
  hint: z.string(),
  data: z.record(z.string(), z.unknown()),
});
export type ItemError = z.infer<typeof ItemErrorSchema>;
/** One result per job, in the order of the request. */
export const EnqueueBatchOutputSchema = z.object({
  results: z.array(
    z.union([
      z.object({ id: JobIdSchema, isNew: z.boolean(), job: JobSchema.optional() }),
      z.object({ error: ItemErrorSchema }),
    ]),
  ),
});
export type EnqueueBatchOutput = z.infer<typeof EnqueueBatchOutputSchema>;

/** `POST /v1/jobs/wait`: waits until at least one of the jobs has finished or is quarantined. */
export const WaitForJobsInputSchema = z.object({
  ids: z.array(JobIdSchema).min(1).max(JOB_BULK_MAX).describe('IDs of the jobs to wait for.'),
  wait: z.number().min(0).max(60).default(20).describe('How long to wait, in seconds (long polling).'),
});
export type WaitForJobsInput = z.output<typeof WaitForJobsInputSchema>;
export const WaitForJobsOutputSchema = z.object({
  jobs: z
    .array(JobSchema.pick({ id: true, kind: true, phase: true, result: true, error: true }))
    .describe('Jobs that have finished or are quarantined. Send the IDs that are in neither list again.'),
  rejected: z
    .array(z.object({ id: JobIdSchema, error: ItemErrorSchema }))
    .describe('Jobs that do not exist, or that the caller may not read.'),
});
export type WaitForJobsOutput = z.infer<typeof WaitForJobsOutputSchema>;

export const JobInputSchema = z.object({ id: JobIdSchema });
/** `GET /v1/jobs/{id}/watch`: the first event is always the job's current state. Missed events are not replayed. */
export const WatchJobInputSchema = z.object({ id: JobIdSchema, lastEventId: z.string().max(64).optional() });
