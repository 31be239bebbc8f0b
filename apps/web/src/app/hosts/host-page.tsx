'use client';

import { HostFailurePanel } from '../../components/host-failure';
import { LoadingBoundary } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { OperationCards } from '../../components/tasks/task-details';
import { ReplicaHostsPanel } from '../../features/diagnostics/hosts-panel';
import { LogPanel } from '../../features/diagnostics/log-panel';
import { DisksPanel } from '../../features/hosts/disks-panel';
import { HardwarePanel } from '../../features/hosts/hardware-panel';
import { HostNetworkPanel } from '../../features/hosts/network-panel';
import { ReplacementPanels } from '../../features/hosts/replacement-panel';
import { SystemPanel } from '../../features/hosts/system-panel';
import { useHostActions } from '../../features/hosts/use-host-actions';
import { useHostProblems } from '../../features/hosts/use-host-problems';
import { lazyHostCharts } from '../../features/metrics/lazy-host-charts';
import { HostView } from '../../features/nodes/host-view';
import { ReplicaPanel, useReplicaMenu } from '../../features/replicas/host-replica';
import { RebootPanel } from '../../features/replicas/reboot-panel';
import { HostVmsPanel } from '../../features/vms/host-vms-panel';
import { usePreload } from '../../lib/lazy-component';

/** Only administrators can use the host service. */
const listSystemTabs = (name: string) => [
  { tab: 'system', label: 'System', content: <SystemPanel name={name} /> },
  { tab: 'disks', label: 'Disks', content: <DisksPanel name={name} /> },
  { tab: 'devices', label: 'Devices', content: <HardwarePanel name={name} /> },
  { tab: 'network', label: 'Network', content: <HostNetworkPanel name={name} /> },
];

/** Joins what the features know about one host: its node, replica, VMs, graphs and logs. */
export const HostPage = ({ name }: { readonly name: string }) => {
  const replica = useReplicaMenu();
  const host = useHostActions(name);
  const renderProblems = useHostProblems();
  const isAdmin = usePageContext().currentUser.role === 'admin';
  usePreload(lazyHostCharts);
  return (
    <>
      <HostView
        name={name}
        getReplicaActions={replica.getActions}
        hostActions={host.getActions(name)}
        problems={renderProblems(name)}
        notice={
          <>
            {replica.notice}
            <OperationCards
              matches={({ kind, subject }) =>
                subject?.type === 'host' && subject.name === name && kind !== 'host.network'
              }
            />
            <ReplacementPanels host={name} />
          </>
        }
        summary={
          <>
            <HostFailurePanel name={name} />
            <RebootPanel name={name} />
            <LoadingBoundary>
              <lazyHostCharts.Component name={name} />
            </LoadingBoundary>
          </>
        }
        vms={<HostVmsPanel node={name} />}
        systemTabs={isAdmin ? listSystemTabs(name) : []}
        logs={<LogPanel host={name} />}
        renderReplica={(member) => (
          <>
            <ReplicaPanel member={member} onAction={replica.onAction} />
            <ReplicaHostsPanel replica={name} />
          </>
        )}
      />
      {host.dialog}
      {replica.dialog}
    </>
  );
};
