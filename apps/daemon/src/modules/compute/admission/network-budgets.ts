/**
 * Checks the writes that add to a project's network state, which replicas compute and nodes load, against its budgets.
 */
import { isDeepStrictEqual } from 'node:util';
import { countAllowedAddresses } from '@quorate/core/compute/allowed-addresses';
import { type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/compute/budgets';
import type { LoadBalancerSpec } from '@quorate/core/compute/load-balancer';
import { type GroupDefinition, type LabeledVm, listSelectors } from '@quorate/core/compute/security-groups';
import type { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import type { Resources } from '../../../platform/resources/resource-store';
import type { Txn } from '../../../platform/store/txn';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createProjectsStore } from '../definitions/project';
import { createSecurityGroupsStore } from '../definitions/security-group';
import { createVmsStore, type VmRecord } from '../definitions/vm';

type Nic = {
  readonly network: { readonly name: string; readonly cidr?: string | null | undefined };
  readonly forwards: readonly unknown[];
  readonly allowedAddresses?: readonly string[] | undefined;
};
type Vm = Omit<LabeledVm, 'nics'> & { readonly name: string; readonly nics: readonly Nic[] };
type Balancer = { readonly name: string; readonly spec: Pick<LoadBalancerSpec, 'selector' | 'network'> };
/** What counts toward the budgets of one project. */
export type ProjectState = {
  readonly vms: readonly Vm[];
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly Balancer[];
};
/** The resources that are added or replaced. */
export type StateChanges = { readonly [Kind in keyof ProjectState]?: ProjectState[Kind] | undefined };
/** The resource as it would be stored. It replaces a stored resource of the same name. */
type Change = { readonly vm?: Vm; readonly group?: GroupDefinition; readonly balancer?: Balancer };
/** `allocationGuard` is the allocation guard, if the caller has already read it. */
type AdmissionRequest = Change & { readonly project: string; readonly allocationGuard?: Txn | undefined };
/** Is awaited between the steps of a count, each of which is linear in the size of the project. */
type Pause = () => Promise<void>;

const REMEDIES = {
  nics: 'Remove NICs or VMs that the project no longer needs.',
  portForwards: 'Remove port forwards, or use a load balancer.',
  allowedAddresses: 'Allow smaller ranges, or allow them for fewer NICs.',
  securityRules: 'Combine rules that have the same peer, or delete rules.',
  selectors: 'Use the same selector in several rules, or delete rules.',
  selectorMatches: 'Use selectors that match fewer VMs, or the peer "network".',
} as const;
const NAMES = Object.keys(REMEDIES) as (keyof typeof REMEDIES)[];

const sum = <T>(items: readonly T[], count: (item: T) => number): number =>
  items.reduce((total, item) => total + count(item), 0);

const countItems = ({ vms, groups }: ProjectState) => ({
  nics: sum(vms, ({ nics }) => nics.length),
  portForwards: sum(vms, ({ nics }) => sum(nics, ({ forwards }) => forwards.length)),
  allowedAddresses: sum(vms, ({ nics }) => sum(nics, countAllowedAddresses)),
  securityRules: sum(groups, ({ spec }) => (spec.inbound?.length ?? 0) + (spec.outbound?.length ?? 0)),
  selectors: listSelectors(groups).length,
});

/** Counts each NIC and allowed address once for each selector that matches its VM, and each backend of a load balancer. */
const countMatches = async ({ vms, groups, balancers }: ProjectState, pause?: Pause): Promise<number> => {
  const count = async (selector: string, weigh: (vm: Vm) => number): Promise<number> => {
    await pause?.();
    const matches = compileSelector(selector);
    return sum(vms, (vm) => (matches(vm.labels) ? weigh(vm) : 0));
  };
  const isIn = (vm: Vm, name: string) => vm.nics.some(({ network }) => network.name === name);
  const weights = new Map(vms.map((vm) => [vm, vm.nics.length + sum(vm.nics, countAllowedAddresses)]));
  let total = 0;
  for (const selector of listSelectors(groups)) total += await count(selector, (vm) => weights.get(vm) ?? 0);
  for (const { spec } of balancers) total += await count(spec.selector, (vm) => Number(isIn(vm, spec.network)));
  return total;
};

const toVm = ({ spec: { name, project, nics }, metadata }: Pick<VmRecord, 'spec' | 'metadata'>): Vm => ({
  name,
  project,
  nics,
  labels: metadata?.labels ?? {},
});

/** Reads the resources, and returns the function that selects those of a project. */
export const readNetworkStates = async (
  resources: Resources,
  signal: AbortSignal,
  isCounted: (vm: VmRecord) => boolean = () => true,
) => {
  const groups = createSecurityGroupsStore(resources);
  const [vms, balancers] = await Promise.all([
    createVmsStore(resources).read(signal),
    createLoadBalancersStore(resources).read(signal),
    groups.read(signal),
  ]);
  return (project: string): ProjectState => ({
    vms: vms.all().flatMap(({ value }) => (value.spec.project === project && isCounted(value) ? toVm(value) : [])),
    groups: groups.definitions().filter((group) => group.project === project),
    balancers: balancers.all().flatMap(({ value }) => (value.project === project ? value : [])),
  });
};

/** Reads the usage for the status of projects. Counting the matches of selectors would be too expensive for a list. */
export const readNetworkUsage = async (resources: Resources, signal: AbortSignal) => {
  const getState = await readNetworkStates(resources, signal);
  return (project: string) => countItems(getState(project));
};

/** Returns false if all budgets on the project's network state are unlimited. */
export const hasNetworkBudgets = (project: BudgetedProject): boolean =>
  NAMES.some((budget) => Number.isFinite(getBudget(project, budget)));

/** Adds resources to a state. Each of them replaces a resource of the same kind and name. */
export const applyChanges = (state: ProjectState, changes: StateChanges): ProjectState => {
  const replace = <T extends { readonly name: string }>(items: readonly T[], added: readonly T[] = []): T[] => {
    const names = new Set(added.map(({ name }) => name));
    return [...items.filter(({ name }) => !names.has(name)), ...added];
  };
  return {
    vms: replace(state.vms, changes.vms),
    groups: replace(state.groups, changes.groups),
    balancers: replace(state.balancers, changes.balancers),
  };
};

/** Returns the error `QUOTA_EXCEEDED` for the first total that grows and is then above its budget, or null. */
export const findExceededBudget = async (
  project: BudgetedProject,
  { before, after }: Readonly<Record<'before' | 'after', ProjectState>>,
  pause?: Pause,
): Promise<AppError | null> => {
  for (const budget of NAMES) {
    const count = async (state: ProjectState): Promise<number> =>
      budget === 'selectorMatches' ? countMatches(state, pause) : countItems(state)[budget];
    const required = await count(after);
    if (required > getBudget(project, budget) && required > (await count(before)))
      return createBudgetError(project, budget, { required, remedy: REMEDIES[budget] });
  }
  return null;
};

/**
 * Admits a new or changed VM, security group or load balancer. A change that does not increase a total always passes.
 *
 * @returns The allocation guard that the write must include. It can be undefined if the project has no such budgets.
 * @throws AppError `QUOTA_EXCEEDED`.
 */
export const admitNetworkState = async (
  resources: Resources,
  { project: name, allocationGuard, ...change }: AdmissionRequest,
  signal: AbortSignal,
): Promise<Txn | undefined> => {
  // A project can lack a record after a cluster restore, and the labels of its VMs must still be changeable.
  const stored = (await createProjectsStore(resources).read(signal)).get(name);
  const project = { name, spec: stored?.value.spec ?? { budgets: {} } };
  if (!hasNetworkBudgets(project)) return allocationGuard;
  // The guard is read before the usage, so any growth that the usage does not include fails the guard.
  const guard = allocationGuard ?? (await createVmsStore(resources).inventory(signal)).allocationGuard;
  const before = (await readNetworkStates(resources, signal))(name);
  const { vm, group, balancer } = change;
  const after = applyChanges(before, { vms: vm && [vm], groups: group && [group], balancers: balancer && [balancer] });
  const error = await findExceededBudget(project, { before, after });
  if (error !== null) throw error;
  return guard;
};

/** Like `admitNetworkState`, for the write of a VM's record. It reads nothing unless the NICs or labels change. */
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
  const vm = toVm(after);
  if (vm.nics.length === 0 || isDeepStrictEqual(before && toVm(before), vm)) return allocationGuard;
  return admitNetworkState(resources, { project: after.spec.project, vm, allocationGuard }, signal);
};
