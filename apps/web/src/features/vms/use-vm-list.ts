import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { useTRPC } from '../../lib/api-context';
import { useProjectOptions } from '../../lib/project-context';
import { ABORT_ON_UNMOUNT, LIVE } from '../../lib/query-options';
import { CURSORS_PARAM, useQueryParams } from '../../lib/use-query-params';
import { hasInvalidSelector, useVmSort, type VmFilter } from './vm-filters';

export const VMS_PER_PAGE = 100;

/** Returns the live query for the current page of VMs, and functions to change the page. */
export const useVmList = (filter: VmFilter) => {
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
  const query = useQuery(
    useTRPC().vms.list.queryOptions(input, {
      ...useProjectOptions(),
      ...ABORT_ON_UNMOUNT,
      ...LIVE,
      enabled: !hasInvalidSelector(filter),
      placeholderData: keepPreviousData,
    }),
  );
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
