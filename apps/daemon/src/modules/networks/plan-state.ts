/**
 * Computes the state of each network from the resources. All nodes of a network share the result. A network is
 * computed again only if its own input has changed, and the change of a VM does not visit the other VMs.
 */

import { isDeepStrictEqual } from 'node:util';
import { findDefaultRouteNic } from '@quorate/core/networks/default-route';
import { type BalancerResource, listBackends, resolveBalancer } from '@quorate/core/networks/load-balancer';
import { type NetworkRules, NO_RULES } from '@quorate/core/networks/network-rules';
import {
  getNetworkId,
  type Peer,
  type StateEntry,
  toBalancerEntries,
  toShortVmId,
} from '@quorate/core/networks/network-state';
import { getIpv6Cidr, getNetworkDomain, getOverlayMtu } from '@quorate/core/networks/overlay';
import {
  compileSelectors,
  type GroupDefinition,
  type GroupNetwork,
  listSelectors,
  matchSelectors,
  resolveGroups,
  type Selectors,
} from '@quorate/core/networks/security-groups';
import { DEFAULT_PROJECT, type Metadata } from '@quorate/core/resources/metadata';
import { resolveAllowedAddresses } from '@quorate/core/vms/allowed-addresses';
import type { NetworkConfig, VmNic } from '@quorate/core/vms/vm';
import { memoizeByObject } from '@quorate/kit/memoize';
import { createSnapshot, type Snapshot } from '@quorate/network/state/snapshot';
import type { NodeRecord } from '../resources/definitions/node';
import type { VmRecord } from '../resources/definitions/vm';
import type { Vnis } from './assignments';
import { describeSubjects, type Subject, type Subjects } from './subjects';
import {
  type BackendEntry,
  createCounter,
  createVmTotals,
  type MemberEntry,
  type VmShare,
  type VmTotals,
} from './vm-totals';

/** The parts of a VM that the network state depends on. */
export type NetworkedVm = {
  readonly name: string;
  readonly metadata: Pick<Metadata, 'labels' | 'project'>;
  readonly value: Pick<VmRecord, 'node' | 'lastMigration'> & {
    readonly task?: VmRecord['task'];
    readonly spec: { readonly id: string; readonly nics: readonly VmNic[]; readonly isolated?: boolean | undefined };
  };
};
/** Everything except the VMs that the states depend on. */
export type StateInput = {
  /** The networks that have a record, and the default networks. */
  readonly networks: readonly NetworkConfig[];
  readonly rules: ReadonlyMap<string, NetworkRules>;
  readonly vnis: Vnis;
  readonly nodeIndexes: ReadonlyMap<string, number>;
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly BalancerResource[];
  readonly virtualIps: readonly string[];
  readonly getGeneration: (subject: Subject) => number;
};
/** An overlay network, or one project's part of a bridge network. */
type Network = { readonly config: NetworkConfig; readonly project: string };
export type PlannedNetwork = Network & {
  readonly snapshot: Snapshot;
  /** The nodes that need the state. There are none until an overlay network has a VNI. */
  readonly nodes: ReadonlySet<string>;
  readonly subjects: Subjects;
};
type NetworkInput = Network &
  Pick<StateInput, 'groups'> & {
    readonly resources: readonly BalancerResource[];
    /** The load balancers whose address no VM has. */
    readonly served: readonly BalancerResource[];
    readonly vni: number | undefined;
    readonly rules: NetworkRules;
    readonly totals: VmTotals;
  };
/** What the share of a VM in a network depends on, apart from the VM. */
type ShareInput = {
  readonly config: NetworkConfig;
  readonly selectors: readonly string[];
  readonly balancers: readonly BalancerResource[];
};

/**
 * Returns a VM's NICs, its labels and the nodes that need its networks. A migration's target needs them in advance. The
 * source keeps them, so that its forwarded connections and tunnels continue. So does the node of a replaced VM, whose
 * record no longer has the NICs that its successor has taken. `hosts` lacks both of these nodes.
 */
