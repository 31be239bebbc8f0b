import { infiniteQueryOptions } from '@tanstack/react-query';
import { searchInput } from '../../components/list-search';
import type { ApiClient } from '../../lib/api-context';

const POLL_MS = 5_000;
const PAGE = 200;

export const scheduleKeys = { all: ['schedules'] } as const;

/** Every schedule with its next times. */
export const schedulesQuery = ({ schedules }: ApiClient, search: string) =>
  infiniteQueryOptions({
    queryKey: [...scheduleKeys.all, search],
    queryFn: ({ pageParam, signal }) =>
      schedules.list.query({ limit: PAGE, ...searchInput(search), ...(pageParam === null ? {} : { cursor: pageParam }) }, { signal }),
    initialPageParam: null as string | null,
    getNextPageParam: ({ nextCursor }) => nextCursor,
    // A search reads all of them.
    refetchInterval: search === '' ? POLL_MS : false,
    refetchIntervalInBackground: false,
  });
