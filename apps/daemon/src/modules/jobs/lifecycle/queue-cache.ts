/**
 * A replica's watch cache of the job queue: workers, queue rules, cancel requests and claimable jobs. The built-in
 * worker and the requests of external workers share it.
 */

import type { Clock } from '@quorate/kit/clock';
import { isLearnerRejection } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import type { FenceOffset } from '../fencing/store';
import { watchCancelRequests } from '../store/changes-store';
import { watchFreed } from '../store/limits-store';
import { watchClaimable } from '../store/open-store';
import { type KnownQueue, watchQueues } from '../store/queues-store';
import { type JobsEtcd, type WorkerList, watchWorkerList } from '../store/worker-store';
import { createLimits } from './limits';
import { createOpenOffers } from './offers';

const RETRY_DELAY_MS = 200;
const NO_WORKERS: WorkerList = {
  workers: [],
  longWorkers: [],
  external: new Map(),
  requests: new Map(),
  revision: 0n,
};

type QueueCacheDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
  readonly signal: AbortSignal;
  readonly fenceOffset: () => FenceOffset;
};
export type QueueCache = ReturnType<typeof createQueueCache>;

/**
 * Creates the cache. Its watches start on first use and run until the signal aborts. `self` returns the ID of the local
 * worker.
 */
export const createQueueCache = ({ etcd, clock, logger, signal, fenceOffset }: QueueCacheDeps, self: () => string) => {
  const listeners = new Set<() => void>();
  let workerList = NO_WORKERS;
  let classes: ReadonlyMap<string, KnownQueue> = new Map();
  let cancelRequests: ReadonlyMap<string, bigint> = new Map();
  let isWatching = false;

  const changed = (): void => {
    for (const listener of listeners) listener();
  };
  const failed = (error: unknown): void => {
    if (!signal.aborted && !isLearnerRejection(error))
      logger.warn({ err: error }, 'the watch on the job queue failed; restarting the watch');
  };
  /** Runs a watch, and restarts it with a full read whenever it ends. */
  const keepWatching = <T>(source: () => AsyncIterable<T>, onItem: (item: T) => void): void =>
    void (async () => {
      while (!signal.aborted) {
        try {
          for await (const item of source()) onItem(item);
        } catch (error) {
          failed(error);
        }
        await clock.sleep(RETRY_DELAY_MS, signal).catch(() => undefined);
      }
    })();

  const limits = createLimits({ etcd, clock, signal, self, workerIds: () => workerList.workers, wake: changed });
  const open = createOpenOffers({ etcd, clock, signal, changed, failed });
  const onWorkerList = (latest: WorkerList): void => {
    if (latest.revision >= workerList.revision) workerList = latest;
    changed();
  };
  const onQueues = (latest: typeof classes): void => {
    classes = latest;
    limits.setQueues(latest);
    changed();
  };
  const onCancelRequests = (latest: typeof cancelRequests): void => {
    cancelRequests = latest;
    changed();
  };

  return {
    limits,
    open,
    /** The fencing offset for the next claim. */
    fenceOffset,
    workerList: () => workerList,
    /** Returns the job classes by ID. */
    classes: () => classes,
    /** Returns the cancel requests, as a map from job ID to revision. */
    cancelRequests: () => cancelRequests,
    /** Notifies the listeners that they should check the cache again. */
    changed,
    /** Adds a listener for all changes, and returns a function that removes it. */
    listen: (listener: () => void): (() => void) => {
      listeners.add(listener);
      if (!isWatching) {
        keepWatching(() => watchWorkerList(etcd, signal), onWorkerList);
        keepWatching(() => watchQueues(etcd, signal), onQueues);
        keepWatching(() => watchFreed(etcd, signal), limits.onFreed);
        keepWatching(() => watchCancelRequests(etcd, signal), onCancelRequests);
        keepWatching(() => watchClaimable(etcd, signal), open.applyEvents);
      }
      isWatching = true;
      return () => void listeners.delete(listener);
    },
  };
};