export const getNetworkView = memoizeByObject(({ name, metadata: { project, labels }, value }: NetworkedVm) => {
  const { id, nics, isolated } = value.spec;
  const source = value.lastMigration?.report.from;
  const hosts = [value.node, value.task?.targetNode ?? []].flat();
  const task = value.task?.isDone ? undefined : value.task;
  const nodes = [hosts, source ?? [], task?.predecessorNode ?? []].flat();
  return { id, predecessorId: task?.predecessorId, name, project, labels, nics, isolated, hosts, nodes };
});

/**
 * Lists the nodes that may exchange overlay traffic. Restored data can contain nodes that were removed later, or that
 * belong to the original of a clone. Such a node is dropped once it misses its heartbeats in this generation.
 */
export const planPeers = (
  nodes: readonly Pick<NodeRecord, 'name' | 'overlay' | 'isAlive'>[],
  generation: number,
): Peer[] =>
  nodes.flatMap(({ name, overlay, isAlive }) =>
    overlay?.identity && (isAlive || overlay.generation === generation)
      ? [{ name, index: overlay.index, ...overlay.identity }]
      : [],
  );

/** Creates the planner of a replica. Pass every change of a VM to `setVm`. */
export const createStatePlanner = () => {
  const planners = new Map<string, ReturnType<typeof createNetworkPlanner>>();
  const open = (id: string) => {
    const planner = planners.get(id) ?? createNetworkPlanner(id);
    planners.set(id, planner);
    return planner;
  };
  return {
    setVm: ({
      before,
      after,
    }: {
      readonly before?: NetworkedVm | undefined;
      readonly after?: NetworkedVm | undefined;
    }) => {
      if (before !== undefined) for (const id of listNetworks(before).keys()) open(id).remove(before.name);
      if (after !== undefined) for (const id of listNetworks(after).keys()) open(id).add(after);
    },
    /** Plans all networks by their ID. An unchanged network stays the same object. */
    plan: (input: StateInput): Map<string, PlannedNetwork> => {
      const overlays = input.networks.filter(({ type, cidr }) => type === 'overlay' && cidr !== null);
      const recorded = new Map(overlays.map((config) => [config.name, { config, project: config.project }]));
      const planned = new Map<string, PlannedNetwork>();
      for (const id of new Set([...recorded.keys(), ...[...planners.keys()].sort()])) {
        // A bridge network, and that of a VM that was adopted after a cluster restore, is defined by its first NIC.
        const network = recorded.get(id) ?? open(id).findFirstNetwork();
        if (network === undefined) planners.delete(id);
        else planned.set(id, open(id).plan(network, input));
      }
      return planned;
    },
  };
};

/** Returns the networks of a VM by their ID, as its NICs describe them. */
const listNetworks = ({ metadata: { project = DEFAULT_PROJECT }, value }: NetworkedVm): Map<string, Network> => {
  const byId = new Map<string, Network>();
  for (const { network: config } of value.spec.nics) {
    const id = getNetworkId(config, project);
    if (byId.has(id) || (config.type === 'overlay' && config.cidr === null)) continue;
    byId.set(id, { config, project: config.type === 'overlay' ? config.project : project });
  }
  return byId;
};

