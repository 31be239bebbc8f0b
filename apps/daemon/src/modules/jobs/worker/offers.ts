/**
 * What may be claimed, as far as this replica knows: the first entries of each class, in the order of claiming. It is advice. An entry that is stale costs a
 * refused claim and nothing else, so the one thing that matters here is that none is missed.
 */

import { firstWhere } from '@quorate/core/api/search';
import { queueIdIn, rankOf } from '@quorate/core/jobs/job-id';
import type { KeyValue, WatchEvent } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { type Entry, entryOf, readLive, readOpen, type Taking } from '../store/open-store';
import type { JobsEtcd } from '../store/worker-store';

/** `isBusy`: a claim of this replica for it is under way. */
export type Offer = { entry: Entry; readonly sinceMs: number; isBusy: boolean };
export type Offers = {
  /** `isWhole` false: there may be more than these. */
  readonly of: (queueId: string) => { readonly offers: readonly Offer[]; readonly isWhole: boolean };
  /** Those of a class were not enough. */
  readonly more: (queueId: string) => void;
  /** Of a watch; null: it begins anew, and nothing that is known holds. */
  readonly heard: (events: readonly WatchEvent[] | null) => void;
  /** A claim of this replica was written at that revision; null: it was refused. */
  readonly took: (takings: readonly Taking[], revision: bigint | null) => void;
};

type OffersDeps = {
  readonly etcd: Pick<JobsEtcd, 'range'>;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  readonly signal: AbortSignal;
  readonly changed: () => void;
  readonly failed: (error: unknown) => void;
};

/** Entries of one class in memory, at most: so many may wait for a place of their kind before they hold up another. */
export const OFFERS_MAX = 4_096;
const READ_AT_ONCE = 512;
const AGAIN_AFTER_MS = 200;
/** Between two looks at `live/` at least; twice as long as the last one took, where that is more. */
const LIVE_EVERY_MS = 100;

/** `horizon`: behind this key lies what is in etcd alone; null: nothing does. `meanwhile`: what is heard while more is read. */
type Window = { readonly offers: Offer[]; horizon: string | null; meanwhile: WatchEvent[] | null };

/** Where this key is, or would be. */
const placeOf = (offers: readonly Offer[], key: string): number =>
  firstWhere(offers, (offer) => offer.entry.key >= key);

/** What is known of a key at a revision, unless something newer is. Null: it is gone. */
const learn = (
  window: Window,
  { key, modRevision }: Pick<KeyValue, 'key' | 'modRevision'>,
  now: Pick<Offer, 'entry' | 'sinceMs'> | null,
): void => {
  const { offers, horizon } = window;
  if (horizon !== null && key > horizon) return;
  const at = placeOf(offers, key);
  const known = offers[at]?.entry.key === key ? offers[at] : undefined;
  if (known !== undefined && known.entry.modRevision >= modRevision) return;
  if (now === null) offers.splice(at, known === undefined ? 0 : 1);
  else if (known !== undefined) known.entry = now.entry;
  else offers.splice(at, 0, { entry: now.entry, sinceMs: now.sinceMs, isBusy: false });
  if (offers.length <= OFFERS_MAX) return;
  offers.pop();
  window.horizon = offers.at(-1)?.entry.key ?? null;
};

