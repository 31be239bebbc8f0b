'use client';

import type { Member } from '@quorate/core/cluster/member';
import { Plus, Scale } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { LINK_CLASSES, RowButton } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { NoUsableNodeNotice } from '../../components/no-usable-node-notice';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { formatPlural } from '../../lib/format';
import { useQueryFlag } from '../../lib/use-query-params';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { HaPanel } from './ha-panel';
import { CpuUsage, FreeDisk, MemoryUsage, Networking, NodeState, ReplicaState, Virtualization } from './host-facts';
import { describeHost, type Host } from './join-hosts';
import { AddNodeDialog } from './node-dialogs';
import { RebalanceDialog } from './rebalance-dialog';
import { UnmanagedVmsPanel } from './unmanaged-vms-panel';
import { useHosts } from './use-hosts';
import { useNodeActions } from './use-node-actions';

type HostsPanelProps = {
  readonly getReplicaActions: (member: Member) => readonly MenuAction[];
  readonly getHostActions: (name: string) => readonly MenuAction[];
  readonly renderProblems: (name: string) => ReactNode;
  readonly onEvict: (learner: Member) => void;
};

/** Lists every host with its replica, its node, its VMs and its measured load. `?new=1` adds a node. */
export const HostsPanel = ({ getReplicaActions, getHostActions, renderProblems, onEvict }: HostsPanelProps) => {
  const { disabledReasonFor, currentUser, status } = usePageContext();
  const model = useHosts();
  const { hosts, nodesQuery, areNodesKnown } = model;
  const nodeActions = useNodeActions();
  const [isAdding, setIsAdding] = useQueryFlag('new');
  const [isRebalancing, setIsRebalancing] = useState(false);
  const nodes = nodesQuery.data?.items ?? [];
  const counts = [
    formatPlural(hosts.length, 'host'),
    `${status.quorum.reachable} of ${formatPlural(status.quorum.voters, 'voter')} reachable`,
    `${nodes.filter((node) => node.status.state === 'ready').length} of ${formatPlural(nodes.length, 'node')} ready`,
  ];
  const buttons = (
    <>
      <Button size="small" icon={Scale} onClick={() => setIsRebalancing(true)}>
        Rebalance…
      </Button>
      <Button
        size="small"
        variant="primary"
        icon={Plus}
        disabledReason={disabledReasonFor('admission')}
        onClick={() => setIsAdding(true)}
      >
        Add node
      </Button>
    </>
  );
  const renderActions = ({ name, member, node }: Host) => (
    <>
      {member?.role === 'learner' && (
        <RowButton
          verb="Evict…"
          name={name}
          isDanger
          disabledReason={disabledReasonFor('operator')}
          onClick={() => onEvict(member)}
        />
      )}
      <ActionMenu
        name={name}
        actions={[
          ...(member?.role === 'learner' ? [] : getHostActions(name)),
          ...(node ? nodeActions.getActions(node) : []),
          ...(member ? getReplicaActions(member) : []),
        ]}
      />
    </>
  );
  return (
    <>
      {areNodesKnown && !nodes.some((node) => node.status.qemuVersion !== null) && <NoUsableNodeNotice nodes={nodes} />}
      {nodeActions.failure}
      <ReadFailure error={nodesQuery.error} subject="The nodes" hasStaleData={areNodesKnown} />
      <Panel title="Hosts" note={areNodesKnown && counts.join(', ')} actions={buttons} flush>
        <DataTable
          label="Hosts"
          rows={hosts}
          getRowId={({ name }) => name}
          columns={listColumns(model, renderProblems)}
          columnChoiceId="hosts"
          actions={renderActions}
        />
      </Panel>
      {nodes.length > 0 && <HaPanel />}
      {currentUser.role === 'admin' && nodes.some((node) => node.status.unmanagedVms) && <UnmanagedVmsPanel />}
      {isAdding && <AddNodeDialog onClose={() => setIsAdding(false)} />}
      {isRebalancing && <RebalanceDialog onClose={() => setIsRebalancing(false)} />}
      {nodeActions.dialog}
    </>
  );
};

const listColumns = (
  { areNodesKnown, getLoad }: ReturnType<typeof useHosts>,
  renderProblems: HostsPanelProps['renderProblems'],
): Column<Host>[] => [
  {
    header: 'Name',
    cell: (host) => (
      <>
        <PageLink href={hostPagePath(host.name)} className={`whitespace-nowrap ${LINK_CLASSES}`}>
          {host.name}
        </PageLink>
        <span className="block text-xs text-soft">{describeHost(host, areNodesKnown)}</span>
        {renderProblems(host.name)}
      </>
    ),
    sortValue: ({ name }) => name,
  },
  {
    header: 'Replica',
    cell: ({ member }) => <ReplicaState member={member} />,
    sortValue: ({ member }) => member?.role,
  },
  {
    header: 'Node',
    cell: ({ node }) => <NodeState node={node} areNodesKnown={areNodesKnown} />,
    sortValue: ({ node }) => node?.status.state,
  },
  {
    header: 'VMs',
    cell: ({ name, node }) =>
      node && (
        <PageLink href={hostPagePath(name, 'vms')} className={`whitespace-nowrap ${LINK_CLASSES}`}>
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
  { header: 'Virtualization', cell: ({ node }) => node && <Virtualization {...node.status} /> },
  {
    header: 'Disk',
    cell: ({ node }) => node && <FreeDisk {...node.status} />,
    sortValue: ({ node }) => node?.status.freeDiskBytes,
    isHiddenByDefault: true,
  },
  { header: 'Networking', cell: ({ node }) => node && <Networking {...node.status} />, isHiddenByDefault: true },
];
