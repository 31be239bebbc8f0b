// Queries and mutations for quorum recovery, which restarts the cluster from the replica that serves the dashboard.

import { queryOptions, useQueryClient } from '@tanstack/react-query';
import { type ApiClient, type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { derivedQueryKey, LIVE } from '../../lib/query-options';
import { useApiMutation } from '../../lib/use-api-mutation';
import { getRecoveryStage } from './describe-recovery';

/** Without quorum, the status is polled, because a recovery restarts the replica and ends its streams. */
const POLL_STATUS_MS = 1_000;
/** The plan is polled less often, because creating it reads the Raft log of every surviving replica. */
const POLL_PLAN_MS = 5_000;

/** Polls whether the serving replica can start a recovery, and the progress of a running recovery. */
export const recoveryStatusQuery = (trpc: Trpc) =>
  trpc.recovery.status.queryOptions(undefined, {
    ...LIVE,
    refetchInterval: ({ state }) =>
      state.data !== undefined && getRecoveryStage(state.data) === 'has-quorum' ? false : POLL_STATUS_MS,
    refetchIntervalInBackground: true,
  });

/**
 * Polls the recovery plan: the surviving replicas, the possible data loss and any blockers. `since` is the request time
 * of the latest recovery. It is part of the query key, so that a plan from before that recovery is not reused.
 */
export const recoveryPlanQuery = (
  trpc: Trpc,
  api: ApiClient,
  {
    enabled,
    since,
  }: {
    readonly enabled: boolean;
    readonly since: string;
  },
) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.recovery.plan.pathKey(), { since }),
    queryFn: ({ signal }) => api.recovery.plan.query(undefined, { signal }),
    enabled,
    refetchInterval: POLL_PLAN_MS,
  });

/** Returns a mutation that starts a quorum recovery. */
export const useApplyRecovery = () => {
  const { recovery } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return useApiMutation({
    run: recovery.start.mutate,
    onSettled: () => queryClient.invalidateQueries(trpc.recovery.status.queryFilter()),
  });
};