/** Of `open/`. A class is read when it is first asked for. */
export const createOpenOffers = ({ etcd, clock, signal, changed, failed }: OffersDeps): Offers => {
  /** Null: changes are not heard yet. */
  let windows: Map<string, Window> | null = null;

  const hear = (window: Window, { kind, kv }: WatchEvent): void => {
    if (window.horizon !== null && kv.key > window.horizon) return;
    const entry = kind === 'put' ? entryOf(kv) : null;
    learn(window, kv, entry && { entry, sinceMs: clock.monotonic() });
  };

  const readOn = async (queueId: string, window: Window, after: string): Promise<void> => {
    const meanwhile: WatchEvent[] = [];
    window.meanwhile = meanwhile;
    try {
      const { kvs, more, revision } = await readOpen(etcd, { queueId, after, limit: READ_AT_ONCE }, signal);
      // Some were let go meanwhile: between them and what was read lies what nobody has read.
      if (window.horizon !== after) return;
      window.horizon = more ? (kvs.at(-1)?.key ?? null) : null;
      for (const kv of kvs) hear(window, { kind: 'put', kv });
      for (const event of meanwhile) if (event.kv.modRevision > revision) hear(window, event);
    } catch (error) {
      failed(error);
      await clock.sleep(AGAIN_AFTER_MS, signal).catch(() => undefined);
    } finally {
      window.meanwhile = null;
      if (!signal.aborted) changed();
    }
  };

  return {
    of: (queueId) => {
      const window = windows?.get(queueId);
      return { offers: window?.offers ?? [], isWhole: window?.horizon === null };
    },
    more: (queueId) => {
      const window = windows?.get(queueId) ?? { offers: [], horizon: keys.jobs.opensOf(queueId), meanwhile: null };
      if (
        windows === null ||
        window.horizon === null ||
        window.meanwhile !== null ||
        window.offers.length >= OFFERS_MAX
      )
        return;
      windows.set(queueId, window);
      // It never rejects.
      void readOn(queueId, window, window.horizon);
    },
    heard: (events) => {
      if (events === null) windows = new Map();
      for (const event of events ?? []) {
        const window = windows?.get(queueIdIn(event.kv.key.slice(keys.jobs.opens.length)));
        window?.meanwhile?.push(event);
        if (window !== undefined) hear(window, event);
      }
      changed();
    },
    took: (takings, modRevision) => {
      for (const { entry, rest } of takings) {
        const window = windows?.get(queueIdIn(entry.id));
        const known = window?.offers[placeOf(window.offers, entry.key)];
        // Otherwise the watch was faster, and knows better.
        if (window !== undefined && modRevision !== null && known?.entry === entry)
          learn(
            window,
            { key: entry.key, modRevision },
            rest.length === 0 ? null : { ...known, entry: { ...entry, slots: rest, modRevision } },
          );
      }
    },
  };
};

/** Of `live/`, which is empty but during an upgrade and while its jobs are taken over: it is read anew whenever anything may have changed. */
export const createLiveOffers = ({ etcd, clock, signal, changed, failed }: OffersDeps): Offers => {
  let classes: Map<string, Offer[]> | null = null;
  let isStale = false;
  let isReading = false;

  const read = async (): Promise<void> => {
    isReading = true;
    while (isStale && !signal.aborted) {
      isStale = false;
      const startedAtMs = clock.monotonic();
      try {
        // As old as can be: whoever has room may take them.
        const offersOf = (entries: readonly Entry[]): Offer[] =>
          entries
            .toSorted((one, other) => (rankOf(one.id) < rankOf(other.id) ? -1 : 1))
            .map((entry) => ({ entry, sinceMs: Number.NEGATIVE_INFINITY, isBusy: false }));
        classes = new Map(
          [...(await readLive(etcd, signal))].map(([queueId, entries]) => [queueId, offersOf(entries)]),
        );
        changed();
      } catch (error) {
        isStale = true;
        failed(error);
      }
      await clock.sleep(Math.max(LIVE_EVERY_MS, 2 * (clock.monotonic() - startedAtMs)), signal).catch(() => undefined);
    }
    isReading = false;
  };
  const readAgain = (): void => {
    isStale = true;
    // It never rejects.
    if (!isReading) void read();
  };

  return {
    of: (queueId) => {
      const offers = classes?.get(queueId) ?? [];
      // Two such claims refuse each other.
      return offers.some(({ isBusy }) => isBusy)
        ? { offers: [], isWhole: false }
        : { offers, isWhole: classes !== null };
    },
    more: () => undefined,
    heard: readAgain,
    took: (takings, revision) => {
      const taken = new Set(takings.map(({ entry }) => entry.id));
      const freeAt = takings[0]?.entry.freeAt ?? 0n;
      // That claim has shown that no other was made of its classes since: what was free then still is.
      const isFree = ({ entry }: Offer): boolean =>
        revision !== null && !taken.has(entry.id) && (entry.freeAt ?? 0n) >= freeAt;
      for (const queueId of new Set([...taken].map(queueIdIn))) {
        const left = classes?.get(queueId)?.filter(isFree) ?? [];
        for (const offer of left)
          if (revision !== null && (offer.entry.freeAt ?? 0n) < revision)
            offer.entry = { ...offer.entry, freeAt: revision };
        classes?.set(queueId, left);
      }
      readAgain();
    },
  };
};
