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
import { useProjectOptions } from '../../lib/project-context';
import { type QueryChanges, useQueryParams } from '../../lib/use-query-params';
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
  /** The number of new events that are hidden because the list is paused or scrolled. */
  readonly waiting: number;
  readonly isPaused: boolean;
  readonly pause: () => void;
  /** Shows the hidden events and scrolls to the top. */
  readonly showNew: () => void;
  readonly onTopChange: (isAtTop: boolean) => void;
  /** The React key of the list. A new key remounts the list, which resets its scroll position. */
  readonly listKey: string;
};

/**
 * Combines the paginated event log with the live stream and applies the filter from the URL. New events are held back
 * while the list is paused or scrolled down. Remount the component when the selected project changes.
 */
export const useEventLog = (): EventLog => {
  const [params, changeFilter] = useQueryParams();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const projectOptions = useProjectOptions();
  const stream = useEventStream(
    () => void queryClient.resetQueries(trpc.events.list.infiniteQueryFilter()),
    projectOptions.trpc.context.project,
  );
  const search = params.toString();
  const filter = useMemo(() => readEventFilter(new URLSearchParams(search)), [search]);
  const query = useInfiniteQuery(eventLogQuery(trpc, filter, projectOptions));
  const merged = useMemo(() => {
    const listed = query.data?.pages.flatMap(({ events }) => events) ?? [];
    return mergeEvents(stream.events.filter(eventMatcher(filter)), listed);
  }, [query.data, stream.events, filter]);
  const [pausedId, setPausedId] = useState<string | null>(null);
  const [scrolledId, setScrolledId] = useState<string | null>(null);
  const [resetCount, setResetCount] = useState(0);
  const { shown, waiting } = holdBack(merged, pausedId ?? scrolledId);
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
      setResetCount(resetCount + 1);
    },
    onTopChange: useCallback((isAtTop: boolean) => setScrolledId(isAtTop ? null : newest.current), []),
    listKey: `${search} ${resetCount}`,
  };
};
