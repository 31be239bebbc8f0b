'use client';

import type { ServingView } from '@quorate/client/quorate-client';
import type { ServingState } from '@quorate/client/serving';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { AppRouter } from '@quorate/daemon/router';
import { QueryClientProvider } from '@tanstack/react-query';
import type { TRPCClient, TRPCClientErrorLike } from '@trpc/client';
import { createTRPCContext, createTRPCOptionsProxy, type TRPCOptionsProxy } from '@trpc/tanstack-react-query';
import { createContext, type ReactNode, useContext, useState, useSyncExternalStore } from 'react';
import type { ApiFailure } from './api-failure';
import { homeAddress } from './navigate';
import { createQueryClient } from './query-client';

export type ApiClient = TRPCClient<AppRouter>;
export type Api = { readonly api: ApiClient; readonly serving: ServingView };

/** Builds the query options, keys and filters of each procedure: `useQuery(trpc.vms.get.queryOptions({ name }))`. */
export type Trpc = TRPCOptionsProxy<AppRouter>;

/** The error of a failed query. `readFailure` converts it for display. */
export type QueryError = TRPCClientErrorLike<AppRouter>;

const trpcContext = createTRPCContext<AppRouter>();
const ServingContext = createContext<ServingView | null>(null);

type ApiProviderProps = {
  readonly client: Api;
  /** Told of every failed call, wherever it is shown. */
  readonly onFailure: (failure: ApiFailure) => void;
  /** The state of the cluster, when it is known already. */
  readonly status?: ClusterStatus | null | undefined;
  readonly children: ReactNode;
};

/** Client and cache of one session. Give it the session as `key`, so that nothing of one session is left in the next. */
export const ApiProvider = ({ client, onFailure, status, children }: ApiProviderProps) => {
  const [queryClient] = useState(() => {
    const created = createQueryClient({ onFailure });
    const trpc = createTRPCOptionsProxy<AppRouter>({ client: client.api, queryClient: created });
    if (status) created.setQueryData(trpc.cluster.status.queryKey(), status);
    return created;
  });
  return (
    <ServingContext value={client.serving}>
      <QueryClientProvider client={queryClient}>
        <trpcContext.TRPCProvider trpcClient={client.api} queryClient={queryClient}>
          {children}
        </trpcContext.TRPCProvider>
      </QueryClientProvider>
    </ServingContext>
  );
};

const neverChanges = () => () => undefined;

/** Where files are that every replica has: at the one that serves now. At the one that the page came from, as long as nobody is signed in. */
export const useServingUrl = (): string => {
  const serving = useContext(ServingContext);
  return useSyncExternalStore(
    serving?.subscribe ?? neverChanges,
    () => serving?.state().url ?? homeAddress(),
    () => '',
  );
};

/** The client of the present session: it finds a replica that answers by itself. */
export const useApi = trpcContext.useTRPCClient;

/** Returns the builder of query options, keys and filters for the current session. */
export const useTRPC = trpcContext.useTRPC;

/** Which replica serves the page, and how to look for another. */
export const useServing = (): ServingState & Omit<ServingView, 'state' | 'subscribe'> => {
  const serving = useContext(ServingContext);
  if (!serving) throw new Error('useServing must be used inside an ApiProvider');
  const state = useSyncExternalStore(serving.subscribe, serving.state, serving.state);
  const { seekReady, search, isReady, use } = serving;
  return { ...state, seekReady, search, isReady, use };
};
