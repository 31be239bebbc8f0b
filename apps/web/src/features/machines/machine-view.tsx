'use client';

import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { ArrowLeft, Monitor, Play } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { JobFailure, JobNotice, machineAddress } from '../../components/compute-parts';
import { ReadFailure } from '../../components/failure-notice';
import { PageLink } from '../../components/page-link';
import { PageTabs } from '../../components/page-tabs';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { POLL_BUSY_MS, POLL_MS, vmKey } from '../../lib/compute-queries';
import { beginSentence } from '../../lib/format';
import { useAddressQuery } from '../../lib/use-address-query';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { BackupsPanel } from './backups-panel';
import { ConsolePanel } from './console-panel';
import type { Made } from './create-machine-dialog';
import { describeFailedJob, doingOf, STATES } from './describe-machine';
import { DetailsPanels, MachineEvents, SnapshotsPanel } from './machine-details';
import { MachineState } from './machine-state';
import { useVmActions, type VmActions } from './vm-actions';
import { VmSummary } from './vm-summary';

const TABS = [
  ['summary', 'Summary'],
  ['console', 'Serial console'],
  ['screen', 'VNC console'],
  ['metrics', 'Metrics'],
  ['hardware', 'Hardware'],
  ['snapshots', 'Snapshots'],
  ['backups', 'Backups'],
  ['events', 'Events'],
] as const;
/** How many actions are buttons. The remaining actions are in the menu. */
const VISIBLE_ACTIONS = 4;

type MachineViewProps = {
  readonly name: string /** Where it was made a moment ago. */;
  readonly made: Made | null;
  readonly charts: (vm: Vm) => ReactNode;
};

/** One machine: what it does, what can be done with it, and its parts as tabs. */
export const MachineView = ({ name, made, charts }: MachineViewProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const query = useQuery({
    queryKey: vmKey(trpc, name),
    queryFn: ({ signal }) => api.vms.get.query({ name }, { signal }).catch(nullIfNone),
    refetchInterval: ({ state }) => (state.data?.task && state.status !== 'error' ? POLL_BUSY_MS : POLL_MS),
  });
  const [address] = useAddressQuery();
  const isGone = query.data === null;
  const vm = query.data ?? undefined;
  const actions = useVmActions(vm ? [vm] : []);
  const tab = TABS.find(([one]) => one === address.get('tab'))?.[0] ?? 'summary';
  // One that could not be made leaves nothing behind: only its job tells why.
  const [lastTask, setLastTask] = useState(made && { jobId: made.jobId, kind: 'vm.create' });
  if (vm?.task && vm.task.jobId !== lastTask?.jobId) setLastTask(vm.task);
  return (
    <>
      <div className="flex flex-wrap items-end gap-x-4 gap-y-2">
        <Heading name={name} vm={vm} />
        {vm && <ActionBar vm={vm} actions={actions} />}
      </div>
      {isGone ? (
        <Empty icon={Monitor} title={`VM ${name} does not exist`} />
      ) : (
        <ReadFailure error={query.error} what="The VM" isShown={vm !== undefined} />
      )}
      {isGone && lastTask && <JobNotice jobId={lastTask.jobId} doing={`${doingOf(lastTask.kind)} VM ${name}`} />}
      {query.isPending && <Skeleton className="h-96" />}
      {actions.failure}
      {vm && (
        <>
          <Notices vm={vm} actions={actions} />
          <PageTabs
            label="VM sections"
            tabs={TABS.map(([one, label]) => ({ href: machineAddress(name, one), label, isCurrent: one === tab }))}
          />
          {tab === 'summary' && <VmSummary vm={vm} signIn={made?.signIn} />}
          {(tab === 'console' || tab === 'screen') && (
            <ConsolePanel
              key={`${vm.id} ${tab}`}
              vm={vm}
              kind={tab === 'screen' ? 'vnc' : 'serial'}
              signIn={made?.signIn}
            />
          )}
          {tab === 'metrics' && charts(vm)}
          {tab === 'hardware' && <DetailsPanels vm={vm} />}
          {tab === 'snapshots' && <SnapshotsPanel vm={vm} />}
          {tab === 'backups' && <BackupsPanel vm={vm} />}
          {tab === 'events' && <MachineEvents name={name} />}
          {actions.dialog}
        </>
      )}
    </>
  );
};

/** That there is none is an answer: as an error it would be forgotten whenever it is asked for again. */
const nullIfNone = (error: unknown): null => {
  if (['NOT_FOUND', 'INVALID_INPUT'].includes(readFailure(error).code)) return null;
  throw error;
};

const Heading = ({ name, vm }: { readonly name: string; readonly vm: Vm | undefined }) => (
  <div className="flex min-w-0 grow flex-col items-start gap-0.5">
    <PageLink
      href="/vms"
      className="inline-flex min-h-6 items-center gap-1 rounded-sm text-xs text-soft hover:text-ink"
    >
      <ArrowLeft aria-hidden className="size-3.5" /> All VMs
    </PageLink>
    <div className="flex flex-wrap items-center gap-x-3">
      <h1 className="text-2xl leading-tight font-semibold tracking-tight wrap-anywhere">{name}</h1>
      <span role="status" aria-label="State" className="flex">
        {vm && <MachineState vm={vm} pill />}
      </span>
      {vm && <span className="text-soft">on {vm.node}</span>}
    </div>
  </div>
);

type ActionProps = { readonly vm: Vm; readonly actions: VmActions };

const ActionBar = ({ vm, actions }: ActionProps) => {
  const all = actions.actionsOf(vm);
  return (
    <div role="group" aria-label="VM actions" className="flex flex-wrap items-center gap-2">
      {all.slice(0, VISIBLE_ACTIONS).map((action, position) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: the button keeps the focus when Start becomes Shut down
        <ActionButton key={position} action={action} />
      ))}
      <ActionMenu name={vm.name} size="normal" actions={all.slice(VISIBLE_ACTIONS)} />
    </div>
  );
};

const ActionButton = ({
  action,
  size = 'normal',
}: {
  readonly action: ReturnType<VmActions['actionOf']>;
  readonly size?: 'small' | 'normal';
}) => (
  <Button
    size={size}
    look={action.icon === Play ? 'primary' : 'secondary'}
    icon={action.icon}
    disabledReason={action.disabledReason}
    busy={action.isBusy}
    onClick={action.onSelect}
  >
    {action.label}
  </Button>
);

const Notices = ({ vm, actions }: ActionProps) => {
  const { name, task, failure, detail } = vm;
  const { word, tone, meaning } = STATES[vm.state];
  if (task) return <JobNotice key={task.jobId} jobId={task.jobId} doing={doingOf(task.kind)} isQuiet />;
  return (
    <>
      {meaning && (
        <Notice tone={tone} role="status" title={`State of ${name}: ${word}`}>
          <p className="wrap-anywhere">
            {detail && `${beginSentence(detail).replace(/\.$/, '')}. `}
            {meaning}
          </p>
        </Notice>
      )}
      {failure && (
        <JobFailure title={describeFailedJob(failure.kind)} jobId={failure.jobId} error={failure}>
          {failure.code === 'VM_SHUTDOWN_TIMEOUT' && (
            <ActionButton size="small" action={actions.actionOf(vm, 'stop')} />
          )}
        </JobFailure>
      )}
      {vm.isRestartNeeded && (
        <Notice
          tone="info"
          title="This VM has pending changes. Reboot the VM to apply them. A reset does not apply them."
        />
      )}
    </>
  );
};
