import { useSearchParams } from 'next/navigation';
import { HostFailurePanel } from '../../components/host-failure';
import { LoadingBoundary } from '../../components/lazy-dialog';
import { OperationCards } from '../../components/tasks/task-details';
import { AddHostButton } from '../../features/add-host/add-host-button';
import { ClusterShutdownAction } from '../../features/hosts/cluster-shutdown';
import { DevicesPanel } from '../../features/hosts/devices-panel';
import { HostView } from '../../features/hosts/host-view';
import { HostsPanel } from '../../features/hosts/hosts-panel';
import { ReplacementPanels } from '../../features/hosts/replacement-panel';
import { lazyHostCharts } from '../../features/metrics/lazy-host-charts';
import { HostVmsPanel } from '../../features/vms/host-vms-panel';
import { usePreload } from '../../lib/lazy-component';
import { AppFrame } from '../app-frame';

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

/** Adds the VMs and the graphs, which other features provide, to the page of one host. */
const HostPage = ({ name }: { readonly name: string }) => {
  usePreload(lazyHostCharts);
  return (
    <HostView
      name={name}
      notice={
        <>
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
          <LoadingBoundary>
            <lazyHostCharts.Component name={name} />
          </LoadingBoundary>
        </>
      }
      vms={<HostVmsPanel node={name} />}
    />
  );
};
