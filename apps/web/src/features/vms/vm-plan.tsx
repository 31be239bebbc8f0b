// Shows the server's plan in a dialog: what the action would do to the VM, or why the action is not possible.

import {
  PlanVmActionInputSchema,
  PlanVmStorageInputSchema,
  toRejectionError,
  type VmAction,
  type VmPlan,
} from '@quorate/core/api/vm-plans';
import type { CreateVmInput, Vm } from '@quorate/core/api/vms';
import { keepPreviousData, skipToken, type UseQueryResult, useIsMutating, useQuery } from '@tanstack/react-query';
import { Consequences } from '../../components/consequences';
import { FailureNotice, ReadFailure } from '../../components/failure-notice';
import { useToFullName } from '../../components/project-components';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { LIVE } from '../../lib/query-options';
import { Skeleton } from '../../ui/skeleton';

/** Returns the options of a plan's query. It pauses during a request, which it would otherwise report as a conflict. */
export const usePlanOptions = () =>
  ({ ...LIVE, enabled: useIsMutating() === 0, placeholderData: keepPreviousData, retry: false, gcTime: 0 }) as const;

/**
 * Returns the dialog's `content`, and the `disabledReason` of its button. A plan that cannot be loaded does not block
 * the action, because the request runs the same checks.
 */
export const showPlan = (query: UseQueryResult<VmPlan | undefined, unknown>) => {
  const { rejection, effects = [] } = query.data ?? {};
  const isCurrent = !query.isPlaceholderData && !query.isError;
  const failure = rejection && isCurrent ? toApiFailure(toRejectionError(rejection)) : null;
  const content = (
    <>
      {query.isLoading && <Skeleton className="h-10" />}
      <ReadFailure error={query.error} subject="The preview" hasStaleData={query.data !== undefined} />
      {effects.length > 0 && <Consequences lines={effects} />}
      {failure && <FailureNotice tone="warning" failure={failure} errorTitle="This is not possible now" />}
    </>
  );
  const loadingReason = query.isLoading ? 'The preview is loading.' : null;
  return { content, disabledReason: failure?.message ?? loadingReason };
};

/** Follows the plan of an action on one VM, and returns it like `showPlan`. An invalid or null action has no plan. */
export const useVmPlan = ({ metadata }: Vm, action: VmAction | null) => {
  const input = PlanVmActionInputSchema.safeParse({ names: [metadata.fullName], action }).data;
  const options = useTRPC().vms.planAction.queryOptions(input ?? skipToken, usePlanOptions());
  return showPlan(useQuery({ ...options, select: ({ vms }) => input && vms[0] }));
};

/** Follows the pool and the HA setting that the server would give a new VM. An invalid or null spec keeps the last plan. */
export const useStoragePlan = (spec: CreateVmInput['spec'] | null) => {
  const input = PlanVmStorageInputSchema.safeParse({ metadata: { name: useToFullName()('new') }, spec }).data;
  const options = usePlanOptions();
  const { data, isPlaceholderData } = useQuery(useTRPC().vms.planStorage.queryOptions(input ?? skipToken, options));
  const failure = data?.haRejection && toApiFailure(toRejectionError(data.haRejection));
  return { ...data, isCurrent: !isPlaceholderData, haProblem: failure ? `${failure.message} ${failure.hint}` : null };
};
export type StoragePlan = ReturnType<typeof useStoragePlan>;
