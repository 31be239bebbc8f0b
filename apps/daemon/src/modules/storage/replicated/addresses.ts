/** Finds the addresses with which the nodes reach Ceph. */
import { isIPv4 } from 'node:net';
import { withoutPrefixLength } from '@quorate/core/hosts/network/config';
import { cidrContains, toNetworkCidr } from '@quorate/core/text/ip-ranges';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import { findAddress } from '../../nodes/host-service/host-address';
import type { HostRecord } from '../../nodes/host-service/reports';
import { listNodes, type StorageDeps } from './deps';

/** A node's report is not trusted, so it cannot fill the list of peers. */
const MAX_ADDRESSES_PER_NODE = 3;

/** Returns the IPv4 addresses in a host's stored report, with their prefix lengths. */
export const listReportedAddresses = (record: Pick<HostRecord, 'report'> | undefined): string[] =>
  (record?.report?.network.links ?? [])
    .flatMap(({ addresses }) => addresses)
    .filter((cidr) => /\/([12]?\d|3[0-2])$/.test(cidr) && isIPv4(withoutPrefixLength(cidr)));

/** Returns the IPv4 address at which the cluster reaches a host, as a list that is empty if it is unknown. */
export const findClusterAddresses = async (deps: StorageDeps, host: ClusterHost, signal: AbortSignal) => {
  const url = host.member?.replicaUrl ? new URL(host.member.replicaUrl) : null;
  const address = url === null && !host.isOnline ? null : await findAddress(deps, { host, url }, signal);
  return address !== null && isIPv4(address) ? [address] : [];
};

/** `cephAddresses` are the addresses of the storage hosts. */
type CephNetwork = { readonly cephAddresses: readonly string[]; readonly network: string | null };

/** Lists the addresses that may reach Ceph's ports, in a stable order. */
export const listPeers = async (deps: StorageDeps, ceph: CephNetwork, signal: AbortSignal): Promise<string[]> =>
  toPeers(ceph.cephAddresses, await readNodeAddresses(deps, ceph, signal));

export const toPeers = (cephAddresses: readonly string[], nodes: ReadonlyMap<string, readonly string[]>): string[] =>
  [...new Set([...cephAddresses, ...[...nodes.values()].flat()])].sort();

/**
 * Returns the addresses with which each node reaches Ceph. A node connects from its address in Ceph's subnet or in the
 * storage network. A node without such an address is routed, and connects from its cluster address.
 */
export const readNodeAddresses = async (
  deps: StorageDeps,
  { cephAddresses, network }: CephNetwork,
  signal: AbortSignal,
): Promise<Map<string, string[]>> => {
  const [nodes, records] = await Promise.all([listNodes(deps, signal), deps.readRecords(signal)]);
  const isDirect = (cidr: string): boolean =>
    cephAddresses.some((address) => cidrContains(cidr, address)) ||
    (network !== null && cidrContains(network, withoutPrefixLength(cidr)));
  const listOf = async (host: ClusterHost): Promise<string[]> => {
    const record = records.get(host.name);
    const direct = listReportedAddresses(record).filter(isDirect).map(withoutPrefixLength);
    const others = direct.length > 0 ? direct : await findClusterAddresses(deps, host, signal);
    const own = record?.report?.ceph?.address;
    return [...(own === undefined ? [] : [own]), ...others.slice(0, MAX_ADDRESSES_PER_NODE)];
  };
  return new Map(await Promise.all(nodes.map(async (host) => [host.name, await listOf(host)] as const)));
};

/** Returns the subnet of a host's Ceph address if the cluster reaches the host in another subnet, and otherwise null. */
export const findSeparateNetwork = async (
  deps: StorageDeps,
  { host, address }: { readonly host: ClusterHost; readonly address: string },
  signal: AbortSignal,
): Promise<string | null> => {
  const reported = listReportedAddresses((await deps.readRecords(signal)).get(host.name));
  const cidr = reported.find((candidate) => withoutPrefixLength(candidate) === address);
  const [clusterAddress] = await findClusterAddresses(deps, host, signal);
  if (cidr === undefined || clusterAddress === undefined || cidrContains(cidr, clusterAddress)) return null;
  return toNetworkCidr(cidr);
};
