import { HostFailurePanel } from '../../components/host-failure';
import { LoadingBoundary } from '../../components/lazy-dialog';
import { OperationCards } from '../../components/tasks/task-details';
import { HostView } from '../../features/hosts/host-view';
import { ReplacementPanels } from '../../features/hosts/replacement-panel';
import { lazyHostCharts } from '../../features/metrics/lazy-host-charts';
import { HostVmsPanel } from '../../features/vms/host-vms-panel';
import { usePreload } from '../../lib/lazy-component';

/** Adds the VMs and the graphs, which other features provide, to the page of one host. */
export const HostPage = ({ name }: { readonly name: string }) => {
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
