/** Reads the host's interfaces from iproute2, sysfs and systemd-networkd. */
import { readFile, readlink } from 'node:fs/promises';
import { basename } from 'node:path';
import { type HostLink, MAX_LINKS, MAX_LIST_LENGTH } from '@quorate/core/hosts/network/report';
import { ipv6FromHex } from '@quorate/core/text/address';
import { isIpv6, toHostCidr } from '@quorate/core/text/ip-ranges';
import { compareNatural } from '@quorate/core/text/natural-order';
import * as z from 'zod';
import { runTool } from './tools';

const IpLinkSchema = z.object({
  ifindex: z.number(),
  ifname: z.string(),
  flags: z.array(z.string()),
  mtu: z.number(),
  max_mtu: z.number().optional(),
  link_type: z.string().optional(),
  address: z.string().default(''),
  master: z.string().optional(),
  link: z.string().nullish(),
  linkinfo: z
    .object({
      info_kind: z.string().optional(),
      info_data: z.record(z.string(), z.unknown()).optional(),
      info_slave_data: z.object({ perm_hwaddr: z.string().optional() }).optional(),
    })
    .default({}),
  addr_info: z.array(
    z.object({
      local: z.string().default(''),
      prefixlen: z.number().default(0),
      scope: z.string().optional(),
      dynamic: z.boolean().default(false),
      temporary: z.boolean().default(false),
    }),
  ),
});
type IpLink = z.infer<typeof IpLinkSchema>;

const IpRouteSchema = z.object({
  dst: z.string(),
  dev: z.string().optional(),
  gateway: z.string().optional(),
  protocol: z.string().optional(),
  metric: z.number().optional(),
});
const BridgePortSchema = z.object({
  ifname: z.string(),
  vlans: z.array(z.object({ vlan: z.number(), vlanEnd: z.number().optional() })).default([]),
});

const SourceSchema = z.object({
  ConfigSource: z.string().optional(),
  Address: z.array(z.number()).optional(),
  Server: z.string().optional(),
  Domain: z.string().optional(),
});
const NetworkdLinkSchema = z.object({
  Name: z.string(),
  AdministrativeState: z.string().optional(),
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
export const observeLinks = async (): Promise<HostLink[]> => {
  const [all, routes, networkd] = await Promise.all([
    readJson(IpLinkSchema, 'ip', '-details', 'address', 'show'),
    listRoutes(),
    listNetworkdLinks(),
  ]);
  const isVlanAware = (link: IpLink) => link.linkinfo.info_data?.['vlan_filtering'] === 1;
  const bridgePorts = all.some(isVlanAware) ? await readJson(BridgePortSchema, 'bridge', '-compressvlans', 'vlan') : [];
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
      return {
        type,
        ...(await describeDevice(link)),
        ...(await describeAddresses(link)),
        ...describeServers(networkd?.find(({ Name }) => Name === link.ifname)),
        routes: routes.flatMap(({ dev, ...route }) => (dev === link.ifname ? [route] : [])).slice(0, MAX_LIST_LENGTH),
        ...(type === 'vlan' && { vlan: { parent: link.link ?? '', vlanId: Number(data['id']) } }),
        ...(type === 'bond' && { bond: { mode: String(data['mode']), hashPolicy: String(data['xmit_hash_policy']) } }),
        ...(type === 'bridge' && { bridge: toBridge(link) }),
      };
    }),
  );
};

/** Returns null if networkctl cannot reach systemd-networkd. */
export const listNetworkdLinks = (): Promise<NetworkdLink[] | null> =>
  runTool('networkctl', '--json=short', 'list')
    .then((text) => z.object({ Interfaces: z.array(NetworkdLinkSchema) }).parse(JSON.parse(text)).Interfaces)
    .catch(() => null);

const readJson = async <S extends z.ZodType>(schema: S, tool: string, ...args: readonly string[]) =>
  z.array(schema).parse(JSON.parse((await runTool(tool, '-json', ...args)) || '[]'));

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
    macAddress: linkinfo.info_slave_data?.perm_hwaddr ?? link.address,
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
    .map(({ local, prefixlen, dynamic }) => ({ cidr: `${local}/${prefixlen}`, dynamic }));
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

const listRoutes = async () => {
  const list = async (family: '-4' | '-6', defaultRoute: string) =>
    (await readJson(IpRouteSchema, 'ip', family, 'route', 'show', 'type', 'unicast'))
      .filter(({ protocol }) => protocol !== 'kernel')
      .map(({ dst, dev, gateway, protocol = 'boot', metric }) => {
        const subnet = dst.includes('/') ? dst : toHostCidr(dst);
        const to = dst === 'default' ? defaultRoute : subnet;
        return {
          dev,
          to,
          ...(gateway !== undefined && { via: gateway }),
          ...(metric !== undefined && !(isIpv6(to) && metric === DEFAULT_IPV6_METRIC) && { metric }),
          isDynamic: protocol !== 'boot' && protocol !== 'static',
        };
      });
  // The second command fails on a host without IPv6.
  return (await Promise.all([list('-4', '0.0.0.0/0'), list('-6', '::/0').catch(() => [])])).flat();
};
