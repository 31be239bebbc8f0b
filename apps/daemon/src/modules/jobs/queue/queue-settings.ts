/**
 * What people say about a queue: limits, pause. It stands in one record for all classes of the queue, and every claim compares that record. So
 * when a pause is written nothing of the queue begins any more, on any replica; what runs is all there is to wait for.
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
/** A queue before and after; `before` null: it is new. */
export type ChangedQueue = { readonly before: Queue | null; readonly after: Queue };

/** Tries while others change the same queue. */
const TRIES = 5;
const DRAIN_LOOK_MS = 50;

export type QueueSettings = ReturnType<typeof createQueueSettings>;

export const createQueueSettings = ({ etcd, clock }: SettingsDeps) => {
  const countsOf = async (name: string, signal: AbortSignal) =>
    sumClasses(await readQueues(etcd, signal)).find(({ record }) => record.name === name)?.counts ?? NO_COUNTS;

  const found = async (name: string, signal: AbortSignal): Promise<KnownQueue> => {
    const queue = await findQueue(etcd, name, signal);
    if (queue !== null) return queue;
    throw new AppError('NOT_FOUND', {
      message: `queue ${name} does not exist`,
      hint: 'A queue is created when you enqueue its first job or set its limits. Run "quorate queue list" to list the queues.',
      data: { name },
    });
  };

  const set = async (name: string, rules: Partial<QueueRules>, signal: AbortSignal): Promise<ChangedQueue> => {
    for (let tries = 0; tries < TRIES; tries += 1) {
      const queue = await found(name, signal);
      const isSame = Object.entries(rules).every(([key, value]) => queue[key as keyof QueueRules] === value);
      const after = isSame ? queue : await changeQueue(etcd, { queue, rules }, signal);
      if (after === null) continue;
      const counts = await countsOf(name, signal);
      return { before: toQueue({ record: queue, counts }), after: toQueue({ record: after, counts }) };
    }
    throw new AppError('CONFLICT', { message: `queue ${name} is being modified by another request` });
  };

  /** From the claims themselves, not from the counts: exact. */
  const running = async (name: string, signal: AbortSignal): Promise<number> =>
    (await readRunning(etcd, { queues: [name], queueOf: () => null }, signal)).counts.get(name) ?? 0;

  return {
    change: async ({ name, cluster, replica }: ChangeQueueInput, signal: AbortSignal): Promise<ChangedQueue> => {
      const isNew = (await findQueue(etcd, name, signal)) === null;
      if (isNew) await ensureQueue(etcd, { queue: name, kind: null, replica: null }, signal);
      const rules = {
        ...(cluster === undefined ? {} : { clusterLimit: cluster }),
        ...(replica === undefined ? {} : { replicaLimit: replica }),
      };
      const changed = await set(name, rules, signal);
      return isNew ? { ...changed, before: null } : changed;
    },
    pause: (name: string, signal: AbortSignal): Promise<ChangedQueue> => set(name, { isPaused: true }, signal),
    resume: (name: string, signal: AbortSignal): Promise<ChangedQueue> => set(name, { isPaused: false }, signal),
    drain: async (
      { name, wait }: DrainQueueInput,
      signal: AbortSignal,
    ): Promise<ChangedQueue & { drained: DrainQueueOutput }> => {
      if (wait > DRAIN_WAIT_MAX_MS)
        throw new AppError('INVALID_INPUT', {
          message: `the wait time of ${formatElapsed(wait)} exceeds the maximum of ${formatElapsed(DRAIN_WAIT_MAX_MS)} per request`,
          hint: 'Use a shorter wait time, and send the request again until isDrained is true.',
        });
      const until = clock.monotonic() + wait;
      const { before } = await set(name, { isPaused: true }, signal);
      let left = await running(name, signal);
      while (left > 0 && clock.monotonic() < until) {
        await clock.sleep(DRAIN_LOOK_MS, signal);
        left = await running(name, signal);
      }
      const after = toQueue({ record: await found(name, signal), counts: await countsOf(name, signal) });
      return { before, after, drained: { queue: after, isDrained: left === 0, running: left } };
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

/** A queue as the API shows it: the rules of its record, the counts of all its classes. */
export const toQueue = ({ record, counts }: Pick<QueueCounts, 'record' | 'counts'>): Queue => ({
  name: record.name,
  isPaused: record.isPaused,
  concurrency: { cluster: record.clusterLimit, replica: record.replicaLimit },
  counts: { ...counts },
  idleKinds: [],
});
