import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, PAGINATED } from '../../lib/query-options';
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

/** What the catalogue says of the snapshot: answered at once, also when it does not open. */
export const aboutQuery = (trpc: Trpc, name: string) => trpc.backups.get.queryOptions({ name });

/** The names that can be chosen, newest first. */
export const snapshotNamesQuery = (trpc: Trpc) =>
  trpc.backups.list.queryOptions({ limit: SNAPSHOTS }, { select: ({ snapshots }) => snapshots });

/** The first question to a snapshot: it opens it. */
export const kindsQuery = (trpc: Trpc, name: string) =>
  trpc.browse.kinds.queryOptions(
    { name },
    {
      ...ABORT_ON_UNMOUNT,
      staleTime,
      refetchInterval: ({ state }) =>
        state.data?.kinds.some(({ bytes }) => bytes === null) === true && state.status !== 'error'
          ? MEASURE_AGAIN_MS
          : false,
    },
  );

export const recordsQuery = (trpc: Trpc, { snapshot: name, prefix, text }: RecordsWish) =>
  trpc.browse.list.infiniteQueryOptions(
    { name, prefix, limit: PAGE, ...(text === '' ? {} : { text }) },
    { ...PAGINATED, staleTime },
  );

export const recordQuery = (trpc: Trpc, name: string, path: string) =>
  trpc.browse.get.queryOptions({ name, path }, { ...ABORT_ON_UNMOUNT, staleTime });

export const diffQuery = (trpc: Trpc, { snapshot: name, against, prefix, change, includeInternal }: DiffWish) =>
  trpc.browse.diff.infiniteQueryOptions(
    { name, against, prefix, includeInternal, limit: PAGE, ...(change === null ? {} : { change }) },
    { ...PAGINATED, staleTime },
  );

export const compareRecordQuery = (trpc: Trpc, { snapshot: name, against, path }: CompareWish) =>
  trpc.browse.compare.queryOptions(
    { name, against, path },
    {
      ...ABORT_ON_UNMOUNT,
      staleTime: against === LIVE ? 0 : staleTime,
    },
  );
