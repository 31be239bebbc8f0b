import { MutationCache, QueryCache, QueryClient } from '@tanstack/react-query';
import { type ApiFailure, toApiFailure } from './api-failure';

/**
 * Creates the query cache for one session. `onFailure` is called for every failed call, and the calling component still
 * receives the error.
 */
export const createQueryClient = ({
  onFailure,
}: {
  readonly onFailure: (failure: ApiFailure) => void;
}): QueryClient => {
  const onError = (error: unknown): void => onFailure(toApiFailure(error));
  return new QueryClient({
    queryCache: new QueryCache({ onError }),
    mutationCache: new MutationCache({ onError }),
    defaultOptions: {
      // Quorate often runs on networks without internet access, where the browser reports that it is offline. Retries
      // are disabled because the API client does its own.
      queries: { networkMode: 'always', retry: false },
      mutations: { networkMode: 'always', retry: false },
    },
  });
};
