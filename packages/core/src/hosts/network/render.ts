/** Converts a host's network configuration to the files of systemd-networkd. See systemd.network(5). */
import { isIpv6 } from '../../text/ip-ranges';
import { BOND_DEFAULTS } from './bond';
import {
  findInterface,
  findMaster,
  getEffectiveMtu,
  getLowerNames,
  type HostInterface,
  type HostNetworkConfig,
  type HostRoute,
  isDefaultRoute,
  isInSubnets,
} from './config';
import { findNicAddress, listNicAddresses, type NicAddresses } from './nics';
import type { HostLink } from './report';

/** systemd-networkd uses the first file that matches an interface, and other programs start their names with 10. */
export const NETWORK_FILE_PREFIX = '05-quorate';
const HEADER = '# Written by Quorate. Change this file with "quorate host network" or in the dashboard.\n';

type Setting = readonly [key: string, value: string | number | boolean | undefined];

/** Returns the text of each file by its name. The configuration must be valid. */
export const renderNetworkFiles = (
  config: HostNetworkConfig,
  links: readonly HostLink[],
  nics: NicAddresses = listNicAddresses(config, links),
): Record<string, string> =>
  Object.fromEntries(
    config.interfaces.flatMap((entry) => {
      const mac = getMacAddress(config, entry, links);
      const match = renderMatch(entry.name, findNicAddress(nics, entry.name));
      const network = [getNetworkFileName(entry.name), HEADER + match + renderNetwork(config, entry, links)];
      if (entry.type === 'ethernet') return [network];
      return [[`${NETWORK_FILE_PREFIX}-${entry.name}.netdev`, HEADER + renderNetdev(config, entry, mac)], network];
    }),
  );

export const getNetworkFileName = (name: string): string => `${NETWORK_FILE_PREFIX}-${name}.network`;

/** A NIC that the kernel has renamed still uses the file with its old name. */
export const isOwnNetworkFile = (path: string | null | undefined): boolean =>
  path?.includes(`/${NETWORK_FILE_PREFIX}-`) === true;

/** Bonds, VLANs and bridges can share the address of a NIC, but only they have a kind. */
const renderMatch = (name: string, permanentAddress: string | undefined): string =>
  section(
    'Match',
    permanentAddress === undefined
      ? [['Name', name]]
      : [
          ['PermanentMACAddress', permanentAddress],
          ['Kind', '!*'],
        ],
  );

/** A bridge or a bond gets the MAC address of its first port, so that DHCP leases and ARP entries stay valid. */
const getMacAddress = (
  config: HostNetworkConfig,
  entry: HostInterface,
  links: readonly HostLink[],
): string | undefined => {
  if (entry.macAddress !== undefined) return entry.macAddress;
  if (entry.type === 'ethernet') return links.find(({ name }) => name === entry.name)?.macAddress;
  const lower = findInterface(config, getLowerNames(entry)[0] ?? '');
  return lower && getMacAddress(config, lower, links);
};

const renderNetdev = (config: HostNetworkConfig, entry: HostInterface, mac: string | undefined): string => {
  const netdev = section('NetDev', [
    ['Name', entry.name],
    ['Kind', entry.type],
    ['MACAddress', entry.type === 'vlan' ? undefined : mac],
    ['MTUBytes', entry.type === 'vlan' ? undefined : getEffectiveMtu(config, entry)],
  ]);
  if (entry.type === 'vlan') return netdev + section('VLAN', [['Id', entry.vlanId]]);
  if (entry.type === 'bond') {
    const { arpTargets = [], monitorIntervalMs = BOND_DEFAULTS.monitorIntervalMs, upDelayMs, downDelayMs } = entry;
    return (
      netdev +
      section('Bond', [
        ['Mode', entry.mode],
        ['TransmitHashPolicy', entry.hashPolicy],
        ['LACPTransmitRate', entry.lacpRate],
        ['MinLinks', entry.minLinks],
        [arpTargets.length > 0 ? 'ARPIntervalSec' : 'MIIMonitorSec', `${monitorIntervalMs}ms`],
        ['ARPIPTargets', arpTargets.join(' ') || undefined],
        ['UpDelaySec', upDelayMs && `${upDelayMs}ms`],
        ['DownDelaySec', downDelayMs && `${downDelayMs}ms`],
      ])
    );
  }
  if (entry.type !== 'bridge') return netdev;
  return (
    netdev +
    section('Bridge', [
      ['STP', entry.stp],
      ['VLANFiltering', entry.vlans.length > 0 || undefined],
    ])
  );
};

