import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useApi, useTRPC } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import type { PlaceChange, Rules } from './policy-draft';
import { backupPolicyQuery, readPolicyAgain } from './policy-queries';

/** Sets the policy of backups for the whole cluster: one button for one rule, or all of a form. */
export const useSetPolicy = () => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const policy = useQuery(backupPolicyQuery(trpc)).data?.policy ?? null;
  const change = useChange({
    run: (input: Rules & PlaceChange & { readonly ifMatch: string }, once) =>
      api.backups.policy.set.mutate(input, once),
    onSettled: () => readPolicyAgain(queryClient, trpc),
  });
  return {
    policy,
    change,
    /** Over what is there now. */
    set: (part: Partial<Rules>): void => {
      if (policy !== null) change.mutate({ ...policy.rules, ...part, ifMatch: policy.etag });
    },
  };
};
