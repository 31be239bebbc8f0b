/** Connects the platform's budgets on requests to the projects and their records. */
import { getBudget } from '@quorate/core/projects/budgets';
import { createBudgetsService } from '../../platform/budgets/service';
import type { ServiceContext } from '../../platform/context';
import { getCachedProject, getRecordTotals } from '../resources/admission/record-budgets';
import { createProjectsStore } from '../resources/definitions/project';

/** Returns a function that gives a project's budgets from memory. No project is read until its first call. */
export const createProjectFinder = ({ resources, signal }: Pick<ServiceContext, 'resources' | 'signal'>) => {
  let isLoadStarted = false;
  const load = (): void => {
    isLoadStarted = true;
    createProjectsStore(resources)
      .read(signal)
      .catch(() => {
        isLoadStarted = false;
      });
  };
  return (name: string) => {
    // The defaults apply until the projects are loaded, so that a request never waits for a quorum here.
    if (!isLoadStarted) load();
    return getCachedProject(resources, name);
  };
};

export const createRequestBudgets = (context: Pick<ServiceContext, 'clock' | 'etcd' | 'resources' | 'signal'>) => {
  const { clock, etcd, resources } = context;
  const getProject = createProjectFinder(context);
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
