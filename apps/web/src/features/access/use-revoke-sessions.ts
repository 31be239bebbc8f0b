'use client';

import { createIdempotencyKey } from '@quorate/client/idempotency-key';
import { useApi } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { type ApiMutation, useApiMutation } from '../../lib/use-api-mutation';
import { useInvalidateAccess } from './access-queries';

/**
 * Returns a mutation that revokes sessions one at a time, in the given order. The caller must list the current session
 * last. A session that no longer exists is ignored.
 */
export const useRevokeSessions = (): ApiMutation<readonly string[], void> => {
  const { access } = useApi();
  return useApiMutation({
    run: async (ids: readonly string[]) => {
      for (const id of ids) {
        try {
          await access.sessions.revoke.mutate({ id }, { context: { idempotencyKey: createIdempotencyKey() } });
        } catch (error) {
          if (toApiFailure(error).code !== 'NOT_FOUND') throw error;
        }
      }
    },
    onSettled: useInvalidateAccess(),
  });
};
