/** Converts networks to the form that the API returns. */
import type { Network, networkKind } from '@quorate/core/api/networks';
import { getNatAddresses, type NetworkPlan } from '@quorate/core/networks/network';
import { getIpv6Cidr, getNetworkDomain, getOverlayMtu, getOverlayNames } from '@quorate/core/networks/overlay';
import { NetworkConfigSchema } from '@quorate/core/vms/vm';
import type { Resource } from '../../platform/resources/resource-store';
import type { Description } from '../resources/api/service';
import type { NetworkRecord } from '../resources/definitions/network';
import type { VmInventory } from '../resources/definitions/vm';
import type { Enforcement } from './enforcement';

/** Returns a network's configuration without the other fields of its record. */
export const toNetworkPlan = (network: NetworkPlan): NetworkPlan => ({
  ...NetworkConfigSchema.parse(network),
  range: network.range,
});

/** Returns the fields of the status that follow from a network's configuration. */
export const getAddressing = (
  network: NetworkPlan,
): Pick<Network['status'], 'gateway' | 'ipv6Cidr' | 'domain' | 'dns' | 'mtu'> => {
  const { type, cidr, gateway, dns = [] } = network;
  if (type !== 'overlay') return { gateway };
  return {
    gateway,
    ipv6Cidr: getIpv6Cidr(network),
    domain: getNetworkDomain(network.name),
    dns: cidr !== null && dns.length === 0 ? [getNatAddresses(cidr).dns] : dns,
    mtu: getOverlayMtu(network),
  };
};

/** Lists the NICs in a network. */
export const listAttachedVms = (name: string, vms: VmInventory['vms']): Network['status']['vms'] =>
  vms.flatMap(({ value: { spec, node } }) =>
    spec.nics
      .filter(({ network }) => network.name === name)
      .map(({ network, mac, address, forwards }) => ({
        name: spec.name,
        node,
        mac,
        address,
        ...getOverlayNames(spec.name, { network, mac }),
        forwards,
      })),
  );

type NetworkState = {
  readonly vms: VmInventory['vms'];
  readonly nodeBridges: readonly { readonly node: string; readonly bridges: readonly string[] | null }[];
  readonly getEnforcement: Awaited<ReturnType<Enforcement['prepareStatus']>>;
  /** Returns when a project was created, and its default network with it. */
  readonly getProjectCreation: (project: string) => string;
};

/** A bridge network has stored conditions. An overlay network is always ready, and has outbound rules. */
export const describeNetwork = (
  { name, value, metadata }: Resource<NetworkRecord>,
  { vms, nodeBridges, getEnforcement, getProjectCreation }: NetworkState,
): Description<typeof networkKind> => {
  const { bridge, createdAt } = value;
  const common = { ...getAddressing(value), vms: listAttachedVms(name, vms) };
  if (bridge !== null) {
    const nodes = nodeBridges.flatMap(({ node, bridges }) =>
      bridges === null ? [] : [{ node, hasBridge: bridges.includes(bridge) }],
    );
    return { status: { ...common, nodes } };
  }
  const reason = metadata.isBuiltIn ? 'BuiltIn' : 'OverlayNetwork';
  const since = createdAt ?? getProjectCreation(value.project);
  const ready = { type: 'Ready', status: 'true', reason, message: '', since } as const;
  const { condition, observedGeneration } = getEnforcement({ ...metadata, createdAt: since });
  return { status: { ...common, nodes: null, observedGeneration, conditions: [condition, ready] } };
};
