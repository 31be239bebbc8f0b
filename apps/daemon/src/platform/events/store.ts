import { keyAfter, laterOf } from '@quorate/core/browse/key-order';
import { EventSchema, type QuorateEvent } from '@quorate/core/events/event';
import { currentEventType, legacyEventType } from '@quorate/core/versions/legacy-names';
import type { EtcdClient, KeyValue, Op, WatchBatch } from '@quorate/etcd/api';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import { readingNear } from '../store/near-reads';
import { watchRecent } from '../store/recent-watch';
import { createRecords, createSharedLease, type RecordsEtcd, sieveOf, textIn } from '../store/records';
import type { Span } from '../store/search-index';
import type { CommitOptions } from '../store/txn';

/** Events live for 30 days; those of an hour share a lease (no wall clock decides, etcd's lease does). */
const EVENT_TTL_SECONDS = 30 * 24 * 3600;

const toStored = (event: QuorateEvent) => ({ ...event, type: legacyEventType(event.type) });

/** Matches the value of the `type` field in the JSON of an event. */
const TYPE_FIELD_VALUE = /(?<="type":")[^"]+/;

/** Returns the lower-case text of a stored event with its current type name, which is the name that users search for. */
export const searchTextOfEvent = (kv: KeyValue): string => textIn(kv).replace(TYPE_FIELD_VALUE, currentEventType);

/** What happened, newest first. */
export const createEventsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  const rows = createRecords(etcd, {
    schema: EventSchema,
    prefix: keys.events,
    keyOf: (id) => keys.event(newestFirst(id)),
    toStored,
  });
  const shared = createSharedLease(etcd, EVENT_TTL_SECONDS);
  const near = readingNear(etcd);
  const readable = (kv: KeyValue): QuorateEvent[] => {
    try {
      return [rows.codec.decode(kv).value];
    } catch {
      return [];
    }
  };
  return {
    append: async (event: QuorateEvent, write: CommitOptions = {}): Promise<void> => {
      const lease = await shared.now(write);
      await rows.create(event.id, event, { ...write, lease }).catch((error: unknown) => {
        shared.forget();
        throw error;
      });
    },
    /** The write of an event, for a transaction that does more; the event exists when that transaction is applied. */
    toPut: async (event: QuorateEvent, write: CommitOptions = {}): Promise<Op> => {
      const lease = await shared.now(write);
      return { kind: 'put', key: keys.event(newestFirst(event.id)), value: rows.codec.encode(event), lease };
    },
    /** The write of an event that other data held, as it stood there. */
    toPutAgain: async (
      { key, value }: { readonly key: string; readonly value: Uint8Array },
      write: CommitOptions = {},
    ): Promise<Op> => ({
      kind: 'put',
      key,
      value,
      lease: await shared.now(write),
    }),
    /** At most `limit` events older than `before` (an id), and `within` a span of the index, as they were at the revision. Unreadable ones are left out, and those that lack a word of `holding` may be. */
    page: async (
      options: {
        limit: number;
        before?: string | undefined;
        holding?: readonly (string | undefined)[];
        within?: Span | undefined;
      },
      signal?: AbortSignal,
    ): Promise<EventPage> => {
      const { limit, within } = options;
      const behind = options.before === undefined ? keys.events : keyAfter(keys.event(newestFirst(options.before)));
      if (within !== undefined && within.last < behind) return { events: [], more: false, revision: 0n };
      const bounds =
        within === undefined
          ? { from: behind }
          : { from: laterOf(within.first, behind), before: keyAfter(within.last) };
      const { kvs, more, revision } = await confirmedRead(etcd, () =>
        near.range({ prefix: keys.events, limit, ...bounds }, signal ? { signal } : {}),
      );
      const events = kvs.filter(sieveOf(options.holding ?? [], searchTextOfEvent)).flatMap(readable);
      // The events of a span may all have expired.
      const last = ((more ? undefined : within?.last) ?? kvs.at(-1)?.key)?.slice(keys.events.length);
      return {
        events,
        more,
        revision,
        lastId: last !== undefined && /^[0-9a-f]+$/.test(last) ? newestFirst(last) : events.at(-1)?.id,
      };
    },
    /**
     * Everything that was written from this revision on, one item for each revision, without gaps or repeats, until the signal aborts. Throws
     * with `data.etcd` "compacted" when the store no longer knows what was written then, or the revision is too old for `watchRecent`.
     */
    follow: async function* (fromRevision: bigint, signal: AbortSignal): AsyncGenerator<EventNews> {
      for await (const batch of watchRecent(etcd, { prefix: keys.events, fromRevision, signal }))
        yield* newsIn(batch, readable);
    },
  };
};
/** `lastId`: of the oldest that was looked at. */
export type EventPage = {
  readonly events: QuorateEvent[];
  readonly more: boolean;
  readonly revision: bigint;
  readonly lastId?: string | undefined;
};
export type EventNews = { readonly events: readonly QuorateEvent[]; readonly revision: bigint };

/** What was put, by revision; an event that its lease took away is no news. */
const newsIn = (batch: WatchBatch, readable: (kv: KeyValue) => QuorateEvent[]): readonly EventNews[] => {
  const byRevision = new Map<bigint, QuorateEvent[]>();
  for (const { kind, kv } of batch.events) {
    if (kind === 'put') byRevision.set(kv.modRevision, [...(byRevision.get(kv.modRevision) ?? []), ...readable(kv)]);
  }
  return [...byRevision].filter(([, events]) => events.length > 0).map(([revision, events]) => ({ revision, events }));
};

export type EventsStore = ReturnType<typeof createEventsStore>;

/** Each hex digit subtracted from 15: what is newest sorts first, so a page is one bounded range from the front. */
const newestFirst = (id: string): string =>
  [...id].map((digit) => (15 - Number.parseInt(digit, 16)).toString(16)).join('');
