import { roleAllows } from '@quorate/core/access/role-allows';
import { eventMatcher } from '@quorate/core/events/event-filter';
import { useInfiniteQuery, useQueryClient } from '@tanstack/react-query';
import { useCallback, useMemo, useRef, useState } from 'react';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { useProjectOptions } from '../../lib/project-context';
import { PAGINATED } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';
import { auditQuery } from './audit-queries';
import { mergeEvents } from './event-feed';
import { holdBack, mergeLogs, readLogFilter, toAuditItem, toEventItem } from './log-query';
import { useEventStream } from './use-event-stream';

const EVENT_PAGE_SIZE = 200;

export type Log = ReturnType<typeof useLog>;

/**
 * Merges the events and, for operators and administrators, the audit log, and applies the filter from the URL. New
 * items are held back while the list is paused or scrolled down. Remount the component when the project changes.
 */
export const useLog = () => {
  const [params, changeFilter] = useQueryParams();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const projectOptions = useProjectOptions();
  const { project } = projectOptions.trpc.context;
  const canReadAudit = roleAllows(usePageContext().currentUser.role, 'operator');
  const stream = useEventStream(() => void queryClient.resetQueries(trpc.events.list.infiniteQueryFilter()), project);
  // Opening an entry must not reset the list.
  const search = String(new URLSearchParams([...params].filter(([name]) => name !== 'entry')));
  const filter = useMemo(() => readLogFilter(new URLSearchParams(search), canReadAudit), [search, canReadAudit]);
  const hasEvents = filter.only !== 'requests';
  const hasAudit = filter.only !== 'events';
  const events = useInfiniteQuery(
    trpc.events.list.infiniteQueryOptions(
      { limit: EVENT_PAGE_SIZE, ...filter.events },
      // The pages never become stale, because new events arrive through the stream.
      { ...PAGINATED, ...projectOptions, staleTime: Number.POSITIVE_INFINITY, gcTime: 0, enabled: hasEvents },
    ),
  );
  const auditFilter = { ...filter.audit, project };
  const audit = useInfiniteQuery({ ...auditQuery(trpc, auditFilter), enabled: hasAudit });
  const items = useMemo(() => {
    const listed = events.data?.pages.flatMap((page) => page.events) ?? [];
    const allEvents = mergeEvents(stream.events.filter(eventMatcher(filter.events)), listed);
    const entries = audit.data?.pages.flatMap((page) => page.entries) ?? [];
    return mergeLogs([
      ...(hasEvents ? [{ items: allEvents.map(toEventItem), hasMore: events.hasNextPage }] : []),
      ...(hasAudit ? [{ items: entries.map(toAuditItem), hasMore: audit.hasNextPage }] : []),
    ]);
  }, [events.data, events.hasNextPage, audit.data, audit.hasNextPage, stream.events, filter, hasEvents, hasAudit]);
  const [pausedAt, setPausedAt] = useState<string | null>(null);
  const [scrolledAt, setScrolledAt] = useState<string | null>(null);
  const [resetCount, setResetCount] = useState(0);
  const { shown, waiting } = holdBack(items, pausedAt ?? scrolledAt);
  const newest = useRef('');
  newest.current = shown[0]?.at ?? '';
  return {
    filter,
    auditFilter,
    changeFilter,
    canReadAudit,
    stream,
    /** The queries of the logs that the filter includes. */
    queries: [...(hasEvents ? [events] : []), ...(hasAudit ? [audit] : [])],
    /** The number of matches in each loaded page. */
    pageSizes: [
      ...((hasEvents && events.data?.pages.map((page) => page.events.length)) || []),
      ...((hasAudit && audit.data?.pages.map((page) => page.entries.length)) || []),
    ],
    shown,
    /** The number of new items that are hidden because the list is paused or scrolled. */
    waiting,
    isPaused: pausedAt !== null,
    pause: () => setPausedAt(newest.current),
    /** Shows the hidden items and scrolls to the top. */
    showNew: () => {
      setPausedAt(null);
      setScrolledAt(null);
      setResetCount(resetCount + 1);
    },
    onTopChange: useCallback((isAtTop: boolean) => setScrolledAt(isAtTop ? null : newest.current), []),
    /** The React key of the list. A new key remounts the list, which resets its scroll position. */
    listKey: `${search} ${resetCount}`,
  };
};
