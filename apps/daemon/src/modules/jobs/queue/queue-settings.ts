/**
 * Changes the limits, the retention and the paused state of a queue. One record holds them for all classes of the
 * queue, and every claim compares that record. After a pause is written, no replica can start another job from it.
 */

import { isDeepStrictEqual } from 'node:util';
import type { Queue } from '@quorate/core/api/jobs';
import {
  type ChangeQueueInput,
  DRAIN_WAIT_MAX_MS,
  type DrainQueueInput,
  type DrainQueueOutput,
} from '@quorate/core/api/queues';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_QUEUE_RETENTION, type HistoryGroup, type QueueRetention } from '@quorate/core/jobs/eviction';
import { advice, step } from '@quorate/core/steps/advice';
import { formatElapsed } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { createHistoryReader, getBacklog } from '../store/history-store';
import { readRunning } from '../store/limits-store';
import { changeQueue, ensureQueue, findQueue, type KnownQueue, type QueueRules } from '../store/queues-store';
import { createQueuesReader, type QueueCounts, sumClasses } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';

type SettingsDeps = { readonly etcd: JobsEtcd; readonly clock: Clock };
type GetRules = (current: KnownQueue) => Partial<QueueRules>;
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
  const listQueues = createQueueList(etcd);
  /** Returns a function that shows the queue's current jobs with the settings of a record. */
  const readView = async (name: string, signal: AbortSignal) => {
    const found = (await listQueues(signal)).find((queue) => queue.name === name);
    if (found === undefined) throw new AppError('NOT_FOUND', { message: `queue ${name} does not exist` });
    return (record: KnownQueue): Queue => ({ ...found, ...toSettings(record) });
  };

  const requireQueue = async (name: string, signal: AbortSignal): Promise<KnownQueue> => {
    const queue = await findQueue(etcd, name, signal);
    if (queue !== null) return queue;
    throw new AppError('NOT_FOUND', {
      message: `queue ${name} does not exist`,
      hint: advice`A queue is created when you enqueue its first job or set its limits. Run ${step('list-queues')} to list the queues.`,
      data: { name },
    });
  };

  const setRules = async (name: string, getRules: GetRules, signal: AbortSignal): Promise<ChangedQueue> => {
    return retryOnConflict({ signal, maxAttempts: MAX_TRIES }, async () => {
      const queue = await requireQueue(name, signal);
      const rules = getRules(queue);
      const isSame = isDeepStrictEqual(toSettings(queue), toSettings({ ...queue, ...rules }));
      const after = isSame ? queue : await changeQueue(etcd, { queue, rules }, signal);
      if (after === null) return RETRY;
      const toView = await readView(name, signal);
      return { before: toView(queue), after: toView(after) };
    });
  };

  /** Counts the running jobs exactly, from the claims instead of the counters. */
  const countRunning = async (name: string, signal: AbortSignal): Promise<number> =>
    (await readRunning(etcd, { queues: [name], getQueueName: () => null }, signal)).counts.get(name) ?? 0;

  return {
    change: async (input: ChangeQueueInput, signal: AbortSignal): Promise<ChangedQueue> => {
      const { name, cluster, replica, retention } = input;
      const isNew = (await findQueue(etcd, name, signal)) === null;
      if (isNew) await ensureQueue(etcd, { queue: name, kind: null, replica: null }, signal);
      const getRules: GetRules = (queue) => ({
        ...(cluster === undefined ? {} : { clusterLimit: cluster }),
        ...(replica === undefined ? {} : { replicaLimit: replica }),
        ...(retention === undefined ? {} : { retention: mergeRetention(toSettings(queue).retention, retention) }),
      });
      const changed = await setRules(name, getRules, signal);
      return isNew ? { ...changed, before: null } : changed;
    },
    pause: (name: string, signal: AbortSignal): Promise<ChangedQueue> =>
      setRules(name, () => ({ isPaused: true }), signal),
    resume: (name: string, signal: AbortSignal): Promise<ChangedQueue> =>
      setRules(name, () => ({ isPaused: false }), signal),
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
      const { before } = await setRules(name, () => ({ isPaused: true }), signal);
      let remaining = await countRunning(name, signal);
      while (remaining > 0 && clock.monotonic() < deadline) {
        await clock.sleep(DRAIN_POLL_MS, signal);
        remaining = await countRunning(name, signal);
      }
      const after = (await readView(name, signal))(await requireQueue(name, signal));
      return { before, after, drained: { queue: after, isDrained: remaining === 0, running: remaining } };
    },
  };
};

const mergeRetention = (
  current: QueueRetention,
  changes: NonNullable<ChangeQueueInput['retention']>,
): QueueRetention => {
  const merge = (group: HistoryGroup) => {
    const { age = current[group].ageMs, count = current[group].count } = changes[group] ?? {};
    return { ageMs: age, count };
  };
  return { succeeded: merge('succeeded'), failed: merge('failed') };
};

/** Creates a function that returns all queues in their API representation, each summed over its classes. */
export const createQueueList = (etcd: JobsEtcd, readClasses = createQueuesReader(etcd)) => {
  const readLists = createHistoryReader(etcd);
  return async (signal: AbortSignal): Promise<readonly Queue[]> => {
    const classes = await readClasses(signal);
    const oldest = new Map<string, number>();
    for (const { queue, oldestAtMs } of await readLists(classes, signal))
      oldest.set(queue, Math.min(oldestAtMs, oldest.get(queue) ?? oldestAtMs));
    return sumClasses(classes).map((counted) => toQueue(counted, oldest.get(counted.record.name)));
  };
};

const toSettings = (record: QueueCounts['record']): Pick<Queue, 'isPaused' | 'concurrency' | 'retention'> => ({
  isPaused: record.isPaused,
  concurrency: { cluster: record.clusterLimit, replica: record.replicaLimit },
  retention: record.retention ?? DEFAULT_QUEUE_RETENTION,
});

const toQueue = (counted: QueueCounts, oldestAtMs: number | undefined): Queue => {
  const { record, counts, bytes } = counted;
  return {
    name: record.name,
    ...toSettings(record),
    counts: { ...counts },
    backlogBytes: getBacklog(counted),
    history: {
      jobs: counts.succeeded + counts.failed + counts.cancelled,
      bytes: Math.max(0, bytes.succeededBytes + bytes.failedBytes + bytes.logBytes),
      oldestAt: oldestAtMs === undefined ? null : new Date(oldestAtMs).toISOString(),
    },
    idleKinds: [],
  };
};
