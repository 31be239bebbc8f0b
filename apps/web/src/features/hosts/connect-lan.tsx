import { DEFAULT_TRIAL_SECONDS, type LanInput, LanInputSchema } from '@quorate/core/api/host-networks';
import { describeSafety } from '@quorate/core/hosts/network/text';
import { useQuery } from '@tanstack/react-query';
import { Cable } from 'lucide-react';
import { useState } from 'react';
import { ActionDialog } from '../../components/action-dialog';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { usePageContext } from '../../components/page-context';
import { TaskCard } from '../../components/tasks/task-details';
import { useOperations } from '../../components/tasks/task-queries';
import { useTRPC } from '../../lib/api-context';
import { capitalizeSentence } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';
import { ProgressBar } from '../../ui/progress-bar';
import { Skeleton } from '../../ui/skeleton';
import { TextField } from '../../ui/text-field';
import { WarningText } from '../../ui/warning-text';
import { PlanChanges } from './network-preview';

const TITLE = 'Connect VMs to the LAN';

/** The action that creates a bridge on every node, and a VM network that uses it. Only administrators see it. */
export const ConnectLanButton = () => {
  const { currentUser, disabledReasonFor } = usePageContext();
  const [isOpen, setIsOpen] = useState(false);
  if (currentUser.role !== 'admin') return null;
  return (
    <>
      <Button size="small" icon={Cable} disabledReason={disabledReasonFor('admin')} onClick={() => setIsOpen(true)}>
        {TITLE}
      </Button>
      {isOpen && <ConnectLanDialog onClose={() => setIsOpen(false)} />}
    </>
  );
};

const ConnectLanDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const [input, setInput] = useState<LanInput>({ bridge: 'br0', network: 'lan' });
  const [taskId, setTaskId] = useState<string | null>(null);
  const task = useOperations().find(({ id }) => id === taskId);
  const issue = LanInputSchema.safeParse(input).error?.issues[0];
  const enabled = issue === undefined && taskId === null;
  const { data, error } = useQuery(useTRPC().hostNetworks.planLan.queryOptions(input, { enabled, retry: false }));
  if (taskId !== null)
    return (
      <ActionDialog
        title={TITLE}
        verb="View hosts"
        cancelLabel="Close"
        variant="primary"
        action={() => navigate(pageLink('/hosts'))}
        onClose={onClose}
      >
        {task ? <TaskCard task={task} /> : <ProgressBar label="Starting the change" percent={null} />}
      </ActionDialog>
    );
  const getError = (field: keyof LanInput) => (issue?.path[0] === field ? `The name ${issue.message}.` : null);
  const isReady = data !== undefined && data.blocked.length === 0 && data.plans.length + data.connected.length > 0;
  const unverified = data?.plans.find(({ needsConfirmation }) => needsConfirmation);
  return (
    <ConfirmDialog
      title={TITLE}
      verb="Connect"
      icon={Cable}
      variant="primary"
      rule="admin"
      disabledReason={isReady ? null : 'Every host must be able to get the bridge.'}
      request={(api) => api.hostNetworks.connectLan.mutate}
      input={input}
      refresh="compute"
      errorTitle="Failed to start the change"
      // The host's page asks for the confirmation.
      onDone={(started) => (unverified ? navigate(hostPagePath(unverified.host, 'network')) : setTaskId(started.id))}
      onClose={onClose}
    >
      <p>
        Each host gets a bridge on its LAN interface, one host at a time. VMs in the new network are then directly on
        the LAN.
      </p>
      <div className="grid grid-cols-2 items-start gap-3">
        <TextField
          label="Network name"
          mono
          value={input.network}
          error={getError('network')}
          onValue={(network) => setInput({ ...input, network })}
        />
        <TextField
          label="Bridge name"
          mono
          value={input.bridge}
          error={getError('bridge')}
          onValue={(bridge) => setInput({ ...input, bridge })}
        />
      </div>
      <ReadFailure error={error} subject="The preview" />
      {enabled && !data && !error && <Skeleton className="h-24" />}
      {data?.blocked.map(({ host, reason }) => (
        <WarningText key={host}>
          {host}: {capitalizeSentence(reason)}
        </WarningText>
      ))}
      {data?.plans.map((plan) => (
        <details key={plan.host} open={data.plans.length === 1 || plan.warnings.length > 0}>
          <summary className="w-fit rounded-sm font-medium text-accent select-none">Changes on {plan.host}</summary>
          <PlanChanges plan={plan} />
        </details>
      ))}
      {data && data.connected.length > 0 && <p>These hosts already have the bridge: {data.connected.join(', ')}.</p>}
      {isReady && data.plans.length > 0 && <Consequences lines={describeSafety(data.plans, DEFAULT_TRIAL_SECONDS)} />}
    </ConfirmDialog>
  );
};
