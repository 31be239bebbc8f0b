/** Reads the host's interfaces from iproute2, sysfs and systemd-networkd. */
import { readFile, readlink } from 'node:fs/promises';
import { basename } from 'node:path';
import { type HostLink, MAX_LINKS, MAX_LIST_LENGTH } from '@quorate/core/hosts/network/report';
import { ipv6FromHex } from '@quorate/core/text/address';
import { cidrContains, isIpv6, toHostCidr } from '@quorate/core/text/ip-ranges';
import { compareNatural } from '@quorate/core/text/natural-order';
import * as z from 'zod';
import { type Attributes, type IpLink, isVlanAware, type KernelState, readKernelState } from './ip-output';
import { runTool } from './tools';
import { isStaticRoute, listUnsupported } from './unsupported';

const SourceSchema = z.object({
  ConfigSource: z.string().optional(),
  Address: z.array(z.number()).optional(),
  Server: z.string().optional(),
  Domain: z.string().optional(),
});
const NetworkdLinkSchema = z.object({
  Name: z.string(),
  AdministrativeState: z.string().optional(),
  PermanentHardwareAddress: z.array(z.number()).nullish(),
  NetworkFile: z.string().nullish(),
  DNS: z.array(SourceSchema).nullish(),
  NTP: z.array(SourceSchema).nullish(),
  SearchDomains: z.array(SourceSchema).nullish(),
});
type NetworkdLink = z.infer<typeof NetworkdLinkSchema>;

/** A host in a container has a veth device as its NIC. These veth devices lead to guests instead. */
const GUEST_VETH = /^(veth|quorate|cali|lxc|vb-|ve-)/;
const WIRELESS = /^w[lw]/;
/** The metric that the kernel gives an IPv6 route that has none. */
const DEFAULT_IPV6_METRIC = 1024;

/** Lists the interfaces by name. Throws AppError `UNSUPPORTED` without iproute2. */
export const observeLinks = async (run = runTool): Promise<HostLink[]> => {
  const [kernel, networkd] = await Promise.all([readKernelState(run), listNetworkdLinks(run)]);
  const { links: all, bridgePorts } = kernel;
  const toBridge = (link: IpLink): NonNullable<HostLink['bridge']> => {
    const ports = all.filter(({ master }) => master === link.ifname);
    const uplinks = ports.filter((port) => getType(port) !== null).map(({ ifname }) => ifname);
    const ranges = bridgePorts
      .filter(({ ifname }) => uplinks.includes(ifname))
      .flatMap(({ vlans }) => vlans.filter(({ vlan, vlanEnd = vlan }) => vlanEnd > 1))
      .map(({ vlan, vlanEnd = vlan }) => (vlanEnd === vlan ? `${vlan}` : `${Math.max(vlan, 2)}-${vlanEnd}`));
    return {
      stp: Number(link.linkinfo.info_data?.['stp_state']) > 0,
      isVlanAware: isVlanAware(link),
      vlans: isVlanAware(link) ? [...new Set(ranges)].slice(0, MAX_LIST_LENGTH) : [],
      hasGuests: ports.length > uplinks.length,
    };
  };
  const visible = all
    .flatMap((link) => {
      const type = getType(link);
      return type === null ? [] : [{ link, type }];
    })
    .toSorted((a, b) => compareNatural(a.link.ifname, b.link.ifname))
    .slice(0, MAX_LINKS);
  return Promise.all(
    visible.map(async ({ link, type }): Promise<HostLink> => {
      const data = link.linkinfo.info_data ?? {};
      const status = networkd?.find(({ Name }) => Name === link.ifname);
      const unsupported = listUnsupported(link, kernel);
      return {
        type,
        ...(await describeDevice(link)),
        ...(await describeAddresses(link)),
        ...(link.linkinfo.info_kind === undefined && { permanentMacAddress: await findPermanentMac(link, status) }),
        ...describeServers(status),
        routes: listRoutes(link, kernel).slice(0, MAX_LIST_LENGTH),
        ...(unsupported.length > 0 && { unsupported }),
        ...(type === 'vlan' && { vlan: { parent: link.link ?? '', vlanId: Number(data['id']) } }),
        ...(type === 'bond' && { bond: toBond(data) }),
        ...(type === 'bridge' && { bridge: toBridge(link) }),
      };
    }),
  );
};

/** Returns null if networkctl cannot reach systemd-networkd. */
export const listNetworkdLinks = (run = runTool): Promise<NetworkdLink[] | null> =>
  run('networkctl', '--json=short', 'list')
    .then((text) => z.object({ Interfaces: z.array(NetworkdLinkSchema) }).parse(JSON.parse(text)).Interfaces)
    .catch(() => null);

/** Reports only the options that have an effect, because the kernel also keeps those of other modes. */
const toBond = (data: Attributes): NonNullable<HostLink['bond']> => {
  const toNumber = (key: string) => Number(data[key] ?? 0);
  const targets = data['arp_ip_target'];
  const arpTargets = Array.isArray(targets) && toNumber('arp_interval') > 0 ? targets.map(String) : [];
  const usesCarrier = toNumber('miimon') > 0;
  return {
    mode: String(data['mode']),
    hashPolicy: String(data['xmit_hash_policy']),
    ...(data['mode'] === '802.3ad' && { lacpRate: String(data['ad_lacp_rate']) }),
    ...(typeof data['primary'] === 'string' && { primary: data['primary'] }),
    minLinks: toNumber('min_links'),
    monitorIntervalMs: toNumber(arpTargets.length > 0 ? 'arp_interval' : 'miimon'),
    upDelayMs: usesCarrier ? toNumber('updelay') : 0,
    downDelayMs: usesCarrier ? toNumber('downdelay') : 0,
    arpTargets,
  };
};

