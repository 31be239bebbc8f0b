import type { ListEventsOutput } from '@quorate/core/api/events';
import { errorChain } from '@quorate/core/errors/app-error';
import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import { type EventFilter, eventMatcher, isEmptyFilter } from '@quorate/core/events/event-filter';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { EventsIndex } from '../store/log-indexes';
import type { EventPage, EventsStore } from './store';

type EventLogDeps = {
  readonly store: EventsStore;
  /** Without one a search reads the log itself. */
  readonly index?: EventsIndex;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly memberName: string;
  readonly signal: AbortSignal;
};

/** Things that happened, kept in the cluster. An event that cannot be written is logged instead: it is news, not state. */
export const createEventLog = (deps: EventLogDeps) => {
  const compose = ({ type, subject, detail }: Parameters<RecordEvent>[0]): QuorateEvent => {
    const nowMs = deps.clock.now();
    return {
      v: 1,
      id: createEventId(nowMs),
      type,
      event_src_id: deps.memberName,
      at: new Date(nowMs).toISOString(),
      subject,
      detail,
    };
  };
  const record: RecordEvent = ({ type, subject, detail }) => {
    const event = compose({ type, subject, detail });
    deps.logger.info({ type, subject, detail }, 'event');
    deps.store.append(event, { signal: deps.signal }).catch((error: unknown) => {
      if (!deps.signal.aborted)
        deps.logger.warn({ type, subject, chain: errorChain(error) }, 'failed to store an event');
    });
  };
  return {
    record,
    /** An event of this replica, now, for a transaction that writes it together with something else. */
    compose,
    /** The write of an event, for a transaction of what it tells: both are written, or neither. Throws what etcd refuses with. */
    toPut: (event: Parameters<RecordEvent>[0], signal: AbortSignal): Promise<Op> => {
      deps.logger.info({ ...event }, 'event');
      return deps.store.toPut(compose(event), { signal });
    },
    /** Newest first; `nextCursor` is null on the last page. With a filter, a page goes through a bounded part of the log. */
    list: async (input: ListInput, signal: AbortSignal): Promise<ListEventsOutput> => {
      if (isEmptyFilter(input)) {
        const { events, more } = await deps.store.page({ limit: input.limit, before: input.cursor }, signal);
        return { events, nextCursor: more ? (events.at(-1)?.id ?? null) : null };
      }
      return searchPage(deps, input, signal);
    },
  };
};

export type EventLog = ReturnType<typeof createEventLog>;

type ListInput = EventFilter & { readonly limit: number; readonly cursor?: string | undefined };

/** Rows of the first read of a search and of the others, and what one request may cost in all. */
const SEARCH_ROWS = { first: 200, next: 900, all: 2_000 };
/** A span of the index counts as so many. */
const SPAN_ROWS = 200;

/** The cursor is the last event that was looked at, found or not: no event is told twice and none is left out. */
const searchPage = async (
  { store, index }: EventLogDeps,
  input: ListInput,
  signal: AbortSignal,
): Promise<ListEventsOutput> => {
  const matches = eventMatcher(input);
  const holding = [input.text, input.subject, input.replica, input.type?.includes(',') ? undefined : input.type];
  const found: QuorateEvent[] = [];
  let before = input.cursor;
  let read = 0;
  for (const within of (await index?.find(holding, signal)) ?? [undefined])
    for (let more = true; more; ) {
      if (read >= SEARCH_ROWS.all) {
        index?.want(holding);
        return { events: found, nextCursor: before ?? null };
      }
      const limit = read === 0 ? SEARCH_ROWS.first : SEARCH_ROWS.next;
      const page = await store.page({ limit, before, holding, within }, signal);
      const last = page.events.find((event) => matches(event) && found.push(event) === input.limit);
      if (last !== undefined) return { events: found, nextCursor: cursorAt(last, page, within === undefined) };
      if (page.lastId === undefined) break;
      before = page.lastId;
      more = page.more;
      read += more ? limit : SPAN_ROWS;
    }
  return { events: found, nextCursor: null };
};

/** `isOfAll`: the page was not read within a span, so where it has no more the log ends. */
const cursorAt = (event: QuorateEvent, { events, more }: EventPage, isOfAll: boolean): string | null =>
  isOfAll && !more && event === events.at(-1) ? null : event.id;
