/** The edits of a host's network configuration that the CLI, the dashboard and "Connect VMs to the LAN" share. */

import { AppError } from '../../errors/app-error';
import { advice, step } from '../../steps/advice';
import { isIpv6 } from '../../text/ip-ranges';
import { describeIssue } from '../../text/validation';
import { pickBondOptions } from './bond';
import {
  DEFAULT_MTU,
  findInterface,
  findMaster,
  getLowerNames,
  getPorts,
  type HostInterface,
  HostInterfaceSchema,
  type HostNetworkConfig,
} from './config';
import type { HostLink, HostNetworkReport } from './report';

type Host = Pick<HostNetworkReport, 'config' | 'links'>;

/**
 * Returns the managed settings of an interface, or else the settings that reproduce its current state.
 *
 * @throws AppError `NOT_FOUND`, or `HOST_NETWORK_INVALID` if Quorate cannot express the current state.
 */
export const getInterfaceSettings = ({ config, links }: Host, name: string): HostInterface => {
  const managed = findInterface(config, name);
  if (managed !== undefined) return managed;
  const link = links.find((entry) => entry.name === name);
  if (link === undefined)
    throw new AppError('NOT_FOUND', {
      message: `the host has no interface ${name}`,
      hint: advice`Run ${step('show-host-network', null, 'HOST')} to list its interfaces.`,
    });
  const { data, error } = HostInterfaceSchema.safeParse(describeLink(link, links));
  if (data !== undefined) return data;
  const [issue] = error.issues;
  throw new AppError('HOST_NETWORK_INVALID', {
    message: `Quorate cannot manage ${name} as it is: ${describeIssue(issue?.path.join('.') ?? '', issue?.message)}`,
  });
};

/**
 * Adds or replaces an interface. The interfaces that it is connected to become managed too, because systemd-networkd
 * stores a connection in the file of the lower interface. A new port passes its addresses, routes and servers to its
 * bridge or bond, so that the host stays reachable.
 *
 * @throws AppError like `getInterfaceSettings`, for a port or a parent.
 */
export const putInterface = (host: Host, entry: HostInterface): HostNetworkConfig => {
  const exists = findInterface(host.config, entry.name) !== undefined;
  const replaced = host.config.interfaces.map((other) => (other.name === entry.name ? entry : other));
  const config = adoptConnected({ interfaces: exists ? replaced : [...replaced, entry] }, host);
  const ports = config.interfaces.filter(({ name }) => getPorts(entry).includes(name));
  const inherited = ports.find(hasAddresses);
  const master = ports.reduce(mergeIpSettings, entry);
  // The port that had the addresses provides the MAC address, so it comes first.
  const order = (name: string) => Number(name !== inherited?.name);
  const sorted =
    'ports' in master ? { ...master, ports: master.ports.toSorted((a, b) => order(a) - order(b)) } : master;
  return {
    interfaces: config.interfaces.map((other) => {
      if (other.name === entry.name) return sorted;
      return ports.includes(other) ? withoutIpSettings(other) : other;
    }),
  };
};

/**
 * Removes an interface from the configuration. A bridge or a bond returns its addresses, routes and servers to its
 * first port.
 *
 * @throws AppError `NOT_FOUND` if Quorate does not manage the interface.
 */
export const removeInterface = (config: HostNetworkConfig, name: string): HostNetworkConfig => {
  const removed = findInterface(config, name);
  if (removed === undefined)
    throw new AppError('NOT_FOUND', {
      message: `Quorate does not manage an interface ${name} on this host`,
      hint: advice`Run ${step('show-host-network', null, 'HOST')} to list the managed interfaces.`,
    });
  const interfaces = config.interfaces
    .filter((entry) => entry !== removed)
    .map((entry) => (entry.name === getPorts(removed)[0] ? mergeIpSettings(entry, removed) : entry))
    .map((entry) => ('ports' in entry ? { ...entry, ports: entry.ports.filter((port) => port !== name) } : entry));
  return { interfaces };
};

/**
 * Returns the configuration in which the bridge `bridge` has the interface `uplink` as its port, or null if the host
 * already has that bridge with a port.
 *
 * @throws AppError `HOST_NETWORK_INVALID` if the uplink is another bridge, and like `putInterface`.
 */
