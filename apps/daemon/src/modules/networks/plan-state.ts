/**
 * Computes the state of each network from the resources. All nodes of a network share the result, and a network is
 * computed again only if its own input has changed.
 */

import { isDeepStrictEqual } from 'node:util';
import { findDefaultRouteNic } from '@quorate/core/networks/default-route';
import { type BalancerResource, findAddressHolder, resolveBalancer } from '@quorate/core/networks/load-balancer';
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

/** The parts of a VM that the network state depends on. */
export type NetworkedVm = {
  readonly name: string;
  readonly metadata: Pick<Metadata, 'labels' | 'project'>;
  readonly value: Pick<VmRecord, 'node' | 'lastMigration'> & {
    readonly task?: VmRecord['task'];
    readonly spec: { readonly id: string; readonly nics: readonly VmNic[]; readonly isolated?: boolean | undefined };
  };
};
type StateInput = {
  /** The networks that have a record, and the default networks. */
  readonly networks: readonly NetworkConfig[];
  readonly rules: ReadonlyMap<string, NetworkRules>;
  readonly vnis: Vnis;
  readonly nodeIndexes: ReadonlyMap<string, number>;
  readonly vms: readonly NetworkedVm[];
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly BalancerResource[];
  readonly virtualIps: readonly string[];
  readonly getGeneration: (subject: Subject) => number;
};
/** An overlay network, or one project's part of a bridge network. */
type Network = { readonly config: NetworkConfig; readonly project: string; readonly vms: NetworkedVm[] };
export type PlannedNetwork = Pick<Network, 'config' | 'project'> & {
  readonly snapshot: Snapshot;
  /** The nodes that need the state. There are none until an overlay network has a VNI. */
  readonly nodes: ReadonlySet<string>;
  readonly subjects: Subjects;
};
type MemberEntry = Extract<StateEntry, { type: 'member' }>;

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

/**
 * Returns a function that keeps the results of one round for the next, and computes a result only if its input differs.
 */
const createRoundCache = () => {
  let previous = new Map<string, { readonly input: unknown; readonly result: unknown }>();
  return () => {
    const known = previous;
    const current: typeof previous = new Map();
    previous = current;
    return <Result>(key: string, input: unknown, compute: () => Result): Result => {
      const found = current.get(key) ?? known.get(key);
      const entry = found && isDeepStrictEqual(found.input, input) ? found : { input, result: compute() };
      current.set(key, { input, result: entry.result });
      return entry.result as Result;
    };
  };
};
type Reuse = ReturnType<ReturnType<typeof createRoundCache>>;

/** Returns a function that plans all networks by their ID. An unchanged network stays the same object. */
export const createStatePlanner = () => {
  const startRound = createRoundCache();
  return (input: StateInput): Map<string, PlannedNetwork> => {
    const reuse = startRound();
    const nodeIndexes = reuse('nodes', input.nodeIndexes, () => input.nodeIndexes);
    const networks = [...listNetworks(input)];
    return new Map(networks.map(([id, network]) => [id, planNetwork(id, network, { ...input, nodeIndexes, reuse })]));
  };
};

/**
 * A VM that was adopted after a cluster restore can have a network without a record. Its NIC then defines the network.
 */
const listNetworks = ({ networks, vms }: StateInput): Map<string, Network> => {
  const byId = new Map<string, Network>();
  const add = (config: NetworkConfig, project: string): Network | undefined => {
    if (config.type === 'overlay' && config.cidr === null) return undefined;
    const id = getNetworkId(config, project);
    if (!byId.has(id)) byId.set(id, { config, project: config.type === 'overlay' ? config.project : project, vms: [] });
    return byId.get(id);
  };
  for (const network of networks) if (network.type === 'overlay') add(network, network.project);
  for (const vm of vms)
    for (const { network } of vm.value.spec.nics) {
      const attached = add(network, vm.metadata.project ?? DEFAULT_PROJECT)?.vms;
      if (attached?.at(-1) !== vm) attached?.push(vm);
    }
  return byId;
};

const isFiltered = ({ value }: NetworkedVm, { name, type }: NetworkConfig): boolean =>
  type === 'overlay' || value.spec.nics.some((nic) => nic.network.name === name && nic.securityGroups);