/**
 * systemd-networkd-wait-online delays a boot by two minutes if a required interface has no carrier and waits for DHCP
 * or IPv6, and also if no interface is required. Only the most likely uplinks are therefore required: those with a
 * gateway, or else those with DHCP, or else those with an address.
 */
const isRequiredForOnline = (config: HostNetworkConfig, entry: HostInterface, links: readonly HostLink[]): boolean => {
  const hasGateway = ({ routes }: Pick<HostInterface, 'routes'>) => routes.some(isDefaultRoute);
  const isForeign = ({ name, networkFile }: HostLink) =>
    findInterface(config, name) === undefined && networkFile !== null && !isOwnNetworkFile(networkFile);
  if (config.interfaces.some(hasGateway) || links.filter(isForeign).some(hasGateway)) return hasGateway(entry);
  return config.interfaces.some(({ dhcp }) => dhcp) ? entry.dhcp : entry.addresses.length > 0;
};

const renderNetwork = (config: HostNetworkConfig, entry: HostInterface, links: readonly HostLink[]): string => {
  const master = findMaster(config, entry.name);
  const vlans = config.interfaces.flatMap((other) =>
    other.type === 'vlan' && other.parent === entry.name ? [other] : [],
  );
  const isStatic = entry.addresses.length > 0;
  const ownVlans = vlans.map(({ vlanId }) => String(vlanId));
  // A bond sets the MAC addresses of its ports.
  const ownMac = master?.type === 'bond' ? undefined : entry.macAddress;
  return [
    section('Link', [
      // systemd-networkd keeps the previous MTU if the setting is absent.
      ['MTUBytes', getEffectiveMtu(config, entry)],
      ['MACAddress', 'ports' in entry ? getMacAddress(config, entry, links) : ownMac],
      ['RequiredForOnline', isRequiredForOnline(config, entry, links)],
    ]),
    section('Network', [
      [master?.type === 'bond' ? 'Bond' : 'Bridge', master?.name],
      ['PrimarySlave', (master?.type === 'bond' && master.primary === entry.name) || undefined],
      ...repeat(
        'VLAN',
        vlans.map(({ name }) => name),
      ),
      ['DHCP', entry.dhcp ? 'ipv4' : undefined],
      // A link-local address would let guests reach the host on a bridge that is meant to have no address.
      ['LinkLocalAddressing', entry.ipv6Auto || entry.addresses.some(isIpv6) ? 'ipv6' : false],
      ['IPv6AcceptRA', entry.ipv6Auto],
      // A replica needs its static address even while the cable is unplugged.
      ['ConfigureWithoutCarrier', isStatic || !entry.dhcp],
      ...repeat('Address', entry.addresses),
      ...repeat('DNS', entry.dns),
      ...repeat('Domains', entry.searchDomains),
      ...repeat('NTP', entry.ntp),
    ]),
    entry.dhcp ? renderDhcp(entry) : '',
    ...entry.routes.map((route) => renderRoute(entry, route)),
    master?.type === 'bridge' && master.vlans.length > 0 ? renderBridgeVlans(master.vlans) : '',
    // A VLAN interface on a VLAN-aware bridge receives only the VLANs that the bridge's own port has.
    entry.type === 'bridge' && entry.vlans.length > 0 ? renderBridgeVlans(ownVlans) : '',
  ].join('');
};

const renderDhcp = ({ dhcpIaid, dns, ntp }: HostInterface): string =>
  section('DHCPv4', [
    ['ClientIdentifier', dhcpIaid === undefined ? 'mac' : 'duid'],
    ['IAID', dhcpIaid],
    ['UseDNS', dns.length === 0],
    ['UseNTP', ntp.length === 0],
  ]);

const renderRoute = (entry: HostInterface, { to, via, metric }: HostRoute): string => {
  const isOutsideSubnets = via !== undefined && !isInSubnets(entry, via);
  return section('Route', [
    ['Destination', to],
    ['Gateway', via],
    ['GatewayOnLink', isOutsideSubnets || undefined],
    ['Metric', metric],
  ]);
};

const renderBridgeVlans = (vlans: readonly string[]): string =>
  section('BridgeVLAN', [
    ['PVID', 1],
    ['EgressUntagged', 1],
  ]) + vlans.map((range) => section('BridgeVLAN', [['VLAN', range]])).join('');

const repeat = (key: string, values: readonly string[]): Setting[] => values.map((value) => [key, value]);

const section = (name: string, settings: readonly Setting[]): string => {
  const lines = settings.flatMap(([key, value]) => {
    if (typeof value === 'boolean') return [`${key}=${value ? 'yes' : 'no'}\n`];
    return value === undefined ? [] : [`${key}=${value}\n`];
  });
  return `\n[${name}]\n${lines.join('')}`;
};
