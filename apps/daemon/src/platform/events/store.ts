// Stores cluster events in etcd. The keys sort newest first, and events expire with their lease.

import { keyAfter } from '@quorate/core/browse/key-order';
import { EventSchema, type QuorateEvent } from '@quorate/core/events/event';
import type { EtcdClient, KeyValue, Op, WatchBatch } from '@quorate/etcd/api';
import { MAX_TXN_OPS } from '@quorate/etcd/arguments';
import { withBoundedRanges } from '../store/bounded-ranges';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import { watchRecent } from '../store/recent-watch';
import { createRecords, createSharedLease, createTextPrefilter, type RecordsEtcd } from '../store/records';
import type { CommitOptions } from '../store/txn';

/**
 * Events are kept for 30 days, unless `trim.ts` deletes them earlier. The events of one hour share a lease, so expiry
 * does not depend on a wall clock.
 */
const EVENT_TTL_SECONDS = 30 * 24 * 3600;

export const createEventsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  const records = createRecords(etcd, {
    schema: EventSchema,
    prefix: keys.events,
    getKey: (id) => keys.event(newestFirst(id)),
  });
  const sharedLease = createSharedLease(etcd, EVENT_TTL_SECONDS);
  const bounded = withBoundedRanges(etcd);
  const decodeOrSkip = (kv: KeyValue): QuorateEvent[] => {
    try {
      return [records.codec.decode(kv).value];
    } catch {
      return [];
    }
  };
  return {
    append: async (event: QuorateEvent, write: CommitOptions = {}): Promise<void> => {
      const lease = await sharedLease.now(write);
      await records.create(event.id, event, { ...write, lease }).catch((error: unknown) => {
        sharedLease.invalidate();
        throw error;
      });
    },
    /** Returns the number of events in the local etcd member. */
    count: async (signal: AbortSignal): Promise<number> =>
      Number(
        (await etcd.range({ prefix: keys.events, limit: 1, keysOnly: true, serializable: true }, { signal })).count,
      ),
    /** Deletes events before they expire. An unknown ID is ignored. */
    remove: async (ids: readonly string[], signal: AbortSignal): Promise<void> => {
      for (let offset = 0; offset < ids.length; offset += MAX_TXN_OPS) {
        const then = ids
          .slice(offset, offset + MAX_TXN_OPS)
          .map((id): Op => ({ kind: 'delete', key: keys.event(newestFirst(id)) }));
        await etcd.txn({ compares: [], then }, { signal });
      }
    },
    /** Returns the put of an event, for the caller to include in a larger transaction. */
    toPut: async (event: QuorateEvent, write: CommitOptions = {}): Promise<Op> => {
      const lease = await sharedLease.now(write);
      return { kind: 'put', key: keys.event(newestFirst(event.id)), value: records.codec.encode(event), lease };
    },
    /** Returns a put that copies an already encoded event from another copy of the data, with a new lease. */
    toRestorePut: async (
      { key, value }: { readonly key: string; readonly value: Uint8Array },
      write: CommitOptions = {},
    ): Promise<Op> => ({
      kind: 'put',
      key,
      value,
      lease: await sharedLease.now(write),
    }),
    /**
     * Returns up to `limit` events that are older than the ID `before`, newest first. Unreadable events are skipped.
     * Events that lack a term of `searchTexts` may be skipped.
     */
    page: async (
      options: {
        limit: number;
        before?: string | undefined;
        searchTexts?: readonly (string | undefined)[];
      },
      signal?: AbortSignal,
    ): Promise<EventPage> => {
      const { limit } = options;
      const startKey = options.before === undefined ? keys.events : keyAfter(keys.event(newestFirst(options.before)));
      const { kvs, more, revision } = await confirmedRead(etcd, () =>
        bounded.range({ prefix: keys.events, limit, from: startKey }, signal ? { signal } : {}),
      );
      const events = kvs.filter(createTextPrefilter(options.searchTexts ?? [])).flatMap(decodeOrSkip);
      const last = kvs.at(-1)?.key.slice(keys.events.length);
      return {
        events,
        more,
        revision,
        lastId: last !== undefined && /^[0-9a-f]+$/.test(last) ? newestFirst(last) : events.at(-1)?.id,
      };
    },
    /**
     * Yields one batch for each revision with new events, starting at `fromRevision`, until the signal aborts. There
     * are no gaps or duplicates.
     * @throws AppError with `data.etcd` "compacted" if the revision is compacted or too old for `watchRecent`.
     */
    follow: async function* (fromRevision: bigint, signal: AbortSignal): AsyncGenerator<EventBatch> {
      for await (const batch of watchRecent(etcd, { prefix: keys.events, fromRevision, signal }))
        yield* groupByRevision(batch, decodeOrSkip);
    },
  };
};
/** One page of events. `lastId` is the ID of the oldest event that was examined, even if it was filtered out. */
export type EventPage = {
  readonly events: QuorateEvent[];
  readonly more: boolean;
  readonly revision: bigint;
  readonly lastId?: string | undefined;
};
/** The events that were written at one revision. */
export type EventBatch = { readonly events: readonly QuorateEvent[]; readonly revision: bigint };

/** Groups the new events of a watch response by revision. Deletions (expired events) are ignored. */
const groupByRevision = (batch: WatchBatch, decodeOrSkip: (kv: KeyValue) => QuorateEvent[]): readonly EventBatch[] => {
  const byRevision = new Map<bigint, QuorateEvent[]>();
  for (const { kind, kv } of batch.events) {
    if (kind === 'put')
      byRevision.set(kv.modRevision, [...(byRevision.get(kv.modRevision) ?? []), ...decodeOrSkip(kv)]);
  }
  return [...byRevision].filter(([, events]) => events.length > 0).map(([revision, events]) => ({ revision, events }));
};

export type EventsStore = ReturnType<typeof createEventsStore>;

/** Inverts each hex digit of an ID, so that the newest event sorts first and a page is an ascending range read. */
const newestFirst = (id: string): string =>
  [...id].map((digit) => (15 - Number.parseInt(digit, 16)).toString(16)).join('');
