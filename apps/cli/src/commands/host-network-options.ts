// The options that describe an interface in `quorate host network create` and `set`.

import {
  BOND_HASH_POLICIES,
  BOND_MODES,
  type HostInterface,
  HostInterfaceSchema,
  isGatewayRoute,
  toGatewayRoutes,
} from '@quorate/core/hosts/network/config';
import { parseRoute } from '@quorate/core/hosts/network/text';
import { splitList } from '@quorate/core/text/address';
import { type Command, Option } from 'commander';
import { parseWholeNumber, toKebabCase, validateInput } from './command';

const LISTS = ['addresses', 'dns', 'searchDomains', 'ntp', 'ports', 'vlans', 'arpTargets'] as const;
const SWITCHES = ['dhcp', 'ipv6Auto', 'stp'] as const;
const TEXTS = ['mode', 'hashPolicy', 'lacpRate', 'primary', 'parent', 'macAddress'] as const;
const NUMBERS = ['mtu', 'vlanId', 'minLinks', 'monitorIntervalMs', 'upDelayMs', 'downDelayMs'] as const;

export type InterfaceOptions = Partial<
  Record<(typeof LISTS | typeof SWITCHES | typeof TEXTS | typeof NUMBERS)[number] | 'gateways' | 'routes', string>
>;

const onOff = (flag: string, description: string) => new Option(`${flag} <state>`, description).choices(['on', 'off']);

export const withInterfaceOptions = (command: Command): Command =>
  command
    .option(
      '--addresses <list>',
      'static addresses, such as 10.0.0.5/24; every list is comma-separated, and "" is empty',
    )
    .addOption(onOff('--dhcp', 'request an IPv4 address with DHCP'))
    .addOption(onOff('--ipv6-auto', 'configure IPv6 from router advertisements'))
    .option('--gateways <list>', 'default gateways')
    .option('--routes <list>', 'other routes, such as "10.1.0.0/16 via 10.0.0.2 metric 50"')
    .option('--mtu <bytes>', 'MTU, from 1280 to 9216')
    .option('--mac-address <address>', 'MAC address, or "" for the default')
    .option('--dns <list>', 'DNS servers')
    .option('--search-domains <list>', 'DNS search domains')
    .option('--ntp <list>', 'NTP servers')
    .option('--ports <list>', 'ports of a bridge or a bond')
    .option('--vlans <list>', 'tagged VLANs that a bridge carries, such as 20,100-199')
    .addOption(onOff('--stp', 'run the Spanning Tree Protocol on a bridge'))
    .addOption(new Option('--mode <mode>', 'mode of a bond').choices(BOND_MODES))
    .addOption(new Option('--hash-policy <policy>', 'transmit hash policy of a bond').choices(BOND_HASH_POLICIES))
    .option('--lacp-rate <rate>', 'LACP rate of an 802.3ad bond: slow or fast')
    .option('--min-links <count>', 'ports that an 802.3ad bond needs to have a link')
    .option('--primary <port>', 'preferred port of a bond, or "" for none')
    .option('--monitor-interval-ms <ms>', 'time between checks of the ports of a bond (100 by default)')
    .option('--up-delay-ms <ms>', 'time for which a port of a bond must have a link before it is used')
    .option('--down-delay-ms <ms>', 'time after which a port of a bond without a link is no longer used')
    .option('--arp-targets <list>', 'addresses with which a bond checks its ports, instead of their carrier')
    .option('--parent <interface>', 'interface that carries a VLAN')
    .option('--vlan-id <id>', 'ID of a VLAN');

/** Returns the settings with the options applied. Throws AppError `INVALID_INPUT`. */
export const applyInterfaceOptions = (
  current: Pick<HostInterface, 'name' | 'type' | 'routes'>,
  options: InterfaceOptions,
): HostInterface => {
  const convert = (keys: readonly (keyof InterfaceOptions)[], parse: (text: string, key: string) => unknown) =>
    keys.flatMap((key) => (options[key] === undefined ? [] : [[key, parse(options[key], key)] as const]));
  const { gateways, routes } = options;
  const settings = {
    ...current,
    ...Object.fromEntries([
      ...convert(LISTS, splitList),
      ...convert(SWITCHES, (text) => text === 'on'),
      ...convert(TEXTS, (text) => text || undefined),
      ...convert(NUMBERS, (text, key) => parseWholeNumber(`--${toKebabCase(key)}`, text)),
    ]),
    routes: [
      ...(gateways === undefined
        ? current.routes.filter(isGatewayRoute)
        : toGatewayRoutes(splitList(gateways), current.routes)),
      ...(routes === undefined
        ? current.routes.filter((route) => !isGatewayRoute(route))
        : splitList(routes).map(parseRoute)),
    ],
  };
  return HostInterfaceSchema.parse(validateInput(HostInterfaceSchema, settings as HostInterface, current.name));
};
