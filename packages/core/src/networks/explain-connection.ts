/**
 * Predicts whether a new connection is allowed, and by which rule. It evaluates the same resolved rules that nodes load
 * into nftables, and sends no packets.
 */

import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { cidrContains, isIpv6, toHostCidr } from '../text/ip-ranges';
import { resolveAllowedAddresses } from '../vms/allowed-addresses';
import type { NetworkConfig, VmNic } from '../vms/vm';
import {
  type ConnectionExplanation,
  type ExplainConnectionInput,
  type ExplainStep,
  PROXY_SOURCE,
} from './connection-explanation';
import type { LoadBalancerSpec } from './load-balancer';
import { getNatAddresses } from './network';
import { checkDestination, describeReporters, type GuestFilter, isNodeAddress } from './network-rules';
import type { ResolvedBalancer } from './network-state';
import { getIpv6Cidr } from './overlay';
import { listUnpreservableRanges, PROXY_CIDR } from './overlay-addresses';
import {
  findVmGroups,
  type GroupDefinition,
  getAssignedAddresses,
  type LabeledVm,
  resolveRule,
  selectVms,
  usesSecurityGroups,
} from './security-groups';
import { type Direction, formatSecurityRule, type SecurityRule } from './security-rules';

/** `warning` says why the VM's node does not enforce its rules. */
export type ExplainVm = LabeledVm & {
  readonly name: string;
  readonly warning: string | null;
  readonly isolated?: boolean | undefined;
  /** Why the isolation may not be in effect. */
  readonly isolationWarning?: string | undefined;
  /** Why the VM's node may let its guests reach the hosts. */
  readonly hostsWarning?: string | undefined;
};
type Balancer = Pick<ResolvedBalancer, 'name' | 'address' | 'port' | 'backends'> & {
  readonly published: LoadBalancerSpec['published'];
  readonly network: string;
};
export type ExplainCluster = {
  readonly vms: readonly ExplainVm[];
  readonly groups: readonly GroupDefinition[];
  readonly balancers: readonly Balancer[];
  readonly filter: GuestFilter;
  /** Returns a warning for each node that does not enforce the current rules for a NIC, or for a load balancer. */
  readonly findLag?: (subject: Port | { readonly balancer: string }) => readonly string[];
};
type Port = { readonly vm: ExplainVm; readonly nic: VmNic };
/** `port` is 0 for ICMP. The checks add to `warnings`. */
type Query = ExplainCluster & ExplainConnectionInput & { readonly port: number; readonly warnings: Set<string> };

const DNS_PORT = 53;
const PROXY_ADDRESS = PROXY_CIDR.replace(/\/.*/, '');
/** Stands for an address that Quorate does not know. Only a rule for all addresses matches it. */
const UNKNOWN_ADDRESS = '0.0.0.0';

/** A name starts with a letter and contains no colon. */
const isAddress = (text: string): boolean => /^\d|:/.test(text);
const getPrefix = (network: NetworkConfig) => (network.type === 'overlay' ? getIpv6Cidr(network) : null);
const toStep = (stage: ExplainStep['stage'], isAllowed: boolean, message: string): ExplainStep => ({
  stage,
  isAllowed,
  message,
  groups: [],
  rule: null,
});
const noRoute = (message: string): ExplainStep[] => [toStep('route', false, message)];

/** Returns the step that denies a connection of an isolated VM. */
const denyIsolated = ({ warnings }: Query, { name, isolationWarning }: ExplainVm): ExplainStep[] => {
  if (isolationWarning !== undefined) warnings.add(`VM ${name}: ${isolationWarning}`);
  return noRoute(`VM ${name} is isolated. To connect it, end its isolation.`);
};

const hasFloatingAddress = ({ vm, nic }: Port, address: string): boolean =>
  resolveAllowedAddresses(nic, vm).floatingAddresses?.includes(address) ?? false;

/** Returns the NICs of the VM with this name, or the NICs with this address. */
const findPorts = ({ vms, network }: Query, text: string): Port[] => {
  const hasAddress = (nic: VmNic) =>
    getAssignedAddresses(nic, getPrefix(nic.network)).some((address) => cidrContains(toHostCidr(address), text));
  return vms
    .flatMap((vm) => vm.nics.map((nic) => ({ vm, nic })))
    .filter(({ nic }) => network === undefined || nic.network.name === network)
    .filter(({ vm, nic }) =>
      isAddress(text) ? hasAddress(nic) || hasFloatingAddress({ vm, nic }, text) : vm.name === text,
    );
};

