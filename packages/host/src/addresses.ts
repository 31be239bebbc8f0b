/** Chooses the address that this host advertises to other replicas, and parses peer and replica URLs. */
import { createSocket } from 'node:dgram';
import { readFile } from 'node:fs/promises';
import { BlockList, isIP } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { AppError } from '@quorate/core/errors/app-error';
import { ipv6FromHex, withoutBrackets } from '@quorate/core/text/address';

export type Family = 4 | 6;

/** An address of this host that other hosts might be able to reach. */
export type HostAddress = {
  readonly address: string;
  readonly family: Family;
  readonly prefix: number;
  readonly interfaceName: string;
};

export type AddressSnapshot = {
  readonly addresses: readonly HostAddress[];
  /** The source address of the default route for each IP family, or null if the family has no default route. */
  readonly sources: Readonly<Record<Family, string | null>>;
};

type Interfaces = Readonly<
  Record<string, readonly Pick<NetworkInterfaceInfo, 'address' | 'cidr' | 'family' | 'internal'>[] | undefined>
>;

/** Bridges and tunnels of container engines, hypervisors and VPNs. Other hosts usually cannot reach their addresses. */
const VIRTUAL_INTERFACE = /^(docker|br-|veth|virbr|cni|flannel|cali|podman|lxc|lxd|vmnet|tap|tun|wg|zt|tailscale|clat)/;
/** Addresses reserved for documentation. No host has them, so only the default route leads to them. */
const DOCUMENTATION_ADDRESSES = { 4: '192.0.2.1', 6: '2001:db8::1' } as const satisfies Record<Family, string>;
// These address flags are defined in linux/if_addr.h.
const IFA_F_TEMPORARY = 0x01;
const IFA_F_DADFAILED = 0x08;
const IFA_F_DEPRECATED = 0x20;
const IFA_F_TENTATIVE = 0x40;
/** The flags of IPv6 addresses that are short-lived or not usable. */
const UNSTABLE_FLAGS = IFA_F_TEMPORARY | IFA_F_DADFAILED | IFA_F_DEPRECATED | IFA_F_TENTATIVE;

/** Reads the current addresses and default routes of this host. No packets are sent. */
export const readHostAddresses = async (): Promise<AddressSnapshot> => {
  const [v4, v6, flags] = await Promise.all([
    findDefaultSource(4),
    findDefaultSource(6),
    readFile('/proc/net/if_inet6', 'utf8').catch(() => ''),
  ]);
  return {
    addresses: listReachableAddresses(networkInterfaces(), parseUnstableAddresses(flags)),
    sources: { 4: v4, 6: v6 },
  };
};

/** Returns the addresses that other hosts could use, which excludes loopback, link-local and `unstable` addresses. */
export const listReachableAddresses = (interfaces: Interfaces, unstable: ReadonlySet<string>): HostAddress[] =>
  Object.entries(interfaces).flatMap(([interfaceName, entries]) =>
    (entries ?? [])
      .filter(({ address, internal }) => !internal && !isLinkLocal(address) && !unstable.has(address))
      .map(({ address, cidr, family }) => {
        const version: Family = family === 'IPv4' ? 4 : 6;
        return {
          address,
          family: version,
          prefix: Number(cidr?.split('/')[1] ?? (version === 4 ? 32 : 128)),
          interfaceName,
        };
      }),
  );

/**
 * Chooses the best address for other hosts to reach this host, or null if there is none.
 *
 * @param current - The address that other hosts already know. It is preferred while it exists, so that a virtual IP on
 *   the same interface never replaces it. The exception is a /32 or /128 address, which is probably a virtual IP
 *   itself.
 */
