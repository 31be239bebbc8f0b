// The button that shuts the cluster down.

import type { ShutdownPlan } from '@quorate/core/hosts/shutdown';
import { listShutdownSteps } from '@quorate/core/hosts/shutdown-plan';
import { useQuery } from '@tanstack/react-query';
import { Power } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { refreshTasks, useConflictReason } from '../../components/tasks/task-queries';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';

export const ClusterShutdownAction = () => {
  const { disabledReasonFor } = usePageContext();
  const [isOpen, setIsOpen] = useState(false);
  const conflictReason = useConflictReason('shutdown');
  return (
    <>
      <Button
        icon={Power}
        disabledReason={disabledReasonFor('admin') ?? conflictReason}
        onClick={() => setIsOpen(true)}
      >
        Shut down cluster…
      </Button>
      {isOpen && <StartDialog onClose={() => setIsOpen(false)} />}
    </>
  );
};

const StartDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const query = useQuery(useTRPC().clusterShutdown.plan.queryOptions(undefined, { gcTime: 0 }));
  const plan = query.isError ? undefined : query.data;
  return (
    <ConfirmDialog
      title="Shut down the cluster?"
      name="shutdown"
      verb="Shut down cluster"
      icon={Power}
      rule="admin"
      disabledReason={plan === undefined ? 'The plan is not available.' : (plan.blockers[0] ?? null)}
      request={(api) => api.clusterShutdown.start.mutate}
      input={{}}
      refresh={refreshTasks}
      errorTitle="Failed to start the shutdown"
      onClose={onClose}
    >
      {query.isPending && <Skeleton className="h-24 w-full" />}
      {query.error && <FailureNotice failure={toApiFailure(query.error)} errorTitle="Failed to plan the shutdown" />}
      {plan && <Plan plan={plan} />}
      <p>
        The guests have five minutes in total, and are then powered off. Quorate cannot power the hosts on again. When
        you do, the VMs that are running now start in their order.
      </p>
    </ConfirmDialog>
  );
};

const Plan = ({ plan }: { readonly plan: ShutdownPlan }) => (
  <>
    <ol aria-label="Steps" className="flex list-decimal flex-col gap-1 pl-5 wrap-anywhere marker:text-faint">
      {listShutdownSteps(plan).map((step) => (
        <li key={step}>{step}</li>
      ))}
    </ol>
    {plan.blockers.map((text) => (
      <Notice key={text} tone="critical" title={text} />
    ))}
    {plan.warnings.map((text) => (
      <Notice key={text} tone="warning" title={text} />
    ))}
  </>
);