/** `text` is the source or the destination of the query, whichever has selected the port. */
const getAddress = ({ from, to, warnings }: Query, { vm, nic }: Port, text: string): string => {
  if (hasFloatingAddress({ vm, nic }, text)) {
    warnings.add(`${text} is a floating address. The result applies while VM ${vm.name} holds it.`);
    return text;
  }
  const usesIpv6 = isIpv6(from) || isIpv6(to);
  const address = getAssignedAddresses(nic, getPrefix(nic.network)).find((entry) => isIpv6(entry) === usesIpv6);
  if (address === undefined)
    warnings.add(`Quorate does not assign the address of VM ${vm.name}. Specify the address to check CIDR rules.`);
  return address ?? UNKNOWN_ADDRESS;
};

const checkGroups = (query: Query, direction: Direction, { vm, nic, peer }: Port & { peer: string }): ExplainStep => {
  if (vm.warning !== null) query.warnings.add(`VM ${vm.name}: ${vm.warning}`);
  if (!usesSecurityGroups(nic))
    return toStep(direction, true, `Security groups are off for the NIC of VM ${vm.name} in ${nic.network.name}.`);
  for (const warning of query.findLag?.({ vm, nic }) ?? []) query.warnings.add(warning);
  const groups = findVmGroups(query.groups, vm).filter(({ spec }) => spec[direction] !== null);
  if (groups.length === 0)
    return toStep(direction, true, `No security group restricts the ${direction} traffic of VM ${vm.name}.`);
  const balancers = query.balancers.filter((balancer) => balancer.network === nic.network.name);
  const network = { ...nic.network, ipv6Cidr: getPrefix(nic.network), balancers };
  const isNoVm = peer === PROXY_ADDRESS || peer === UNKNOWN_ADDRESS;
  const peerVms = isNoVm ? [] : findPorts({ ...query, network: network.name }, peer).map((port) => port.vm);
  const matches = (rule: SecurityRule, project: string): boolean => {
    const { protocol, ports, peers } = resolveRule(rule, { network, project });
    if (protocol !== 'any' && protocol !== query.protocol) return false;
    if (ports.length > 0 && !ports.some(({ first, last }) => first <= query.port && query.port <= last)) return false;
    return rule.peer.type === 'selector'
      ? selectVms(peerVms, project, rule.peer.selector).length > 0
      : peers.some((cidr) => cidrContains(cidr, peer));
  };
  for (const { name, project, spec } of groups) {
    const found = spec[direction]?.find((rule) => matches(rule, project));
    if (found === undefined) continue;
    const rule = formatSecurityRule(found, direction);
    const message = `Security group ${name} of VM ${vm.name} allows "${rule}".`;
    return { ...toStep(direction, true, message), groups: [name], rule };
  }
  const names = groups.map(({ name }) => name);
  const needed = `${query.protocol}${query.port === 0 ? '' : `:${query.port}`} from proxy`;
  const remedy = peer === PROXY_ADDRESS ? ` Load balancers, port forwards and tunnels require "${needed}".` : '';
  const message = `No ${direction} rule in the security groups of VM ${vm.name} (${names.join(', ')}) matches.${remedy}`;
  return { ...toStep(direction, false, message), groups: names };
};

/** A load balancer uses only the backends that it can reach, so one of them is enough. */
const checkBackends = (query: Query, { name, network, backends }: Balancer): ExplainStep[] => {
  for (const warning of query.findLag?.({ balancer: name }) ?? []) query.warnings.add(warning);
  const steps = backends.flatMap(({ vm, port }) =>
    findPorts({ ...query, network }, vm)
      .slice(0, 1)
      .map((target) => checkGroups({ ...query, port }, 'inbound', { ...target, peer: PROXY_ADDRESS })),
  );
  const decisive = steps.find(({ isAllowed }) => isAllowed) ?? steps[0];
  if (decisive === undefined) return noRoute(`Load balancer ${name} has no backends.`);
  const denied = steps.filter(({ isAllowed }) => !isAllowed).length;
  if (denied > 0) query.warnings.add(`Security groups block ${denied} of ${steps.length} backends of ${name}.`);
  return [decisive];
};

/** Nodes protect a published port that has allowed sources like a management port, on all addresses of the cluster. */
const checkNetworkRules = ({ filter, balancers, port, protocol }: Query, network: NetworkConfig, address: string) => {
  const destination = { network: network.name, project: network.project, address, port, protocol };
  const verdict = checkDestination(filter, destination);
  const balancer = balancers.find(({ published }) => published?.port === port && published.allowedSources.length > 0);
  if (!verdict.isAllowed || balancer === undefined) return verdict;
  const blocked = filter.blocked
    .filter(({ service }) => service === 'cluster')
    .map((entry) => ({ ...entry, ports: [port] }));
  if (checkDestination({ ...filter, blocked }, destination).isAllowed) return verdict;
  const message = `Guests cannot use the published port of load balancer ${balancer.name}, because it has allowed sources.${describeReporters(blocked, address)}`;
  return { isAllowed: false, message, rule: null };
};

