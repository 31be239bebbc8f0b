/** What a replica follows of the queue, once for all who claim there: who works, what people said of queues and jobs, and what may be claimed. */

import type { Clock } from '@quorate/kit/clock';
import { isLearnerRefusal } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import type { FenceOffset } from '../fencing/store';
import { createLimits } from '../queue/limits';
import { followCancels } from '../store/changes-store';
import { followFreed } from '../store/limits-store';
import { followReady } from '../store/open-store';
import { followQueues, type KnownQueue } from '../store/queues-store';
import { type Crew, followCrew, type JobsEtcd, readCrew } from '../store/worker-store';
import { createLiveOffers, createOpenOffers } from './offers';

const AGAIN_AFTER_MS = 200;
const NOBODY: Crew = { workers: [], older: [], external: new Map(), kinds: new Set(), revision: 0n };

type BoardDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
  readonly signal: AbortSignal;
  readonly fenceOffset: () => FenceOffset;
};
export type Board = ReturnType<typeof createBoard>;

/** Follows nothing before it is asked to, and then until the signal aborts. `self`: the worker of this replica. */
export const createBoard = ({ etcd, clock, logger, signal, fenceOffset }: BoardDeps, self: () => string) => {
  const listeners = new Set<() => void>();
  let crew = NOBODY;
  let classes: ReadonlyMap<string, KnownQueue> = new Map();
  let wishes: ReadonlyMap<string, bigint> = new Map();
  let followsCrew = false;
  let followsAll = false;

  const changed = (): void => {
    for (const listener of listeners) listener();
  };
  const failed = (error: unknown): void => {
    if (!signal.aborted && !isLearnerRefusal(error))
      logger.warn({ err: error }, 'the watch on the job queue failed; restarting the watch');
  };
  /** A watch that ends begins again with everything there is. */
  const follow = <T>(source: () => AsyncIterable<T>, take: (item: T) => void): void =>
    void (async () => {
      while (!signal.aborted) {
        try {
          for await (const item of source()) take(item);
        } catch (error) {
          failed(error);
        }
        await clock.sleep(AGAIN_AFTER_MS, signal).catch(() => undefined);
      }
    })();

  const limits = createLimits({ etcd, clock, signal, self, crew: () => crew.workers, poke: changed });
  const open = createOpenOffers({ etcd, clock, signal, changed, failed });
  const live = createLiveOffers({ etcd, clock, signal, changed, failed });
  const heardCrew = (now: Crew): void => {
    if (now.revision >= crew.revision) crew = now;
    changed();
  };
  const heardQueues = (now: typeof classes): void => {
    classes = now;
    limits.heard(now);
    changed();
  };
  const heardWishes = (now: typeof wishes): void => {
    wishes = now;
    changed();
  };
  const beginCrew = (): void => {
    if (!followsCrew) follow(() => followCrew(etcd, signal), heardCrew);
    followsCrew = true;
  };

  return {
    limits,
    open,
    live,
    /** The fencing offset for the next claim. */
    fenceOffset,
    crew: () => crew,
    /** By id. */
    classes: () => classes,
    /** To cancel jobs: by id, with the revision of each. */
    wishes: () => wishes,
    /** Resolves when it is known who works. Throws what etcd refuses with. */
    knowCrew: async (): Promise<void> => {
      beginCrew();
      if (crew === NOBODY) heardCrew(await readCrew(etcd, signal));
    },
    /** Tells the listeners that it may be worth another look. */
    changed,
    /** Called whenever anything has changed; gives what ends that. */
    listen: (listener: () => void): (() => void) => {
      listeners.add(listener);
      if (!followsAll) {
        beginCrew();
        follow(() => followQueues(etcd, signal), heardQueues);
        follow(() => followFreed(etcd, signal), limits.heardFreed);
        follow(() => followCancels(etcd, signal), heardWishes);
        follow(() => followReady(etcd, 'opens', signal), open.heard);
        follow(() => followReady(etcd, 'lives', signal), live.heard);
      }
      followsAll = true;
      return () => void listeners.delete(listener);
    },
  };
};
