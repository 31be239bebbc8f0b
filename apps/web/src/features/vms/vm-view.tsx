import type { Vm } from '@quorate/core/api/vms';
import { describeRunningJob } from '@quorate/core/tasks/job-titles';
import { Lock, Monitor } from 'lucide-react';
import { type ReactNode, useEffect, useEffectEvent, useState } from 'react';
import { JobNotice, LINK_CLASSES } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { HostLink } from '../../components/host-link';
import { OsLogo } from '../../components/os-logo';
import { PageLink } from '../../components/page-link';
import { PageTabs } from '../../components/page-tabs';
import { PageTitle } from '../../components/page-title';
import { pageLink } from '../../lib/page-link';
import { useIsMember } from '../../lib/project-context';
import { NARROW_SCREEN, useMediaQuery } from '../../lib/use-media-query';
import { useQueryParams } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { VmBackupsPanel } from './backups/vm-backups-panel';
import { ConsolePanel } from './console-panel';
import type { CreatedVm } from './create-vm-page';
import { useVm } from './use-vm';
import { useVmActions, type VmActions } from './vm-actions';
import { VmActivityPanel } from './vm-activity-panel';
import { VmNotices } from './vm-notices';
import { VmPlacementPanels } from './vm-placement-panels';
import { VmStateMark } from './vm-state-mark';
import { VmSummary } from './vm-summary';
import { toSameView } from './vm-switcher';
import { HardwarePanels, SnapshotsPanel } from './vm-tabs';
import { ActionButton, type VmPanelProps } from './vm-values';

const TABS = [
  ['summary', 'Summary'],
  ['console', 'Console'],
  ['hardware', 'Hardware'],
  ['placement', 'Placement'],
  ['snapshots', 'Snapshots'],
  ['backups', 'Backups'],
  ['activity', 'Activity'],
] as const;
/** The actions that are buttons. The remaining actions are in the menu. */
const BUTTON_ACTIONS = ['start', 'resume', 'shutdown', 'reboot', 'migrate', 'backUp'];

/** The actions that `?do=` can open. Each has a dialog, so that a link never changes the VM. */
const LINKED_ACTIONS = ['shutdown', 'reboot', 'migrate'] as const;

const useLinkedAction = (vm: Vm | undefined, actions: VmActions): void => {
  const [params, updateQuery] = useQueryParams();
  const linked = LINKED_ACTIONS.find((action) => action === params.get('do'));
  const open = useEffectEvent(() => {
    if (vm === undefined || linked === undefined) return;
    updateQuery({ do: null });
    const action = actions.getAction(vm, linked);
    if (action.disabledReason === null) action.onSelect();
  });
  const isRequested = vm !== undefined && linked !== undefined;
  useEffect(() => {
    if (isRequested) open();
  }, [isRequested]);
};

type VmViewProps = {
  readonly name: string;
  /** The details of the creation if the user has just created this VM, otherwise null. */
  readonly createdVm: CreatedVm | null;
  /** Renders the graphs of the Summary tab. */
  readonly charts: (vm: Vm) => ReactNode;
};

/** The page of one VM: its state, its action buttons and its tabs. With `?window=1`, it has only the console. */
export const VmView = ({ name, createdVm, charts }: VmViewProps) => {
  const query = useVm(name);
  const [searchParams] = useQueryParams();
  const isMissing = query.data === null;
  const vm = query.data ?? undefined;
  const actions = useVmActions(vm ? [vm] : []);
  useLinkedAction(vm, actions);
  const isMember = useIsMember();
  const tabs = TABS.filter(([tabId]) => !isMember || tabId !== 'placement');
  const isWindow = searchParams.has('window');
  const tab = isWindow ? 'console' : (tabs.find(([tabId]) => tabId === searchParams.get('tab'))?.[0] ?? 'summary');
  // A VM whose creation failed leaves no record, so remember the last job, which is the only source of the error.
  const [lastTask, setLastTask] = useState(createdVm && { jobId: createdVm.jobId, kind: 'vm.create' });
  if (vm?.status.task && vm.status.task.jobId !== lastTask?.jobId) setLastTask(vm.status.task);
  const [consoleVmId, setConsoleVmId] = useState<string>();
  if (vm && consoleVmId === undefined) setConsoleVmId(vm.metadata.id);
  return (
    <>
      <PageTitle
        parent={isWindow ? undefined : { href: pageLink('/vms'), label: 'VMs' }}
        title={name}
        badge={<Badges vm={vm} />}
        actions={vm && <ActionBar vm={vm} actions={actions} />}
      />
      {isMissing ? (
        <Empty icon={Monitor} title={`VM ${name} does not exist`}>
          {lastTask?.kind === 'vm.create' && (
            <PageLink href={pageLink('/vms', { new: true })} className={LINK_CLASSES}>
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
      {vm && (
        <>
          {!isWindow && (
            <PageTabs
              label="VM sections"
              tabs={tabs.map(([tabId, label]) => ({
                href: toSameView(searchParams, { tab: tabId }),
                label,
                isCurrent: tabId === tab,
              }))}
            />
          )}
          {actions.notices}
          <VmNotices vm={vm} actions={actions} />
          {tab === 'summary' && <VmSummary vm={vm} actions={actions} signIn={createdVm?.signIn} charts={charts(vm)} />}
          {tab === 'console' && (
            <ConsoleGuard vm={vm} acceptedId={consoleVmId} onAccept={setConsoleVmId}>
              <ConsolePanel key={vm.metadata.id} vm={vm} isWindow={isWindow} signIn={createdVm?.signIn} />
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

const ActionBar = ({ vm, actions }: VmPanelProps) => {
  const vmActions = actions.getActions(vm);
  const candidates = BUTTON_ACTIONS.flatMap((name) => vmActions.filter(({ action }) => action === name));
  const buttons = useMediaQuery(NARROW_SCREEN) ? candidates.slice(0, 2) : candidates;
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
