/** Overlays the records with those that a restore holds. The functions are pure. See DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { type BalancerResource, listBackends } from '@quorate/core/networks/load-balancer';
import { type NetworkRules, NO_RULES } from '@quorate/core/networks/network-rules';
import { type GroupDefinition, listSelectors, selectVms } from '@quorate/core/networks/security-groups';
import {
  type Hold,
  isNewerThanHold,
  isOtherProject,
  listReleased,
  replaceInProjects,
} from '../resources/definitions/hold';
import { isDefaultNetwork } from '../resources/definitions/network';
import type { VmResource } from '../resources/definitions/vm';
import type { Subject } from './subjects';

/** Everything that decides which packets pass. */
export type Filters = {
  readonly vms: readonly VmResource[];
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly BalancerResource[];
  /** The outbound rules, by the name of the network. */
  readonly rules: ReadonlyMap<string, NetworkRules>;
};
type Cluster = {
  readonly generation: number;
  /** The nodes that can own a load balancer, in the same order on every replica. */
  readonly servingNodes: readonly string[];
  readonly getProjectId: (project: string) => string | undefined;
};

/** Returns the filters in force. `vms` keeps its order, and an unaffected VM stays the same object. */
export const applyHold = (recorded: Filters, stored: Hold, cluster: Cluster): Filters => {
  const hold = closeOtherProjects(recorded, stored, cluster);
  const rules = new Map(recorded.rules);
  for (const [name, held] of hold.rules) {
    // A default network also exists without a record. Any other network is new to the nodes, and keeps its rules.
    if (held !== null) rules.set(name, held);
    else if (isDefaultNetwork(name)) rules.delete(name);
  }
  const byName = new Map(recorded.balancers.map((balancer) => [balancer.name, balancer.value]));
  const withOwner = (held: BalancerResource): BalancerResource => {
    const { servingNodes } = cluster;
    // The monitor chooses an owner only for a load balancer that has a record.
    const fallback = servingNodes.find((node) => node === held.value.owner) ?? servingNodes[0] ?? null;
    const { id = held.value.id, owner = fallback } = byName.get(held.name) ?? {};
    return { ...held, value: { ...held.value, id, owner } };
  };
  return {
    vms: recorded.vms.map(createVmOverlay(hold, cluster)),
    groups: overlay(recorded.groups, hold.groups),
    balancers: overlay(recorded.balancers, hold.balancers).map((balancer) =>
      hold.balancers.has(balancer.name) ? withOwner(balancer) : balancer,
    ),
    rules,
  };
};

/**
 * Replaces the held records of each project that did not exist before the restore. They are absent, or belong to
 * another project with the same name. The restored groups and networks keep their restrictions, without allow rules.
 */
const closeOtherProjects = (recorded: Filters, hold: Hold, { getProjectId }: Cluster): Hold => {
  const isOther = (project: string): boolean => isOtherProject(hold, project, getProjectId(project));
  if (![...hold.projectIds.keys()].some(isOther)) return hold;
  const groups = new Map(recorded.groups.map((group) => [group.name, group]));
  const closeGroup = (name: string): GroupDefinition | null => {
    const group = groups.get(name);
    if (group === undefined) return null;
    const { inbound, outbound } = group.spec;
    return { ...group, spec: { ...group.spec, inbound: inbound && [], outbound: outbound && [] } };
  };
  const closeRules = (name: string): NetworkRules | null => {
    const rules = recorded.rules.get(name);
    return rules === undefined ? null : { ...rules, allow: [] };
  };
  // A VM that was moved to the later project must not join the networks of the restored one.
  const closeVm = (vm: VmResource): VmResource =>
    isOther(vm.value.spec.project) ? { ...vm, value: { ...vm.value, spec: { ...vm.value.spec, nics: [] } } } : vm;
  return {
    ...hold,
    groups: replaceInProjects(hold.groups, isOther, closeGroup),
    rules: replaceInProjects(hold.rules, isOther, closeRules),
    balancers: replaceInProjects(hold.balancers, isOther, () => null),
    vmsById: new Map([...hold.vmsById].map(([id, vm]) => [id, closeVm(vm)])),
  };
};

