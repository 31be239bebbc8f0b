/**
 * Changes with an unknown outcome whose dialog or page has been closed. A banner shows them until they are dismissed.
 * They are stored in the session's query cache, so signing out removes them.
 */
import { type QueryClient, queryOptions, skipToken } from '@tanstack/react-query';
import type { ApiFailure } from './api-failure';

export type UnconfirmedChange = {
  readonly idempotencyKey: string;
  /** The API procedure, which is also the action in the audit log: "vms.create". */
  readonly procedure: string;
  /** `checking`, `applied`, or the error with which the check ended. */
  readonly result: 'checking' | 'applied' | ApiFailure;
};

export const unconfirmedChangesQuery = queryOptions<readonly UnconfirmedChange[]>({
  queryKey: ['unconfirmed-changes'],
  queryFn: skipToken,
  gcTime: Number.POSITIVE_INFINITY,
});

/** Removes a change from the banner. */
export const dismissChange = (queryClient: QueryClient, idempotencyKey: string): void =>
  void queryClient.setQueryData(unconfirmedChangesQuery.queryKey, (changes = []) =>
    changes.filter((change) => change.idempotencyKey !== idempotencyKey),
  );

/** Moves the changes that one component is checking to the banner when that component is unmounted. */
export const createOutcomeReporter = (queryClient: QueryClient) => {
  /** The procedure of each change that is being checked, by idempotency key. */
  const checked = new Map<string, string>();
  let isMounted = true;
  const publish = (idempotencyKey: string, result: UnconfirmedChange['result']): void => {
    const procedure = checked.get(idempotencyKey);
    if (isMounted || procedure === undefined) return;
    dismissChange(queryClient, idempotencyKey);
    queryClient.setQueryData(unconfirmedChangesQuery.queryKey, (changes = []) => [
      ...changes,
      { idempotencyKey, procedure, result },
    ]);
  };
  return {
    /** Use this as the component's `useEffect` callback. */
    attach: () => {
      isMounted = true;
      return () => {
        isMounted = false;
        for (const idempotencyKey of checked.keys()) publish(idempotencyKey, 'checking');
      };
    },
    checking: (idempotencyKey: string, procedure: string): void => {
      checked.set(idempotencyKey, procedure);
      publish(idempotencyKey, 'checking');
    },
    /** `failure` is null if the change succeeded. */
    finished: (idempotencyKey: string, failure: ApiFailure | null): void => {
      publish(idempotencyKey, failure ?? 'applied');
      checked.delete(idempotencyKey);
    },
  };
};