export const planLanBridge = (host: Host, bridge: string, uplink: string): HostNetworkConfig | null => {
  const isBridge = (name: string) => host.links.some((link) => link.name === name && link.type === 'bridge');
  if (isBridge(bridge) && host.links.some(({ master }) => master === bridge)) return null;
  if (isBridge(uplink))
    throw new AppError('HOST_NETWORK_INVALID', {
      message: `the LAN is already connected to the bridge ${uplink}, but the bridge needs the same name on every host`,
      hint: `Choose the bridge name ${uplink}.`,
    });
  return putInterface(host, HostInterfaceSchema.parse({ type: 'bridge', name: bridge, ports: [uplink] }));
};

export const hasAddresses = ({ addresses, dhcp, ipv6Auto }: HostInterface): boolean =>
  addresses.length > 0 || dhcp || ipv6Auto;

const describeLink = (link: HostLink, links: readonly HostLink[]) => {
  const ports = links.filter(({ master }) => master === link.name);
  const first = ports.find(({ macAddress }) => macAddress === link.macAddress);
  const portSettings = {
    ports: [...new Set([...(first === undefined ? [] : [first]), ...ports])].map(({ name }) => name),
  };
  const parent = links.find(({ name }) => name === link.vlan?.parent);
  const defaultMac =
    link.type === 'ethernet' ? (link.permanentMacAddress ?? link.macAddress) : (parent ?? first)?.macAddress;
  return {
    type: link.type,
    name: link.name,
    ...(link.master === null && link.mtu !== DEFAULT_MTU ? { mtu: link.mtu } : {}),
    ...(link.macAddress === defaultMac ? {} : { macAddress: link.macAddress }),
    addresses: link.addresses.filter((cidr) => !link.dynamicAddresses.includes(cidr)),
    dhcp: link.dynamicAddresses.some((cidr) => !isIpv6(cidr)),
    ...(link.dhcpIaid === undefined ? {} : { dhcpIaid: link.dhcpIaid }),
    ipv6Auto: link.dynamicAddresses.some(isIpv6) || link.routes.some(({ to, isDynamic }) => isDynamic && isIpv6(to)),
    routes: link.routes.flatMap(({ isDynamic, ...route }) => (isDynamic ? [] : [route])),
    dns: link.dns,
    searchDomains: link.searchDomains,
    ntp: link.ntp,
    ...link.vlan,
    ...(link.bond && { mode: link.bond.mode, hashPolicy: link.bond.hashPolicy, ...portSettings }),
    ...pickBondOptions(link.bond),
    ...(link.bridge && { stp: link.bridge.stp, vlans: link.bridge.vlans, ...portSettings }),
  };
};

/** Adds the unmanaged interfaces below a managed one, and those above it, which would otherwise be disconnected. */
const adoptConnected = (config: HostNetworkConfig, host: Host): HostNetworkConfig => {
  const connected = config.interfaces.flatMap((entry) => [
    ...getLowerNames(entry),
    ...(findInterface(host.config, entry.name) === undefined ? listUpperNames(entry.name, config, host.links) : []),
  ]);
  const name = connected.find((candidate) => findInterface(config, candidate) === undefined);
  if (name === undefined) return config;
  return adoptConnected({ interfaces: [...config.interfaces, getInterfaceSettings(host, name)] }, host);
};

const listUpperNames = (name: string, config: HostNetworkConfig, links: readonly HostLink[]): string[] =>
  links.flatMap((link) => {
    if (link.vlan?.parent === name) return [link.name];
    return link.name === name && link.master !== null && findMaster(config, name) === undefined ? [link.master] : [];
  });

const mergeIpSettings = (target: HostInterface, source: HostInterface): HostInterface => {
  const union = (field: 'addresses' | 'dns' | 'searchDomains' | 'ntp') => [
    ...new Set([...target[field], ...source[field]]),
  ];
  const mtu = target.mtu ?? source.mtu;
  const dhcpIaid = target.dhcpIaid ?? source.dhcpIaid;
  return {
    ...target,
    ...(mtu === undefined ? {} : { mtu }),
    ...(dhcpIaid === undefined ? {} : { dhcpIaid }),
    addresses: union('addresses'),
    dhcp: target.dhcp || source.dhcp,
    ipv6Auto: target.ipv6Auto || source.ipv6Auto,
    routes: [...target.routes, ...source.routes.filter(({ to }) => !target.routes.some((route) => route.to === to))],
    dns: union('dns'),
    searchDomains: union('searchDomains'),
    ntp: union('ntp'),
  };
};

const withoutIpSettings = ({ mtu: _mtu, dhcpIaid: _iaid, ...entry }: HostInterface): HostInterface => ({
  ...entry,
  addresses: [],
  dhcp: false,
  ipv6Auto: false,
  routes: [],
  dns: [],
  searchDomains: [],
  ntp: [],
});
