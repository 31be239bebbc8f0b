/**
 * Caches the first claimable entries of each job class, in claim order. A cached entry is called an offer. A stale
 * offer only causes a rejected claim, so the cache may lag but must never miss an entry.
 */

import { partitionPoint } from '@quorate/core/api/search';
import { getJobQueueId } from '@quorate/core/jobs/job-id';
import type { KeyValue, WatchEvent } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { type EntryUpdate, type OpenEntry, parseOpenEntry, readOpen } from '../store/open-store';
import type { JobsEtcd } from '../store/worker-store';

/**
 * A cached entry. `sinceMs` is the monotonic time at which it was first seen. `isBusy` is true while this replica has a
 * claim for it in flight.
 */
export type Offer = { entry: OpenEntry; readonly sinceMs: number; isBusy: boolean };
export type Offers = {
  /** Returns the offers of a class. If `isComplete` is false, etcd may have more. */
  readonly of: (queueId: string) => { readonly offers: readonly Offer[]; readonly isComplete: boolean };
  /** Starts reading more entries of a class. */
  readonly loadMore: (queueId: string) => void;
  /** Applies watch events. Null means that the watch has restarted, which invalidates the cache. */
  readonly applyEvents: (events: readonly WatchEvent[] | null) => void;
  /** Applies a claim by this replica. `revision` is null if the claim was rejected. */
  readonly applyClaim: (updates: readonly EntryUpdate[], revision: bigint | null) => void;
};

type OffersDeps = {
  readonly etcd: Pick<JobsEtcd, 'range'>;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  readonly signal: AbortSignal;
  readonly changed: () => void;
  readonly failed: (error: unknown) => void;
};

/**
 * The maximum number of cached entries per class. If more entries wait for capacity of their kind, they block other
 * kinds.
 */
export const OFFERS_MAX = 4_096;
const READ_PAGE_SIZE = 512;
const RETRY_DELAY_MS = 200;

/**
 * The cached entries of one class. Keys after `lastKey` are not cached, and null means that all keys are.
 * `bufferedEvents` collects the watch events during a read.
 */
type Window = { readonly offers: Offer[]; lastKey: string | null; bufferedEvents: WatchEvent[] | null };

/** Returns the index at which the key is, or would be inserted. */
const findIndex = (offers: readonly Offer[], key: string): number =>
  partitionPoint(offers, (offer) => offer.entry.key >= key);

/**
 * Applies the state of a key at a revision, unless the cache has a newer state. Null means that the key was deleted.
 */
const applyEntry = (
  window: Window,
  { key, modRevision }: Pick<KeyValue, 'key' | 'modRevision'>,
  latest: Pick<Offer, 'entry' | 'sinceMs'> | null,
): void => {
  const { offers, lastKey } = window;
  if (lastKey !== null && key > lastKey) return;
  const index = findIndex(offers, key);
  const cached = offers[index]?.entry.key === key ? offers[index] : undefined;
  if (cached !== undefined && cached.entry.modRevision >= modRevision) return;
  if (latest === null) offers.splice(index, cached === undefined ? 0 : 1);
  else if (cached !== undefined) cached.entry = latest.entry;
  else offers.splice(index, 0, { entry: latest.entry, sinceMs: latest.sinceMs, isBusy: false });
  if (offers.length <= OFFERS_MAX) return;
  offers.pop();
  window.lastKey = offers.at(-1)?.entry.key ?? null;
};

/** Creates the cache for `open/`. Each class is read on first use. */
export const createOpenOffers = ({ etcd, clock, signal, changed, failed }: OffersDeps): Offers => {
  /** Null until the watch has started. */
  let windows: Map<string, Window> | null = null;

  const applyEvent = (window: Window, { kind, kv }: WatchEvent): void => {
    if (window.lastKey !== null && kv.key > window.lastKey) return;
    const entry = kind === 'put' ? parseOpenEntry(kv) : null;
    applyEntry(window, kv, entry && { entry, sinceMs: clock.monotonic() });
  };

  const readMore = async (queueId: string, window: Window, after: string): Promise<void> => {
    const bufferedEvents: WatchEvent[] = [];
    window.bufferedEvents = bufferedEvents;
    try {
      const { kvs, more, revision } = await readOpen(etcd, { queueId, after, limit: READ_PAGE_SIZE }, signal);
      // Entries were evicted during the read, so using the result would leave a gap.
      if (window.lastKey !== after) return;
      window.lastKey = more ? (kvs.at(-1)?.key ?? null) : null;
      for (const kv of kvs) applyEvent(window, { kind: 'put', kv });
      for (const event of bufferedEvents) if (event.kv.modRevision > revision) applyEvent(window, event);
    } catch (error) {
      failed(error);
      await clock.sleep(RETRY_DELAY_MS, signal).catch(() => undefined);
    } finally {
      window.bufferedEvents = null;
      if (!signal.aborted) changed();
    }
  };

  return {
    of: (queueId) => {
      const window = windows?.get(queueId);
      return { offers: window?.offers ?? [], isComplete: window?.lastKey === null };
    },
    loadMore: (queueId) => {
      const window = windows?.get(queueId) ?? {
        offers: [],
        lastKey: keys.jobs.queueOpenPrefix(queueId),
        bufferedEvents: null,
      };
      if (
        windows === null ||
        window.lastKey === null ||
        window.bufferedEvents !== null ||
        window.offers.length >= OFFERS_MAX
      )
        return;
      windows.set(queueId, window);
      // `readMore` never rejects.
      void readMore(queueId, window, window.lastKey);
    },
    applyEvents: (events) => {
      if (events === null) windows = new Map();
      for (const event of events ?? []) {
        const window = windows?.get(getJobQueueId(event.kv.key.slice(keys.jobs.openPrefix.length)));
        window?.bufferedEvents?.push(event);
        if (window !== undefined) applyEvent(window, event);
      }
      changed();
    },
    applyClaim: (updates, modRevision) => {
      for (const { entry, rest } of updates) {
        const window = windows?.get(getJobQueueId(entry.id));
        const cached = window?.offers[findIndex(window.offers, entry.key)];
        // If the entry differs, the watch has already delivered a newer state.
        if (window !== undefined && modRevision !== null && cached?.entry === entry)
          applyEntry(
            window,
            { key: entry.key, modRevision },
            rest.length === 0 ? null : { ...cached, entry: { ...entry, slots: rest, modRevision } },
          );
      }
    },
  };
};
