/**
 * The schemas of the records that the job queue stores in etcd: jobs, claims, workers and queues.
 *
 * Jobs that are enqueued together share one record, called a page, in which each job has a numbered slot. Other jobs
 * have a `JobRecord` of their own. The record of a finished job additionally holds its outcome.
 */

import * as z from 'zod';
import { StepsSchema } from '../steps/step-schema';
import { JsonSchema } from '../text/json-value';
import { copyUnknownFields } from '../versions/unknown-fields';
import { MAX_JOBS_PER_PAGE, SlotsSchema } from './slots';

const ErrorSchema = z.object({
  code: z.string(),
  message: z.string(),
  hint: z.string().optional(),
  steps: StepsSchema,
  causes: z.array(z.string()).optional(),
  stack: z.string().optional(),
});

export const AttemptRecordSchema = z.object({
  number: z.number().int().positive(),
  replica: z.string(),
  worker: z.string(),
  startedAtMs: z.number(),
  endedAtMs: z.number(),
  outcome: z.enum(['succeeded', 'failed', 'cancelled', 'released', 'worker-lost']),
  error: ErrorSchema.nullable(),
  /** The attempt's fencing token, which distinguishes an external worker's retried request from a stale one. */
  fence: z.string().optional(),
});
export type AttemptRecord = z.infer<typeof AttemptRecordSchema>;

/** The parsed form of `RetryPolicySchema`. `first` and `cap` are in milliseconds. */
const StoredRetrySchema = z.object({ attempts: z.number(), first: z.number(), factor: z.number(), cap: z.number() });

// @stored etcd/jobs/standalone etcd/jobs/quarantined
export const JobRecordSchema = z.object({
  v: z.literal(1),
  kind: z.string(),
  queue: z.string(),
  payload: z.record(z.string(), JsonSchema),
  /** The secret payload fields, encrypted with the cluster key. `payload` contains placeholders in their place. */
  ciphertext: z.string().optional(),
  createdAtMs: z.number(),
  createdBy: z.string(),
  /** The cluster generation in which the job was requested. Only the jobs of system queues have one. */
  generation: z.number().int().optional(),
  /** The number of attempts that have ended. Attempts that a worker released are not counted. */
  attempts: z.number().int().nonnegative(),
  retry: StoredRetrySchema,
  /** The timeout of each attempt. */
  timeoutMs: z.number().optional(),
  uniqueKey: z.string().optional(),
  /** The replica to which the job is pinned. */
  replica: z.string().optional(),
  /** The IDs of the jobs that this job depends on. They are kept for display after they have succeeded. */
  after: z.array(z.string()).optional(),
  /** The dependencies that have not succeeded yet. */
  awaits: z.array(z.string()).min(1).optional(),
  /** The earliest start time of a delayed or retrying job. */
  runAtMs: z.number().optional(),
  /** The time at which a job that had been waiting became ready. */
  readyAtMs: z.number().optional(),
  /** The number of consecutive workers that were lost while running this job, and were not only slow. */
  lost: z.number().int().optional(),
  /** The last ten attempts, oldest first. */
  history: z.array(AttemptRecordSchema).optional(),
  error: ErrorSchema.optional(),
});
export type JobRecord = z.infer<typeof JobRecordSchema>;

/**
 * Returns a copy of the job with the given fields replaced. `undefined` removes a field.
 *
 * The copy is an object literal, because tens of thousands of records are processed per second and a spread is several
 * times slower. The return type makes a forgotten field a compile error.
 */
export const changeJob = (
  job: JobRecord,
  changes: Pick<JobRecord, 'attempts' | 'history' | 'error' | 'lost' | 'runAtMs'>,
): AllFields<JobRecord> =>
  copyUnknownFields(job, {
    v: job.v,
    kind: job.kind,
    queue: job.queue,
    payload: job.payload,
    ciphertext: job.ciphertext,
    createdAtMs: job.createdAtMs,
    createdBy: job.createdBy,
    generation: job.generation,
    attempts: changes.attempts,
    retry: job.retry,
    timeoutMs: job.timeoutMs,
    uniqueKey: job.uniqueKey,
    replica: job.replica,
    after: job.after,
    awaits: job.awaits,
    runAtMs: changes.runAtMs,
    readyAtMs: job.readyAtMs,
    lost: changes.lost,
    history: changes.history,
    error: changes.error,
  });
