import { toClientError } from '@quorate/client/client-error';
import { MutationCache, QueryCache, QueryClient } from '@tanstack/react-query';
import { type ApiFailure, toApiFailure } from './api-failure';

/** Returns true if a request ended only because the client switched to another replica, which is not a failure. */
const wasSwitched = (error: unknown): boolean => toClientError(error).data.reason === 'left';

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
      // are left to the API client.
      queries: { networkMode: 'always', retry: (_count, error) => wasSwitched(error) },
      mutations: { networkMode: 'always', retry: false },
    },
  });
};
