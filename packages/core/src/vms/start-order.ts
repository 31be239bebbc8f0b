/** The rules by which VMs start one after another. Agents and replicas apply the same rules. */
import { DEFAULT_PROJECT } from '../resources/metadata';
import { getVmSettings, type SomeVmSettings } from './vm-settings';

export type OrderedVm = { readonly project: string; readonly startOrder: number };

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

/** Divides VMs by their project, and keeps their order. */
export const groupByProject = <T>(vms: readonly T[], getSpec: (vm: T) => OrderedVm): Map<string, T[]> => {
  const groups = new Map<string, T[]>(vms.map((vm) => [getSpec(vm).project, []]));
  for (const vm of vms) groups.get(getSpec(vm).project)?.push(vm);
  return groups;
};

/**
 * Sorts VMs that compete for time or capacity. The VMs of `default` come first. The other projects then take turns with
 * one VM each, so a start order or a name ranks a VM only within its project.
 *
 * @param vms - Include the VMs that have had their turn, so that the order stays the same between calls.
 */
export const sortInTurns = <T>(vms: readonly T[], getSpec: (vm: T) => OrderedVm & { readonly name: string }): T[] => {
  const compare = (a: T, b: T): number =>
    getSpec(a).startOrder - getSpec(b).startOrder || (getSpec(a).name < getSpec(b).name ? -1 : 1);
  return [...groupByProject(vms, getSpec)]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([project, own]) =>
      own.sort(compare).map((vm, index) => ({ vm, turn: project === DEFAULT_PROJECT ? -1 : index })),
    )
    .sort((a, b) => a.turn - b.turn)
    .map(({ vm }) => vm);
};