const explainEgress = (query: Query, source: Port, address: string): ExplainStep[] => {
  const { network } = source.nic;
  const outbound = checkGroups(query, 'outbound', { ...source, peer: address });
  if (network.type === 'bridge' || network.cidr === null) return [outbound];
  const { gateway, dns } = getNatAddresses(network.cidr);
  if (address === dns && query.port === DNS_PORT)
    return [toStep('route', true, 'VMs can always reach the DNS server of their network.')];
  if (address === gateway || address === dns)
    return query.protocol === 'icmp' ? [outbound] : noRoute('The gateway serves only DHCP, DNS and ping.');
  if ([network.cidr, getIpv6Cidr(network)].some((cidr) => cidrContains(cidr, address)))
    return noRoute(`No VM or load balancer in network ${network.name} has the address ${address}.`);
  if (isIpv6(address)) return noRoute('IPv6 traffic cannot leave an overlay network.');
  const verdict = checkNetworkRules(query, network, address);
  const { name, hostsWarning } = source.vm;
  if (!verdict.isAllowed && verdict.rule === null && hostsWarning) query.warnings.add(`VM ${name}: ${hostsWarning}`);
  return [outbound, { stage: 'network-rules', groups: [], ...verdict }];
};

const explainFromVm = (query: Query, sources: readonly [Port, ...Port[]]): ExplainStep[] => {
  const { from, to } = query;
  const targets = findPorts(query, to);
  const isWithinVm = targets.some(({ vm }) => vm === sources[0].vm);
  if (sources[0].vm.isolated && !isWithinVm) return denyIsolated(query, sources[0].vm);
  for (const source of sources) {
    const network = source.nic.network.name;
    const reachable = targets.filter(({ nic }) => nic.network.name === network && nic.vlan === source.nic.vlan);
    // Only a floating address has several VMs.
    const target = reachable.find(({ vm }) => vm !== source.vm) ?? reachable[0];
    if (target?.vm === source.vm) return [toStep('route', true, 'The connection does not leave the VM.')];
    if (target?.vm.isolated) return denyIsolated(query, target.vm);
    if (target !== undefined)
      return [
        toStep('route', true, `Both VMs are in network ${network}.`),
        checkGroups(query, 'outbound', { ...source, peer: getAddress(query, target, to) }),
        checkGroups(query, 'inbound', { ...target, peer: getAddress(query, source, from) }),
      ];
    const balancer = query.balancers.find(
      (entry) => entry.network === network && [entry.name, entry.address].includes(to),
    );
    if (balancer === undefined) continue;
    const outbound = checkGroups(query, 'outbound', { ...source, peer: balancer.address });
    if (query.protocol === 'icmp') return [outbound];
    if (query.protocol !== 'tcp' || query.port !== balancer.port)
      return noRoute(`Load balancer ${balancer.name} listens only on TCP port ${balancer.port}.`);
    return [outbound, ...checkBackends(query, balancer)];
  }
  const source = sources[0];
  const bridged = targets.find(({ nic }) => nic.network.type === 'bridge');
  if (bridged === undefined)
    return isAddress(to)
      ? explainEgress(query, source, to)
      : noRoute(`${from} and ${to} have no network in common. Overlay networks are not routed to each other.`);
  if (bridged.vm.isolated) return denyIsolated(query, bridged.vm);
  const address = getAddress(query, bridged, to);
  if (address === UNKNOWN_ADDRESS)
    throw new AppError('INVALID_INPUT', {
      message: `the address of VM ${to} is unknown, because Quorate does not assign it`,
      hint: 'Specify the IP address instead of the name.',
    });
  const usesNat = source.nic.network.type === 'overlay';
  query.warnings.add('The connection depends on routers outside Quorate.');
  if (usesNat)
    query.warnings.add(`${to} sees the address of a host as the source. Specify that address to check CIDR rules.`);
  const peer = usesNat ? UNKNOWN_ADDRESS : getAddress(query, source, from);
  return [...explainEgress(query, source, address), checkGroups(query, 'inbound', { ...bridged, peer })];
};

