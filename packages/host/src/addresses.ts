/** Which address of this host others can reach, and how addresses and URLs are spelled. */
import { createSocket } from 'node:dgram';
import { readFile } from 'node:fs/promises';
import { BlockList, isIP } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { ipv6FromHex, withoutBrackets } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';

export type Family = 4 | 6;

/** An address of this host under which another one might reach it. */
export type HostAddress = {
  readonly address: string;
  readonly family: Family;
  readonly prefix: number;
  readonly interfaceName: string;
};

export type SeenAddresses = {
  readonly addresses: readonly HostAddress[];
  /** The address that the kernel puts on what leaves by the default route, for each family; null: there is no such route. */
  readonly sources: Readonly<Record<Family, string | null>>;
};

type Interfaces = Readonly<
  Record<string, readonly Pick<NetworkInterfaceInfo, 'address' | 'cidr' | 'family' | 'internal'>[] | undefined>
>;

/** Bridges and tunnels of container engines and hypervisors: their addresses mean nothing on another host. */
const VIRTUAL = /^(docker|br-|veth|virbr|cni|flannel|cali|podman|lxc|lxd|vmnet|tap|tun|wg|zt|tailscale|clat)/;
/** Of the documentation: nobody has them, so they are reached by the default route, if at all. */
const ELSEWHERE = { 4: '192.0.2.1', 6: '2001:db8::1' } as const satisfies Record<Family, string>;
// These address flags are defined in linux/if_addr.h.
const IFA_F_TEMPORARY = 0x01;
const IFA_F_DADFAILED = 0x08;
const IFA_F_DEPRECATED = 0x20;
const IFA_F_TENTATIVE = 0x40;
/** Flags of the kernel for IPv6 addresses that come and go, or that nobody answers under: temporary, duplicate, deprecated, tentative. */
const FLEETING = IFA_F_TEMPORARY | IFA_F_DADFAILED | IFA_F_DEPRECATED | IFA_F_TENTATIVE;

/** What the system says now. Sends nothing. */
export const seeAddresses = async (): Promise<SeenAddresses> => {
  const [v4, v6, flags] = await Promise.all([
    sourceOf(4),
    sourceOf(6),
    readFile('/proc/net/if_inet6', 'utf8').catch(() => ''),
  ]);
  return { addresses: reachableOf(networkInterfaces(), fleetingIn(flags)), sources: { 4: v4, 6: v6 } };
};

/** Those that another host could use: no loopback, nothing that is valid on one cable only, nothing that is about to go. */
export const reachableOf = (interfaces: Interfaces, fleeting: ReadonlySet<string>): HostAddress[] =>
  Object.entries(interfaces).flatMap(([interfaceName, entries]) =>
    (entries ?? [])
      .filter(({ address, internal }) => !internal && !isLinkLocal(address) && !fleeting.has(address))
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
 * The address under which others reach this host best; null when there is none. `keep` is the one that they know: it stays while it is there, so that a
 * virtual address on the same interface is never taken instead. One that is alone in its network (/32, /128) is most likely such a virtual one.
 */
export const pickAddress = ({ addresses, sources }: SeenAddresses, keep: string | null): HostAddress | null => {
  const interfaceOf = (family: Family) => addresses.find(({ address }) => address === sources[family])?.interfaceName;
  const byDefaultRoute = { 4: interfaceOf(4), 6: interfaceOf(6) };
  const isOnRoute = (one: HostAddress) => one.interfaceName === byDefaultRoute[one.family];
  // The smaller the better, the first that differs decides.
  const rank = (one: HostAddress): number[] => [
    isOnRoute(one) || !VIRTUAL.test(one.interfaceName) ? 0 : 1,
    one.address === keep && !isAlone(one) ? 0 : 1,
    one.family,
    isOnRoute(one) ? 0 : 1,
    isAlone(one) ? 1 : 0,
    one.address === keep ? 0 : 1,
    isUniqueLocal(one.address) ? 1 : 0,
    one.address === sources[one.family] ? 0 : 1,
  ];
  return [...addresses].sort((a, b) => compareRanks(rank(a), rank(b)))[0] ?? null;
};

/** Alone in its network, as virtual addresses are given by those who move them; some clouds give every host such a one. */
export const isAlone = ({ family, prefix }: HostAddress): boolean => prefix === (family === 4 ? 32 : 128);

const compareRanks = (a: readonly number[], b: readonly number[]): number =>
  a.map((rank, at) => rank - (b[at] ?? 0)).find((difference) => difference !== 0) ?? 0;

/** Asks the kernel, by a socket that is connected and never written to. */
const sourceOf = (family: Family): Promise<string | null> =>
  new Promise((resolve) => {
    const socket = createSocket(family === 4 ? 'udp4' : 'udp6');
    const settle = (address: string | null) => {
      socket.close();
      resolve(address);
    };
    socket.once('error', () => settle(null));
    socket.connect(9, ELSEWHERE[family], () => settle(socket.address().address));
  });

/** From the text of /proc/net/if_inet6: address (32 digits), index, prefix, scope, flags, interface. */
export const fleetingIn = (text: string): ReadonlySet<string> =>
  new Set(
    text
      .split('\n')
      .map((line) => line.trim().split(/\s+/))
      .filter((fields) => (Number.parseInt(fields[4] ?? '0', 16) & FLEETING) !== 0)
      .map(([digits = '']) => ipv6FromHex(digits)),
  );

const blockOf = (...subnets: readonly [string, number, 'ipv4' | 'ipv6'][]): BlockList => {
  const block = new BlockList();
  for (const subnet of subnets) block.addSubnet(...subnet);
  return block;
};
const isIn = (block: BlockList, address: string): boolean =>
  block.check(address, isIP(address) === 6 ? 'ipv6' : 'ipv4');

/** Valid on one cable; 192.0.0.0/24 is what an IPv6-only host shows to programs that know IPv4 alone. */
const isLinkLocal = (address: string): boolean =>
  isIn(blockOf(['169.254.0.0', 16, 'ipv4'], ['192.0.0.0', 24, 'ipv4'], ['fe80::', 10, 'ipv6']), address);
const isUniqueLocal = (address: string): boolean =>
  isIP(address) === 6 && isIn(blockOf(['fc00::', 7, 'ipv6']), address);

/** Host (without brackets) and port. */
export type Endpoint = { readonly host: string; readonly port: number };

/** Reads an https URL of host and port alone, as peer and replica URLs are. Throws INVALID_INPUT. */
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

/** A member's peer URL: 2380 is the port when none is written. Throws INVALID_INPUT. */
export const parsePeerUrl = (text: string): Endpoint => parseEndpointUrl(text, 2380);
