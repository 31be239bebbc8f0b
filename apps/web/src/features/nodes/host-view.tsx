'use client';

import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import { describeLinkFault, describeNodeDiskIo } from '@quorate/core/nodes/node';
import { SearchX } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import type { ReactNode } from 'react';
import { Code, ENABLE_NODE_COMMAND, LINK_CLASSES } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { PageLink } from '../../components/page-link';
import { PageTabs } from '../../components/page-tabs';
import { PageTitle } from '../../components/page-title';
import { formatPlural } from '../../lib/format';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { Empty } from '../../ui/empty';
import { Fact } from '../../ui/fact';
import { Panel, ViewName } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { CpuUsage, FreeDisk, MemoryUsage, Networking, NodeState, ReplicaState, Virtualization } from './host-facts';
import { describeHost, type Host } from './join-hosts';
import { type HostLoad, useHosts } from './use-hosts';
import { useNodeActions } from './use-node-actions';

type HostViewProps = {
  readonly name: string;
  readonly getReplicaActions: (member: Member) => readonly MenuAction[];
  readonly hostActions: readonly MenuAction[];
  /** The problems of the host's disks and network, or null if none are known. */
  readonly problems: ReactNode;
  /** The result of the last action on the replica. */
  readonly notice: ReactNode;
  /** The content that other features provide. `summary` follows the host's facts on the first tab. */
  readonly summary: ReactNode;
  readonly vms: ReactNode;
  readonly logs: ReactNode;
  /** The tabs that manage the operating system. */
  readonly systemTabs: readonly { readonly tab: string; readonly label: string; readonly content: ReactNode }[];
  readonly renderReplica: (member: Member) => ReactNode;
};

/** The page of one host. `?tab=` selects the tab. A host without a replica or a node lacks the tab for it. */
export const HostView = (props: HostViewProps) => {
  const { name, getReplicaActions, notice, summary, vms, logs, systemTabs, renderReplica } = props;
  const { hosts, nodesQuery, areNodesKnown, getLoad } = useHosts();
  const nodeActions = useNodeActions();
  const requestedTab = useSearchParams().get('tab');
  const host = hosts.find((candidate) => candidate.name === name);
  const { member = null, node = null } = host ?? {};
  const tabs = [
    ...(node || !areNodesKnown ? [{ tab: 'vms', label: 'VMs', content: vms } as const] : []),
    ...(member ? [{ tab: 'replica', label: 'Replica', content: renderReplica(member) } as const] : []),
    ...systemTabs,
    { tab: 'logs', label: 'Logs', content: logs } as const,
  ];
  const current = tabs.find(({ tab }) => tab === requestedTab);
  const links = [
    { href: hostPagePath(name), label: 'Summary', isCurrent: current === undefined },
    ...tabs.map(({ tab, label }) => ({ href: hostPagePath(name, tab), label, isCurrent: tab === current?.tab })),
  ];
  const actions = [
    ...props.hostActions,
    ...(node ? nodeActions.getActions(node) : []),
    ...(member ? getReplicaActions(member) : []),
  ];
  return (
    <>
      <div className="flex flex-col gap-1">
        <PageTitle
          parent={{ href: '/hosts', label: 'Hosts' }}
          title={name}
          badge={host && <p className="text-xs text-soft">{describeHost(host, areNodesKnown)}</p>}
          actions={host && <ActionMenu name={name} size="normal" actions={actions} />}
        />
        {host && <PageTabs label="Host sections" tabs={links} />}
      </div>
      {notice}
      {nodeActions.failure}
      <ReadFailure error={nodesQuery.error} subject="The node" hasStaleData={areNodesKnown} />
      {!host && nodesQuery.isPending && <Skeleton className="h-40" />}
      {!host && areNodesKnown && (
        <Empty icon={SearchX} title={`No host is named ${name}`}>
          <p>The host was removed, or the link belongs to another cluster.</p>
        </Empty>
      )}
      {host && (
        <ViewName value={current?.label ?? 'Summary'}>
          {current?.content ?? (
            <>
              {props.problems}
              <HostSummary host={host} load={getLoad(name)} areNodesKnown={areNodesKnown} />
              {summary}
            </>
          )}
        </ViewName>
      )}
      {nodeActions.dialog}
    </>
  );
};

type HostSummaryProps = { readonly host: Host; readonly load: HostLoad; readonly areNodesKnown: boolean };

const HostSummary = ({ host, load, areNodesKnown }: HostSummaryProps) => (
  <Panel title="Summary">
    <dl className="grid grid-cols-2 gap-4 md:grid-cols-4">
      <Fact name="Replica">
        <ReplicaState member={host.member} />
      </Fact>
      <Fact name="Node">
        <NodeState node={host.node} areNodesKnown={areNodesKnown} />
        {areNodesKnown && host.node === null && (
          <span className="block text-xs text-soft">
            To run VMs on this host, run <Code>{ENABLE_NODE_COMMAND}</Code> there.
          </span>
        )}
      </Fact>
      <Fact name="CPU">
        <CpuUsage host={host} load={load} />
      </Fact>
      <Fact name="Memory">
        <MemoryUsage host={host} load={load} />
      </Fact>
      {host.node && <NodeFacts node={host.node} />}
    </dl>
  </Panel>
);

const NodeFacts = ({ node: { metadata, status } }: { readonly node: Node }) => {
  const labels = Object.entries(metadata.labels).map(([key, value]) => `${key}=${value}`);
  return (
    <>
      <Fact name="VMs">
        <PageLink href={hostPagePath(metadata.name, 'vms')} className={LINK_CLASSES}>
          {formatPlural(status.used.vms, 'VM')}
        </PageLink>
      </Fact>
      <Fact name={`Virtualization (${status.arch})`}>
        <Virtualization {...status} />
        {status.watchdogFailure && <span className="block text-xs text-soft">Watchdog: {status.watchdogFailure}</span>}
        {describeNodeDiskIo(status).map((text) => (
          <span key={text} className="block text-xs text-soft">
            Disks: {text}
          </span>
        ))}
      </Fact>
      {status.isAlive && status.linkFaults !== undefined && status.linkFaults.length > 0 && (
        <Fact name="Failing pings">{status.linkFaults.map(describeLinkFault).join('; ')}</Fact>
      )}
      <Fact name="Networking">
        <Networking {...status} />
      </Fact>
      <Fact name="Disk of the data directory">
        <FreeDisk {...status} />
      </Fact>
      <Fact name="Storage pools">
        <span className="flex flex-wrap gap-x-3">
          {status.pools.length === 0 && <span className="text-faint">none</span>}
          {status.pools.map((pool) => (
            <PageLink key={pool} href={`/storage?name=${encodeURIComponent(pool)}`} className={LINK_CLASSES}>
              {pool}
            </PageLink>
          ))}
        </span>
      </Fact>
      <ListFact name="Networks" values={status.networks} />
      <ListFact name="Addresses" values={(status.addresses ?? []).map((cidr) => cidr.replace(/\/32$/, ''))} />
      <ListFact name="Labels" values={labels} />
    </>
  );
};

const ListFact = ({ name, values }: { readonly name: string; readonly values: readonly string[] }) =>
  values.length > 0 && (
    <Fact name={name}>
      <span className="wrap-anywhere">{values.join(', ')}</span>
    </Fact>
  );
