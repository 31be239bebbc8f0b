/** Finds the mistakes in a network configuration that can be seen without trying it. */

import { AppError } from '../../errors/app-error';
import { isHostAddress } from '../../networks/network';
import { isLoopbackHost, isWildcardHost } from '../../text/address';
import { cidrContains, isIpv6, LINK_LOCAL_CIDR } from '../../text/ip-ranges';
import { checkBondOptions, hasOtherBondSettings } from './bond';
import {
  findInterface,
  findMaster,
  getEffectiveMtu,
  getLowerNames,
  getPorts,
  type HostInterface,
  type HostNetworkConfig,
  isInSubnets,
  withoutPrefixLength,
} from './config';
import { hasAddresses } from './edit';
import type { HostLink, HostNetworkReport } from './report';

/** The names of loopback, of Quorate's own devices and of the kernel's settings for all interfaces. */
const RESERVED_NAME = /^(lo|all|default|quorate\d*|qt[0-9a-f]{13})$/;
const LOWER_TYPES = {
  ethernet: [],
  bond: ['ethernet'],
  vlan: ['ethernet', 'bond', 'bridge'],
  bridge: ['ethernet', 'bond', 'vlan'],
} as const satisfies Record<HostInterface['type'], readonly HostInterface['type'][]>;

/**
 * Verifies that a host can change to `config`.
 *
 * @throws AppError `HOST_NETWORK_READ_ONLY`, or `HOST_NETWORK_INVALID` with all problems in `data.problems`.
 */
export const requireValidNetwork = (config: HostNetworkConfig, host: HostNetworkReport): void => {
  if (host.readOnly.network !== null) throw new AppError('HOST_NETWORK_READ_ONLY', { message: host.readOnly.network });
  // The other rules follow the connections between interfaces, so they require a sound structure.
  const structural = config.interfaces.flatMap((entry) => checkStructure(entry, config));
  const problems =
    structural.length > 0
      ? structural
      : [
          ...config.interfaces.flatMap((entry) => [
            ...checkLayers(entry, config, host.links),
            ...checkAddresses(entry, config, host.links),
            ...(entry.type === 'bond' ? checkBondOptions(entry) : []),
            ...checkAgainstHost(entry, config, host),
            ...checkServers(entry, host),
          ]),
          ...checkRemovals(config, host),
          ...checkUnmanagedDependents(config, host),
        ];
  rejectProblems(problems);
};

/** @throws AppError `HOST_NETWORK_INVALID` unless the list is empty. */
export const rejectProblems = (found: readonly string[]): void => {
  const problems = [...new Set(found)];
  if (problems.length > 0)
    throw new AppError('HOST_NETWORK_INVALID', { message: problems.join('; '), data: { problems } });
};

/**
 * Returns true if the kernel cannot change the existing device into this one, so that it must be created again.
 *
 * @param previous - The settings that `entry` replaces. They show which options of a bond were removed.
 */
export const needsRecreation = (
  entry: HostInterface,
  link: HostLink,
  previous?: HostInterface | HostLink['bond'],
): boolean => {
  if (entry.type !== link.type) return true;
  if (entry.type === 'vlan')
    return entry.parent !== link.vlan?.parent || entry.vlanId !== link.vlan.vlanId || losesMacAddress(entry, previous);
  return entry.type === 'bond' && hasOtherBondSettings(entry, link.bond, previous);
};

/** Whether an interface returns to its default MAC address, which systemd-networkd does not restore. */
export const losesMacAddress = (entry: HostInterface, previous?: HostInterface | HostLink['bond']): boolean =>
  entry.macAddress === undefined && previous !== undefined && 'macAddress' in previous && !!previous.macAddress;

/** Warns about each new gateway outside the interface's subnets. Some providers use one, but it is often a typo. */
export const listGatewayWarnings = (entry: HostInterface, links: readonly HostLink[]): string[] => {
  const isExpected = (via: string) =>
    isInSubnets(entry, via) ||
    (isIpv6(via) ? entry.ipv6Auto || cidrContains(LINK_LOCAL_CIDR, via) : entry.dhcp) ||
    entry.routes.some((route) => route.via === undefined && cidrContains(route.to, via)) ||
    links.some(({ routes }) => routes.some((route) => route.via === via));
  return [...new Set(entry.routes.flatMap(({ via }) => via ?? []))]
    .filter((via) => !isExpected(via))
    .map((via) => `The gateway ${via} is not in a subnet of ${entry.name}, so it must be directly on the link.`);
};

const when = (condition: boolean, problem: string): string[] => (condition ? [problem] : []);

