/**
 * Assigns the virtual IP to an interface of this host. The address has a short lifetime that the kernel enforces, so it
 * disappears even if this process crashes or freezes.
 *
 * `ip address replace` recreates an address that has expired. A late renewal, from a process that froze after it
 * renewed its lease in etcd, could therefore bring the address back while another replica holds it. To prevent that, a
 * marker address with its own lifetime is added to loopback before the lease is renewed. The renewal batch deletes the
 * marker first, and `ip -batch` stops at the first failure, so the renewal fails if the marker has expired.
 *
 * The kernel never removes an address early, but can be up to a second late. DESIGN.md in the daemon's
 * `modules/cluster/virtual-ip` explains why `GONE_WITHIN_SECONDS` counts that second only once.
 */
import { createHash, randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { basename } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { ipv4ToNumber, numberToIpv4 } from '@quorate/core/networks/network';
import { cidrContains, LINK_LOCAL_CIDR } from '@quorate/core/text/ip-ranges';
import { exec } from '@quorate/kit/exec';

const MARKER_LIFETIME_SECONDS = 1;
/** How long the kernel keeps the virtual IP after a renewal. */
export const LIFETIME_SECONDS = 2;
/** The longest time for which the virtual IP can remain on this host after the last call to `arm`. */
export const GONE_WITHIN_SECONDS = MARKER_LIFETIME_SECONDS + LIFETIME_SECONDS + 1;
const IP_TIMEOUT_MS = 2_000;
/** The number of neighbors used for announcements. The kernel sends three ARP requests for each, one second apart. */
const ANNOUNCEMENT_TARGETS = 3;
/** How long new connections are rejected during a handover. This is longer than a graceful handover takes. */
const REJECT_SECONDS = 1;
const NFT_WAIT_MS = 200;

/** Adds and removes the virtual IP on this host. Operations throw AppError `UNSUPPORTED` if the host cannot do so. */
export type VirtualIpDriver = {
  /** Starts the deadline for the next `hold`. Call this before renewing the lease in etcd. */
  readonly arm: () => Promise<void>;
  /**
   * Adds or renews the address after the lease was renewed. Set `isNew` if this host did not hold the address before,
   * so that it is announced. Returns false, without changing anything, if the deadline from `arm` has passed.
   */
  readonly hold: (isNew: boolean) => Promise<boolean>;
  /**
   * Briefly rejects new connections to the address, even after it is removed. Call this before a handover. It does
   * nothing if the host does not support it.
   */
  readonly rejectNewConnections: () => Promise<void>;
  /** Removes the address. A missing address is not an error. */
  readonly drop: () => Promise<void>;
  /** Returns a warning if the address can be held but clients would not follow a failover, and otherwise null. */
  readonly getWarning: () => Promise<string | null>;
};

type DriverOptions = { readonly addresses: readonly string[]; readonly device: string; readonly searchPath: string };

/**
 * Creates a driver that manages the addresses with `ip` and `nft`.
 *
 * @param name - The replica's name. It gives each replica on a host its own marker address and nftables table.
 */
export const createKernelVirtualIpDriver = (options: DriverOptions, name: string): VirtualIpDriver => {
  let device = findDevice(options) ?? options.device;
  let driver = createDeviceDriver({ ...options, device }, name);
  let hasMoved = false;
  return {
    arm: () => {
      const current = findDevice(options) ?? device;
      if (current !== device) {
        // The address on the previous interface expires, or was removed together with the host's own addresses.
        device = current;
        driver = createDeviceDriver({ ...options, device }, name);
        hasMoved = true;
      }
      return driver.arm();
    },
    hold: async (isNew) => {
      const isHeld = await driver.hold(isNew || hasMoved);
      if (isHeld) hasMoved = false;
      return isHeld;
    },
    rejectNewConnections: () => driver.rejectNewConnections(),
    drop: () => driver.drop(),
    getWarning: () => driver.getWarning(),
  };
};

/**
 * Returns the configured interface if it has an address of its own. A network change can pass its addresses to a
 * bridge, a bond or a VLAN, so the next choices are its master, and then the interface in the virtual IP's subnet.
 */
const findDevice = ({ addresses, device }: DriverOptions): string | undefined => {
  const interfaces = networkInterfaces();
  const listSubnets = (name: string): string[] =>
    (interfaces[name] ?? []).flatMap(({ address, cidr }) =>
      cidr === null || addresses.includes(address) || cidrContains(LINK_LOCAL_CIDR, address) ? [] : [cidr],
    );
  for (let name: string | undefined = device; name !== undefined; name = readMaster(name))
    if (listSubnets(name).length > 0) return name;
  return Object.keys(interfaces).find((name) =>
    listSubnets(name).some((cidr) => addresses.some((address) => cidrContains(cidr, address))),
  );
};

const readMaster = (device: string): string | undefined => {
  try {
    return basename(readlinkSync(`/sys/class/net/${device}/master`));
  } catch {
    return undefined;
  }
};

const createDeviceDriver = ({ addresses, device, searchPath }: DriverOptions, name: string): VirtualIpDriver => {
  const [high, low] = createHash('sha256').update(name).digest();
  const marker = `127.113.${high}.${low}/32 dev lo`;
  // Use a /32 or /128 prefix. With a wider prefix, the expiry of the address could also remove the host's own address.
  const toAddressSpec = (address: string): string => `${address}/${isV6(address) ? 128 : 32} dev ${device}`;
  // Without HOME, nft would write a history file to the working directory.
  const env = { PATH: `${searchPath}:/usr/sbin:/sbin`, LC_ALL: 'C', HOME: '/dev/null' };
  const ip = (lines: readonly string[], ...options: string[]) =>
    exec('ip', [...options, '-batch', '-'], { input: `${lines.join('\n')}\n`, env, timeoutMs: IP_TIMEOUT_MS });
  const v4 = addresses.find((entry) => !isV6(entry));
  const linkScopeAddresses = v4 === undefined ? [] : [`${v4}/31 dev ${device}`];
  const isAssigned = (): boolean =>
    addresses.every((entry) => networkInterfaces()[device]?.some(({ address }) => address === entry));
  let rejectRules = new AbortController();
  const listOtherAddresses = () =>
    (networkInterfaces()[device] ?? []).filter(({ address }) => !addresses.includes(address));
  return {
    arm: async () => {
      if (listOtherAddresses().length === 0) throw unsupportedError(`interface ${device} is down or has no IP address`);
      const { code, stderr } = await ip([
        `address replace ${marker} valid_lft ${MARKER_LIFETIME_SECONDS} preferred_lft ${MARKER_LIFETIME_SECONDS}`,
      ]);
      if (code !== 0) throw ipCommandError(stderr);
    },
    hold: async (isNew) => {
      // IPv6 addresses are added as deprecated, so that the host does not use them as a source address.
      const renewals = addresses.map(
        (entry) =>
          `address replace ${toAddressSpec(entry)} valid_lft ${LIFETIME_SECONDS} preferred_lft ${isV6(entry) ? 0 : LIFETIME_SECONDS}`,
      );
      rejectRules.abort();
      const targets =
        isNew && v4 !== undefined
          ? pickRandomNeighbors(listOtherAddresses().find(({ family }) => family === 'IPv4')?.cidr ?? null)
          : [];
      const flushes = targets.map((target) => `neighbour flush to ${target} dev ${device}`);
      const arpCommands = isNew
        ? linkScopeAddresses.flatMap((entry) => buildGratuitousArpCommands(entry, `${v4} dev ${device}`))
        : [];
      const { code, stderr } = await ip([`address delete ${marker}`, ...renewals, ...flushes, ...arpCommands]);
      if (code !== 0 && /Command failed -:1$/m.test(stderr)) return false;
      // An older `ip` cannot trigger the gratuitous ARP. In that case, only the datagrams announce the address.
      if (code !== 0 && !(arpCommands.length > 0 && isAssigned())) throw ipCommandError(stderr);
      if (v4 !== undefined && targets.length > 0) announce(v4, targets);
      return true;
    },
    rejectNewConnections: () =>
      new Promise((resolve) => {
        rejectRules = new AbortController();
        const input = `${buildRejectRules(`inet quorate_${high}_${low}`, { addresses, device })}\nlist tables\n`;
        const nftOptions = {
          input,
          keepsInputOpen: true,
          env,
          signal: rejectRules.signal,
          timeoutMs: 1_000 * REJECT_SECONDS,
        };
        const proceed = (): void => resolve();
        exec('nft', ['--interactive'], { ...nftOptions, onOutput: proceed }).then(proceed, proceed);
        setTimeout(proceed, NFT_WAIT_MS).unref();
      }),
    drop: async () => {
      const { stderr } = await ip(
        [marker, ...linkScopeAddresses, ...addresses.map(toAddressSpec)].map((entry) => `address delete ${entry}`),
        '-force',
      );
      if (stderr.includes('not permitted')) throw ipCommandError(stderr);
    },
    getWarning: async () => {
      const isOn = async (setting: string) =>
        (await readFile(`/proc/sys/net/ipv6/conf/${setting}/ndisc_notify`, 'utf8').catch(() => '1')).trim() !== '0';
      if (!addresses.some(isV6) || (await isOn(device)) || (await isOn('all'))) return null;
      return `other hosts would not be notified when the IPv6 virtual IP fails over, because net.ipv6.conf.${device}.ndisc_notify is 0`;
    },
  };
};

const isV6 = (address: string): boolean => address.includes(':');
const unsupportedError = (message: string): AppError => new AppError('UNSUPPORTED', { message });
const ipCommandError = (stderr: string): AppError =>
  unsupportedError(
    `"ip address" failed: ${stderr.split('\n')[0]}${stderr.includes('not permitted') ? '; the daemon needs CAP_NET_ADMIN' : ''}`,
  );

/**
 * Builds the nftables commands that reset new TCP connections to the addresses. Without them, a host silently drops
 * packets for an address that it does not have, and the client retransmits its SYN only after a second.
 *
 * The rules clean up after themselves: the table is removed when the nft process that owns it exits, and the set
 * elements expire even if that process freezes.
 */
const buildRejectRules = (table: string, { addresses, device }: Omit<DriverOptions, 'searchPath'>): string =>
  [
    `add table ${table} { flags owner; }`,
    `add chain ${table} moving { type filter hook prerouting priority 0; }`,
    ...addresses.flatMap((address) => {
      const [family, type] = isV6(address) ? ['ip6', 'ipv6_addr'] : ['ip', 'ipv4_addr'];
      return [
        `add set ${table} of_${family} { type ${type}; timeout ${REJECT_SECONDS}s; elements = { ${address} }; }`,
        `add rule ${table} moving iifname "${device}" meta pkttype host ${family} daddr @of_${family} tcp flags & (syn | ack) == syn reject with tcp reset`,
      ];
    }),
  ].join('; ');

/**
 * Builds the `ip` commands that send a gratuitous ARP without CAP_NET_RAW, by making the kernel resolve the virtual IP
 * as if it were a neighbor. The kernel uses as the sender the first address whose subnet contains the target, and
 * link-scope addresses come first. The virtual IP is therefore briefly added a second time, as `linkScopeAddress`.
 */
const buildGratuitousArpCommands = (linkScopeAddress: string, neighbor: string): string[] => [
  `address replace ${linkScopeAddress} scope link noprefixroute valid_lft 1 preferred_lft 1`,
  `neighbour flush to ${neighbor}`,
  `neighbour replace ${neighbor} use`,
  `neighbour delete ${neighbor}`,
  `address delete ${linkScopeAddress}`,
];

/** Returns a few random addresses in an IPv4 subnet, or none if the subnet is too small. */
const pickRandomNeighbors = (cidr: string | null): string[] => {
  const [address = '', prefix = '32'] = cidr?.split('/') ?? [];
  const size = 2 ** (32 - Number(prefix));
  if (size < 4) return [];
  const hostNumber = ipv4ToNumber(address);
  const numbers = Array.from(
    { length: ANNOUNCEMENT_TARGETS },
    () => hostNumber - (hostNumber % size) + randomInt(1, size - 1),
  );
  return numbers.map(numberToIpv4);
};

/**
 * Announces the address to hosts that missed the gratuitous ARP.
 *
 * A datagram from the virtual IP to an unresolved neighbor makes the kernel broadcast an ARP request with the virtual
 * IP as the sender. Every host that has an entry for that address then updates it (RFC 826, "Packet Reception"),
 * although Linux does not do so within a second of the entry's last change. Port 9 is the discard port.
 */
const announce = (from: string, targets: readonly string[]): void => {
  const socket = createSocket('udp4').on('error', () => undefined);
  socket.bind(0, from, () => {
    for (const target of targets) socket.send('quorate', 9, target, () => undefined);
  });
  socket.unref();
  setTimeout(() => socket.close(), 1_000 * LIFETIME_SECONDS).unref();
};
