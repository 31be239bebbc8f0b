import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import type { Rules } from './policy-draft';
import { backupPolicyQuery, invalidatePolicy } from './policy-queries';

/**
 * Returns the cluster-wide backup policy (null while it is loading) and two ways to change it: `change` saves a
 * complete form, and `set` changes individual rules.
 */
export const useSetPolicy = () => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const policy = useQuery(backupPolicyQuery(trpc)).data?.policy ?? null;
  const mutation = useApiMutation({
    run: api.backups.policy.set.mutate,
    onSettled: () => invalidatePolicy(queryClient, trpc),
  });
  return {
    policy,
    mutation,
    /** Applies `ruleChanges` on top of the current policy. Does nothing while the policy is loading. */
    set: (ruleChanges: Partial<Rules>): void => {
      if (policy !== null) mutation.mutate({ ...policy.rules, ...ruleChanges, ifMatch: policy.etag });
    },
  };
};
