import { canViewProject } from '@quorate/core/access/project-access';
import { parseFullName } from '@quorate/core/resources/names';
import { Lock } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { useState } from 'react';
import { vmPagePath } from '../../components/compute-components';
import { LoadingBoundary } from '../../components/lazy-dialog';
import { lazyVmCharts } from '../../features/metrics/lazy-vm-charts';
import { type CreatedVm, CreateVmPage } from '../../features/vms/create-vm-page';
import { VmSwitcher } from '../../features/vms/vm-switcher';
import { VmView } from '../../features/vms/vm-view';
import { AddVmButtons, VmsPanel } from '../../features/vms/vms-panel';
import { navigate, replaceQuery } from '../../lib/navigate';
import { ProjectScope, useFollowProject, useProject, useRoles } from '../../lib/project-context';
import { Empty } from '../../ui/empty';
import { AppFrame } from '../app-frame';

const charts: Parameters<typeof VmView>[0]['charts'] = (vm) => (
  <LoadingBoundary>
    <lazyVmCharts.Component vm={vm} />
  </LoadingBoundary>
);

/** The list of VMs, one VM if the URL has `?name=`, or the form for a new VM if it has `?new=1`. */
export const VmsRoute = () => {
  const query = useSearchParams();
  const [createdVm, setCreatedVm] = useState<CreatedVm | null>(null);
  const name = query.get('name');
  const selected = useProject();
  const roles = useRoles();
  const project = name ? parseFullName(name).project : null;
  useFollowProject(project);
  const showCreatedVm = (vm: CreatedVm): void => {
    setCreatedVm(vm);
    // Remove the form's query parameter, so that the Back button leads to the list.
    replaceQuery('');
    // Show the new VM booting.
    navigate(vmPagePath(vm.name, 'console'));
  };
  if (project !== null && name && !canViewProject(roles, project))
    return (
      <AppFrame title={name}>{() => <Empty icon={Lock} title={`You have no access to project ${project}`} />}</AppFrame>
    );
  if (!name && query.has('new'))
    return (
      <AppFrame title="Create VM" isDetail>
        {() => <CreateVmPage onCreated={showCreatedVm} />}
      </AppFrame>
    );
  if (!name)
    return (
      <AppFrame title="VMs" actions={() => <AddVmButtons />}>
        {() => <VmsPanel key={selected} />}
      </AppFrame>
    );
  const view = (
    <VmView key={name} name={name} createdVm={createdVm?.name === name ? createdVm : null} charts={charts} />
  );
  return (
    <ProjectScope value={project}>
      <AppFrame title={name} ownHeading>
        {() =>
          query.has('window') ? (
            view
          ) : (
            <div className="grid grid-cols-1 items-start gap-x-4 gap-y-2 xl:grid-cols-[10rem_minmax(0,1fr)]">
              <ProjectScope value={selected}>
                <VmSwitcher current={name} />
              </ProjectScope>
              <div className="flex min-w-0 flex-col gap-3">{view}</div>
            </div>
          )
        }
      </AppFrame>
    </ProjectScope>
  );
};
