import { MutationCache, QueryCache, QueryClient } from '@tanstack/react-query';
import { type ApiFailure, readFailure } from './api-failure';

/** Cache for one session. `onFailure` is told of every failed call; it is shown where it happened all the same. */
export const createQueryClient = ({
  onFailure,
}: {
  readonly onFailure: (failure: ApiFailure) => void;
}): QueryClient => {
  const onError = (error: unknown): void => onFailure(readFailure(error));
  return new QueryClient({
    queryCache: new QueryCache({ onError }),
    mutationCache: new MutationCache({ onError }),
    defaultOptions: {
      // The daemon is often on a network without internet, where the browser believes itself offline. Trying again is the client's business.
      queries: { networkMode: 'always', retry: false },
      mutations: { networkMode: 'always', retry: false },
    },
  });
};