const createNetworkPlanner = (id: string) => {
  const vms = new Map<string, NetworkedVm>();
  const addresses = createCounter();
  const totals = createVmTotals();
  /** The names of the VMs that were added, changed or removed since the last plan. */
  const changed = new Set<string>();
  /** The VM with the lowest name, or undefined if that is unknown. */
  let first: NetworkedVm | undefined;
  let shareInput: unknown;
  let last: { readonly input: unknown; readonly planned: PlannedNetwork } | undefined;
  const listAddresses = (vm: NetworkedVm | undefined): string[] =>
    vm?.value.spec.nics.flatMap(({ network, address }) => (network.name === id && address) || []) ?? [];

  const updateTotals = (input: ShareInput): void => {
    const { config, selectors, balancers } = input;
    const described = [
      config,
      selectors,
      balancers.map(({ metadata, value }) => [metadata.project, value.id, value.spec]),
    ];
    if (!isDeepStrictEqual(described, shareInput)) for (const name of vms.keys()) changed.add(name);
    shareInput = described;
    const shares = planShares(
      [...changed].flatMap((name) => vms.get(name) ?? []),
      input,
    );
    for (const name of changed) totals.set(name, shares.get(name));
    changed.clear();
  };

  return {
    add: (vm: NetworkedVm): void => {
      vms.set(vm.name, vm);
      addresses.add(listAddresses(vm), 1);
      changed.add(vm.name);
      if (first !== undefined && vm.name < first.name) first = vm;
    },
    remove: (name: string): void => {
      addresses.add(listAddresses(vms.get(name)), -1);
      vms.delete(name);
      changed.add(name);
      if (first?.name === name) first = undefined;
    },
    findFirstNetwork: (): Network | undefined => {
      if (first === undefined)
        for (const vm of vms.values()) if (first === undefined || vm.name < first.name) first = vm;
      return first && listNetworks(first).get(id);
    },
    plan: (network: Network, cluster: StateInput): PlannedNetwork => {
      const { config, project } = network;
      const groups = cluster.groups.filter((group) => group.project === project);
      const resources = cluster.balancers.filter(({ value }) => value.spec.network === id);
      const vni = cluster.vnis.get(id);
      const rules = cluster.rules.get(id) ?? NO_RULES;
      const generation = cluster.getGeneration(`network/${config.name}`);
      const input = [config, vni, rules, generation, cluster.nodeIndexes, cluster.virtualIps, groups, resources];
      let planned = changed.size === 0 && isDeepStrictEqual(last?.input, input) ? last?.planned : undefined;
      if (planned === undefined) {
        // After a cluster restore, a VM can have the address of a load balancer, which must not take its traffic.
        const served = resources.filter(({ value }) => !addresses.has(value.address));
        updateTotals({ config, selectors: listSelectors(groups), balancers: served });
        planned = planNetwork({ ...network, groups, resources, served, vni, rules, totals }, cluster);
      }
      last = { input, planned };
      return planned;
    },
  };
};

const planShares = (vms: readonly NetworkedVm[], { config, ...input }: ShareInput): Map<string, VmShare> => {
  const selectors = compileSelectors(input.selectors);
  const backends = new Map(vms.map(({ name }) => [name, [] as BackendEntry[]]));
  for (const balancer of input.balancers)
    for (const { node: _, ...backend } of listBackends(balancer, vms))
      backends.get(backend.vm)?.push({ type: 'backend', balancer: balancer.value.id, ...backend });
  const toShare = (vm: NetworkedVm): VmShare => {
    const { nodes, hosts } = getNetworkView(vm);
    const members = listMembers(vm, config, selectors);
    return { members, backends: backends.get(vm.name) ?? [], nodes, hosts: isFiltered(vm, config) ? hosts : [] };
  };
  return new Map(vms.map((vm) => [vm.name, toShare(vm)]));
};

const isFiltered = ({ value }: NetworkedVm, { name, type }: NetworkConfig): boolean =>
  type === 'overlay' || value.spec.nics.some((nic) => nic.network.name === name && nic.securityGroups);

