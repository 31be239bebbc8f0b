'use client';

import { queryOptions, useQueryClient } from '@tanstack/react-query';
import { type ApiClient, type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { derivedQueryKey } from '../../lib/query-options';
import { useChange } from '../../lib/use-change';
import { stageOf } from './describe-recovery';

/** No stream brings these while there is no quorum; the replica that answers is this one alone. */
const STATUS_MS = 1_000;
/** It reads the log of every survivor. */
const PLAN_MS = 5_000;

/** Whether the replica that answers may go on alone, and how far it is with it. */
export const recoveryStatusQuery = (trpc: Trpc) =>
  trpc.recovery.status.queryOptions(undefined, {
    refetchInterval: ({ state }) =>
      state.data !== undefined && ['calm', 'taken-back'].includes(stageOf(state.data)) ? PLAN_MS : STATUS_MS,
    refetchIntervalInBackground: true,
  });

/** Who is left, what may be lost, what is in the way: anew until it is decided. */
export const recoveryPlanQuery = (
  trpc: Trpc,
  api: ApiClient,
  {
    isWanted,
    since,
  }: {
    readonly isWanted: boolean /** The newest recovery: what was planned before it holds no more. */;
    readonly since: string;
  },
) =>
  queryOptions({
    queryKey: derivedQueryKey(trpc.recovery.plan.pathKey(), { since }),
    queryFn: ({ signal }) => api.recovery.plan.query(undefined, { signal }),
    enabled: isWanted,
    refetchInterval: PLAN_MS,
  });

export const useApplyRecovery = () => {
  const { recovery } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return useChange({
    run: (input: { readonly confirm: string; readonly acceptLoss: boolean }, once) =>
      recovery.start.mutate(input, once),
    onSettled: () => queryClient.invalidateQueries(trpc.recovery.status.queryFilter()),
  });
};

export const useUndoRecovery = () => {
  const { recovery } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return useChange({
    run: (input: { readonly confirm: string }, once) => recovery.undo.mutate(input, once),
    onSettled: () => queryClient.invalidateQueries(trpc.recovery.status.queryFilter()),
  });
};
