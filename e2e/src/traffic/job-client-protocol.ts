/**
 * Defines what a drill and its producer and worker processes (`bin/job-client.ts`) exchange. A process reads its task
 * from its first argument, and writes one event per line to its standard output.
 */
import * as z from 'zod';

export const JOB_KIND = 'drill.library';
export const JOB_QUEUE = 'library';
export const WORKER_CONCURRENCY = 3;
/** The number of small jobs that a flooding producer enqueues at once. They fill six requests. */
export const FLOOD_CALLS = 3_000;

/** `call` names the `enqueue` call that created the job. */
export const PayloadSchema = z.object({ call: z.string(), padding: z.string().optional() });
export const ResultSchema = z.object({ worker: z.string(), fence: z.string() });

export const TaskSchema = z.object({
  /**
   * A `producer` enqueues jobs until it receives SIGTERM. A `flooder` offers more jobs than the client's buffer holds,
   * and exits when all of its calls have finished. A `worker` runs jobs until it receives SIGTERM.
   */
  role: z.enum(['producer', 'flooder', 'worker']),
  name: z.string(),
  endpoints: z.array(z.string()),
  tokenFile: z.string(),
  /** The file in which a worker looks for a `Trigger`. */
  triggerFile: z.string(),
  /** The calls of an earlier producer that a producer repeats first, with the same idempotency keys. */
  repeat: z.array(z.string()),
});
export type Task = z.infer<typeof TaskSchema>;

/** Makes a worker send a signal to itself when it starts a job, so that the signal arrives in the middle of a batch. */
export const TriggerSchema = z.object({ jobId: z.string(), signal: z.enum(['SIGKILL', 'SIGSTOP', 'SIGTERM']) });
export type Trigger = z.infer<typeof TriggerSchema>;

export const ClientEventSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('acknowledged'), call: z.string(), id: z.string(), isNew: z.boolean() }),
  z.object({ type: z.literal('failed'), call: z.string(), code: z.string(), mayBeApplied: z.boolean() }),
  z.object({ type: z.literal('flooded'), offeredBytes: z.number(), retainedBytes: z.number() }),
  z.object({ type: z.literal('started'), worker: z.string(), id: z.string(), fence: z.string() }),
  z.object({ type: z.literal('error'), code: z.string(), message: z.string() }),
]);
export type ClientEvent = z.infer<typeof ClientEventSchema>;
