'use client';

import type { Vm } from '@quorate/core/api/vms';
import { describeFailedJob, describeRunningJob } from '@quorate/core/tasks/job-titles';
import { findRestartProblem, findUnmetSpec } from '@quorate/core/vms/unmet-spec';
import { hasProcess, isProcessState } from '@quorate/core/vms/vm';
import { LoaderCircle, Lock, Monitor, Play } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { JobFailure, JobNotice, LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { HostLink } from '../../components/host-link';
import { OsLogo } from '../../components/os-logo';
import { PageLink } from '../../components/page-link';
import { PageTabs } from '../../components/page-tabs';
import { PageTitle } from '../../components/page-title';
import { capitalizeSentence } from '../../lib/format';
import { useIsMember } from '../../lib/project-context';
import { useQueryParams } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { RestoreNotice } from './backups/restore-notice';
import { VmBackupsPanel } from './backups/vm-backups-panel';
import { ConsolePanel } from './console-panel';
import type { CreatedVm } from './create-vm-page';
import { describeUnreachableVm, VM_STATE_DISPLAY } from './describe-vm';
import { ImportNotice } from './import-notice';
import { useVm } from './use-vm';
import { useVmActions, type VmActions } from './vm-actions';
import { VmActivityPanel } from './vm-activity-panel';
import { SshCommands } from './vm-network-panel';
import { VmPlacementPanels } from './vm-placement-panels';
import { VmStateMark } from './vm-state-mark';
import { VmSummary } from './vm-summary';
import { HardwarePanels, SnapshotsPanel } from './vm-tabs';

const TABS = [
  ['summary', 'Summary'],
  ['console', 'Serial console'],
  ['screen', 'VNC console'],
  ['hardware', 'Hardware'],
  ['placement', 'Placement'],
  ['snapshots', 'Snapshots'],
  ['backups', 'Backups'],
  ['activity', 'Activity'],
] as const;
/** The actions that are buttons. The remaining actions are in the menu. */
const BUTTON_ACTIONS = ['start', 'resume', 'shutdown', 'reboot', 'migrate', 'edit'];

type VmViewProps = {
  readonly name: string;
  /** The details of the creation if the user has just created this VM, otherwise null. */
  readonly createdVm: CreatedVm | null;
  /** Renders the graphs of the Summary tab. */
  readonly charts: (vm: Vm) => ReactNode;
};

/** The page of one VM: its state, its action buttons and its tabs. */
export const VmView = ({ name, createdVm, charts }: VmViewProps) => {
  const query = useVm(name);
  const [searchParams] = useQueryParams();
  const isMissing = query.data === null;
  const vm = query.data ?? undefined;
  const actions = useVmActions(vm ? [vm] : []);
  const isMember = useIsMember();
  const tabs = TABS.filter(([tabId]) => !isMember || tabId !== 'placement');
  const tab = tabs.find(([tabId]) => tabId === searchParams.get('tab'))?.[0] ?? 'summary';
  // The period of the graphs is kept across tabs.
  const period = ['range', 'from', 'to']
    .map((key) => (searchParams.has(key) ? `&${key}=${encodeURIComponent(searchParams.get(key) ?? '')}` : ''))
    .join('');
  // A VM whose creation failed leaves no record, so remember the last job, which is the only source of the error.
  const [lastTask, setLastTask] = useState(createdVm && { jobId: createdVm.jobId, kind: 'vm.create' });
  if (vm?.status.task && vm.status.task.jobId !== lastTask?.jobId) setLastTask(vm.status.task);
  const [consoleVmId, setConsoleVmId] = useState<string>();
  if (vm && consoleVmId === undefined) setConsoleVmId(vm.metadata.id);
  return (
    <>
      <PageTitle
        parent={{ href: '/vms', label: 'VMs' }}
        title={name}
        badge={<Badges vm={vm} />}
        actions={vm && <ActionBar vm={vm} actions={actions} />}
      />
      {isMissing ? (
        <Empty icon={Monitor} title={`VM ${name} does not exist`}>
          {lastTask?.kind === 'vm.create' && (
            <PageLink href="/vms?new=1" className={LINK_CLASSES}>
              Back to the Create VM page
            </PageLink>
          )}
        </Empty>
      ) : (
        <ReadFailure error={query.error} subject="The VM" hasStaleData={vm !== undefined} />
      )}
      {isMissing && lastTask && (
        <JobNotice jobId={lastTask.jobId} title={`${describeRunningJob(lastTask.kind)} VM ${name}`} />
      )}
      {query.isPending && <Skeleton className="h-96" />}
      {actions.notices}
      {vm && (
        <>
          <Notices vm={vm} actions={actions} />
          {vm.status.nics.length > 0 && tab !== 'summary' && createdVm !== null && (
            <div className="grid gap-4 lg:auto-cols-fr lg:grid-flow-col">
              <SshCommands vm={vm} />
            </div>
          )}
          <PageTabs
            label="VM sections"
            tabs={tabs.map(([tabId, label]) => ({
              href: vmPagePath(name, tabId) + period,
              label,
              isCurrent: tabId === tab,
            }))}
          />
          {tab === 'summary' && <VmSummary vm={vm} actions={actions} signIn={createdVm?.signIn} charts={charts(vm)} />}
          {(tab === 'console' || tab === 'screen') && (
            <ConsoleGuard vm={vm} acceptedId={consoleVmId} onAccept={setConsoleVmId}>
              <ConsolePanel
                key={`${vm.metadata.id} ${tab}`}
                vm={vm}
                kind={tab === 'screen' ? 'vnc' : 'serial'}
                signIn={createdVm?.signIn}
              />
            </ConsoleGuard>
          )}
          {tab === 'hardware' && <HardwarePanels vm={vm} actions={actions} />}
          {tab === 'placement' && <VmPlacementPanels vm={vm} />}
          {tab === 'snapshots' && <SnapshotsPanel vm={vm} />}
          {tab === 'backups' && <VmBackupsPanel vm={vm} />}
          {tab === 'activity' && <VmActivityPanel name={name} />}
          {actions.dialog}
        </>
      )}
    </>
  );
};

type ConsoleGuardProps = {
  readonly vm: Vm;
  readonly acceptedId: string | undefined;
  readonly onAccept: (id: string) => void;
  readonly children: ReactNode;
};

/** Another VM can take the name while the page is open. Its console opens only on request. */
const ConsoleGuard = ({ vm: { metadata }, acceptedId, onAccept, children }: ConsoleGuardProps) => {
  if (metadata.id === acceptedId) return children;
  return (
    <Empty icon={Monitor} title={`Another VM has the name ${metadata.fullName} now`}>
      <Button onClick={() => onAccept(metadata.id)}>Open its console</Button>
    </Empty>
  );
};

const Badges = ({ vm }: { readonly vm: Vm | undefined }) => (
  <>
    {vm && <OsLogo image={vm.spec.disks[0]?.image ?? vm.spec.iso} className="size-5" />}
    <span role="status" aria-label="State" className="flex">
      {vm && <VmStateMark vm={vm} pill />}
    </span>
    {vm && (
      <span className="text-soft">
        on <HostLink name={vm.status.node} />
      </span>
    )}
    {vm?.spec.deletionProtection && (
      <StatusLabel tone="info" icon={Lock} pill>
        protected from deletion
      </StatusLabel>
    )}
  </>
);

type ActionProps = { readonly vm: Vm; readonly actions: VmActions };

const ActionBar = ({ vm, actions }: ActionProps) => {
  const vmActions = actions.getActions(vm);
  const buttons = BUTTON_ACTIONS.flatMap((name) => vmActions.filter(({ action }) => action === name));
  return (
    <div role="group" aria-label="VM actions" className="flex flex-wrap items-center gap-2">
      {buttons.map((action, position) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: the button keeps the focus when Start becomes Shut down
        <ActionButton key={position} action={action} />
      ))}
      <ActionMenu
        name={vm.metadata.fullName}
        size="normal"
        actions={vmActions.filter((action) => !buttons.includes(action))}
      />
    </div>
  );
};

