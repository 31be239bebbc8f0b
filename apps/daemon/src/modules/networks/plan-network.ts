/** Validates a request to create or change a network, and fills in its defaults. */

import type { NetworkSpec, UpdateNetworkInput } from '@quorate/core/api/networks';
import type { Warning } from '@quorate/core/api/warnings';
import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import {
  getNatAddresses,
  ipv4ToNumber,
  isHostAddress,
  type NetworkPlan,
  numberToIpv4,
  parseCidr,
  subnetsOverlap,
} from '@quorate/core/networks/network';
import { OVERLAY_MTU } from '@quorate/core/networks/network-state';
import { isCorroborated } from '@quorate/core/nodes/node-trust';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName } from '@quorate/core/resources/names';
import { advice, step } from '@quorate/core/steps/advice';
import { getNetworkSpec } from '../resources/definitions/network';
import type { ReportingNode } from './topology';

/** `name` is the full name. */
type NetworkRequest = NetworkSpec & Pick<NetworkPlan, 'name' | 'project'>;
type Subnet = Pick<NetworkPlan, 'name' | 'project' | 'cidr' | 'bridge'>;
type HostRoute = { readonly node: string; readonly route: string; readonly isCorroborated: boolean };

/** The address ranges that are not routed on the internet (RFC 1918 and RFC 6598). */
const PRIVATE_BLOCKS = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10'];
/** IPv6 requires this MTU (RFC 8200). */
const MIN_OVERLAY_MTU = 1_280;
/** A route this broad, such as 10.0.0.0/8 or a VPN's 0.0.0.0/1, does not show which addresses are in use. */
const MAX_SUMMARY_ROUTE_PREFIX = 8;

/** Lists the distinct routes that the nodes report, each with one node that has it. */
export const listHostRoutes = (nodes: readonly ReportingNode[]): HostRoute[] => {
  const reporters = new Map<string, [ReportingNode, ...ReportingNode[]]>();
  for (const node of nodes)
    for (const route of new Set(node.report?.hostRoutes)) reporters.set(route, [node, ...(reporters.get(route) ?? [])]);
  return [...reporters]
    .filter(([route]) => parseCidr(route).prefix > MAX_SUMMARY_ROUTE_PREFIX)
    .map(([route, by]) => ({ node: by[0].name, route, isCorroborated: isCorroborated(by, nodes) }));
};

/** Returns a route with addresses that the guests of a subnet could not reach. */
export const findHiddenRoute = (cidr: string, routes: readonly HostRoute[]): HostRoute | undefined =>
  routes.find(({ route }) => subnetsOverlap(route, cidr));

/**
 * Returns the network that the request describes. An overlay network without a subnet gets a free /24 in 10.93.0.0/16.
 * Overlay networks may overlap with each other, but not with a bridge network or a corroborated route.
 *
 * @throws AppError `INVALID_INPUT`, `CONFLICT` for a reserved name, or `IN_USE` for an overlap.
 */
export const planNetwork = (
  input: NetworkRequest,
  networks: readonly Subnet[],
  routes: readonly HostRoute[] = [],
): NetworkPlan => {
  // Only the networks that one VM could use together with the new network affect its name and subnet.
  const others = networks.filter(
    ({ project, bridge }) => input.type === 'bridge' || bridge !== null || project === input.project,
  );
  requireUsableName(input, others);
  const { mtu, searchDomains, vlan } = input;
  const plan = {
    ...(input.type === 'bridge' ? planBridge(input) : planOverlay(input, others, routes)),
    ...(mtu && { mtu }),
    ...(searchDomains?.length && { searchDomains }),
    ...(vlan && { vlan }),
  };
  const { cidr, gateway, range } = plan;
  if (cidr === null) return plan;
  const { base, prefix } = parseCidr(cidr);
  if (prefix < 16 || prefix > 29) throw invalidInput(`the prefix length of ${cidr} must be between /16 and /29`);
  if (cidr !== `${numberToIpv4(base)}/${prefix}`)
    throw invalidInput(`${cidr} is not a network address; use ${numberToIpv4(base)}/${prefix}`);
  const outside = [gateway, range?.first, range?.last].find((address) => address && !isHostAddress(cidr, address));
  if (outside) throw invalidInput(`${outside} is not a valid host address in ${cidr}`);
  if (range !== null && ipv4ToNumber(range.first) > ipv4ToNumber(range.last))
    throw invalidInput(
      `the first address of the range (${range.first}) is higher than the last address (${range.last})`,
    );
  const hidden = plan.type === 'overlay' ? findHiddenRoute(cidr, listCorroborated(routes)) : undefined;
  if (hidden)
    throw new AppError('IN_USE', {
      message: `${cidr} would hide the route to ${hidden.route} of host ${hidden.node} from the guests`,
      hint: 'Choose a different subnet, or omit the subnet to have a free one chosen.',
    });
  const other = others.find(
    (network) => (network.bridge ?? plan.bridge) !== null && subnetsOverlap(network.cidr, cidr),
  );
  if (other)
    throw new AppError('IN_USE', {
      message: `${cidr} overlaps with ${other.cidr} of network ${other.name}`,
      hint: 'Choose a different subnet.',
    });
  return plan;
};

