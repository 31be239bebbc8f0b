/**
 * Tracks this replica's URLs. They come from the configuration, where "auto" stands for the host's current IP address.
 */

import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { parseInitialCluster } from '@quorate/core/config/initial-cluster';
import type { Config } from '@quorate/core/config/schema';
import { canonicalAddress, isLoopbackHost } from '@quorate/core/text/address';
import { type AddressSnapshot, type HostAddress, pickAddress, readHostAddresses } from '@quorate/host/addresses';
import { bindableHost, isAssignedAddress } from '@quorate/host/bindable';
import { systemClock } from '@quorate/kit/clock';
import { decideAddress, describeAddress, type LocalAddressState } from '../modules/cluster/addresses/local-address';
import { listensOnIpv6, type ReplicaUrls, resolveUrls } from '../modules/cluster/supervisor/urls';

/** This replica's current URLs and IP address. */
export type AddressTracker = {
  readonly urls: () => ReplicaUrls;
  /**
   * Returns false while the peer URL is "auto" and the host has no address. `urls` then contains the previous address
   * or the loopback address, which must not be advertised.
   */
  readonly hasAddress: () => boolean;
  /** Returns the host's best address regardless of the configuration, or null if the host has none. */
  readonly address: () => HostAddress | null;
  /** Returns an explanation of the chosen address for the startup log, or null if the choice is obvious. */
  readonly describeChoice: () => string | null;
  /** Reads the host's addresses again. Resolves to true if the URLs have changed. */
  readonly refresh: () => Promise<boolean>;
};

/** How often routes and address flags are read while the host's network interfaces are unchanged. */
const ROUTE_POLL_INTERVAL_MS = 20_000;

/**
 * Creates the tracker and reads the host's addresses for the first time.
 *
 * @param formerUrl - The peer URL that the other members know for this replica, or null if there is none.
 */
export const createAddressTracker = async (config: Config, formerUrl: string | null): Promise<AddressTracker> => {
  const isAuto = config.etcd.peer_url === 'auto';
  const everyAddress = await bindableHost('::');
  const readAddresses = async (previous: readonly HostAddress[] = []): Promise<AddressSnapshot> => {
    const current = await readHostAddresses();
    const absent = previous.filter(
      ({ address }) => !current.addresses.some((entry) => entry.address === canonicalAddress(address)),
    );
    // An interface without a link is not listed, but its address is still assigned to this host.
    const unplugged = (
      await Promise.all(absent.map(async (entry) => ((await isAssignedAddress(entry.address)) ? [entry] : [])))
    ).flat();
    const addresses = [...current.addresses, ...unplugged];
    return {
      ...current,
      addresses: listensOnIpv6(config) ? addresses : addresses.filter(({ family }) => family === 4),
    };
  };
  const resolveCurrentUrls = (): ReplicaUrls =>
    resolveUrls(config, {
      routable: addressState.address ?? '127.0.0.1',
      isIp: (host) => isIP(host) !== 0,
      isLocal: (address) => isLoopbackHost(address) || snapshot.addresses.some((entry) => entry.address === address),
      wildcardAddress: everyAddress,
    });
  let snapshot = await readAddresses();
  let addressState: LocalAddressState = decideAddress(
    { address: parseRoutableAddress(formerUrl ?? getInitialPeerUrl(config)), goneSinceMs: null, former: null },
    snapshot,
    systemClock.monotonic(),
  );
  let urls = resolveCurrentUrls();
  let lastPoll = { interfaces: '', atMs: 0 };
  return {
    urls: () => urls,
    hasAddress: () => !isAuto || (addressState.address !== null && addressState.goneSinceMs === null),
    address: () => pickAddress(snapshot, addressState.address),
    describeChoice: () => (isAuto ? describeAddress(addressState, snapshot) : null),
    refresh: async () => {
      const current = { interfaces: JSON.stringify(networkInterfaces()), atMs: systemClock.monotonic() };
      const isStable =
        (!isAuto || (addressState.goneSinceMs === null && addressState.former === null)) &&
        current.interfaces === lastPoll.interfaces;
      if (isStable && current.atMs - lastPoll.atMs < ROUTE_POLL_INTERVAL_MS) return false;
      lastPoll = current;
      snapshot = await readAddresses(snapshot.addresses);
      addressState = decideAddress(addressState, snapshot, systemClock.monotonic());
      const next = resolveCurrentUrls();
      const hasChanged = next.peer !== urls.peer;
      urls = next;
      return hasChanged;
    },
  };
};

const POLL_INTERVAL_MS = 1_000;

/** Resolves when this host has an address that other replicas can reach, which a join requires. */
export const waitForAddress = async (
  tracker: AddressTracker,
  { report, signal }: { readonly report: (line: string) => void; readonly signal: AbortSignal },
) => {
  if (tracker.hasAddress()) return;
  report('the join is waiting for this host to get an IP address');
  while (!tracker.hasAddress()) {
    await systemClock.sleep(POLL_INTERVAL_MS, signal);
    await tracker.refresh();
  }
};

/** Returns this member's peer URL from `etcd.initial_cluster` (bootstrap mode), or null if it is not listed. */
const getInitialPeerUrl = ({ etcd }: Config): string | null =>
  (etcd.initial_cluster === undefined ? null : parseInitialCluster(etcd.initial_cluster))?.find(
    ({ name }) => name === etcd.name,
  )?.peerUrl ?? null;

/**
 * Returns the IP address in a URL. Returns null for a host name, and for the loopback address that an earlier start
 * used because the host had no address.
 */
const parseRoutableAddress = (url: string | null): string | null => {
  const host = url === null ? '' : new URL(url).hostname.replace(/^\[|\]$/g, '');
  return isIP(host) === 0 || isLoopbackHost(host) ? null : host;
};