const explainPublishedPort = (query: Query, balancer: Balancer): ExplainStep[] => {
  const { name, port, published } = balancer;
  if (query.from === PROXY_SOURCE) return checkBackends(query, balancer);
  for (const warning of query.findLag?.({ balancer: name }) ?? []) query.warnings.add(warning);
  if (published === null || query.protocol !== 'tcp' || ![port, published.port].includes(query.port))
    return noRoute(`Load balancer ${name} does not publish this port.`);
  const { allowedSources } = published;
  if (allowedSources.length > 0 && !allowedSources.some((cidr) => cidrContains(cidr, query.from)))
    return noRoute(`Load balancer ${name} accepts outside clients only from ${allowedSources.join(', ')}.`);
  const route = toStep('route', true, `Load balancer ${name} is published on port ${published.port} of every host.`);
  return [route, ...checkBackends(query, balancer)];
};

const explainFromOutside = (query: Query): ExplainStep[] => {
  const { from, to, port, protocol } = query;
  const targets = findPorts(query, to);
  const balancer = query.balancers.find(({ name, address }) => name === to || address === to);
  if (targets.length === 0 && balancer !== undefined) return explainPublishedPort(query, balancer);
  if (targets.length === 0 && isAddress(to))
    throw new AppError('INVALID_INPUT', { message: 'the source or the destination must be a VM or a load balancer' });
  if (from === PROXY_SOURCE && targets[0]?.vm.isolated)
    query.warnings.add(`VM ${targets[0].vm.name} is isolated, so load balancers do not reach it.`);
  for (const target of targets) {
    const isBridged = target.nic.network.type === 'bridge';
    if (isBridged && (from === PROXY_SOURCE || target.vm.isolated)) continue;
    // A port forward leads only to the NIC's own address.
    const forwards = hasFloatingAddress(target, to) ? [] : target.nic.forwards;
    const forward = forwards.find((entry) => entry.guestPort === port && entry.protocol === protocol);
    const isPreserved =
      forward?.clientAddress === 'preserve' &&
      from !== PROXY_SOURCE &&
      !isNodeAddress(query.filter, from) &&
      !listUnpreservableRanges(target.nic.network.cidr ?? PROXY_CIDR).some((range) => cidrContains(range, from));
    const inbound = checkGroups(query, 'inbound', { ...target, peer: isBridged || isPreserved ? from : PROXY_ADDRESS });
    if (isBridged || from === PROXY_SOURCE) return [inbound];
    if (forward !== undefined)
      return [toStep('route', true, `Port ${forward.hostPort} of the VM's host is forwarded to this port.`), inbound];
  }
  if (targets[0]?.vm.isolated) return denyIsolated(query, targets[0].vm);
  if (from === PROXY_SOURCE)
    return noRoute(`${to} is not in an overlay network. Specify the address of its host as the source.`);
  return noRoute(`${to} is reachable from outside its network only through a port forward or a load balancer.`);
};

const explainSteps = (query: Query): ExplainStep[] => {
  const { from, network } = query;
  const [source, ...others] = findPorts(query, from);
  if (isAddress(from) && others.length > 0)
    throw new AppError('INVALID_INPUT', {
      message: `several VMs have the address ${from}`,
      hint: 'Specify the name of the VM, or its network.',
    });
  if (source !== undefined) return explainFromVm(query, [source, ...others]);
  if (isAddress(from) || from === PROXY_SOURCE) return explainFromOutside(query);
  return noRoute(`VM ${from} has no NIC${network === undefined ? '' : ` in network ${network}`}.`);
};

/**
 * Explains one connection. A VM with several NICs uses the first NIC in the destination's network, or else its first NIC.
 *
 * @throws AppError `NOT_FOUND` for an unknown name, or `INVALID_INPUT`.
 */
export const explainConnection = (input: ExplainConnectionInput, cluster: ExplainCluster): ConnectionExplanation => {
  if ((input.protocol === 'icmp') !== (input.port === undefined))
    throw new AppError('INVALID_INPUT', {
      message: input.protocol === 'icmp' ? 'ICMP has no ports' : 'a TCP or UDP connection requires a destination port',
      hint: 'Specify a port for TCP and UDP, as in db1:5432, and no port for ICMP.',
    });
  const requireKnown = (text: string, noun: string, known: readonly { readonly name: string }[]): void => {
    if (isAddress(text) || text === PROXY_SOURCE || known.some(({ name }) => name === text)) return;
    throw new AppError('NOT_FOUND', {
      message: `${noun} ${text} does not exist`,
      hint: advice`Run ${step('list-vms')}.`,
    });
  };
  requireKnown(input.from, 'VM', cluster.vms);
  requireKnown(input.to, 'VM or load balancer', [...cluster.vms, ...cluster.balancers]);
  const warnings = new Set<string>();
  const steps = explainSteps({ ...cluster, ...input, port: input.port ?? 0, warnings });
  return { isAllowed: steps.every(({ isAllowed }) => isAllowed), steps, warnings: [...warnings] };
};
