import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { groupByProject, type OrderedVm } from '@quorate/core/vms/start-order';
import { createFairQueue } from '@quorate/kit/fair-queue';
import pMap from 'p-map';

const CONCURRENT_VMS = 4;

type Options<T> = {
  readonly getSpec: (vm: T) => OrderedVm;
  readonly restore: (vm: T) => Promise<void>;
  readonly signal: AbortSignal;
};

/**
 * Restores the VMs of a site or a host, a few at a time. The VMs of `default` come first, and the other projects then
 * take turns. Each project follows its own start order. Rejects if `restore` does, or if the signal aborts.
 */
export const restoreInTurns = async <T>(vms: readonly T[], { getSpec, restore, signal }: Options<T>): Promise<void> => {
  const queue = createFairQueue(CONCURRENT_VMS);
  const projects = groupByProject(vms, getSpec);
  const restoreProject = async (project: string): Promise<void> => {
    const own = projects.get(project) ?? [];
    // One signal for all projects would exceed the limit on listeners.
    const options = { signal: AbortSignal.any([signal]) };
    const restoreInTurn = async (vm: T): Promise<void> => {
      const release = await queue.acquire(project, options);
      await restore(vm).finally(release);
    };
    for (const order of [...new Set(own.map((vm) => getSpec(vm).startOrder))].sort((a, b) => a - b)) {
      const pending = own.filter((vm) => getSpec(vm).startOrder === order);
      await pMap(pending, restoreInTurn, { concurrency: CONCURRENT_VMS });
    }
  };
  await restoreProject(DEFAULT_PROJECT);
  await Promise.all([...projects.keys()].filter((project) => project !== DEFAULT_PROJECT).map(restoreProject));
};