const ActionButton = ({
  action,
  size = 'normal',
}: {
  readonly action: ReturnType<VmActions['getAction']>;
  readonly size?: 'small' | 'normal';
}) => (
  <Button
    size={size}
    variant={action.icon === Play ? 'primary' : 'secondary'}
    icon={action.icon}
    disabledReason={action.disabledReason}
    busy={action.isBusy}
    onClick={action.onSelect}
  >
    {action.label}
  </Button>
);

const UnmetSpecNotice = ({ vm, actions }: ActionProps) => {
  const unmet = findUnmetSpec(vm.status);
  if (unmet === null) return null;
  const { isFailed, reason, summary, message } = unmet;
  const canPowerOff = reason === 'ShuttingDown' || reason === 'ShutdownTimeout';
  return (
    <Notice
      {...(isFailed ? { tone: 'critical' } : { tone: 'info', icon: LoaderCircle })}
      role="status"
      title={capitalizeSentence(summary)}
    >
      <p className="wrap-anywhere">{capitalizeSentence(message).replace(/\.$/, '')}.</p>
      {canPowerOff && (
        <div className="flex">
          <ActionButton size="small" action={actions.getAction(vm, 'stop')} />
        </div>
      )}
    </Notice>
  );
};

const describeSilence = ({ spec, status: { state, detail } }: Vm): string | undefined => {
  if (state === 'unknown' || (isProcessState(state) && hasProcess(state))) return describeUnreachableVm(spec);
  return detail ? `${capitalizeSentence(detail).replace(/\.$/, '')}.` : undefined;
};

