/** The rules by which VMs start one after another. Agents and replicas apply the same rules. */
import { DEFAULT_PROJECT } from '../resources/metadata';
import { getVmSettings, type SomeVmSettings } from './vm-settings';

type OrderedVm = { readonly project: string; readonly startOrder: number };

/** How long later VMs wait for a guest agent that does not respond. */
export const GUEST_AGENT_WAIT_MS = 300_000;

/** Returns the longest time for which a started VM delays later VMs, in milliseconds. */
export const getMaxBootWaitMs = (spec: SomeVmSettings): number => {
  const { startDelay, waitForGuestAgent } = getVmSettings(spec);
  return startDelay * 1_000 + (waitForGuestAgent ? GUEST_AGENT_WAIT_MS : 0);
};

/**
 * Creates a set of VMs for which later VMs wait. A VM waits only for VMs of its own project and of `default`, so that
 * no other project can delay it. `findEarlier` returns the lowest start order for which a VM waits, or null.
 */
export const createStartBarrier = () => {
  const lowestOrders = new Map<string, number>();
  const getLowest = (project: string): number => lowestOrders.get(project) ?? Number.POSITIVE_INFINITY;
  return {
    add: ({ project, startOrder }: OrderedVm): void => {
      lowestOrders.set(project, Math.min(startOrder, getLowest(project)));
    },
    findEarlier: ({ project, startOrder }: OrderedVm): number | null => {
      const lowest = Math.min(getLowest(project), getLowest(DEFAULT_PROJECT));
      return lowest < startOrder ? lowest : null;
    },
  };
};
export type StartBarrier = ReturnType<typeof createStartBarrier>;