/** Overlay networks may overlap, for example for a copy of an environment, but no VM can then be in both. */
export const warnAboutOverlaps = ({ name, project, cidr }: NetworkPlan, networks: readonly Subnet[]): Warning[] =>
  networks
    .filter((other) => other.project === project && other.name !== name && subnetsOverlap(other.cidr, cidr))
    .map((other) => ({
      code: 'SUBNET_OVERLAP',
      message: `${cidr} overlaps with ${other.cidr} of network ${other.name}, so no VM can be in both networks.`,
    }));

/** Returns a network with the settings of an update. Throws `INVALID_INPUT`. */
export const planNetworkSettings = (current: NetworkPlan, changes: UpdateNetworkInput['spec']): NetworkPlan => {
  const { name, project } = current;
  const spec = getNetworkSpec(current);
  const { dns = spec.dns, searchDomains = spec.searchDomains } = changes;
  const { mtu = spec.mtu, gateway = spec.gateway, range = spec.range } = changes;
  const removable = { mtu: mtu ?? undefined, gateway: gateway ?? undefined, range: range ?? undefined };
  if (current.cidr === null && (gateway || range || dns.length > 0))
    throw new AppError('INVALID_INPUT', {
      message: `network ${name} has no gateway, DNS servers or range to set, because Quorate does not manage its addresses`,
      hint: 'Change the DHCP server of the LAN, or the settings in the guests. To have Quorate assign addresses, create a network with --cidr and --range.',
    });
  return planNetwork({ ...spec, name, project, dns, searchDomains, ...removable }, []);
};

const listCorroborated = (routes: readonly HostRoute[]) => routes.filter((route) => route.isCorroborated);

const requireUsableName = ({ name, project, type }: NetworkRequest, others: readonly Subnet[]): void => {
  if (type === 'bridge' && project !== DEFAULT_PROJECT)
    throw new AppError('INVALID_INPUT', {
      message: `a bridge network belongs to the cluster, and cannot be created in project ${project}`,
      hint: advice`Create the network with "--project default", and allow it for the project with ${step('edit-project')}.`,
    });
  const other = others.find((network) => getLocalName(network.name) === getLocalName(name));
  if (other !== undefined)
    throw new AppError('CONFLICT', {
      message: `network ${other.name} already exists`,
      hint: 'Choose a different name. The name of a bridge network is reserved in all projects.',
      data: { reason: NAME_TAKEN },
    });
};

const planOverlay = (
  { name, project, bridge, gateway, dns, range, ...input }: NetworkRequest,
  others: readonly Subnet[],
  routes: readonly HostRoute[],
): NetworkPlan => {
  if (bridge !== undefined || gateway !== undefined || input.vlan !== undefined)
    throw invalidInput(
      'the bridge, gateway and vlan options apply only to bridge networks; in an overlay network, the host is the gateway',
    );
  if (input.mtu !== undefined && (input.mtu < MIN_OVERLAY_MTU || input.mtu > OVERLAY_MTU))
    throw invalidInput(`the MTU of an overlay network must be between ${MIN_OVERLAY_MTU} and ${OVERLAY_MTU}`);
  const loopback = dns.find((address) => address.startsWith('127.'));
  if (loopback !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `guests cannot reach the DNS server ${loopback}`,
      hint: 'To use the resolver of the host, specify no DNS server. For an existing network, use "--dns none".',
    });
  const findFree = (avoided: readonly HostRoute[]) =>
    Array.from({ length: 256 }, (_, index) => `10.93.${index}.0/24`).find(
      (free) => !others.some((other) => subnetsOverlap(other.cidr, free)) && !findHiddenRoute(free, avoided),
    );
  const cidr = input.cidr ?? findFree(routes) ?? findFree(listCorroborated(routes));
  if (cidr === undefined)
    throw invalidInput('no free subnet is left in 10.93.0.0/16; specify a subnet with the cidr option');
  if (!PRIVATE_BLOCKS.some((block) => subnetsOverlap(block, cidr)))
    throw invalidInput(`${cidr} is a public or reserved address range; use a subnet of ${PRIVATE_BLOCKS.join(', ')}`);
  return {
    name,
    project,
    type: 'overlay',
    bridge: null,
    cidr,
    gateway: getNatAddresses(cidr).gateway,
    range: range ?? null,
    ...(dns.length > 0 && { dns }),
  };
};

const planBridge = ({ name, project, bridge, cidr, gateway, dns, range }: NetworkRequest): NetworkPlan => {
  if (bridge === undefined)
    throw invalidInput('a bridge network requires the name of a bridge on the hosts, for example br0');
  if (cidr === undefined && (gateway !== undefined || range !== undefined || dns.length > 0))
    throw invalidInput('the gateway, dns and range options require the cidr option');
  if (cidr !== undefined && range === undefined)
    throw invalidInput(
      `specify the range of addresses in ${cidr} that can be assigned to VMs, because other devices may use the same subnet`,
    );
  return {
    name,
    project,
    type: 'bridge',
    bridge,
    cidr: cidr ?? null,
    gateway: gateway ?? null,
    dns,
    range: range ?? null,
  };
};

const invalidInput = (message: string): AppError => new AppError('INVALID_INPUT', { message });
