'use client';

// Loads one page of the VM list and keeps it current with `vms.watch`. The browser holds only that page, however many
// VMs the cluster has.

import type { ListVmsOutput } from '@quorate/core/api/vms';
import { keepPreviousData, useQuery, useQueryClient } from '@tanstack/react-query';
import { useApi, useTRPC } from '../../lib/api-context';
import { POLL_MS } from '../../lib/compute-queries';
import { useProject } from '../../lib/project-context';
import { derivedQueryKey } from '../../lib/query-options';
import { CURSORS_PARAM, useQueryParams } from '../../lib/use-query-params';
import { useDeadline, useVmStream } from './use-vm-stream';
import { hasInvalidSelector, useVmSort, type VmFilter } from './vm-filters';
import { applyVmsMessage } from './vm-list-page';

export const VMS_PER_PAGE = 100;
/** The delay before the page is requested again. All changes within this time share one request. */
const REFETCH_DELAYS_MS = { rows: 500, totals: 10_000 } as const;
/** The stream does not report new usage samples, which a node takes at this interval. */
const USAGE_POLL_MS = 10_000;

/**
 * Returns the query for the current page of VMs, and functions to change the page. The query polls for the usage of
 * the page's VMs, and polls faster while the stream is down.
 */
export const useVmList = (filter: VmFilter) => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const project = useProject() ?? undefined;
  const sort = useVmSort().value;
  const order = sort && { sort: sort.id, descending: sort.desc };
  const [cursors, setCursors] = useCursors();
  const cursor = cursors.at(-1);
  const input = {
    ...filter,
    ...order,
    withBackups: true,
    limit: VMS_PER_PAGE,
    ...(cursor === undefined ? {} : { cursor }),
  };
  const queryKey = derivedQueryKey(trpc.vms.list.pathKey(), { ...input, project });
  const isFetching = (): boolean => queryClient.isFetching({ queryKey }) > 0;
  const scheduleRefetch = useDeadline(() => {
    // A request in progress may have been answered before the change, so it cannot replace the new request.
    if (isFetching()) scheduleRefetch(REFETCH_DELAYS_MS.rows);
    else void queryClient.invalidateQueries({ queryKey });
  });
  const isLive = useVmStream((message) => {
    const page = queryClient.getQueryData<ListVmsOutput>(queryKey);
    if (page === undefined) return scheduleRefetch(REFETCH_DELAYS_MS.rows);
    const update = applyVmsMessage(page, message, input);
    const isChanged = update.page !== page;
    if (isChanged) queryClient.setQueryData(queryKey, update.page);
    // The response to a request in progress could overwrite this change with an older state.
    const outdated = isChanged && isFetching() ? 'rows' : update.outdated;
    if (outdated !== null) scheduleRefetch(REFETCH_DELAYS_MS[outdated]);
  });
  const query = useQuery({
    queryKey,
    queryFn: ({ signal }): Promise<ListVmsOutput> => api.vms.list.query(input, { signal, context: { project } }),
    enabled: !hasInvalidSelector(filter),
    placeholderData: keepPreviousData,
    refetchInterval: ({ state }) => (isLive && state.status !== 'error' ? USAGE_POLL_MS : POLL_MS),
  });
  const nextCursor = query.data?.nextCursor ?? null;
  return {
    query,
    /** The number of the current page, starting at 1. */
    pageNumber: cursors.length + 1,
    hasNextPage: nextCursor !== null,
    showPreviousPage: () => setCursors(cursors.slice(0, -1)),
    showNextPage: () => {
      if (nextCursor !== null && !query.isPlaceholderData) setCursors([...cursors, nextCursor]);
    },
  };
};

export type VmList = ReturnType<typeof useVmList>;

/** Stores the cursors that lead to the current page in the URL. A cursor is a VM's name or an offset. */
const useCursors = () => {
  const [query, updateQuery] = useQueryParams();
  const cursors = (query.get(CURSORS_PARAM) ?? '').split(',').filter((cursor) => cursor !== '');
  return [cursors, (next: readonly string[]) => updateQuery({ [CURSORS_PARAM]: next.join(',') })] as const;
};
