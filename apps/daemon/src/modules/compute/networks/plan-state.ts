/**
 * Computes the network state of every node from the resources. Each overlay network is computed once, and the states
 * of all its nodes share the result.
 */
import { type BalancerResource, resolveBalancer } from '@quorate/core/compute/load-balancer';
import type { ClusterNetworkState, Overlay, Peer } from '@quorate/core/compute/network-state';
import { getIpv6Cidr, getNetworkDomain, getOverlayMtu } from '@quorate/core/compute/overlay';
import { type GroupDefinition, resolveBridgeGroups, resolveGroups } from '@quorate/core/compute/security-groups';
import type { NetworkConfig, VmNic } from '@quorate/core/compute/vm';
import type { Metadata } from '@quorate/core/resources/metadata';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { NodeRecord } from '../definitions/node';
import type { VmRecord } from '../definitions/vm';
import type { Vnis } from './assignments';

/** The parts of a VM that the network state depends on. */
export type NetworkedVm = {
  readonly name: string;
  readonly metadata: Pick<Metadata, 'labels' | 'project'>;
  readonly value: Pick<VmRecord, 'node' | 'lastMigration'> & {
    readonly task?: VmRecord['task'];
    readonly spec: { readonly nics: readonly VmNic[] };
  };
};
export type StateInput = {
  /** The networks that have a record, and the default networks. */
  readonly networks: readonly NetworkConfig[];
  readonly vnis: Vnis;
  readonly nodeIndexes: ReadonlyMap<string, number>;
  readonly vms: readonly NetworkedVm[];
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly BalancerResource[];
  readonly virtualIps: readonly string[];
};
type OverlayNetwork = { readonly config: NetworkConfig & { readonly cidr: string }; readonly vms: NetworkedVm[] };

/**
 * Returns a VM's NICs, its labels and the nodes that need its networks. A migration's target needs them in advance. The
 * source keeps them, so that its forwarded connections and tunnels continue.
 */
export const getNetworkView = memoizeByObject(({ name, metadata: { project, labels }, value }: NetworkedVm) => {
  const { nics } = value.spec;
  const source = value.lastMigration?.report.from;
  return { name, project, labels, nics, nodes: [value.node, value.task?.targetNode ?? [], source ?? []].flat() };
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

/** Returns all overlay networks, and a function that selects the networks and groups of one node. */
export const planNetworkState = (input: StateInput) => {
  const networks = listOverlayNetworks(input);
  const overlays = new Map([...input.nodeIndexes.values()].map((index): [number, Overlay[]] => [index, []]));
  for (const [name, network] of networks) {
    const vni = input.vnis.get(name);
    if (vni === undefined) continue;
    const overlay = planOverlay(vni, network, input);
    for (const index of overlay.nodeIndexes) overlays.get(index)?.push(overlay);
  }
  const bridged = input.vms
    .map(getNetworkView)
    .filter(({ nics }) => nics.some(({ network }) => network.type === 'bridge'));
  const bridgeGroups = resolveBridgeGroups({ groups: input.groups, vms: bridged });
  const bridgeNodes = new Set(bridged.flatMap(({ nodes }) => nodes));
  return {
    overlayNetworks: [...networks.values()].map(({ config }) => config),
    /** Returns null for a node that has no index. */
    forNode: (node: string): Pick<ClusterNetworkState, 'nodeIndex' | 'overlays' | 'bridgeGroups'> | null => {
      const nodeIndex = input.nodeIndexes.get(node);
      if (nodeIndex === undefined) return null;
      return {
        nodeIndex,
        overlays: overlays.get(nodeIndex) ?? [],
        bridgeGroups: bridgeNodes.has(node) ? bridgeGroups : [],
      };
    },
  };
};

/** A VM that was adopted after a cluster restore can have a network without a record. Its NIC then defines the network. */
const listOverlayNetworks = ({ networks, vms }: StateInput): Map<string, OverlayNetwork> => {
  const byName = new Map<string, OverlayNetwork>();
  const add = (config: NetworkConfig): OverlayNetwork | undefined => {
    const { name, type, cidr } = config;
    if (type !== 'overlay' || cidr === null) return undefined;
    if (!byName.has(name)) byName.set(name, { config: { ...config, cidr }, vms: [] });
    return byName.get(name);
  };
  for (const network of networks) add(network);
  for (const vm of vms)
    for (const { network } of vm.value.spec.nics) {
      const attached = add(network)?.vms;
      if (attached?.at(-1) !== vm) attached?.push(vm);
    }
  return byName;
};

const planOverlay = (vni: number, { config, vms }: OverlayNetwork, input: StateInput): Overlay => {
  const { name, project, cidr } = config;
  const getNodeIndex = (node: string) => input.nodeIndexes.get(node);
  const views = vms.map(getNetworkView);
  const resources = input.balancers.filter(({ value }) => value.spec.network === name);
  const balancers = resources.map((balancer) =>
    resolveBalancer(balancer, { vms, getNodeIndex, virtualIps: input.virtualIps }),
  );
  const nodes = balancers.some(({ published }) => published !== null)
    ? input.nodeIndexes.keys()
    : new Set([...views.flatMap((vm) => vm.nodes), ...resources.flatMap(({ value }) => value.owner ?? [])]);
  const ipv6Cidr = getIpv6Cidr(config);
  return {
    vni,
    name,
    project,
    cidr,
    ipv6Cidr,
    mtu: getOverlayMtu(config),
    domain: getNetworkDomain(name),
    upstreamDns: config.dns ?? [],
    searchDomains: config.searchDomains ?? [],
    nodeIndexes: [...nodes].flatMap((node) => getNodeIndex(node) ?? []).sort((a, b) => a - b),
    members: vms.flatMap((vm) =>
      getMembers(vm).flatMap(({ network, member }) => (network.name === name && network.cidr === cidr ? member : [])),
    ),
    groups: resolveGroups({ name, cidr, ipv6Cidr, balancers }, { groups: input.groups, vms: views }),
    balancers,
  };
};

/** The members of an unchanged VM stay the same objects, so comparing two states skips them. */
const getMembers = memoizeByObject(({ name, value }: NetworkedVm) =>
  value.spec.nics.flatMap(({ network, mac, address }) =>
    address === null ? [] : [{ network, member: { vm: name, mac, address } }],
  ),
);
