'use client';

// The button that shuts the cluster down, and the progress of a shutdown and of the next power-on.

import { type ClusterShutdown, isShuttingDown, type ShutdownPlan } from '@quorate/core/hosts/shutdown';
import { describeShutdown, listShutdownProblems, listShutdownSteps } from '@quorate/core/hosts/shutdown-plan';
import { useQuery } from '@tanstack/react-query';
import { Power, Undo2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { StatusMessage } from '../../components/status-line';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';

const ACTIVE_POLL_MS = 1_000;
const IDLE_POLL_MS = 10_000;

export const ClusterShutdownAction = () => {
  const { currentUser, disabledReasonFor } = usePageContext();
  const [dialog, setDialog] = useState<'start' | 'cancel' | null>(null);
  const { data } = useQuery(
    useTRPC().clusterShutdown.get.queryOptions(undefined, {
      enabled: currentUser.role === 'admin',
      refetchInterval: ({ state }) =>
        (state.data?.shutdown?.phase ?? 'finished') === 'finished' ? IDLE_POLL_MS : ACTIVE_POLL_MS,
    }),
  );
  const shutdown = data?.shutdown ?? null;
  const close = () => setDialog(null);
  return (
    <>
      <Button
        icon={Power}
        disabledReason={isShuttingDown(shutdown) ? 'The cluster is shutting down.' : disabledReasonFor('admin')}
        onClick={() => setDialog('start')}
      >
        Shut down cluster…
      </Button>
      {shutdown && shutdown.phase !== 'finished' && (
        <ShutdownProgress shutdown={shutdown} onCancel={() => setDialog('cancel')} />
      )}
      {dialog === 'start' && <StartDialog onClose={close} />}
      {dialog === 'cancel' && shutdown && (
        <ConfirmDialog
          title="Cancel the cluster shutdown?"
          verb="Start VMs again"
          cancelLabel="Continue shutdown"
          icon={Undo2}
          variant="primary"
          rule="admin"
          request={(api) => api.clusterShutdown.cancel.mutate}
          input={{ id: shutdown.id }}
          refresh={(trpc) => [trpc.clusterShutdown.get.pathFilter()]}
          errorTitle="Failed to cancel the shutdown"
          onClose={close}
        >
          <p>The hosts stay on. The guests that have already shut down start again in their order.</p>
        </ConfirmDialog>
      )}
    </>
  );
};

const ShutdownProgress = ({
  shutdown,
  onCancel,
}: {
  readonly shutdown: ClusterShutdown;
  readonly onCancel: () => void;
}) => {
  const { disabledReasonFor } = usePageContext();
  const cancelButton = shutdown.phase === 'stopping-vms' && (
    <Button
      size="small"
      icon={Undo2}
      disabledReason={shutdown.isEmergency ? 'An emergency shutdown cannot be canceled.' : disabledReasonFor('admin')}
      onClick={onCancel}
    >
      Cancel shutdown…
    </Button>
  );
  return (
    <StatusMessage
      topic="cluster"
      tone={isShuttingDown(shutdown) ? 'critical' : 'warning'}
      icon={Power}
      role="status"
      title={isShuttingDown(shutdown) ? 'The cluster is shutting down.' : 'The cluster is starting its VMs.'}
      actions={cancelButton}
    >
      <p>{[describeShutdown(shutdown), ...listShutdownProblems(shutdown)].join(' ')}</p>
    </StatusMessage>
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
      refresh={(trpc) => [trpc.clusterShutdown.get.pathFilter()]}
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
