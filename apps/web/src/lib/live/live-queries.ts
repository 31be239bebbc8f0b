/** Keeps the visible queries that have a `LIVE` option current with the results that the replica sends. */
import type { QuorateClient } from '@quorate/client/quorate-client';
import type { LiveResult } from '@quorate/core/api/socket';
import type { AppRouter } from '@quorate/daemon/router';
import { focusManager, type InfiniteData, type Query, type QueryClient } from '@tanstack/react-query';
import { toApiFailure } from '../api-failure';
import type { LiveMeta } from '../query-options';

type FollowQuery = QuorateClient<AppRouter>['followQuery'];
/** The key of `queryOptions` and `infiniteQueryOptions`. */
type TrpcKey = readonly [readonly string[], { readonly input?: unknown; readonly type?: string }?];
type ObserverOptions = { readonly enabled?: unknown; readonly meta?: Partial<LiveMeta>; readonly project?: string };

/** Starts following the cache's live queries, and returns a function that stops this. */
export const followLiveQueries = (queryClient: QueryClient, followQuery: FollowQuery): (() => void) => {
  const cache = queryClient.getQueryCache();
  const following = new Map<Query, AbortController>();
  /** The last result of each query that could not be stored directly, as JSON. */
  const refetchedFor = new WeakMap<Query, string>();
  let isStoring = false;

  const store = (query: Query, result: LiveResult): void => {
    const isInfinite = (query.queryKey as TrpcKey)[1]?.type === 'infinite';
    const pages = isInfinite ? (query.state.data as InfiniteData<unknown> | undefined) : undefined;
    if ('errorCode' in result || (isInfinite && pages?.pages.length !== 1)) {
      // The request gets the whole error, or all pages, and may fail over to a replica that can respond.
      const { error } = query.state;
      const text = JSON.stringify(result);
      const isKnown = 'errorCode' in result && error !== null && toApiFailure(error).code === result.errorCode;
      if (!isKnown && refetchedFor.get(query) !== text) void query.fetch().catch(() => undefined);
      refetchedFor.set(query, text);
      return;
    }
    refetchedFor.delete(query);
    isStoring = true;
    query.setData(pages === undefined ? result.data : { ...pages, pages: [result.data] }, { manual: true });
    isStoring = false;
  };

  const stop = (query: Query): void => {
    following.get(query)?.abort();
    following.delete(query);
  };

  /** A result that was read before a request or a local change must not replace theirs, so both restart the stream. */
  const update = (query: Query): void => {
    const options = query.observers
      .map((observer) => observer.options as ObserverOptions)
      .find(({ enabled, meta }) => enabled !== false && meta?.refreshMs !== undefined);
    const refreshMs = options?.meta?.refreshMs;
    const { status, fetchStatus } = query.state;
    if (refreshMs === undefined || !focusManager.isFocused() || status === 'pending' || fetchStatus !== 'idle') {
      stop(query);
      return;
    }
    if (following.has(query)) return;
    const controller = new AbortController();
    following.set(query, controller);
    const [path, { input } = {}] = query.queryKey as TrpcKey;
    const { signal } = controller;
    const onResult = (result: LiveResult): void => void (signal.aborted || store(query, result));
    followQuery({ path: path.join('.'), input, project: options?.project, refreshMs, onResult, signal }).catch(
      (error: unknown) => onResult({ errorCode: toApiFailure(error).code }),
    );
  };

  const subscriptions = [
    cache.subscribe((event) => {
      if (event.type === 'observerResultsUpdated') return;
      if (event.type === 'updated' && event.action.type === 'success' && !isStoring) stop(event.query);
      update(event.query);
    }),
    focusManager.subscribe(() => cache.getAll().forEach(update)),
  ];
  cache.getAll().forEach(update);
  return () => {
    for (const unsubscribe of subscriptions) unsubscribe();
    [...following.keys()].forEach(stop);
  };
};
