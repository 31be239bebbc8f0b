/**
 * Checks the writes that add to a project's network state, which replicas compute and nodes load, against its budget.
 */

import { isDeepStrictEqual } from 'node:util';
import type { AppError } from '@quorate/core/errors/app-error';
import { type GroupDefinition, listSelectors } from '@quorate/core/networks/security-groups';
import { type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { countAllowedAddresses } from '@quorate/core/vms/allowed-addresses';
import type { Resources } from '../../../platform/resources/resource-store';
import type { Txn } from '../../../platform/store/txn';
import { createSecurityGroupsStore } from '../definitions/security-group';
import { createVmsStore, type VmRecord } from '../definitions/vm';
import { readBudgetedProject } from './record-budgets';

type Nic = {
  readonly network: { readonly name: string; readonly cidr?: string | null | undefined };
  readonly forwards: readonly unknown[];
  readonly allowedAddresses?: readonly string[] | undefined;
};
type Vm = { readonly name: string; readonly nics: readonly Nic[] };
/** What counts toward the budget `networkEntries` of one project. */
export type ProjectState = { readonly vms: readonly Vm[]; readonly groups: readonly GroupDefinition[] };
/** `vm` and `group` replace a stored resource of the same name. Pass `allocationGuard` if it was already read. */
type AdmissionRequest = {
  readonly project: string;
  readonly vm?: Vm;
  readonly group?: GroupDefinition;
  readonly allocationGuard?: Txn | undefined;
};

/** A selector becomes a set of addresses. It counts as if it matched every VM, so that labels need no check. */
const SELECTOR_ENTRIES = { atLeast: 20, addressesPerEntry: 5 };

const sum = <T>(items: readonly T[], count: (item: T) => number): number =>
  items.reduce((total, item) => total + count(item), 0);

const countEntries = ({ vms, groups }: ProjectState): number => {
  const nics = vms.flatMap((vm) => vm.nics);
  const addresses = nics.length + sum(nics, countAllowedAddresses);
  const rules = sum(groups, ({ spec }) => (spec.inbound?.length ?? 0) + (spec.outbound?.length ?? 0));
  const perSelector = Math.max(SELECTOR_ENTRIES.atLeast, Math.ceil(addresses / SELECTOR_ENTRIES.addressesPerEntry));
  return addresses + sum(nics, ({ forwards }) => forwards.length) + rules + perSelector * listSelectors(groups).length;
};

/** Reads the resources, and returns the function that selects those of a project. */
export const readNetworkStates = async (
  resources: Resources,
  signal: AbortSignal,
  isCounted: (vm: VmRecord) => boolean = () => true,
) => {
  const groups = createSecurityGroupsStore(resources);
  const [vms] = await Promise.all([createVmsStore(resources).read(signal), groups.read(signal)]);
  return (project: string): ProjectState => ({
    vms: vms.find('project', project).flatMap(({ value }) => (isCounted(value) ? value.spec : [])),
    groups: groups.definitions().filter((group) => group.project === project),
  });
};

/** Reads the usage for the status of projects. */
export const readNetworkUsage = async (resources: Resources, signal: AbortSignal) => {
  const getState = await readNetworkStates(resources, signal);
  return (project: string) => ({ networkEntries: countEntries(getState(project)) });
};

/** Adds resources to a state. Each of them replaces a resource of the same kind and name. */
export const applyChanges = (state: ProjectState, changes: ProjectState): ProjectState => {
  const replace = <T extends { readonly name: string }>(items: readonly T[], added: readonly T[]): T[] => {
    const names = new Set(added.map(({ name }) => name));
    return [...items.filter(({ name }) => !names.has(name)), ...added];
  };
  return {
    vms: replace(state.vms, changes.vms),
    groups: replace(state.groups, changes.groups),
  };
};

/** Returns the error `QUOTA_EXCEEDED` if the total grows and is then above the budget, or null. */
export const findExceededBudget = (
  project: BudgetedProject,
  before: ProjectState,
  after: ProjectState,
): AppError | null => {
  const required = countEntries(after);
  if (required <= getBudget(project, 'networkEntries') || required <= countEntries(before)) return null;
  const remedy = 'Use fewer distinct selectors, or remove rules, NICs, allowed addresses or port forwards.';
  return createBudgetError(project, 'networkEntries', { required, remedy });
};

/**
 * Admits a new or changed VM or security group. A change that does not increase a total always passes.
 *
 * @returns The allocation guard that the write must include. It can be undefined if the project has no such budget.
 * @throws AppError `QUOTA_EXCEEDED`.
 */
export const admitNetworkState = async (
  resources: Resources,
  { project: name, allocationGuard, vm, group }: AdmissionRequest,
  signal: AbortSignal,
): Promise<Txn | undefined> => {
  const project = await readBudgetedProject(resources, name, signal);
  if (!Number.isFinite(getBudget(project, 'networkEntries'))) return allocationGuard;
  // The guard is read before the usage, so any growth that the usage does not include fails the guard.
  const guard = allocationGuard ?? (await createVmsStore(resources).inventory(signal)).allocationGuard;
  const before = (await readNetworkStates(resources, signal))(name);
  const after = applyChanges(before, { vms: vm ? [vm] : [], groups: group ? [group] : [] });
  const error = findExceededBudget(project, before, after);
  if (error !== null) throw error;
  return guard;
};

/** Like `admitNetworkState`, for the write of a VM's record. It reads nothing unless the NICs change. */
export const admitVmNetworks = async (
  resources: Resources,
  write: {
    readonly before: VmRecord | undefined;
    readonly after: VmRecord;
    readonly allocationGuard?: Txn | undefined;
  },
  signal: AbortSignal,
): Promise<Txn | undefined> => {
  const { before, after, allocationGuard } = write;
  const vm = after.spec;
  if (vm.nics.length === 0 || isDeepStrictEqual(before?.spec.nics, vm.nics)) return allocationGuard;
  return admitNetworkState(resources, { project: after.spec.project, vm, allocationGuard }, signal);
};
