/** Options and keys that the dashboard's queries use in addition to those of `@trpc/tanstack-react-query`. */
import type { QueryKey } from '@tanstack/react-query';

/** Cancels the request when no component needs its result any more. Use it for queries that are expensive. */
export const ABORT_ON_UNMOUNT = { trpc: { abortOnUnmount: true } } as const;

/** The `infiniteQueryOptions` for a procedure that takes a `cursor` and returns a `nextCursor`. */
export const PAGINATED = {
  ...ABORT_ON_UNMOUNT,
  getNextPageParam: (page: { readonly nextCursor: string | null }) => page.nextCursor,
} as const;

/**
 * Returns the key for a query that has its own `queryFn`, because it combines several calls or because its result
 * depends on more than the procedure's input. The procedure's `pathFilter()` matches the key. Its `queryFilter()` and
 * `infiniteQueryFilter()` do not, because the cached value can have a different type.
 *
 * @param pathKey - The key of the procedure that the query calls, such as `trpc.vms.list.pathKey()`.
 * @param params - The values that distinguish this query from other derived queries of the procedure.
 */
export const derivedQueryKey = (pathKey: QueryKey, params: Readonly<Record<string, unknown>>): QueryKey => [
  ...pathKey,
  { type: 'derived', params },
];

/** `refreshMs` is the longest time for which a change outside etcd, such as a VM's usage, may go unnoticed. */
export type LiveMeta = { readonly refreshMs: number };

/**
 * Has the replica send a query's result whenever it changes, while the query is displayed. This works for the options
 * of `queryOptions` and `infiniteQueryOptions`, but not for a `derivedQueryKey`. See `live/live-queries.ts`.
 */
export const LIVE = { meta: { refreshMs: 5_000 } satisfies LiveMeta } as const;
/** `LIVE` for a cheap query that shows progress or the outcome of the user's action. */
export const LIVE_FAST = { meta: { refreshMs: 1_000 } satisfies LiveMeta } as const;
/** `LIVE` for a query that is expensive, or whose result rarely changes. */
export const LIVE_SLOW = { meta: { refreshMs: 30_000 } satisfies LiveMeta } as const;