/** Adds the overlay, the groups and the load balancers to the totals of the VMs. */
const planNetwork = (network: NetworkInput, { nodeIndexes, virtualIps, getGeneration }: StateInput): PlannedNetwork => {
  const { config, project, groups, resources, served, vni, rules, totals } = network;
  const { name, cidr } = config;
  const getNodeIndex = (node: string) => nodeIndexes.get(node);
  const balancers = served.map((balancer) => resolveBalancer(balancer, { vms: [], getNodeIndex, virtualIps }));
  // A NIC whose security groups were just turned off would be unknown, and therefore blocked, without the state.
  const nodes = new Set(
    balancers.some(({ published }) => published !== null)
      ? nodeIndexes.keys()
      : [...totals.listNodes(), ...resources.flatMap(({ value }) => value.owner ?? [])],
  );
  const ipv6Cidr = config.type === 'overlay' ? getIpv6Cidr(config) : null;
  const scope: GroupNetwork = {
    name,
    cidr,
    ipv6Cidr,
    balancers: balancers.map(({ name, address }) => ({ name, address })),
  };
  const resolved = groups.flatMap((group) => getGroupEntries(group.spec)(group, scope));
  const entries: StateEntry[] = [
    ...resolved.filter(({ selector }) => totals.isSelectorUsed(selector)),
    ...balancers.flatMap(toBalancerEntries),
  ];
  if (ipv6Cidr !== null && cidr !== null)
    entries.unshift({
      ...{ type: 'overlay', vni: vni ?? 0, name, project, cidr, ipv6Cidr, mtu: getOverlayMtu(config) },
      domain: getNetworkDomain(name),
      upstreamDns: config.dns ?? [],
      searchDomains: config.searchDomains ?? [],
      nodeIndexes: [...nodes].flatMap((node) => getNodeIndex(node) ?? []).sort((a, b) => a - b),
      rules: { allow: rules.allow, deny: rules.deny },
    });
  const subjects = describeSubjects(entries, { totals, nodeIndexes, getGeneration });
  const snapshot = createSnapshot(entries, totals.getSnapshot());
  const isReady = ipv6Cidr === null || vni !== undefined;
  return { config, project, subjects, snapshot, nodes: isReady ? nodes : new Set<string>() };
};

const isMember = ({ network, address }: VmNic, { name, type, cidr }: NetworkConfig): boolean =>
  network.name === name && (type === 'bridge' || (network.cidr === cidr && address !== null));

/** Returns what the DHCP and DNS server of an overlay network must know about the other NICs of a VM. */
export const describeRouting = (
  nic: VmNic,
  nics: readonly VmNic[],
): Pick<MemberEntry, 'isSecondary' | 'otherDomains'> => {
  if (nic.network.type !== 'overlay') return {};
  const otherDomains = nics
    .filter(({ network }) => network.type === 'overlay' && network.name !== nic.network.name)
    .map(({ network }) => getNetworkDomain(network.name));
  return {
    ...(nic !== findDefaultRouteNic(nics) && { isSecondary: true }),
    ...(otherDomains.length > 0 && { otherDomains }),
  };
};

const listMembers = (vm: NetworkedVm, config: NetworkConfig, selectors: Selectors): MemberEntry[] => {
  const { name, metadata, value } = vm;
  const matched = matchSelectors(selectors, metadata.labels);
  const { id, predecessorId } = getNetworkView(vm);
  const ids = { shortId: toShortVmId(id), ...(predecessorId && { predecessorShortId: toShortVmId(predecessorId) }) };
  return value.spec.nics
    .filter((nic) => isMember(nic, config))
    .map((nic) => {
      const { mac, address } = nic;
      const entry: MemberEntry = { type: 'member', vm: name, ...ids, mac, address, selectors: matched };
      Object.assign(entry, describeRouting(nic, value.spec.nics));
      const { floatingAddresses } = resolveAllowedAddresses(nic, value.spec);
      return floatingAddresses === undefined ? entry : { ...entry, floatingAddresses };
    });
};

/** Returns a function that resolves a group once for each network, as long as the group's spec is unchanged. */
const getGroupEntries = memoizeByObject((_spec: GroupDefinition['spec']) => {
  const byNetwork = new Map<string, { scope: GroupNetwork; entries: Extract<StateEntry, { type: 'group' }>[] }>();
  return (group: GroupDefinition, scope: GroupNetwork) => {
    const known = byNetwork.get(scope.name);
    if (known !== undefined && isDeepStrictEqual(known.scope, scope)) return known.entries;
    const entries = resolveGroups(scope, [group]).map((resolved) => ({ type: 'group' as const, ...resolved }));
    byNetwork.set(scope.name, { scope, entries });
    return entries;
  };
});
