'use client';

import { useSearchParams } from 'next/navigation';
import { usePageContext } from '../../components/page-context';
import { OperationCards } from '../../components/tasks/task-details';
import { ClusterShutdownAction } from '../../features/hosts/cluster-shutdown';
import { DevicesPanel } from '../../features/hosts/devices-panel';
import { ReplacementPanels } from '../../features/hosts/replacement-panel';
import { UpdatesPanel } from '../../features/hosts/updates-panel';
import { useHostActions } from '../../features/hosts/use-host-actions';
import { useHostProblems } from '../../features/hosts/use-host-problems';
import { HostsPanel } from '../../features/nodes/hosts-panel';
import { useReplicaMenu } from '../../features/replicas/host-replica';
import { AppFrame } from '../app-frame';
import { HostPage } from './host-page';

/** The list of hosts or of devices, or one host if the URL has `?name=`. */
export const HostsRoute = () => {
  const params = useSearchParams();
  const name = params.get('name');
  if (!name && params.get('tab') === 'devices') return <AppFrame title="Devices">{() => <DevicesPanel />}</AppFrame>;
  return name ? (
    <AppFrame title={name} ownHeading>
      {() => <HostPage key={name} name={name} />}
    </AppFrame>
  ) : (
    <AppFrame title="Hosts" actions={() => <ClusterShutdownAction />}>
      {() => <HostList />}
    </AppFrame>
  );
};

const HostList = () => {
  const replica = useReplicaMenu();
  const host = useHostActions();
  const renderProblems = useHostProblems();
  const isAdmin = usePageContext().currentUser.role === 'admin';
  return (
    <>
      {replica.notice}
      <OperationCards matches={({ kind }) => /^(host\.|node\.|cluster\.shutdown)/.test(kind)} />
      <ReplacementPanels />
      <HostsPanel
        getHostActions={host.getActions}
        renderProblems={renderProblems}
        getReplicaActions={replica.getActions}
        onEvict={(learner) => replica.onAction('evict', learner)}
      />
      {isAdmin && <UpdatesPanel />}
      {host.dialog}
      {replica.dialog}
    </>
  );
};
