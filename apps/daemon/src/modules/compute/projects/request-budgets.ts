/** Connects the platform's budgets on requests to the projects and their records. */
import { getBudget } from '@quorate/core/compute/budgets';
import { createBudgetsService } from '../../../platform/budgets/service';
import type { ServiceContext } from '../../../platform/context';
import { getCachedProject, getRecordTotals } from '../admission/record-budgets';
import { createProjectsStore } from '../definitions/project';

/** Creates the service. It reads no project until the first request of a member. */
export const createRequestBudgets = ({
  clock,
  etcd,
  resources,
  signal,
}: Pick<ServiceContext, 'clock' | 'etcd' | 'resources' | 'signal'>) => {
  let isLoadStarted = false;
  const load = (): void => {
    isLoadStarted = true;
    createProjectsStore(resources)
      .read(signal)
      .catch(() => {
        isLoadStarted = false;
      });
  };
  const getProject = (name: string) => {
    // The defaults apply until the projects are loaded, so that a request never waits for a quorum here.
    if (!isLoadStarted) load();
    return getCachedProject(resources, name);
  };
  return createBudgetsService({
    clock,
    etcd,
    resources,
    getProject,
    sync: (callSignal) => getRecordTotals(resources).sync(callSignal),
    // Operators may keep any number of VMs in a project without `recordBytes`. That must not lock out its members.
    listRecordWrites: (name) =>
      Number.isFinite(getBudget(getProject(name), 'recordBytes')) ? getRecordTotals(resources).listWrites(name) : [],
  });
};