const checkStructure = (entry: HostInterface, config: HostNetworkConfig): string[] => {
  const { name } = entry;
  const allPorts = config.interfaces.flatMap(getPorts);
  const lowerProblems = getLowerNames(entry).flatMap((lowerName) => {
    const lower = findInterface(config, lowerName);
    if (lower === undefined) return [`${name} uses ${lowerName}, which is not in the configuration`];
    const isAllowed = LOWER_TYPES[entry.type].some((type) => type === lower.type);
    // This rule also excludes every cycle, because a cycle needs a VLAN that is above and below a bridge.
    const isBridgeVlan = lower.type === 'vlan' && findInterface(config, lower.parent)?.type === 'bridge';
    return [
      ...when(!isAllowed, `the ${entry.type} ${name} cannot use the ${lower.type} interface ${lowerName}`),
      ...when(isBridgeVlan, `${lowerName} is a VLAN on a bridge, so it cannot be a port of ${name}`),
    ];
  });
  return [
    ...when(RESERVED_NAME.test(name), `the name ${name} is reserved`),
    ...when(findInterface(config, name) !== entry, `${name} is listed twice`),
    ...when(allPorts.indexOf(name) !== allPorts.lastIndexOf(name), `${name} can be a port of only one bridge or bond`),
    ...lowerProblems,
  ];
};

const checkLayers = (entry: HostInterface, config: HostNetworkConfig, links: readonly HostLink[]): string[] => {
  const { name } = entry;
  const worksWithoutStp =
    links.some((link) => link.name === name && link.bridge?.stp === false) &&
    getPorts(entry).every((port) => links.some((link) => link.name === port && link.master === name));
  const master = findMaster(config, name);
  const servers = [...entry.dns, ...entry.searchDomains, ...entry.ntp];
  const hasIpSettings = hasAddresses(entry) || entry.routes.length > 0 || servers.length > 0 || entry.mtu !== undefined;
  const problems = [
    ...when(
      master !== undefined && hasIpSettings,
      `${name} is a port, so set its addresses, routes, servers and MTU on ${master?.name}`,
    ),
    ...when(
      entry.type === 'bridge' && entry.ports.length > 1 && !entry.stp && !worksWithoutStp,
      `the bridge ${name} has several ports, which can form a loop: use a bond as its port, or turn on STP`,
    ),
  ];
  const parent = entry.type === 'vlan' ? findInterface(config, entry.parent) : undefined;
  if (entry.type !== 'vlan' || parent === undefined) return problems;
  const parentMtu = getEffectiveMtu(config, parent);
  const first = config.interfaces.find(
    (other) => other.type === 'vlan' && other.parent === entry.parent && other.vlanId === entry.vlanId,
  );
  return [
    ...problems,
    ...when(first !== entry, `${first?.name} and ${name} are both VLAN ${entry.vlanId} on ${parent.name}`),
    ...when(
      getEffectiveMtu(config, entry) > parentMtu,
      `the MTU of ${name} exceeds that of ${parent.name}, ${parentMtu}`,
    ),
    ...when(
      findMaster(config, parent.name)?.type === 'bond',
      `${parent.name} is a port of a bond, so the VLAN ${name} must use the bond as its parent`,
    ),
  ];
};

/** Returns true for the network address and the broadcast address of an IPv4 subnet that has them. */
const isSubnetBoundary = (cidr: string, address: string): boolean =>
  !isIpv6(cidr) && !/\/3[12]$/.test(cidr) && !isHostAddress(cidr, address);

