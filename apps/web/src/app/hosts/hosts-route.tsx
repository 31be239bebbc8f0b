import { useSearchParams } from 'next/navigation';
import { OperationCards } from '../../components/tasks/task-details';
import { AddHostButton } from '../../features/add-host/add-host-button';
import { ClusterShutdownAction } from '../../features/hosts/cluster-shutdown';
import { DevicesPanel } from '../../features/hosts/devices-panel';
import { HostsPanel } from '../../features/hosts/hosts-panel';
import { ReplacementPanels } from '../../features/hosts/replacement-panel';
import { AppFrame } from '../app-frame';
import { HostPage } from './host-page';

/** The list of hosts or of devices, or one host if the URL has `?name=`. */
export const HostsRoute = () => {
  const params = useSearchParams();
  const name = params.get('name');
  if (name)
    return (
      <AppFrame title={name} ownHeading>
        {() => <HostPage key={name} name={name} />}
      </AppFrame>
    );
  if (params.get('tab') === 'devices') return <AppFrame title="Devices">{() => <DevicesPanel />}</AppFrame>;
  const renderActions = () => (
    <>
      <ClusterShutdownAction />
      <AddHostButton />
    </>
  );
  return (
    <AppFrame title="Hosts" actions={renderActions}>
      {() => (
        <>
          <OperationCards matches={({ kind }) => /^(host\.|node\.|cluster\.shutdown)/.test(kind)} />
          <ReplacementPanels />
          <HostsPanel />
        </>
      )}
    </AppFrame>
  );
};
