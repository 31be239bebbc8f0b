import { infiniteQueryOptions, queryOptions } from '@tanstack/react-query';
import type { ApiClient } from '../../lib/api-context';
import { type BrowseAddress, LIVE } from './browse-address';

/** Rows asked for at once. */
const PAGE = 200;
const SNAPSHOTS = 200;
/** Sizes of a large snapshot take a moment to measure. */
const MEASURE_AGAIN_MS = 1_000;
/** What lies in a snapshot never changes. A list of differences stands as it was begun: all of its pages are as of one revision. */
const staleTime = Number.POSITIVE_INFINITY;

type RecordsWish = Pick<BrowseAddress, 'snapshot' | 'prefix' | 'text'>;
type DiffWish = Pick<BrowseAddress, 'snapshot' | 'against' | 'prefix' | 'change' | 'includeInternal'>;
type CompareWish = { readonly snapshot: string; readonly against: string; readonly path: string };

export const browseKeys = {
  of: (snapshot: string) => ['browse', snapshot],
} as const;

/** What the catalogue says of the snapshot: answered at once, also when it does not open. */
export const aboutQuery = (api: ApiClient, name: string) =>
  queryOptions({ queryKey: ['browse-about', name], queryFn: ({ signal }) => api.backups.get.query({ name }, { signal }) });

/** The names that can be chosen, newest first. */
export const snapshotNamesQuery = (api: ApiClient) =>
  queryOptions({
    queryKey: ['browse-names'],
    queryFn: async ({ signal }) => (await api.backups.list.query({ limit: SNAPSHOTS }, { signal })).snapshots,
  });

/** The first question to a snapshot: it opens it. */
export const kindsQuery = (api: ApiClient, name: string) =>
  queryOptions({
    queryKey: [...browseKeys.of(name), 'kinds'],
    queryFn: ({ signal }) => api.browse.kinds.query({ name }, { signal }),
    staleTime,
    refetchInterval: ({ state }) => (state.data?.kinds.some(({ bytes }) => bytes === null) === true && state.status !== 'error' ? MEASURE_AGAIN_MS : false),
  });

export const recordsQuery = (api: ApiClient, { snapshot: name, prefix, text }: RecordsWish) =>
  infiniteQueryOptions({
    queryKey: [...browseKeys.of(name), 'records', prefix, text],
    queryFn: ({ pageParam, signal }) =>
      api.browse.list.query({ name, prefix, limit: PAGE, ...(text === '' ? {} : { text }), ...(pageParam === null ? {} : { cursor: pageParam }) }, { signal }),
    initialPageParam: null as string | null,
    getNextPageParam: ({ nextCursor }) => nextCursor,
    staleTime,
  });

export const recordQuery = (api: ApiClient, name: string, path: string) =>
  queryOptions({
    queryKey: [...browseKeys.of(name), 'record', path],
    queryFn: ({ signal }) => api.browse.get.query({ name, path }, { signal }),
    staleTime,
  });

export const diffQuery = (api: ApiClient, { snapshot: name, against, prefix, change, includeInternal }: DiffWish) =>
  infiniteQueryOptions({
    queryKey: [...browseKeys.of(name), 'diff', against, prefix, change, includeInternal],
    queryFn: ({ pageParam, signal }) =>
      api.browse.diff.query(
        { name, against, prefix, includeInternal, limit: PAGE, ...(change === null ? {} : { change }), ...(pageParam === null ? {} : { cursor: pageParam }) },
        { signal },
      ),
    initialPageParam: null as string | null,
    getNextPageParam: ({ nextCursor }) => nextCursor,
    staleTime,
  });

export const compareRecordQuery = (api: ApiClient, { snapshot: name, against, path }: CompareWish) =>
  queryOptions({
    queryKey: [...browseKeys.of(name), 'compare', against, path],
    queryFn: ({ signal }) => api.browse.compare.query({ name, against, path }, { signal }),
    staleTime: against === LIVE ? 0 : staleTime,
  });
