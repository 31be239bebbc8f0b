import { SearchX } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import type { ReactNode } from 'react';
import { ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { usePageContext } from '../../components/page-context';
import { PageTabs } from '../../components/page-tabs';
import { PageTitle } from '../../components/page-title';
import { pageLink } from '../../lib/page-link';
import { NARROW_SCREEN, useMediaQuery } from '../../lib/use-media-query';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { ViewName } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { ConfigurationPanel } from './configuration-panel';
import { DisksPanel } from './disks-panel';
import { HardwarePanel } from './hardware-panel';
import { HostState } from './host-facts';
import { HostSummary } from './host-summary';
import { LogPanel } from './log-panel';
import { HostNetworkPanel } from './network-panel';
import { PowerPanel } from './power-panel';
import { SystemPanel } from './system-panel';
import { useHostActions } from './use-host-actions';
import { useHosts } from './use-hosts';

type HostViewProps = {
  readonly name: string;
  /** The operations in progress, which every tab shows. */
  readonly notice: ReactNode;
  /** Follows the host's facts on the first tab. */
  readonly summary: ReactNode;
  readonly vms: ReactNode;
};

/** Only administrators can use the host service. */
const listSystemTabs = (name: string) => [
  { tab: 'disks', label: 'Disks', content: <DisksPanel name={name} /> },
  { tab: 'network', label: 'Network', content: <HostNetworkPanel name={name} /> },
  { tab: 'devices', label: 'Devices', content: <HardwarePanel name={name} /> },
  { tab: 'updates', label: 'Updates', content: <SystemPanel name={name} /> },
];

/** The page of one host. `?tab=` selects the tab, and `?action=` opens the dialog of an action. */
export const HostView = ({ name, notice, summary, vms }: HostViewProps) => {
  const { hosts, nodesQuery, areNodesKnown, getLoad, getManaged } = useHosts();
  const isAdmin = usePageContext().currentUser.role === 'admin';
  const requestedTab = useSearchParams().get('tab');
  const host = hosts.find((candidate) => candidate.name === name);
  const actions = useHostActions(nodesQuery.isPending ? undefined : host);
  const tabs = [
    ...(host?.node || !areNodesKnown ? [{ tab: 'vms', label: 'VMs', content: vms }] : []),
    ...(isAdmin ? listSystemTabs(name) : []),
    ...(isAdmin ? [{ tab: 'power', label: 'Power', content: host && <PowerPanel host={host} /> }] : []),
    { tab: 'configuration', label: 'Configuration', content: host && <ConfigurationPanel host={host} /> },
    { tab: 'logs', label: 'Logs', content: <LogPanel host={name} /> },
  ];
  const current = tabs.find(({ tab }) => tab === requestedTab);
  const links = [
    { href: hostPagePath(name), label: 'Summary', isCurrent: current === undefined },
    ...tabs.map(({ tab, label }) => ({ href: hostPagePath(name, tab), label, isCurrent: tab === current?.tab })),
  ];
  return (
    <>
      <div className="flex flex-col gap-1">
        <PageTitle
          parent={{ href: pageLink('/hosts'), label: 'Hosts' }}
          title={name}
          badge={host && <HostState host={host} managed={getManaged(name)} />}
          actions={
            host && host.member?.role !== 'learner' && <Actions name={name} actions={actions.getActions(host)} />
          }
        />
        {host && <PageTabs label="Host sections" tabs={links} />}
      </div>
      {notice}
      {actions.failure}
      <ReadFailure error={nodesQuery.error} subject="The host" hasStaleData={areNodesKnown} />
      {!host && nodesQuery.isPending && <Skeleton className="h-40" />}
      {!host && areNodesKnown && <Empty icon={SearchX} title={`No host is named ${name}`} />}
      {host && (
        <ViewName value={current?.label ?? 'Summary'}>
          {current?.content ?? (
            <>
              <HostSummary host={host} load={getLoad(name)} />
              {summary}
            </>
          )}
        </ViewName>
      )}
      {actions.dialog}
    </>
  );
};

const Actions = ({ name, actions }: { readonly name: string; readonly actions: readonly MenuAction[] }) =>
  useMediaQuery(NARROW_SCREEN) ? (
    <ActionMenu name={name} size="normal" actions={actions} />
  ) : (
    actions.map(({ label, disabledReason = null, onSelect }) => (
      <Button key={label} disabledReason={disabledReason} onClick={onSelect}>
        {label}
      </Button>
    ))
  );
