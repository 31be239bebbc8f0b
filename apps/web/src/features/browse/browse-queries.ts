// TanStack Query options for browsing and comparing the records in a cluster backup.

import type { Trpc } from '../../lib/api-context';
import { ABORT_ON_UNMOUNT, PAGINATED } from '../../lib/query-options';
import { type BrowseParams, LIVE } from './browse-params';

const PAGE_SIZE = 200;
const MAX_SNAPSHOTS = 200;
/** The polling interval while the server is still calculating the record sizes of a large backup. */
const POLL_SIZES_MS = 1_000;
/** These results never become stale. A backup is immutable, and all pages of a comparison use the same revision. */
const staleTime = Number.POSITIVE_INFINITY;

type RecordsParams = Pick<BrowseParams, 'snapshot' | 'prefix' | 'text'>;
type DiffParams = Pick<BrowseParams, 'snapshot' | 'against' | 'prefix' | 'change' | 'includeInternal'>;
type CompareParams = { readonly snapshot: string; readonly against: string; readonly path: string };

/** Reads a backup's catalog entry. The server responds immediately, even if the backup cannot be opened. */
export const snapshotInfoQuery = (trpc: Trpc, name: string) => trpc.backups.get.queryOptions({ name });

/** Lists the backups that can be selected, newest first. */
export const snapshotNamesQuery = (trpc: Trpc) =>
  trpc.backups.list.queryOptions({ limit: MAX_SNAPSHOTS }, { select: ({ snapshots }) => snapshots });

/**
 * Lists the record types in a backup. This is the first request for a backup, and it makes the server open the backup.
 */
export const kindsQuery = (trpc: Trpc, name: string) =>
  trpc.browse.kinds.queryOptions(
    { name },
    {
      ...ABORT_ON_UNMOUNT,
      staleTime,
      refetchInterval: ({ state }) =>
        state.data?.kinds.some(({ bytes }) => bytes === null) === true && state.status !== 'error'
          ? POLL_SIZES_MS
          : false,
    },
  );

/** Lists the records in a backup that match a prefix and a search text, page by page. */
export const recordsQuery = (trpc: Trpc, { snapshot: name, prefix, text }: RecordsParams) =>
  trpc.browse.list.infiniteQueryOptions(
    { name, prefix, limit: PAGE_SIZE, ...(text === '' ? {} : { text }) },
    { ...PAGINATED, staleTime },
  );

/** Reads one record from a backup. */
export const recordQuery = (trpc: Trpc, name: string, path: string) =>
  trpc.browse.get.queryOptions({ name, path }, { ...ABORT_ON_UNMOUNT, staleTime });

/** Lists the differences between a backup and the live data or another backup, page by page. */
export const diffQuery = (trpc: Trpc, { snapshot: name, against, prefix, change, includeInternal }: DiffParams) =>
  trpc.browse.diff.infiniteQueryOptions(
    { name, against, prefix, includeInternal, limit: PAGE_SIZE, ...(change === null ? {} : { change }) },
    { ...PAGINATED, staleTime },
  );

/** Compares one record. A comparison with the live data becomes stale immediately. */
export const compareRecordQuery = (trpc: Trpc, { snapshot: name, against, path }: CompareParams) =>
  trpc.browse.compare.queryOptions(
    { name, against, path },
    {
      ...ABORT_ON_UNMOUNT,
      staleTime: against === LIVE ? 0 : staleTime,
    },
  );
