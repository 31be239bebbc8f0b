/** Where this replica is: the URLs of its configuration, with "auto" as the address that this host has now. */

import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { canonicalAddress, isLoopbackHost } from '@quorate/core/config/address';
import { parseInitialCluster } from '@quorate/core/config/initial-cluster';
import type { Config } from '@quorate/core/config/schema';
import { type HostAddress, pickAddress, type SeenAddresses, seeAddresses } from '@quorate/host/addresses';
import { bindableHost, isOwnAddress } from '@quorate/host/bindable';
import { systemClock } from '@quorate/kit/clock';
import { decideAddress, describeAddress, type OwnAddress } from '../modules/cluster/addresses/own-address';
import { listensOnIpv6, type ReplicaUrls, resolveUrls } from '../modules/cluster/supervisor/urls';

export type OwnPlace = {
  readonly urls: () => ReplicaUrls;
  /** False while "auto" has no address: what `urls` say is then what was true before, or loopback, and nobody is told. */
  readonly isThere: () => boolean;
  /** The best address of this host, whatever is configured; null: it has none. */
  readonly address: () => HostAddress | null;
  /** What somebody who looks at the start should know of the choice; null when it is plain. */
  readonly note: () => string | null;
  /** Looks at the host again. True: the URLs have changed. */
  readonly look: () => Promise<boolean>;
};

/** While the host has the same addresses, its routes and their flags are asked for this often. */
const ROUTES_EVERY_MS = 20_000;

/** `formerUrl`: the peer URL that the others know; null where there are none. */
export const openOwnPlace = async (config: Config, formerUrl: string | null): Promise<OwnPlace> => {
  const isAuto = config.etcd.peer_url === 'auto';
  const everyAddress = await bindableHost('::');
  const see = async (before: readonly HostAddress[] = []): Promise<SeenAddresses> => {
    const now = await seeAddresses();
    const absent = before.filter(
      ({ address }) => !now.addresses.some((one) => one.address === canonicalAddress(address)),
    );
    const unplugged = (
      await Promise.all(absent.map(async (one) => ((await isOwnAddress(one.address)) ? [one] : [])))
    ).flat();
    const addresses = [...now.addresses, ...unplugged];
    return { ...now, addresses: listensOnIpv6(config) ? addresses : addresses.filter(({ family }) => family === 4) };
  };
  const resolve = (): ReplicaUrls =>
    resolveUrls(config, {
      routable: own.address ?? '127.0.0.1',
      isIp: (host) => isIP(host) !== 0,
      isHere: (address) => isLoopbackHost(address) || seen.addresses.some((one) => one.address === address),
      everyAddress,
    });
  let seen = await see();
  let own: OwnAddress = decideAddress(
    { address: formerAddress(formerUrl ?? firstUrl(config)), goneSinceMs: null, former: null },
    seen,
    systemClock.monotonic(),
  );
  let urls = resolve();
  let last = { interfaces: '', atMs: 0 };
  return {
    urls: () => urls,
    isThere: () => !isAuto || (own.address !== null && own.goneSinceMs === null),
    address: () => pickAddress(seen, own.address),
    note: () => (isAuto ? describeAddress(own, seen) : null),
    look: async () => {
      const now = { interfaces: JSON.stringify(networkInterfaces()), atMs: systemClock.monotonic() };
      const isSettled =
        (!isAuto || (own.goneSinceMs === null && own.former === null)) && now.interfaces === last.interfaces;
      if (isSettled && now.atMs - last.atMs < ROUTES_EVERY_MS) return false;
      last = now;
      seen = await see(seen.addresses);
      own = decideAddress(own, seen, systemClock.monotonic());
      const next = resolve();
      const hasChanged = next.peer !== urls.peer;
      urls = next;
      return hasChanged;
    },
  };
};

const LOOK_EVERY_MS = 1_000;

/** Resolves when this host has an address that others can reach: nobody can let in a host that cannot be reached. */
export const untilReachable = async (
  place: OwnPlace,
  { report, signal }: { readonly report: (line: string) => void; readonly signal: AbortSignal },
) => {
  if (place.isThere()) return;
  report('the join is waiting for this host to get an IP address');
  while (!place.isThere()) {
    await systemClock.sleep(LOOK_EVERY_MS, signal);
    await place.look();
  }
};

/** Mode bootstrap: what the common list says of this member. */
const firstUrl = ({ etcd }: Config): string | null =>
  (etcd.initial_cluster === undefined ? null : parseInitialCluster(etcd.initial_cluster))?.find(
    ({ name }) => name === etcd.name,
  )?.peerUrl ?? null;

/** One that others can reach. What an earlier start made of "no address" is none. */
const formerAddress = (url: string | null): string | null => {
  const host = url === null ? '' : new URL(url).hostname.replace(/^\[|\]$/g, '');
  return isIP(host) === 0 || isLoopbackHost(host) ? null : host;
};