const overlay = <Item extends { readonly name: string }>(
  recorded: readonly Item[],
  held: ReadonlyMap<string, Item | null>,
): Item[] =>
  [
    ...recorded.filter(({ name }) => !held.has(name)),
    ...[...held.values()].flatMap((item) => (item ? [item] : [])),
  ].sort((a, b) => (a.name < b.name ? -1 : 1));

const createVmOverlay = (hold: Hold, { generation }: Cluster) => {
  const heldAddresses = new Set([
    ...[...hold.vmsById.values()].flatMap(({ value }) =>
      value.spec.nics.flatMap(({ network, address }) => (address === null ? [] : `${network.name}/${address}`)),
    ),
    ...[...hold.balancers.values()].flatMap((held) => (held ? `${held.value.spec.network}/${held.value.address}` : [])),
  ]);
  return (vm: VmResource): VmResource => {
    const { name, metadata, value } = vm;
    const { spec } = value;
    const held = hold.vmsById.get(spec.id);
    const isConfirmed = value.generation === generation;
    if (held !== undefined && !isConfirmed) return { ...held, name };
    if (held !== undefined) {
      const { labels } = held.metadata;
      const isolated = held.value.spec.isolated || spec.isolated;
      if (isDeepStrictEqual(labels, metadata.labels) && isolated === spec.isolated) return vm;
      return { ...vm, metadata: { ...metadata, labels }, value: { ...value, spec: { ...spec, isolated } } };
    }
    if (isConfirmed && value.provisional === undefined) return vm;
    // The record of a deleted VM must not lend its labels to the VM that has its address now.
    const wasDeleted = !isConfirmed && hold.vms.has(name);
    const nics = spec.nics.filter((nic) => !wasDeleted && !heldAddresses.has(`${nic.network.name}/${nic.address}`));
    return nics.length === spec.nics.length ? vm : { ...vm, value: { ...value, spec: { ...spec, nics } } };
  };
};

/** Returns the resources whose recorded rules are not in force, or select other VMs than they do in force. */
export const listHeldSubjects = (recorded: Filters, inForce: Filters): Set<Subject> => {
  const recordedVms = recorded.vms.filter((vm, index) => vm !== inForce.vms[index]);
  const heldVms = inForce.vms.filter((vm, index) => vm !== recorded.vms[index]);
  const selectsOthers = (select: (vms: readonly VmResource[]) => unknown): boolean =>
    heldVms.length > 0 && !isDeepStrictEqual(select(recordedVms), select(heldVms));
  const groups = new Map(inForce.groups.map(({ name, spec }) => [name, spec]));
  const balancers = new Map(inForce.balancers.map(({ name, value }) => [name, [value.spec, value.address]]));
  const held = new Set<Subject>();
  for (const group of recorded.groups) {
    const select = (vms: readonly VmResource[]) => {
      const labeled = vms.map(({ metadata }) => metadata);
      const listIds = (selector: string) => selectVms(labeled, group.project, selector).map(({ id }) => id);
      return listSelectors([group]).map(listIds);
    };
    if (!isDeepStrictEqual(group.spec, groups.get(group.name)) || selectsOthers(select))
      held.add(`group/${group.name}`);
  }
  for (const balancer of recorded.balancers) {
    const { name, value } = balancer;
    const select = (vms: readonly VmResource[]) => listBackends(balancer, vms).map(({ vm }) => vm);
    if (!isDeepStrictEqual([value.spec, value.address], balancers.get(name)) || selectsOthers(select))
      held.add(`balancer/${name}`);
  }
  for (const name of new Set([...recorded.rules.keys(), ...inForce.rules.keys()]))
    if (!isDeepStrictEqual(recorded.rules.get(name) ?? NO_RULES, inForce.rules.get(name) ?? NO_RULES))
      held.add(`network/${name}`);
  return held;
};

/**
 * Lists the changed resources and the new VMs of a project, for nodes that keep their filters. An older VM is not
 * listed after a change of its labels, because both a new and a removed label can open access.
 */
export const listReleasedSubjects = (
  hold: Hold,
  { project, vms }: { readonly project: string; readonly vms: readonly VmResource[] },
  generation: number,
): string[] => {
  const isReleased = ({ value }: VmResource): boolean =>
    value.spec.project === project && value.generation === generation && isNewerThanHold(hold, value.spec);
  return [...listReleased(hold, project), ...vms.filter(isReleased).map(({ name }) => `vm/${name}`)];
};
