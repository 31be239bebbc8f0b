/** Plans how Ceph follows new addresses. See "Address changes" in apps/daemon/src/modules/storage/replicated/DESIGN.md. */

import { withoutPrefixLength } from '../hosts/network/config';
import { cidrContains } from '../text/ip-ranges';
import type { CephMembership, MonitorMap } from './ceph';

/** A storage host that responds. `address` is the address that its daemons should have. */
export type AddressedHost = { readonly name: string; readonly membership: CephMembership; readonly address: string };

type HostAddresses = {
  /** The address that the host's daemons have now. */
  readonly current: string;
  /** The host's IPv4 addresses, with their prefix lengths. */
  readonly reported: readonly string[];
  readonly clusterAddress: string | undefined;
  /** The separate storage network. */
  readonly network: string | null;
};

/**
 * Returns the address that a host's daemons should have. It changes only if the host has lost the current one. Ceph never
 * leaves a storage network, and never takes a /32 address in it, which can be a virtual IP.
 */
export const chooseCephAddress = ({ current, reported, clusterAddress, network }: HostAddresses): string => {
  if (reported.map(withoutPrefixLength).includes(current)) return current;
  const isSuitable = (cidr: string): boolean =>
    network === null
      ? withoutPrefixLength(cidr) === clusterAddress
      : cidrContains(network, withoutPrefixLength(cidr)) && !cidr.endsWith('/32');
  return reported.filter(isSuitable).map(withoutPrefixLength)[0] ?? current;
};

/**
 * Returns true if the monitors' addresses are the reason why Ceph has no quorum: a majority of the monitors' hosts
 * responds, but no majority can reach each other.
 *
 * @param hosts - The hosts that have a monitor.
 */
export const needsNewMonitorMap = (hosts: readonly AddressedHost[]): boolean => {
  const isMajority = (count: number, { membership }: AddressedHost) => count > (membership.monitors?.length ?? 0) / 2;
  const knows = (host: AddressedHost, other: AddressedHost) => host.membership.monitors?.includes(other.address);
  const settled = hosts.filter(
    ({ address, membership }) => address === membership.address && membership.move !== 'started',
  );
  const canFormQuorum = settled.some((host) =>
    isMajority(settled.filter((other) => knows(host, other) && knows(other, host)).length, host),
  );
  return !canFormQuorum && hosts.some((host) => isMajority(hosts.length, host));
};

/**
 * Returns the newest stored map with the hosts' new addresses. The names and their order stay the same, so that any two
 * quorums still overlap. Returns null unless a majority of that map's monitors was read, because a newer map may exist.
 */
export const planMonitorMap = (
  hosts: readonly { readonly name: string; readonly address: string; readonly stored: MonitorMap }[],
): MonitorMap | null => {
  const [newest] = hosts.map(({ stored }) => stored).toSorted((a, b) => b.epoch - a.epoch);
  if (newest === undefined) return null;
  const listed = hosts.filter((host) => newest.monitors.some(({ name }) => name === host.name));
  const taken = new Set(listed.map(({ address }) => address));
  if (listed.length <= newest.monitors.length / 2 || taken.size < listed.length) return null;
  const monitors = newest.monitors.map(({ name, address }, rank) => {
    // If another host has taken the address of an offline monitor, that monitor gets an unused one (RFC 5737).
    const fallback = taken.has(address) ? `192.0.2.${rank + 1}` : address;
    return { name, address: listed.find((host) => host.name === name)?.address ?? fallback };
  });
  return { epoch: newest.epoch + 1, monitors };
};
