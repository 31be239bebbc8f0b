/** Compares the MTU of a bridge network with that of its bridge on the nodes. Pure. */

import { AppError } from '@quorate/core/errors/app-error';
import type { NetworkPlan } from '@quorate/core/networks/network';
import { ETHERNET_MTU, type NodeBridges } from '@quorate/core/networks/nic-options';
import { isCorroborated, type NodeTrust } from '@quorate/core/nodes/node-trust';
import { MtuSchema } from '@quorate/core/vms/vm';

export type BridgeReports = readonly (NodeTrust & {
  readonly node: string;
  readonly details: NodeBridges['details'];
})[];

/** All NIC models support this MTU. */
const MAX_INHERITED_MTU = 9_000;

const listMtus = ({ bridge }: NetworkPlan, reports: BridgeReports) =>
  reports.flatMap(({ details, ...node }) => {
    const found = details.find(({ name }) => name === bridge);
    return found === undefined ? [] : { ...node, mtu: found.mtu };
  });

/**
 * Gives a bridge network without an MTU the smallest corroborated MTU of its bridge. A VLAN does not inherit
 * jumbo frames, because the bridge may have them only for another VLAN.
 */
export const withBridgeMtu = (network: NetworkPlan, reports: BridgeReports): NetworkPlan => {
  const bridges = listMtus(network, reports);
  const listUpTo = (limit: number) => bridges.filter(({ mtu }) => mtu <= limit);
  const mtus = bridges.map(({ mtu }) => mtu).filter((limit) => isCorroborated(listUpTo(limit), bridges));
  if (network.mtu !== undefined || mtus.length === 0) return network;
  const mtu = Math.min(...mtus, network.vlan === undefined ? MAX_INHERITED_MTU : ETHERNET_MTU);
  return mtu === ETHERNET_MTU || !MtuSchema.safeParse(mtu).success ? network : { ...network, mtu };
};

/** Throws `INVALID_INPUT` if a VM of the network could no longer start on its node. */
export const requireMtuFits = (
  network: NetworkPlan,
  reports: BridgeReports,
  vms: readonly { readonly name: string; readonly node: string }[],
): void => {
  for (const { node, mtu } of listMtus(network, reports)) {
    const vm = vms.find((entry) => entry.node === node);
    if (vm === undefined || mtu >= (network.mtu ?? ETHERNET_MTU)) continue;
    throw new AppError('INVALID_INPUT', {
      message: `VM ${vm.name} could not start, because bridge ${network.bridge} has an MTU of only ${mtu} on host ${node}`,
      hint: 'Raise the MTU of the bridge and its ports first.',
    });
  }
};
