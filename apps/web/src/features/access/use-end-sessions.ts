'use client';

import { createIdempotencyKey } from '@quorate/client/idempotency-key';
import { useApi } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { type Change, useChange } from '../../lib/use-change';
import { useInvalidateAccess } from './access-queries';

/** Ends sessions, one after the other, the own one last; one that is gone already is no error. */
export const useEndSessions = (): Change<readonly string[], void> => {
  const { access } = useApi();
  return useChange({
    run: async (ids: readonly string[]) => {
      for (const id of ids) {
        try {
          await access.sessions.revoke.mutate({ id }, { context: { idempotencyKey: createIdempotencyKey() } });
        } catch (error) {
          if (readFailure(error).code !== 'NOT_FOUND') throw error;
        }
      }
    },
    onSettled: useInvalidateAccess(),
  });
};
