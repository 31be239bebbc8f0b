'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { type EventFilter, eventMatcher } from '@quorate/core/events/event-filter';
import {
  type InfiniteData,
  type UseInfiniteQueryResult,
  useInfiniteQuery,
  useQueryClient,
} from '@tanstack/react-query';
import { useCallback, useMemo, useRef, useState } from 'react';
import { type QueryError, useTRPC } from '../../lib/api-context';
import { type QueryChanges, useAddressQuery } from '../../lib/use-address-query';
import { holdBack, mergeEvents } from './event-feed';
import { readEventFilter } from './event-filters';
import { eventLogQuery } from './event-log-query';
import { type EventStream, useEventStream } from './use-event-stream';

export type EventLog = {
  readonly filter: EventFilter;
  readonly changeFilter: (changes: QueryChanges) => void;
  readonly query: UseInfiniteQueryResult<InfiniteData<{ readonly events: readonly QuorateEvent[] }>, QueryError>;
  readonly stream: EventStream;
  readonly shown: readonly QuorateEvent[];
  /** How many have come since the list is held. */
  readonly waiting: number;
  readonly isPaused: boolean;
  readonly pause: () => void;
  /** Holds nothing back any more, and goes to the top. */
  readonly showNew: () => void;
  readonly onTopChange: (isAtTop: boolean) => void;
  /** Another one begins another list, at its top. */
  readonly listKey: string;
};

/** The log of events: pages and stream as one list, narrowed by the address; new ones wait while it is paused or read further down. */
export const useEventLog = (): EventLog => {
  const [address, changeFilter] = useAddressQuery();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const stream = useEventStream(() => void queryClient.resetQueries(trpc.events.list.infiniteQueryFilter()));
  const search = address.toString();
  const filter = useMemo(() => readEventFilter(new URLSearchParams(search)), [search]);
  const query = useInfiniteQuery(eventLogQuery(trpc, filter));
  const all = useMemo(() => {
    const listed = query.data?.pages.flatMap(({ events }) => events) ?? [];
    return mergeEvents(stream.events.filter(eventMatcher(filter)), listed);
  }, [query.data, stream.events, filter]);
  const [pausedId, setPausedId] = useState<string | null>(null);
  const [scrolledId, setScrolledId] = useState<string | null>(null);
  const [turn, setTurn] = useState(0);
  const { shown, waiting } = holdBack(all, pausedId ?? scrolledId);
  const newest = useRef('');
  newest.current = shown[0]?.id ?? '';
  return {
    filter,
    changeFilter,
    query,
    stream,
    shown,
    waiting,
    isPaused: pausedId !== null,
    pause: () => setPausedId(newest.current),
    showNew: () => {
      setPausedId(null);
      setScrolledId(null);
      setTurn(turn + 1);
    },
    onTopChange: useCallback((isAtTop: boolean) => setScrolledId(isAtTop ? null : newest.current), []),
    listKey: `${search} ${turn}`,
  };
};
