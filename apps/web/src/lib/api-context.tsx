'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ServingView } from '@quorate/core/client/quorate-client';
import type { ServingState } from '@quorate/core/client/serving';
import type { AppRouter } from '@quorate/daemon/router';
import { QueryClientProvider } from '@tanstack/react-query';
import type { TRPCClient } from '@trpc/client';
import { createContext, type ReactNode, useContext, useState, useSyncExternalStore } from 'react';
import type { ApiFailure } from './api-failure';
import { homeAddress } from './navigate';
import { createQueryClient } from './query-client';
import { queryKeys } from './query-keys';

export type ApiClient = TRPCClient<AppRouter>;
export type Api = { readonly api: ApiClient; readonly serving: ServingView };

const ApiContext = createContext<Api | null>(null);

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
    if (status) created.setQueryData(queryKeys.clusterStatus, status);
    return created;
  });
  return (
    <ApiContext value={client}>
      <QueryClientProvider client={queryClient}>{children}</QueryClientProvider>
    </ApiContext>
  );
};

const useClient = (): Api => {
  const client = useContext(ApiContext);
  if (!client) throw new Error('API hooks must be used inside an ApiProvider');
  return client;
};

const neverChanges = () => () => undefined;

/** Where files are that every replica has: at the one that serves now. At the one that the page came from, as long as nobody is signed in. */
export const useServingUrl = (): string => {
  const serving = useContext(ApiContext)?.serving;
  return useSyncExternalStore(
    serving?.subscribe ?? neverChanges,
    () => serving?.state().url ?? homeAddress(),
    () => '',
  );
};

/** The client of the present session: it finds a replica that answers by itself. */
export const useApi = (): ApiClient => useClient().api;

/** Which replica serves the page, and how to look for another. */
export const useServing = (): ServingState & Omit<ServingView, 'state' | 'subscribe'> => {
  const { serving } = useClient();
  const state = useSyncExternalStore(serving.subscribe, serving.state, serving.state);
  const { seekReady, search, isReady, use } = serving;
  return { ...state, seekReady, search, isReady, use };
};
