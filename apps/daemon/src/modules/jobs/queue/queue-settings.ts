/**
 * Changes the limits and the paused state of a queue. One record holds them for all classes of the queue, and every
 * claim compares that record. After a pause is written, no replica can start another job from the queue.
 */
import type { Queue } from '@quorate/core/api/jobs';
import {
  type ChangeQueueInput,
  DRAIN_WAIT_MAX_MS,
  type DrainQueueInput,
  type DrainQueueOutput,
} from '@quorate/core/api/queues';
import { AppError } from '@quorate/core/errors/app-error';
import { formatElapsed } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import { readRunning } from '../store/limits-store';
import { changeQueue, ensureQueue, findQueue, type KnownQueue, type QueueRules } from '../store/queues-store';
import { type QueueCounts, readQueues, sumClasses } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';

type SettingsDeps = { readonly etcd: JobsEtcd; readonly clock: Clock };
/** A queue before and after a change. `before` is null if the queue was created. */
export type ChangedQueue = { readonly before: Queue | null; readonly after: Queue };

/** The maximum number of tries during concurrent changes to the same queue. */
const MAX_TRIES = 5;
const DRAIN_POLL_MS = 50;

export type QueueSettings = ReturnType<typeof createQueueSettings>;

/**
 * Creates the queue operations. `change` creates a missing queue, while `pause`, `resume` and `drain` throw AppError
 * `NOT_FOUND` for one.
 */
export const createQueueSettings = ({ etcd, clock }: SettingsDeps) => {
  const readCounts = async (name: string, signal: AbortSignal) =>
    sumClasses(await readQueues(etcd, signal)).find(({ record }) => record.name === name)?.counts ?? NO_COUNTS;

  const requireQueue = async (name: string, signal: AbortSignal): Promise<KnownQueue> => {
    const queue = await findQueue(etcd, name, signal);
    if (queue !== null) return queue;
    throw new AppError('NOT_FOUND', {
      message: `queue ${name} does not exist`,
      hint: 'A queue is created when you enqueue its first job or set its limits. Run "quorate queue list" to list the queues.',
      data: { name },
    });
  };

  const setRules = async (name: string, rules: Partial<QueueRules>, signal: AbortSignal): Promise<ChangedQueue> => {
    for (let tries = 0; tries < MAX_TRIES; tries += 1) {
      const queue = await requireQueue(name, signal);
      const isSame = Object.entries(rules).every(([key, value]) => queue[key as keyof QueueRules] === value);
      const after = isSame ? queue : await changeQueue(etcd, { queue, rules }, signal);
      if (after === null) continue;
      const counts = await readCounts(name, signal);
      return { before: toQueue({ record: queue, counts }), after: toQueue({ record: after, counts }) };
    }
    throw new AppError('CONFLICT', { message: `queue ${name} is being modified by another request` });
  };

  /** Counts the running jobs exactly, from the claims instead of the counters. */
  const countRunning = async (name: string, signal: AbortSignal): Promise<number> =>
    (await readRunning(etcd, { queues: [name], getQueueName: () => null }, signal)).counts.get(name) ?? 0;

  return {
    change: async ({ name, cluster, replica }: ChangeQueueInput, signal: AbortSignal): Promise<ChangedQueue> => {
      const isNew = (await findQueue(etcd, name, signal)) === null;
      if (isNew) await ensureQueue(etcd, { queue: name, kind: null, replica: null }, signal);
      const rules = {
        ...(cluster === undefined ? {} : { clusterLimit: cluster }),
        ...(replica === undefined ? {} : { replicaLimit: replica }),
      };
      const changed = await setRules(name, rules, signal);
      return isNew ? { ...changed, before: null } : changed;
    },
    pause: (name: string, signal: AbortSignal): Promise<ChangedQueue> => setRules(name, { isPaused: true }, signal),
    resume: (name: string, signal: AbortSignal): Promise<ChangedQueue> => setRules(name, { isPaused: false }, signal),
    drain: async (
      { name, wait }: DrainQueueInput,
      signal: AbortSignal,
    ): Promise<ChangedQueue & { drained: DrainQueueOutput }> => {
      if (wait > DRAIN_WAIT_MAX_MS)
        throw new AppError('INVALID_INPUT', {
          message: `the wait time of ${formatElapsed(wait)} exceeds the maximum of ${formatElapsed(DRAIN_WAIT_MAX_MS)} per request`,
          hint: 'Use a shorter wait time, and send the request again until isDrained is true.',
        });
      const deadline = clock.monotonic() + wait;
      const { before } = await setRules(name, { isPaused: true }, signal);
      let remaining = await countRunning(name, signal);
      while (remaining > 0 && clock.monotonic() < deadline) {
        await clock.sleep(DRAIN_POLL_MS, signal);
        remaining = await countRunning(name, signal);
      }
      const after = toQueue({ record: await requireQueue(name, signal), counts: await readCounts(name, signal) });
      return { before, after, drained: { queue: after, isDrained: remaining === 0, running: remaining } };
    },
  };
};

const NO_COUNTS: QueueCounts['counts'] = {
  scheduled: 0,
  queued: 0,
  running: 0,
  retrying: 0,
  succeeded: 0,
  failed: 0,
  cancelled: 0,
  quarantined: 0,
};

/** Converts a queue record and the counts of all its classes to the API representation. */
export const toQueue = ({ record, counts }: Pick<QueueCounts, 'record' | 'counts'>): Queue => ({
  name: record.name,
  isPaused: record.isPaused,
  concurrency: { cluster: record.clusterLimit, replica: record.replicaLimit },
  counts: { ...counts },
  idleKinds: [],
});
