/**
 * Checks the writes that add to a project's network state, which replicas compute and nodes load, against its budgets.
 */
import { isDeepStrictEqual } from 'node:util';
import { createBudgetError, getBudget } from '@quorate/core/compute/budgets';
import type { LoadBalancerSpec } from '@quorate/core/compute/load-balancer';
import { type GroupDefinition, type LabeledVm, listSelectors } from '@quorate/core/compute/security-groups';
import { compileSelector } from '@quorate/core/resources/label-selector';
import type { Resources } from '../../../platform/resources/resource-store';
import type { Txn } from '../../../platform/store/txn';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createProjectsStore } from '../definitions/project';
import { createSecurityGroupsStore } from '../definitions/security-group';
import { createVmsStore, type VmRecord } from '../definitions/vm';

type Vm = LabeledVm & { readonly name: string };
type Balancer = { readonly name: string; readonly spec: Pick<LoadBalancerSpec, 'selector' | 'network'> };
type ProjectState = {
  readonly vms: readonly Vm[];
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly Balancer[];
};
/** The resource as it would be stored. It replaces a stored resource of the same name. */
type Change = { readonly vm?: Vm; readonly group?: GroupDefinition; readonly balancer?: Balancer };
/** `allocationGuard` is the allocation guard, if the caller has already read it. */
type AdmissionRequest = Change & { readonly project: string; readonly allocationGuard?: Txn | undefined };

const REMEDIES = {
  nics: 'Remove NICs or VMs that the project no longer needs.',
  portForwards: 'Remove port forwards, or use a load balancer.',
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
  securityRules: sum(groups, ({ spec }) => (spec.inbound?.length ?? 0) + (spec.outbound?.length ?? 0)),
  selectors: listSelectors(groups).length,
});

/** Counts each NIC once for each distinct selector that matches its VM, and each backend of a load balancer. */
const countMatches = ({ vms, groups, balancers }: ProjectState): number => {
  const count = (selector: string, weigh: (vm: Vm) => number): number => {
    const matches = compileSelector(selector);
    return sum(vms, (vm) => (matches(vm.labels) ? weigh(vm) : 0));
  };
  const isIn = (vm: Vm, name: string) => vm.nics.some(({ network }) => network.name === name);
  return (
    sum(listSelectors(groups), (selector) => count(selector, ({ nics }) => nics.length)) +
    sum(balancers, ({ spec }) => count(spec.selector, (vm) => Number(isIn(vm, spec.network))))
  );
};

const toVm = ({ spec: { name, project, nics }, metadata }: Pick<VmRecord, 'spec' | 'metadata'>): Vm => ({
  name,
  project,
  nics,
  labels: metadata?.labels ?? {},
});

const readStates = async (resources: Resources, signal: AbortSignal) => {
  const groups = createSecurityGroupsStore(resources);
  const [vms, balancers] = await Promise.all([
    createVmsStore(resources).read(signal),
    createLoadBalancersStore(resources).read(signal),
    groups.read(signal),
  ]);
  return (project: string): ProjectState => ({
    vms: vms.all().flatMap(({ value }) => (value.spec.project === project ? toVm(value) : [])),
    groups: groups.definitions().filter((group) => group.project === project),
    balancers: balancers.all().flatMap(({ value }) => (value.project === project ? value : [])),
  });
};

/** Reads the usage for the status of projects. Counting the matches of selectors would be too expensive for a list. */
export const readNetworkUsage = async (resources: Resources, signal: AbortSignal) => {
  const getState = await readStates(resources, signal);
  return (project: string) => countItems(getState(project));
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
  if (!NAMES.some((budget) => Number.isFinite(getBudget(project, budget)))) return allocationGuard;
  // The guard is read before the usage, so any growth that the usage does not include fails the guard.
  const guard = allocationGuard ?? (await createVmsStore(resources).inventory(signal)).allocationGuard;
  const before = (await readStates(resources, signal))(name);
  const replace = <T extends { readonly name: string }>(items: readonly T[], item: T | undefined) =>
    item === undefined ? items : [...items.filter((other) => other.name !== item.name), item];
  const after = {
    vms: replace(before.vms, change.vm),
    groups: replace(before.groups, change.group),
    balancers: replace(before.balancers, change.balancer),
  };
  for (const budget of NAMES) {
    const count = (state: ProjectState) =>
      budget === 'selectorMatches' ? countMatches(state) : countItems(state)[budget];
    const required = count(after);
    if (required > getBudget(project, budget) && required > count(before))
      throw createBudgetError(project, budget, { required, remedy: REMEDIES[budget] });
  }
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
