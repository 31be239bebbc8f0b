/** Converts networks to the form that the API returns. */
import type { Network } from '@quorate/core/api/networks';
import { getNatAddresses, type NetworkPlan } from '@quorate/core/compute/network';
import type { NetworkRules } from '@quorate/core/compute/network-rules';
import { getIpv6Cidr, getNetworkDomain, getOverlayMtu, getOverlayNames } from '@quorate/core/compute/overlay';
import { NetworkConfigSchema } from '@quorate/core/compute/vm';
import { getLabelFields } from '@quorate/core/resources/metadata';
import type { NetworkRecord } from '../definitions/network';
import type { VmInventory } from '../definitions/vm';

/** Returns a network's configuration without the other fields of its record. */
export const toNetworkPlan = (network: NetworkPlan): NetworkPlan => ({
  ...NetworkConfigSchema.parse(network),
  range: network.range,
});

/** Returns the API fields that only an overlay network has. */
export const getOverlayFields = (network: NetworkPlan): Pick<Network, 'ipv6Cidr' | 'domain' | 'mtu'> =>
  network.type === 'overlay'
    ? { ipv6Cidr: getIpv6Cidr(network), domain: getNetworkDomain(network.name), mtu: getOverlayMtu(network) }
    : {};

/** Lists the NICs in a network. */
export const listAttachedVms = (name: string, { vms }: VmInventory): Network['vms'] =>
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
  readonly rules: NetworkRules;
  readonly inventory: VmInventory;
  readonly nodeBridges: readonly { readonly node: string; readonly bridges: readonly string[] | null }[];
};

/** Builds the API's description of a network. */
export const toApiNetwork = (
  network: NetworkPlan | NetworkRecord,
  { inventory, nodeBridges, rules }: NetworkState,
): Network => {
  const { type, bridge, cidr, dns = [] } = network;
  return {
    ...toNetworkPlan(network),
    ...getOverlayFields(network),
    ...getLabelFields('id' in network ? network.metadata : undefined),
    dns: type === 'overlay' && cidr !== null && dns.length === 0 ? [getNatAddresses(cidr).dns] : dns,
    rules,
    isBuiltIn: !('id' in network),
    nodes:
      bridge === null
        ? null
        : nodeBridges.flatMap(({ node, bridges }) =>
            bridges === null ? [] : [{ node, hasBridge: bridges.includes(bridge) }],
          ),
    vms: listAttachedVms(network.name, inventory),
    createdAt: 'id' in network ? network.createdAt : null,
    createdBy: 'id' in network ? network.createdBy : null,
  };
};
