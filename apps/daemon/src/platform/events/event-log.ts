// Records and lists cluster events, such as leader changes. Services use it through `context.events`.

import type { ListEventsOutput } from '@quorate/core/api/events';
import { errorChain } from '@quorate/core/errors/app-error';
import type { NewEvent, QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import { type EventFilter, eventMatcher, isEmptyFilter, listStoredEventWords } from '@quorate/core/events/event-filter';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { EventPage, EventsStore } from './store';

type EventLogDeps = {
  readonly store: EventsStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly memberName: string;
  readonly signal: AbortSignal;
};

/**
 * Creates the event log. Events are informational, so `record` does not wait for the write. If the write fails, the
 * event appears only in the daemon's log.
 */
export const createEventLog = (deps: EventLogDeps) => {
  const compose = ({ type, subject, subjectId = null, project = null, detail, request }: NewEvent): QuorateEvent => {
    const nowMs = deps.clock.now();
    return {
      v: 1,
      id: createEventId(nowMs),
      type,
      event_src_id: deps.memberName,
      at: new Date(nowMs).toISOString(),
      subject,
      subjectId,
      project,
      detail,
      ...(request && { request }),
    };
  };
  const record: RecordEvent = (newEvent) => {
    const event = compose(newEvent);
    const { type, subject, detail } = event;
    deps.logger.info({ type, subject, detail }, 'event');
    deps.store.append(event, { signal: deps.signal }).catch((error: unknown) => {
      if (!deps.signal.aborted)
        deps.logger.warn({ type, subject, chain: errorChain(error) }, 'failed to store an event');
    });
  };
  return {
    record,
    /** Builds an event with the current time and this replica's name, for a caller that writes the event itself. */
    compose,
    /**
     * Returns the put of an event, so that the caller can write it atomically with the change that it describes. Throws
     * if the event's lease cannot be granted.
     */
    toPut: (event: NewEvent, signal: AbortSignal): Promise<Op> => {
      deps.logger.info({ ...event }, 'event');
      return deps.store.toPut(compose(event), { signal });
    },
    /**
     * Returns a page of events, newest first. `nextCursor` is null on the last page. With a filter, each page searches
     * a bounded part of the log.
     */
    list: async (input: ListInput, signal: AbortSignal): Promise<ListEventsOutput> => {
      if (isEmptyFilter(input) && input.isVisible === undefined) {
        const { events, more: hasMore } = await deps.store.page({ limit: input.limit, before: input.cursor }, signal);
        return { events, nextCursor: hasMore ? (events.at(-1)?.id ?? null) : null };
      }
      return searchPage(deps, input, signal);
    },
  };
};

export type EventLog = ReturnType<typeof createEventLog>;

type ListInput = EventFilter & {
  readonly limit: number;
  readonly cursor?: string | undefined;
  /** Hides the events that the caller may not see. */
  readonly isVisible?: ((event: QuorateEvent) => boolean) | undefined;
};

/** The number of records in the first read of a search, in each later read, and in total for one request. */
const SEARCH_LIMITS = { first: 200, next: 900, all: 2_000 };

/**
 * Returns one page of a filtered search. The cursor is the last event that was examined, whether or not it matched, so
 * no event is repeated or skipped.
 */
const searchPage = async (
  { store }: EventLogDeps,
  input: ListInput,
  signal: AbortSignal,
): Promise<ListEventsOutput> => {
  const matchesFilter = eventMatcher(input);
  const matches = (event: QuorateEvent): boolean => input.isVisible?.(event) !== false && matchesFilter(event);
  const { text, subject, subjectId, replica, type } = input;
  const filterTexts = [
    ...listStoredEventWords(text),
    subject,
    subjectId,
    replica,
    type?.includes(',') ? undefined : type,
  ];
  // With the prefilter, the cursor could reveal whether a hidden event contains the text.
  const searchTexts = input.isVisible === undefined ? filterTexts : [];
  const found: QuorateEvent[] = [];
  let before = input.cursor;
  for (let readCount = 0; readCount < SEARCH_LIMITS.all;) {
    const limit = readCount === 0 ? SEARCH_LIMITS.first : SEARCH_LIMITS.next;
    const page = await store.page({ limit, before, searchTexts }, signal);
    const last = page.events.find((event) => matches(event) && found.push(event) === input.limit);
    if (last !== undefined) return { events: found, nextCursor: cursorAfter(last, page) };
    if (!page.more || page.lastId === undefined) return { events: found, nextCursor: null };
    before = page.lastId;
    readCount += limit;
  }
  return { events: found, nextCursor: before ?? null };
};

/** Returns the cursor after `event`, or null at the end of the log. */
const cursorAfter = (event: QuorateEvent, { events, more: hasMore }: EventPage): string | null =>
  !hasMore && event === events.at(-1) ? null : event.id;