/** systemd-networkd knows the address by which it matches the NIC, but it does not run in the installer. */
const findPermanentMac = async ({ ifname, address, permaddr }: IpLink, status: NetworkdLink | undefined) => {
  const bytes = status?.PermanentHardwareAddress;
  if (bytes) return bytes.map((byte) => byte.toString(16).padStart(2, '0')).join(':');
  // The type 0 means that the current address is the permanent one.
  const type = await readFile(`/sys/class/net/${ifname}/addr_assign_type`, 'utf8').catch(() => '');
  return permaddr ?? (type.trim() === '0' ? address : undefined);
};

const getType = ({ ifname, link_type, linkinfo: { info_kind: kind } }: IpLink): HostLink['type'] | null => {
  if (link_type !== 'ether' || WIRELESS.test(ifname)) return null;
  if (kind === 'bond' || kind === 'vlan' || kind === 'bridge') return kind;
  return kind === undefined || (kind === 'veth' && !GUEST_VETH.test(ifname)) ? 'ethernet' : null;
};

const describeDevice = async ({ ifname, flags, linkinfo, ...link }: IpLink) => {
  const speed = Number(await readFile(`/sys/class/net/${ifname}/speed`, 'utf8').catch(() => ''));
  const carrierState = flags.includes('LOWER_UP') ? 'up' : 'no-carrier';
  return {
    name: ifname,
    macAddress: String(linkinfo.info_slave_data?.['perm_hwaddr'] ?? link.address),
    state: flags.includes('UP') ? carrierState : 'down',
    // A bridge reports the speed of its fastest port, which changes whenever a VM starts.
    speedMbps: speed > 0 && linkinfo.info_kind !== 'bridge' ? speed : null,
    driver: await readlink(`/sys/class/net/${ifname}/device/driver`).then(basename, () => null),
    mtu: link.mtu,
    maxMtu: link.max_mtu || null,
    master: link.master ?? null,
  } as const;
};

const describeAddresses = async ({ ifindex, addr_info }: IpLink) => {
  const lease = await readFile(`/run/systemd/netif/leases/${ifindex}`, 'utf8').catch(() => '');
  // The virtual IP is a single address with a lifetime.
  const isVirtualIp = ({ dynamic, local, prefixlen }: IpLink['addr_info'][number]) =>
    dynamic && toHostCidr(local) === `${local}/${prefixlen}` && !lease.includes(`\nADDRESS=${local}\n`);
  const entries = addr_info
    .filter((entry) => entry.scope === 'global' && !entry.temporary && !isVirtualIp(entry))
    .slice(0, MAX_LIST_LENGTH)
    .map(({ local, address: peer, prefixlen, dynamic }) => ({
      cidr: peer === undefined ? `${local}/${prefixlen}` : toHostCidr(local),
      dynamic,
    }));
  // A client ID of type 255 starts with the IAID (RFC 4361).
  const iaid = /^CLIENTID=ff([0-9a-f]{8})/m.exec(lease)?.[1];
  return {
    addresses: entries.map(({ cidr }) => cidr),
    dynamicAddresses: entries.filter(({ dynamic }) => dynamic).map(({ cidr }) => cidr),
    ...(iaid !== undefined && { dhcpIaid: Number.parseInt(iaid, 16) }),
  };
};

const describeServers = (link: NetworkdLink | undefined) => {
  const listStatic = (entries: NetworkdLink['DNS']) =>
    (entries ?? [])
      // systemd 252 reports the NTP servers of a file as `runtime`.
      .filter(({ ConfigSource }) => ConfigSource === 'static' || ConfigSource === 'runtime')
      .slice(0, MAX_LIST_LENGTH)
      .map(({ Address = [], Server, Domain }) => Server ?? Domain ?? formatAddress(Address));
  return {
    dns: listStatic(link?.DNS),
    searchDomains: listStatic(link?.SearchDomains),
    ntp: listStatic(link?.NTP),
    networkFile: link?.NetworkFile ?? null,
  };
};

const formatAddress = (bytes: readonly number[]): string =>
  bytes.length === 4 ? bytes.join('.') : ipv6FromHex(Buffer.from(bytes).toString('hex'));

/** An address with a peer is reported as a single address and a route to the peer, which has the same effect. */
const listRoutes = ({ ifname, addr_info }: IpLink, { routes }: KernelState): HostLink['routes'] => {
  const leadsToPeer = (to: string) =>
    addr_info.some(({ address }) => address !== undefined && cidrContains(to, address));
  return routes
    .filter(({ dev, type, table }) => dev === ifname && type === 'unicast' && table === 'main')
    .filter(({ protocol, to }) => protocol !== 'kernel' || leadsToPeer(to))
    .map((route) => {
      const { to, via, metric, protocol } = route;
      return {
        to,
        ...(via !== undefined && { via }),
        ...(metric !== undefined && !(isIpv6(to) && metric === DEFAULT_IPV6_METRIC) && { metric }),
        isDynamic: protocol !== 'kernel' && !isStaticRoute(route),
      };
    });
};
