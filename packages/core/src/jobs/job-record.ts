/** What is stored of a job. One record holds everything while it is alive; the record of one that is over adds how it ended. */
import { z } from 'zod';
import { JsonSchema } from '../api/json';
import { takeUnknown } from '../versions/unknown-fields';
import { SlotsSchema } from './slots';

const ErrorSchema = z.object({ code: z.string(), message: z.string(), hint: z.string().optional() });

export const AttemptRecordSchema = z.object({
  number: z.number().int().positive(),
  replica: z.string(),
  worker: z.string(),
  startedAtMs: z.number(),
  endedAtMs: z.number(),
  outcome: z.enum(['succeeded', 'failed', 'cancelled', 'handed-back', 'worker-lost']),
  error: ErrorSchema.nullable(),
  /** Tells a repeated answer of a worker from outside from a late one. */
  fence: z.string().optional(),
});
export type AttemptRecord = z.infer<typeof AttemptRecordSchema>;

/** Milliseconds, as they come out of `RetryPolicySchema`. */
const StoredRetrySchema = z.object({ attempts: z.number(), first: z.number(), factor: z.number(), cap: z.number() });

export const JobRecordSchema = z.object({
  v: z.literal(1),
  kind: z.string(),
  queue: z.string(),
  payload: z.record(z.string(), JsonSchema),
  /** Fields of the payload that hold secrets, sealed with the cluster key; the payload shows where. */
  sealed: z.string().optional(),
  createdAtMs: z.number(),
  createdBy: z.string(),
  /** Attempts that ended so far; one that was handed back does not count. */
  attempts: z.number().int().nonnegative(),
  retry: StoredRetrySchema,
  /** Of one attempt. */
  timeoutMs: z.number().optional(),
  uniqueKey: z.string().optional(),
  /** Only the workers of this replica may run it. */
  replica: z.string().optional(),
  /** It comes after these. Kept when they have succeeded, to be shown. */
  after: z.array(z.string()).optional(),
  /** Of a job that waits for others: those that have not succeeded yet. */
  awaits: z.array(z.string()).min(1).optional(),
  /** Of a job that waits. */
  runAtMs: z.number().optional(),
  /** Of a job that waited: when its time came. */
  readyAtMs: z.number().optional(),
  /** Workers in a row that were lost while they ran it. */
  lost: z.number().int().optional(),
  /** The last ten, oldest first. */
  history: z.array(AttemptRecordSchema).optional(),
  error: ErrorSchema.optional(),
});
export type JobRecord = z.infer<typeof JobRecordSchema>;

/**
 * A job with these fields changed, as one literal: records pass by the ten thousand a second, and a copy by spread takes several times as long. What is not
 * changed stays, `undefined` takes a field away; one that is missing here does not compile.
 */
export const changeJob = (
  job: JobRecord,
  changes: Pick<JobRecord, 'attempts' | 'history' | 'error' | 'lost' | 'runAtMs'>,
): AllFields<JobRecord> =>
  takeUnknown(job, {
    v: job.v,
    kind: job.kind,
    queue: job.queue,
    payload: job.payload,
    sealed: job.sealed,
    createdAtMs: job.createdAtMs,
    createdBy: job.createdBy,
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

export const OverRecordSchema = JobRecordSchema.extend({
  phase: z.enum(['succeeded', 'failed', 'cancelled']),
  startedAtMs: z.number().nullable(),
  endedAtMs: z.number(),
  result: JsonSchema.nullable(),
  /** Revision of the claim it ended under; null when it never ran. */
  fence: z.string().nullable(),
});
export type OverRecord = z.infer<typeof OverRecordSchema>;

/** The record of a job that is over; a literal for the same reason. */
export const overRecordOf = (
  job: JobRecord,
  end: Pick<OverRecord, 'phase' | 'startedAtMs' | 'endedAtMs' | 'result' | 'fence'>,
): AllFields<OverRecord> =>
  takeUnknown(job, {
    v: job.v,
    kind: job.kind,
    queue: job.queue,
    payload: job.payload,
    sealed: job.sealed,
    createdAtMs: job.createdAtMs,
    createdBy: job.createdBy,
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

/** One transaction of a worker took these jobs; its revision plus `fenceOffset` is their fence. */
export const ClaimRecordSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  claimedAtMs: z.number(),
  /** Absent means 0. */
  fenceOffset: z
    .string()
    .regex(/^\d{1,19}$/)
    .optional(),
  /** Those with a record of their own. */
  jobs: z.array(
    z.object({
      id: z.string(),
      attempt: z.number().int().positive(),
      /** For a worker from outside whoever tends the queue ends the attempt. */
      timeoutMs: z.number().optional(),
    }),
  ),
  /** Those that lie in pages: each is in its first attempt. */
  pages: z.array(z.object({ page: z.string(), slots: SlotsSchema, timeoutMs: z.number().optional() })).optional(),
});

/** What the jobs of a page have in common. */
export const PageHeadSchema = JobRecordSchema.pick({
  v: true,
  kind: true,
  queue: true,
  createdBy: true,
  retry: true,
  timeoutMs: true,
  replica: true,
});
export type PageHead = z.infer<typeof PageHeadSchema>;

/** What may be claimed: slots of a page, or one job with a record of its own. It tells all that a claim needs to know. */
export const OpenRecordSchema = z.object({
  v: z.literal(1),
  kind: z.string(),
  timeoutMs: z.number().optional(),
  /** Of a page. */
  slots: SlotsSchema.optional(),
  /** Of a job: the number of its next one. */
  attempt: z.number().int().positive().optional(),
});
export type OpenRecord = z.infer<typeof OpenRecordSchema>;

/** Jobs of one page that succeeded under one claim, and were written down together. */
export const EndsRecordSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  worker: z.string(),
  fence: z.string(),
  startedAtMs: z.number(),
  /** Slot, the milliseconds that it took, result. */
  jobs: z.array(z.tuple([z.number().int(), z.number(), JsonSchema])),
});
export type EndsRecord = z.infer<typeof EndsRecordSchema>;

export const WorkerRecordSchema = z.object({
  /** 2: a built-in worker that reads pages. Versions before 0.3.0 cannot read that, and so keep no shards free for it. */
  v: z.union([z.literal(1), z.literal(2)]),
  /** Where it runs; of a worker from outside, its name. */
  replica: z.string(),
  startedAtMs: z.number(),
  /** Of a built-in worker: what `command.run` may run there. */
  commands: z.array(z.string()).optional(),
  /** Only of a worker from outside: it tends nothing. */
  external: z
    .object({
      leaseSeconds: z.number().int().positive(),
      /** All that it has asked for. */
      kinds: z.array(z.string()).optional(),
      /** Random with each call for jobs: two never write the same bytes. */
      mark: z.string().optional(),
    })
    .optional(),
});
export type WorkerRecord = z.infer<typeof WorkerRecordSchema>;

export const QueueRecordSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  /** Of a class of the queue: its jobs are all of this kind, and workers from outside run them. */
  kind: z.string().optional(),
  /** Of a class of the queue: only the built-in worker of this replica runs its jobs. */
  replica: z.string().optional(),
  /** What people said about the queue: in the record of its plain class, for all of them. */
  isPaused: z.boolean(),
  /** Jobs of the queue that may run at once on one replica. */
  replicaLimit: z.number().int().positive().nullable(),
  /** Jobs of the queue that may run at once in the whole cluster. */
  clusterLimit: z.number().int().positive().nullable().default(null),
  /** Random with each change: two changes never write the same bytes. */
  mark: z.string().optional(),
});
export type QueueRecord = z.infer<typeof QueueRecordSchema>;
