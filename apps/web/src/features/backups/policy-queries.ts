import { platformPorts } from '@quorate/client/ports';
import { keepPreviousData, type QueryClient, queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { readBackupsAgain } from './backup-queries';
import type { Rules } from './policy-draft';

const POLL_MS = 5_000;
/** Somebody still types. */
const TYPING_MS = 250;

export const backupPolicyQuery = (trpc: Trpc) =>
  trpc.backups.policy.get.queryOptions(undefined, {
    refetchInterval: POLL_MS,
    refetchIntervalInBackground: false,
  });

/** What these rules would do, once they stand for a moment; null: what going back to the files would. */
export const policyPreviewQuery = (trpc: Trpc, api: ApiClient, rules: Rules | null) =>
  queryOptions({
    queryKey: trpc.backups.policy.preview.queryKey(rules ?? { files: true }),
    queryFn: async ({ signal }) => {
      await platformPorts.sleep(rules === null ? 0 : TYPING_MS, signal);
      signal.throwIfAborted();
      return api.backups.policy.preview.query(rules ?? { files: true }, { signal });
    },
    placeholderData: keepPreviousData,
  });

/** It was changed: replicas take it up within a moment, and delete what it does not keep. */
export const readPolicyAgain = (queryClient: QueryClient, trpc: Trpc): void => {
  void queryClient.invalidateQueries(trpc.backups.policy.pathFilter());
  readBackupsAgain(queryClient, trpc);
};