/** The addresses and routes that the host already has are accepted, however unusual they are. */
const checkAddresses = (entry: HostInterface, config: HostNetworkConfig, links: readonly HostLink[]): string[] => {
  const current = links.flatMap(({ addresses }) => addresses);
  const all = config.interfaces.flatMap(({ addresses }) => addresses.map(withoutPrefixLength));
  const addressProblems = entry.addresses.flatMap((cidr) => {
    const address = withoutPrefixLength(cidr);
    const count = (list: readonly string[]) => list.filter((other) => withoutPrefixLength(other) === address).length;
    if (current.includes(cidr) && count(all) <= count(current)) return [];
    const isMulticast = cidrContains('224.0.0.0/3', address) || cidrContains('ff00::/8', address);
    const isSpecial = isLoopbackHost(address) || isWildcardHost(address) || cidrContains(LINK_LOCAL_CIDR, address);
    return [
      ...when(
        isSubnetBoundary(cidr, address) || isMulticast || isSpecial || cidr.endsWith('/0'),
        `${cidr} is not a host address`,
      ),
      ...when(count(all) > 1, `${address} is assigned twice`),
    ];
  });
  const routeProblems = entry.routes.flatMap(({ to, via }) => {
    const exists = links.some(({ routes }) => routes.some((route) => route.to === to && route.via === via));
    if (via === undefined || exists) return [];
    const subnets = entry.addresses.filter((cidr) => isIpv6(cidr) === isIpv6(via));
    const isAutomatic = isIpv6(via) ? entry.ipv6Auto || cidrContains(LINK_LOCAL_CIDR, via) : entry.dhcp;
    const isBoundary = subnets.some((cidr) => cidrContains(cidr, via) && isSubnetBoundary(cidr, via));
    return [
      ...when(isBoundary, `the gateway ${via} is not a host address`),
      ...when(isIpv6(to) !== isIpv6(via), `the route to ${to} has the gateway ${via} of another IP version`),
      ...when(
        subnets.length === 0 && !isAutomatic,
        `the gateway ${via} requires an address of the same IP version on ${entry.name}`,
      ),
      ...when(all.includes(via), `the gateway ${via} is an address of this host`),
    ];
  });
  return [...addressProblems, ...routeProblems];
};

const checkAgainstHost = (entry: HostInterface, config: HostNetworkConfig, host: HostNetworkReport): string[] => {
  const { name } = entry;
  const link = host.links.find((candidate) => candidate.name === name);
  const isManaged = findInterface(host.config, name) !== undefined;
  // A NIC that has failed or was removed must not prevent other changes.
  if (link === undefined) return when(entry.type === 'ethernet' && !isManaged, `the host has no NIC ${name}`);
  if (link.type !== entry.type) return [`${name} already exists, and its type is ${link.type}`];
  const isUnmanaged = (other: string) =>
    (findInterface(config, other) ?? findInterface(host.config, other)) === undefined;
  const dependents = host.links.filter((other) => other.vlan?.parent === name || other.name === link.master);
  const changesVlanMode = entry.type === 'bridge' && entry.vlans.length === 0 && link.bridge?.isVlanAware === true;
  return [
    ...when(
      getEffectiveMtu(config, entry) > (link.maxMtu ?? Infinity),
      `${name} supports an MTU of at most ${link.maxMtu}`,
    ),
    // Quorate could not create the administrator's device again in a revert.
    ...when(
      !isManaged && needsRecreation(entry, link, link.bond),
      `let Quorate manage ${name} unchanged before you change it`,
    ),
    ...dependents.flatMap((other) =>
      when(isUnmanaged(other.name), `${other.name} uses ${name}, so it must be in the configuration too`),
    ),
    ...when(
      changesVlanMode && link.bridge?.hasGuests === true,
      `${name} must stay VLAN-aware while VMs are attached, because they would reach each other's VLANs`,
    ),
  ];
};

const checkServers = (entry: HostInterface, { readOnly, links }: HostNetworkReport): string[] => {
  const hasNew = (field: 'dns' | 'searchDomains' | 'ntp') =>
    entry[field].some((value) => !links.some((link) => link[field].includes(value)));
  return [
    ...(readOnly.dns !== null && (hasNew('dns') || hasNew('searchDomains')) ? [readOnly.dns] : []),
    ...(readOnly.ntp !== null && hasNew('ntp') ? [readOnly.ntp] : []),
  ];
};

const checkRemovals = (config: HostNetworkConfig, host: HostNetworkReport): string[] =>
  host.links.flatMap(({ name, bridge }) =>
    when(
      bridge?.hasGuests === true &&
        findInterface(host.config, name) !== undefined &&
        findInterface(config, name) === undefined,
      `VMs are attached to ${name}: migrate or stop them before you delete the bridge`,
    ),
  );

/** The kernel deletes the VLANs of a deleted device and detaches its ports. A revert restores only the managed ones. */
const checkUnmanagedDependents = (config: HostNetworkConfig, host: HostNetworkReport): string[] => {
  const deleted = host.links.filter((link) => {
    if (link.type === 'ethernet' || findInterface(host.config, link.name) === undefined) return false;
    const entry = findInterface(config, link.name);
    return entry === undefined || needsRecreation(entry, link, findInterface(host.config, link.name));
  });
  const unmanaged = host.links.filter(({ name }) => findInterface(host.config, name) === undefined);
  return deleted.flatMap(({ name }) =>
    unmanaged
      .filter(({ master, vlan }) => master === name || vlan?.parent === name)
      .map(
        (other) =>
          `${other.name} depends on ${name}, which this change deletes: let Quorate manage ${other.name} first`,
      ),
  );
};