type AllFields<T> = { [K in keyof Required<T>]: T[K] };

// @stored etcd/jobs/finished
export const FinishedJobRecordSchema = JobRecordSchema.extend({
  phase: z.enum(['succeeded', 'failed', 'cancelled']),
  startedAtMs: z.number().nullable(),
  endedAtMs: z.number(),
  result: JsonSchema.nullable(),
  /** The fencing token of the claim under which the job finished, or null if it never ran. */
  fence: z.string().nullable(),
});
export type FinishedJobRecord = z.infer<typeof FinishedJobRecordSchema>;

/** Builds the record of a finished job. Like {@link changeJob}, it uses an object literal for speed. */
export const toFinishedJobRecord = (
  job: JobRecord,
  end: Pick<FinishedJobRecord, 'phase' | 'startedAtMs' | 'endedAtMs' | 'result' | 'fence'>,
): AllFields<FinishedJobRecord> =>
  copyUnknownFields(job, {
    v: job.v,
    kind: job.kind,
    queue: job.queue,
    payload: job.payload,
    ciphertext: job.ciphertext,
    createdAtMs: job.createdAtMs,
    createdBy: job.createdBy,
    generation: job.generation,
    attempts: job.attempts,
    retry: job.retry,
    timeoutMs: job.timeoutMs,
    uniqueKey: job.uniqueKey,
    replica: job.replica,
    after: job.after,
    awaits: job.awaits,
    runAtMs: job.runAtMs,
    readyAtMs: job.readyAtMs,
    lost: job.lost,
    history: job.history,
    error: job.error,
    phase: end.phase,
    startedAtMs: end.startedAtMs,
    endedAtMs: end.endedAtMs,
    result: end.result,
    fence: end.fence,
  });

/**
 * The jobs that a worker claimed in one transaction. Their fencing token is the revision of that transaction plus
 * `fenceOffset`.
 */
// @stored etcd/jobs/claimed
export const ClaimRecordSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  claimedAtMs: z.number(),
  /** An absent offset means 0. */
  fenceOffset: z
    .string()
    .regex(/^\d{1,19}$/)
    .optional(),
  /** The claimed jobs that have their own record. */
  jobs: z.array(
    z.object({
      id: z.string(),
      attempt: z.number().int().positive(),
      /** For an external worker, the replica that maintains the queue enforces this timeout. */
      timeoutMs: z.number().optional(),
    }),
  ),
  /** The claimed jobs that are stored in pages. All of them are in their first attempt. */
  pages: z.array(z.object({ page: z.string(), slots: SlotsSchema, timeoutMs: z.number().optional() })).optional(),
});

/**
 * Whether an unfinished job with a commit point finishes or is undone. `fence` makes each commit's value unique.
 * `rejected` means that the job had committed, and that its effect was then rejected without a change.
 */
// @stored etcd/jobs/decisions
export const DecisionRecordSchema = z.discriminatedUnion('action', [
  z.object({ v: z.literal(1), action: z.literal('finish'), fence: z.string() }),
  z.object({
    v: z.literal(1),
    action: z.literal('undo'),
    cause: z.enum(['canceled', 'failed', 'rejected']),
    /** The error with which the job ends. */
    error: ErrorSchema,
  }),
]);
export type DecisionRecord = z.infer<typeof DecisionRecordSchema>;
export type UndoDecision = Extract<DecisionRecord, { action: 'undo' }>;

/** The fields that all jobs in a page share. */
// @stored etcd/jobs/pages
export const PageHeadSchema = JobRecordSchema.pick({
  v: true,
  kind: true,
  queue: true,
  createdBy: true,
  generation: true,
  retry: true,
  timeoutMs: true,
  replica: true,
});
export type PageHead = z.infer<typeof PageHeadSchema>;

/**
 * An entry for work that can be claimed: either slots of a page, or one job with its own record. It contains everything
 * that a claim needs.
 */
// @stored etcd/jobs/open
export const ClaimableRecordSchema = z.object({
  v: z.literal(1),
  kind: z.string(),
  timeoutMs: z.number().optional(),
  /** The claimable slots, if the entry is for a page. */
  slots: SlotsSchema.optional(),
  /** The number of the next attempt, if the entry is for a single job. */
  attempt: z.number().int().positive().optional(),
});
export type ClaimableRecord = z.infer<typeof ClaimableRecordSchema>;

