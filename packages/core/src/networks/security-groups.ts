/** Decides which security groups apply to a NIC, and converts the groups to the form that nodes receive. */
import { compileSelector } from '../resources/label-selector';
import type { Metadata } from '../resources/metadata';
import { toFullName } from '../resources/names';
import { getEui64Address, LINK_LOCAL_CIDR, toHostCidr } from '../text/ip-ranges';
import type { VmNic } from '../vms/vm';
import type { Member, ResolvedGroup, ResolvedRule } from './network-state';
import { hashText } from './overlay';
import { PROXY_CIDR } from './overlay-addresses';
import { type RulePeer, type SecurityGroupSpec, type SecurityRule, toPortRange } from './security-rules';

export type GroupDefinition = { readonly name: string; readonly project: string; readonly spec: SecurityGroupSpec };
export type LabeledVm = Pick<Metadata, 'project' | 'labels'> & { readonly nics: readonly VmNic[] };
/** The network in which rules are resolved. `ipv6Cidr` is null for a bridge network. */
export type GroupNetwork = {
  readonly name: string;
  readonly cidr: string | null;
  readonly ipv6Cidr: string | null;
  readonly balancers: readonly { readonly name: string; readonly address: string }[];
};
/** The predicates of a project's distinct selectors, by selector ID. */
export type Selectors = ReadonlyMap<string, (labels: Metadata['labels']) => boolean>;

/** Returns true if security groups apply to a NIC: always in an overlay network, and on request on a host bridge. */
export const usesSecurityGroups = ({
  network,
  securityGroups,
}: {
  readonly network: Pick<VmNic['network'], 'type'>;
  readonly securityGroups?: boolean | undefined;
}): boolean => network.type === 'overlay' || securityGroups === true;

/** Returns the VMs of a project that match a selector. */
export const selectVms = <Vm extends Omit<LabeledVm, 'nics'>>(
  vms: readonly Vm[],
  project: string,
  selector: string,
) => {
  const matches = compileSelector(selector);
  return vms.filter((vm) => vm.project === project && matches(vm.labels));
};

/** Returns the groups that select a VM and restrict at least one direction. */
export const findVmGroups = (groups: readonly GroupDefinition[], vm: Omit<LabeledVm, 'nics'>): GroupDefinition[] =>
  groups.filter(
    (group) =>
      group.project === vm.project &&
      isRestricting(group) &&
      selectVms([vm], group.project, group.spec.selector).length > 0,
  );

/** Returns true if a VM may run only on a node that filters its traffic. */
export const requiresFirewall = (groups: readonly GroupDefinition[], vm: LabeledVm): boolean =>
  vm.nics.some((nic) => nic.antiSpoofing || nic.securityGroups) ||
  (vm.nics.some(usesSecurityGroups) && findVmGroups(groups, vm).length > 0);

/** Returns the addresses that Quorate has assigned to a NIC. Addresses that a guest reports are never trusted. */
export const getAssignedAddresses = ({ address, mac }: VmNic, ipv6Cidr: string | null): string[] => [
  ...(address === null ? [] : [address]),
  ...(ipv6Cidr === null ? [] : [getEui64Address(ipv6Cidr, mac)]),
];

/** Returns the distinct selectors of the groups and their rules. Each of them becomes one address set on a node. */
export const listSelectors = (groups: readonly GroupDefinition[]): string[] => [
  ...new Set(
    groups
      .filter(isRestricting)
      .flatMap(({ spec: { selector, inbound, outbound } }) => [
        selector,
        ...[...(inbound ?? []), ...(outbound ?? [])].flatMap(({ peer }) =>
          peer.type === 'selector' ? peer.selector : [],
        ),
      ]),
  ),
];

/** Selectors are compared only within one project, so a collision cannot affect another project. */
const getSelectorId = (selector: string): string => hashText(selector).toString(16);

/** Compiles the result of `listSelectors` for the groups of one project. */
export const compileSelectors = (selectors: readonly string[]): Selectors =>
  new Map(selectors.map((selector) => [getSelectorId(selector), compileSelector(selector)]));

/** Returns `Member.selectors` for a VM of the selectors' project. */
export const matchSelectors = (selectors: Selectors, labels: Metadata['labels']): Member['selectors'] =>
  [...selectors].flatMap(([id, matches]) => (matches(labels) ? id : [])).sort();

type RuleScope = { readonly network: GroupNetwork; readonly project: string };

const listPeerBlocks = (peer: RulePeer, { network, project }: RuleScope): string[] => {
  if (peer.type === 'any') return ['0.0.0.0/0', '::/0'];
  if (peer.type === 'cidr') return [peer.cidr];
  if (peer.type === 'network') return [network.cidr ?? [], network.ipv6Cidr ?? [], LINK_LOCAL_CIDR].flat();
  // Bridge networks have no proxy, and any device on the LAN could use an address of that range.
  if (peer.type === 'proxy') return network.ipv6Cidr === null ? [] : [PROXY_CIDR];
  if (peer.type === 'selector') return [];
  return network.balancers
    .filter(({ name }) => name === toFullName(peer.name, project))
    .map(({ address }) => toHostCidr(address));
};

/** Resolves the peer of a rule to CIDR blocks, or to the ID of its selector. */
export const resolveRule = ({ protocol, ports, peer }: SecurityRule, scope: RuleScope): ResolvedRule => ({
  protocol,
  ports: ports.map(toPortRange),
  peers: listPeerBlocks(peer, scope),
  ...(peer.type === 'selector' && { selector: getSelectorId(peer.selector) }),
});

/** Resolves the groups that restrict a direction. The result does not depend on the network's VMs. */
export const resolveGroups = (network: GroupNetwork, groups: readonly GroupDefinition[]): ResolvedGroup[] =>
  groups.filter(isRestricting).map(({ name, project, spec }) => {
    const resolve = (rules: readonly SecurityRule[] | null) =>
      rules?.map((rule) => resolveRule(rule, { network, project })) ?? null;
    return {
      id: name,
      inbound: resolve(spec.inbound),
      outbound: resolve(spec.outbound),
      selector: getSelectorId(spec.selector),
    };
  });

const isRestricting = ({ spec }: GroupDefinition): boolean => (spec.inbound ?? spec.outbound) !== null;