const planNetwork = (id: string, network: Network, input: StateInput & { readonly reuse: Reuse }): PlannedNetwork => {
  const { config, project, vms } = network;
  const { reuse, nodeIndexes, virtualIps, getGeneration } = input;
  const { name, cidr } = config;
  const groups = input.groups.filter((group) => group.project === project);
  const texts = reuse(`selector list ${project}`, groups, () => listSelectors(groups));
  const selectors = reuse(`selectors ${project}`, texts, () => compileSelectors(texts));
  const resources = input.balancers.filter(({ value }) => value.spec.network === id);
  const vni = input.vnis.get(id);
  const { allow, deny } = input.rules.get(id) ?? NO_RULES;
  const views = vms.map(getNetworkView);
  const own = [config, vni, allow, deny, getGeneration(`network/${name}`), nodeIndexes, groups, resources, views];
  return reuse(`network ${id}`, own, () => {
    const getNodeIndex = (node: string) => nodeIndexes.get(node);
    const balancers = resources
      .filter((balancer) => findAddressHolder(balancer, vms) === undefined)
      .map((balancer) => resolveBalancer(balancer, { vms, getNodeIndex, virtualIps }));
    const filtered = vms.filter((vm) => isFiltered(vm, config)).map(getNetworkView);
    // A NIC whose security groups were just turned off would be unknown, and therefore blocked, without the state.
    const nodes = new Set(
      balancers.some(({ published }) => published !== null)
        ? nodeIndexes.keys()
        : [...views.flatMap((vm) => vm.nodes), ...resources.flatMap(({ value }) => value.owner ?? [])],
    );
    const ipv6Cidr = config.type === 'overlay' ? getIpv6Cidr(config) : null;
    const members = vms.flatMap((vm) =>
      getMembers(selectors)(vm).flatMap(({ nic, entry }) => (isMember(nic, config) ? entry : [])),
    );
    const used = new Set(members.flatMap((member) => member.selectors));
    const scope: GroupNetwork = {
      name,
      cidr,
      ipv6Cidr,
      balancers: balancers.map(({ name, address }) => ({ name, address })),
    };
    const resolved = groups.flatMap((group) => getGroupEntries(group.spec)(group, scope));
    const entries: StateEntry[] = [
      ...resolved.filter(({ selector }) => used.has(selector)),
      ...balancers.flatMap(toBalancerEntries),
      ...members,
    ];
    if (ipv6Cidr !== null && cidr !== null)
      entries.unshift({
        ...{ type: 'overlay', vni: vni ?? 0, name, project, cidr, ipv6Cidr, mtu: getOverlayMtu(config) },
        domain: getNetworkDomain(name),
        upstreamDns: config.dns ?? [],
        searchDomains: config.searchDomains ?? [],
        nodeIndexes: [...nodes].flatMap((node) => getNodeIndex(node) ?? []).sort((a, b) => a - b),
        rules: { allow, deny },
      });
    const hosts = new Map(filtered.map((vm) => [vm.name, vm.hosts]));
    const subjects = describeSubjects(entries, { hosts, nodeIndexes, getGeneration });
    const isReady = ipv6Cidr === null || vni !== undefined;
    return { config, project, subjects, snapshot: createSnapshot(entries), nodes: isReady ? nodes : new Set<string>() };
  });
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

/** The entries of an unchanged VM stay the same objects, so they are neither formatted nor compared again. */
const getMembers = memoizeByObject((selectors: Selectors) =>
  memoizeByObject((vm: NetworkedVm) => {
    const { name, metadata, value } = vm;
    const matched = matchSelectors(selectors, metadata.labels);
    const { id, predecessorId } = getNetworkView(vm);
    const ids = { shortId: toShortVmId(id), ...(predecessorId && { predecessorShortId: toShortVmId(predecessorId) }) };
    return value.spec.nics.map((nic) => {
      const { mac, address } = nic;
      const entry: MemberEntry = { type: 'member', vm: name, ...ids, mac, address, selectors: matched };
      Object.assign(entry, describeRouting(nic, value.spec.nics));
      const { floatingAddresses } = resolveAllowedAddresses(nic, value.spec);
      return { nic, entry: floatingAddresses === undefined ? entry : { ...entry, floatingAddresses } };
    });
  }),
);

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