/** The jobs of a page that still wait for their run time. `kind` and `timeoutMs` are copied to the claimable entry. */
// @stored etcd/jobs/waiting
export const WaitingPageRecordSchema = z.object({
  v: z.literal(1),
  kind: z.string(),
  timeoutMs: z.number().optional(),
  /** The time in the page's due key. */
  dueAtMs: z.number(),
  /** One tuple for each job, in slot order: its slot, and its run time in Unix milliseconds. */
  jobs: z.array(z.tuple([z.number().int().nonnegative().lt(MAX_JOBS_PER_PAGE), z.number()])).min(1),
});
export type WaitingPageRecord = z.infer<typeof WaitingPageRecordSchema>;

/** The results of jobs from one page that succeeded under the same claim and were written together. */
// @stored etcd/jobs/completions
export const PageResultsRecordSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  worker: z.string(),
  fence: z.string(),
  startedAtMs: z.number(),
  /** One tuple for each job: its slot, its duration in milliseconds, and its result. */
  jobs: z.array(z.tuple([z.number().int(), z.number(), JsonSchema])),
  /** The time and the bytes of the record's entry in the history index. */
  indexed: z.object({ endedAtMs: z.number(), bytes: z.number() }),
});
export type PageResultsRecord = z.infer<typeof PageResultsRecordSchema>;

// @stored etcd/jobs/workers
export const WorkerRecordSchema = z.object({
  v: z.literal(1),
  /** The replica that runs a built-in worker, or the name of an external worker. */
  replica: z.string(),
  startedAtMs: z.number(),
  /** The commands that `command.run` jobs may run on a built-in worker. */
  commands: z.array(z.string()).optional(),
  /** Present only for the registration under which a replica runs its long jobs. */
  isLong: z.literal(true).optional(),
  /** Present only for an external worker. External workers do not maintain queues. */
  external: z
    .object({
      leaseSeconds: z.number().int().positive(),
      /** All job kinds that the worker has requested. */
      kinds: z.array(z.string()).optional(),
      /** All queues that the worker has requested. Absent once a request has accepted any queue. */
      queues: z.array(z.string()).optional(),
      /** A random value that changes with each claim request, so that no two requests write identical bytes. */
      mark: z.string().optional(),
    })
    .optional(),
});
export type WorkerRecord = z.infer<typeof WorkerRecordSchema>;

/** An entry of the history index, for the record of a finished job or for a `PageResultsRecord`. */
// @stored etcd/jobs/history
export const HistoryEntrySchema = z.object({
  v: z.literal(1),
  phase: FinishedJobRecordSchema.shape.phase,
  bytes: z.number(),
  /** The slots of the jobs, if the entry is for a `PageResultsRecord`. */
  slots: SlotsSchema.optional(),
});
export type HistoryEntryRecord = z.infer<typeof HistoryEntrySchema>;

const RetentionRuleSchema = z.object({ ageMs: z.number().positive(), count: z.number().int().min(0).nullable() });

// @stored etcd/jobs/queues
export const QueueRecordSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  /** Set if the record describes a job class of the queue whose jobs all have this kind and run on external workers. */
  kind: z.string().optional(),
  /** Set if the record describes a job class of the queue whose jobs are pinned to this replica. */
  replica: z.string().optional(),
  /** Set if the record describes a job class of the queue whose jobs count toward the budgets of this project. */
  project: z.string().optional(),
  /** Set if the record describes a job class of the queue whose jobs run under the long lease. */
  isLong: z.literal(true).optional(),
  /**
   * This and the limits are user settings. They are stored in the record of the queue's default class, and apply to all
   * of its classes.
   */
  isPaused: z.boolean(),
  /** The maximum number of the queue's jobs that run concurrently on one replica. */
  replicaLimit: z.number().int().positive().nullable(),
  /** The maximum number of the queue's jobs that run concurrently in the whole cluster. */
  clusterLimit: z.number().int().positive().nullable().default(null),
  /** Absent for the default retention. `failed` also applies to canceled jobs. */
  retention: z.object({ succeeded: RetentionRuleSchema, failed: RetentionRuleSchema }).optional(),
  /** Set before the unused class is removed. Clearing it prevents the removal. */
  isRemoving: z.literal(true).optional(),
  /** A random value that changes with each update, so that no two updates write identical bytes. */
  mark: z.string().optional(),
});
export type QueueRecord = z.infer<typeof QueueRecordSchema>;
