/** Finds the addresses of the cluster's hosts, and plans network changes with them. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import { AppError } from '@quorate/core/errors/app-error';
import type { HostNetworkConfig } from '@quorate/core/hosts/network/config';
import { planLanBridge } from '@quorate/core/hosts/network/edit';
import {
  findManagementLink,
  type NetworkPeer,
  type NetworkPlan,
  planNetworkChange,
} from '@quorate/core/hosts/network/plan';
import type { HostNetworkReport } from '@quorate/core/hosts/network/report';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { HostCalls } from '../../nodes/host-service/calls';
import { type ClusterHost, findHost, type ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import { findAddress } from '../../nodes/host-service/host-address';
import type { HostRecord } from '../../nodes/host-service/reports';

export type PeersDeps = Pick<ServiceContext, 'config'> & {
  readonly calls: HostCalls;
  readonly links: Pick<NodeLinks, 'call'>;
  readonly listHosts: ListClusterHosts;
  readonly readRecords: (signal: AbortSignal) => Promise<ReadonlyMap<string, HostRecord>>;
  /** Returns a value if the address of a host's Ceph daemons may change now. */
  readonly planStorageMove?: (host: ClusterHost, signal: AbortSignal) => Promise<Neighborhood['storageMove']>;
};

/** A host and the others. Only the `witnesses` take part in the verification of a change. */
export type Neighborhood = {
  readonly self: NetworkPeer;
  readonly peers: readonly NetworkPeer[];
  readonly witnesses: readonly NetworkPeer[];
  /** The address of the host's Ceph daemons, if it runs replicated storage. */
  readonly storageAddress?: string | undefined;
  readonly storageMove?: { readonly network: string | null } | undefined;
};

/** The replicas are always witnesses. A few nodes are enough to test the paths between nodes. */
const MAX_NODE_WITNESSES = 4;
const CidrSchema = z.union([z.cidrv4(), z.cidrv6()]);

/**
 * Reads the current addresses of a host and of its witnesses.
 *
 * @param witnessNames - The witnesses of an earlier call. By default, hosts that are online are chosen.
 * @throws AppError `NOT_FOUND`, and the errors of etcd reads.
 */
export const readNeighborhood = async (
  deps: PeersDeps,
  { name, witnessNames }: { readonly name: string; readonly witnessNames?: readonly string[] },
  signal: AbortSignal,
): Promise<Neighborhood> => {
  const [hosts, records] = await Promise.all([deps.listHosts(signal), deps.readRecords(signal)]);
  const others = hosts.filter((host) => host.name !== name);
  const chosen = witnessNames ?? chooseWitnesses(others.filter(({ isOnline }) => isOnline));
  const toPeer = async (host: ClusterHost): Promise<NetworkPeer> => {
    const url = host.member?.replicaUrl ? new URL(host.member.replicaUrl) : null;
    const isNeeded = host.name === name || chosen.includes(host.name);
    return {
      name: host.name,
      address: isNeeded ? await findAddress(deps, { host, url }, signal) : null,
      replicaPort: url && Number(url.port || 443),
      // A malformed address in one report must not fail the changes of other hosts.
      links: (records.get(host.name)?.report?.network.links ?? []).map((link) => ({
        ...link,
        addresses: link.addresses.filter((cidr) => CidrSchema.safeParse(cidr).success),
      })),
    };
  };
  const [self, peers] = await Promise.all([toPeer(findHost(hosts, name)), Promise.all(others.map(toPeer))]);
  const storageAddress = records.get(name)?.report?.ceph?.address;
  const isPlanning = storageAddress !== undefined && witnessNames === undefined;
  const storageMove = isPlanning ? await deps.planStorageMove?.(findHost(hosts, name), signal) : undefined;
  return { self, peers, witnesses: peers.filter((peer) => chosen.includes(peer.name)), storageAddress, storageMove };
};

export const chooseWitnesses = (hosts: readonly ClusterHost[]): string[] =>
  [
    ...hosts.filter(({ member }) => member !== null),
    ...hosts.filter(({ member }) => member === null).slice(0, MAX_NODE_WITNESSES),
  ].map(({ name }) => name);

/** What to change on a host: its whole configuration, or only the bridge to the LAN. */
export type NetworkChange =
  { readonly config: HostNetworkConfig; readonly baseRevision: string } | { readonly lanBridge: string };

/**
 * Plans a change from a host's current report. Returns null if the host already has the LAN bridge.
 *
 * @throws AppError `CONFLICT` if the configuration has changed since it was read, and the errors of
 *   `planNetworkChange`.
 */
export const planChange = (
  { config: daemonConfig }: Pick<PeersDeps, 'config'>,
  change: NetworkChange,
  {
    report,
    self,
    peers,
    witnesses,
    storageAddress,
    storageMove,
  }: Neighborhood & { readonly report: HostNetworkReport },
): NetworkPlan | null => {
  if ('baseRevision' in change && change.baseRevision !== report.revision)
    throw new AppError('CONFLICT', {
      message: `the network configuration of ${self.name} has changed since it was read`,
      hint: 'Review the current configuration, and repeat your change.',
    });
  const config = 'config' in change ? change.config : planLanConfig(change.lanBridge, report, self);
  const virtualIps = getVirtualIpAddresses(daemonConfig.virtual_ip);
  if (config === null) return null;
  return {
    ...planNetworkChange(config, { self, report, peers, virtualIps, storageAddress, storageMove }),
    needsConfirmation: witnesses.length === 0,
  };
};

const planLanConfig = (bridge: string, report: HostNetworkReport, self: NetworkPeer): HostNetworkConfig | null => {
  const uplink = findManagementLink(report.links, self.address);
  if (uplink !== undefined) return planLanBridge(report, bridge, uplink.name);
  throw new AppError('HOST_NETWORK_INVALID', {
    message: report.readOnly.network ?? "no interface has the host's cluster address or a default route",
  });
};