export const pickAddress = ({ addresses, sources }: AddressSnapshot, current: string | null): HostAddress | null => {
  const findDefaultInterface = (family: Family) =>
    addresses.find(({ address }) => address === sources[family])?.interfaceName;
  const defaultInterfaces = { 4: findDefaultInterface(4), 6: findDefaultInterface(6) };
  const isOnDefaultInterface = (candidate: HostAddress) =>
    candidate.interfaceName === defaultInterfaces[candidate.family];
  // The criteria are in order of importance, and lower values are better.
  const rank = (candidate: HostAddress): number[] => [
    isOnDefaultInterface(candidate) || !VIRTUAL_INTERFACE.test(candidate.interfaceName) ? 0 : 1,
    candidate.address === current && !hasHostPrefix(candidate) ? 0 : 1,
    candidate.family,
    isOnDefaultInterface(candidate) ? 0 : 1,
    hasHostPrefix(candidate) ? 1 : 0,
    candidate.address === current ? 0 : 1,
    isUniqueLocal(candidate.address) ? 1 : 0,
    candidate.address === sources[candidate.family] ? 0 : 1,
  ];
  return [...addresses].sort((a, b) => compareRanks(rank(a), rank(b)))[0] ?? null;
};

/**
 * Returns true for a /32 or /128 address. Virtual IPs usually have this prefix, but some clouds use it for all hosts.
 */
export const hasHostPrefix = ({ family, prefix }: HostAddress): boolean => prefix === (family === 4 ? 32 : 128);

const compareRanks = (a: readonly number[], b: readonly number[]): number =>
  a.map((rank, index) => rank - (b[index] ?? 0)).find((difference) => difference !== 0) ?? 0;

/**
 * Returns the source address of the default route, or null. Connecting a UDP socket looks up the route but sends
 * nothing.
 */
const findDefaultSource = (family: Family): Promise<string | null> =>
  new Promise((resolve) => {
    const socket = createSocket(family === 4 ? 'udp4' : 'udp6');
    const settle = (address: string | null) => {
      socket.close();
      resolve(address);
    };
    socket.once('error', () => settle(null));
    socket.connect(9, DOCUMENTATION_ADDRESSES[family], () => settle(socket.address().address));
  });

/**
 * Returns the short-lived and unusable IPv6 addresses in the text of /proc/net/if_inet6. Its columns are the address
 * (32 hex digits), index, prefix, scope, flags and interface.
 */
export const parseUnstableAddresses = (text: string): ReadonlySet<string> =>
  new Set(
    text
      .split('\n')
      .map((line) => line.trim().split(/\s+/))
      .filter((fields) => (Number.parseInt(fields[4] ?? '0', 16) & UNSTABLE_FLAGS) !== 0)
      .map(([digits = '']) => ipv6FromHex(digits)),
  );

const createBlockList = (...subnets: readonly [string, number, 'ipv4' | 'ipv6'][]): BlockList => {
  const block = new BlockList();
  for (const subnet of subnets) block.addSubnet(...subnet);
  return block;
};
const isInBlockList = (block: BlockList, address: string): boolean =>
  block.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4');

/** Also matches 192.0.0.0/24, which an IPv6-only host presents to IPv4-only programs. */
const isLinkLocal = (address: string): boolean =>
  isInBlockList(
    createBlockList(['169.254.0.0', 16, 'ipv4'], ['192.0.0.0', 24, 'ipv4'], ['fe80::', 10, 'ipv6']),
    address,
  );
const isUniqueLocal = (address: string): boolean =>
  isIP(address) === 6 && isInBlockList(createBlockList(['fc00::', 7, 'ipv6']), address);

/** A host (without brackets) and a port. */
export type Endpoint = { readonly host: string; readonly port: number };

/**
 * Parses an https URL that has only a host and an optional port, such as a peer or replica URL.
 *
 * @throws AppError `INVALID_INPUT` for any other URL.
 */
export const parseEndpointUrl = (text: string, defaultPort = 443): Endpoint => {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (
    url === null ||
    url.protocol !== 'https:' ||
    url.pathname !== '/' ||
    url.search !== '' ||
    url.hash !== '' ||
    url.username !== '' ||
    url.hostname === ''
  )
    throw new AppError('INVALID_INPUT', {
      message: `"${text}" must have the form https://host:port`,
      data: { url: text },
    });
  return { host: withoutBrackets(url.hostname), port: url.port === '' ? defaultPort : Number(url.port) };
};

/**
 * Parses an etcd peer URL. The default port is 2380.
 *
 * @throws AppError `INVALID_INPUT` if the URL does not have the form https://host:port.
 */
export const parsePeerUrl = (text: string): Endpoint => parseEndpointUrl(text, 2380);