const Notices = ({ vm, actions }: ActionProps) => {
  const { task, failure, detail } = vm.status;
  const { label, tone, meaning } = VM_STATE_DISPLAY[vm.status.state];
  const restartProblem = findRestartProblem(vm.status);
  if (task) return <JobNotice key={task.jobId} jobId={task.jobId} title={describeRunningJob(task.kind)} hideFailure />;
  return (
    <>
      {vm.status.isStale && (
        <Notice tone="warning" role="status" title={`Node ${vm.status.node} is not responding`}>
          <p>This page shows the last known state of the VM. {describeSilence(vm)}</p>
        </Notice>
      )}
      {restartProblem && (
        <Notice tone="critical" title="High availability has not restarted this VM">
          <p className="wrap-anywhere">{capitalizeSentence(restartProblem)}</p>
        </Notice>
      )}
      {meaning && !vm.status.isStale && (
        <Notice tone={tone} role="status" title={`State of ${vm.metadata.fullName}: ${label}`}>
          <p className="wrap-anywhere">
            {detail && `${capitalizeSentence(detail).replace(/\.$/, '')}. `}
            {meaning}
          </p>
        </Notice>
      )}
      <UnmetSpecNotice vm={vm} actions={actions} />
      {vm.status.imported && vm.status.task === null && <ImportNotice vm={vm} imported={vm.status.imported} />}
      {vm.status.restore && <RestoreNotice vm={vm} restore={vm.status.restore} />}
      {failure && (
        <JobFailure title={describeFailedJob(failure.kind)} jobId={failure.jobId} error={failure}>
          {failure.code === 'VM_SHUTDOWN_TIMEOUT' && (
            <ActionButton size="small" action={actions.getAction(vm, 'stop')} />
          )}
        </JobFailure>
      )}
      {vm.spec.isolated && (
        <Notice tone="info" title="This VM is isolated">
          <p>
            Load balancers send it no connections, it cannot use its allowed addresses, and its NICs in bridge networks
            are disconnected. Its security groups apply.
          </p>
          <div>
            <ActionButton size="small" action={actions.getAction(vm, 'endIsolation')} />
          </div>
        </Notice>
      )}
      {vm.status.placementProblem && (
        <Notice tone="warning" title="This VM violates a placement rule">
          <p className="wrap-anywhere">{vm.status.placementProblem}</p>
        </Notice>
      )}
      {vm.status.isRestartNeeded && (
        <Notice
          tone="info"
          title="This VM has pending changes. Reboot the VM to apply them. A reset does not apply them."
        />
      )}
    </>
  );
};
