// TanStack Query options for the cluster-wide backup policy and its preview.

import { platformPorts } from '@quorate/client/ports';
import { keepPreviousData, type QueryClient, queryOptions } from '@tanstack/react-query';
import type { ApiClient, Trpc } from '../../lib/api-context';
import { LIVE } from '../../lib/query-options';
import { invalidateBackups } from './backup-queries';
import type { Rules } from './policy-draft';

/** The debounce delay of the preview while the user is typing. */
const DEBOUNCE_MS = 250;

/** Follows the cluster-wide backup policy. */
export const backupPolicyQuery = (trpc: Trpc) => trpc.backups.policy.get.queryOptions(undefined, LIVE);

/**
 * Previews the effect of `rules` after a debounce delay. If `rules` is null, previews a reset to the replicas'
 * configuration files.
 */
export const policyPreviewQuery = (trpc: Trpc, api: ApiClient, rules: Rules | null) =>
  queryOptions({
    queryKey: trpc.backups.policy.preview.queryKey(rules ?? { files: true }),
    queryFn: async ({ signal }) => {
      await platformPorts.sleep(rules === null ? 0 : DEBOUNCE_MS, signal);
      signal.throwIfAborted();
      return api.backups.policy.preview.query(rules ?? { files: true }, { signal });
    },
    placeholderData: keepPreviousData,
  });

/**
 * Refetches the policy after a change. Also refetches the backups, because the replicas apply the new retention almost
 * immediately.
 */
export const invalidatePolicy = (queryClient: QueryClient, trpc: Trpc): void => {
  void queryClient.invalidateQueries(trpc.backups.policy.pathFilter());
  invalidateBackups(queryClient, trpc);
};
