/**
 * What the VMs have allocated: the load of each node, the addresses in use, and the totals for the quota. They follow
 * the VM cache one change at a time, so the cost of a plan does not grow with the number of VMs.
 */

import { createAddressIndex } from '@quorate/core/networks/network';
import { createClusterLoad, toPlacementVm } from '@quorate/core/placement/cluster-load';
import { raceAbort } from '@quorate/kit/abort';
import { createFairQueue } from '@quorate/kit/fair-queue';
import { trackUsedAmounts } from '../../resources/admission/vm-quota';
import { getAllocatedNodes, type VmResource, type VmsStore } from '../../resources/definitions/vm';

/** How long one plan can keep the others waiting, for example while it calls a node that does not respond. */
const MAX_TURN_MS = 1_000;

/** Creates the allocations of a replica. They are current after each read of the store. */
export const createAllocations = (store: Pick<VmsStore, 'cache' | 'subscribe'>) => {
  const load = createClusterLoad();
  const addresses = createAddressIndex();
  const add = ({ value, metadata }: VmResource): void => {
    const vm = toPlacementVm(value.spec, { labels: metadata.labels, isRunning: value.desired === 'running' });
    for (const node of getAllocatedNodes(value)) load.add(node, vm);
    addresses.add(vm);
  };
  const remove = ({ value }: VmResource): void => {
    for (const node of getAllocatedNodes(value)) load.remove(node, value.spec.name);
    addresses.remove(value.spec);
  };
  for (const vm of store.cache.all()) add(vm);
  store.subscribe(({ before, after }) => {
    if (before === after) return;
    if (before !== undefined) remove(before);
    if (after !== undefined) add(after);
  });
  return { load, addresses, getUsed: trackUsedAmounts(store), enqueue: createPlanQueue() };
};
export type Allocations = ReturnType<typeof createAllocations>;

/**
 * Creates the queue in which the guarded plans of a replica take turns. Correctness depends only on the allocation
 * guard. The queue avoids the retries that concurrent plans would cause, so a slow plan may safely lose its turn.
 */
const createPlanQueue = () => {
  const queue = createFairQueue(1);
  /**
   * Runs `planAndCommit` when it is its turn. Urgent plans go first, and callers take turns. Rejects if the signal
   * aborts before that.
   */
  return async <T>(
    planAndCommit: () => Promise<T>,
    options: { readonly caller?: string | undefined; readonly isUrgent: boolean; readonly signal: AbortSignal },
  ): Promise<T> => {
    const turn = queue.acquire(options.caller ?? '', options);
    const result = turn.then(() => planAndCommit());
    void turn.then(
      (release) => raceAbort(result, AbortSignal.timeout(MAX_TURN_MS)).then(release, release),
      () => undefined,
    );
    return result;
  };
};
