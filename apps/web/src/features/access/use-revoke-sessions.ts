import { createIdempotencyKey } from '@quorate/client/idempotency-key';
import { type ApiClient, useApi } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { type ApiMutation, useApiMutation } from '../../lib/use-api-mutation';
import { useInvalidateAccess } from './access-queries';

/**
 * Revokes sessions one at a time, in the given order. The caller must list the current session last. A session that no
 * longer exists is ignored.
 */
export const revokeSessions = async ({ access }: ApiClient, ids: readonly string[]): Promise<void> => {
  for (const id of ids) {
    try {
      await access.sessions.revoke.mutate({ id }, { context: { idempotencyKey: createIdempotencyKey() } });
    } catch (error) {
      if (toApiFailure(error).code !== 'NOT_FOUND') throw error;
    }
  }
};

/** Returns `revokeSessions` as a mutation. */
export const useRevokeSessions = (): ApiMutation<readonly string[], void> => {
  const api = useApi();
  return useApiMutation({ run: (ids) => revokeSessions(api, ids), onSettled: useInvalidateAccess() });
};
