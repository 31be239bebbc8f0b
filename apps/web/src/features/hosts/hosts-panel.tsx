import { Scale } from 'lucide-react';
import { useState } from 'react';
import { ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { NoUsableNodeNotice } from '../../components/no-usable-node-notice';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { HaPanel } from './ha-panel';
import { CpuUsage, FreeDisk, HostState, MemoryUsage, Virtualization } from './host-facts';
import { describeRoles, describeState, type Host } from './join-hosts';
import { RebalanceDialog } from './rebalance-dialog';
import { UnmanagedVmsPanel } from './unmanaged-vms-panel';
import { UpdateActions, UpdateState } from './update-actions';
import { useHostActions } from './use-host-actions';
import { useHosts } from './use-hosts';

const LINK_CLASSES = 'whitespace-nowrap underline-offset-4 hover:underline';

/** Lists every host once, with its state, its VMs, its measured load and its pending updates. */
export const HostsPanel = () => {
  const isAdmin = usePageContext().currentUser.role === 'admin';
  const model = useHosts();
  const { hosts, nodesQuery, areNodesKnown } = model;
  const actions = useHostActions();
  const [isRebalancing, setIsRebalancing] = useState(false);
  const nodes = nodesQuery.data?.items ?? [];
  const buttons = (
    <>
      <Button size="small" icon={Scale} onClick={() => setIsRebalancing(true)}>
        Rebalance…
      </Button>
      {isAdmin && <UpdateActions />}
    </>
  );
  // A join that does not finish is resolved on the Control plane page.
  const renderActions = (host: Host) =>
    host.member?.role === 'learner' ? (
      <PageLink href={pageLink('/control-plane', { id: host.member.id })} className={`text-accent ${LINK_CLASSES}`}>
        View join
      </PageLink>
    ) : (
      <ActionMenu name={host.name} actions={actions.getActions(host)} />
    );
  return (
    <>
      {areNodesKnown && !nodes.some((node) => node.status.qemuVersion !== null) && <NoUsableNodeNotice nodes={nodes} />}
      {actions.failure}
      <ReadFailure error={nodesQuery.error} subject="The hosts" hasStaleData={areNodesKnown} />
      <Panel title="Hosts" note={formatPlural(hosts.length, 'host')} actions={buttons} flush>
        <DataTable
          label="Hosts"
          rows={hosts}
          getRowId={({ name }) => name}
          columns={listColumns(model, isAdmin)}
          columnChoiceId="hosts"
          actions={renderActions}
        />
      </Panel>
      {nodes.length > 0 && <HaPanel />}
      {isAdmin && nodes.some((node) => node.status.unmanagedVms) && <UnmanagedVmsPanel />}
      {isRebalancing && <RebalanceDialog onClose={() => setIsRebalancing(false)} />}
      {actions.dialog}
    </>
  );
};

const listColumns = (
  { getLoad, getManaged }: ReturnType<typeof useHosts>,
  isAdmin: boolean,
): (Column<Host> | false)[] => [
  {
    header: 'Name',
    cell: ({ name }) => (
      <PageLink href={hostPagePath(name)} className={LINK_CLASSES}>
        {name}
      </PageLink>
    ),
    sortValue: ({ name }) => name,
    truncate: 'normal',
  },
  {
    header: 'State',
    cell: (host) => <HostState host={host} managed={getManaged(host.name)} />,
    sortValue: (host) => describeState(host).label,
  },
  { header: 'Roles', cell: describeRoles, sortValue: describeRoles, truncate: 'normal' },
  {
    header: 'VMs',
    cell: ({ name, node }) =>
      node && (
        <PageLink href={hostPagePath(name, 'vms')} className={LINK_CLASSES}>
          {formatPlural(node.status.used.vms, 'VM')}
        </PageLink>
      ),
    sortValue: ({ node }) => node?.status.used.vms,
    isDescendingFirst: true,
  },
  {
    header: 'CPU',
    cell: (host) => <CpuUsage host={host} load={getLoad(host.name)} />,
    sortValue: ({ name }) => getLoad(name)?.['cpuPercent'],
    isDescendingFirst: true,
  },
  {
    header: 'Memory',
    cell: (host) => <MemoryUsage host={host} load={getLoad(host.name)} />,
    sortValue: ({ name }) => getLoad(name)?.['memoryUsedBytes'],
    isDescendingFirst: true,
  },
  isAdmin && {
    header: 'Updates',
    cell: ({ name }) => <UpdateState host={getManaged(name)} />,
    sortValue: ({ name }) => getManaged(name)?.report?.updates.pending,
    truncate: 'normal',
  },
  {
    header: 'Quorate',
    cell: ({ member, node }) => node?.status.quorateVersion ?? member?.quorateVersion,
    isHiddenByDefault: true,
  },
  isAdmin && { header: 'Kernel', cell: ({ name }) => getManaged(name)?.report?.system.kernel, isHiddenByDefault: true },
  {
    header: 'Virtualization',
    cell: ({ node }) => node && <Virtualization {...node.status} />,
    isHiddenByDefault: true,
  },
  {
    header: 'Disk',
    cell: ({ node }) => node && <FreeDisk {...node.status} />,
    sortValue: ({ node }) => node?.status.freeDiskBytes,
    isHiddenByDefault: true,
  },
];
