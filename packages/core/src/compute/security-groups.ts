/** Decides which security groups apply to a NIC, and resolves their label selectors to the addresses that nodes filter. */
import { compileSelector } from '../resources/label-selector';
import type { Metadata } from '../resources/metadata';
import { toFullName } from '../resources/names';
import { getEui64Address, LINK_LOCAL_CIDR, toHostCidr } from './ip-ranges';
import type { ResolvedGroup, ResolvedRule } from './network-state';
import { PROXY_CIDR } from './overlay-addresses';
import { type RulePeer, type SecurityGroupSpec, type SecurityRule, toPortRange } from './security-rules';
import type { VmNic } from './vm';

export type GroupDefinition = { readonly name: string; readonly project: string; readonly spec: SecurityGroupSpec };
export type LabeledVm = Pick<Metadata, 'project' | 'labels'> & { readonly nics: readonly VmNic[] };
/** The network in which rules are resolved. `ipv6Cidr` is null for a bridge network. */
export type GroupNetwork = {
  readonly name: string;
  readonly cidr: string | null;
  readonly ipv6Cidr: string | null;
  readonly balancers: readonly { readonly name: string; readonly address: string }[];
};
type GroupsInput = { readonly groups: readonly GroupDefinition[]; readonly vms: readonly LabeledVm[] };

/** Returns true if security groups apply to a NIC: always in an overlay network, and on request on a host bridge. */
export const usesSecurityGroups = ({ network, securityGroups }: Pick<VmNic, 'network' | 'securityGroups'>): boolean =>
  network.type === 'overlay' || securityGroups === true;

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
    ({ project, spec }) =>
      (spec.inbound ?? spec.outbound) !== null && selectVms([vm], project, spec.selector).length > 0,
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

/** Every change of a VM resolves all rules again, and formatting IPv6 addresses would take most of that time. */
const hostCidrsByNic = new WeakMap<VmNic, { readonly ipv6Cidr: string | null; readonly cidrs: string[] }>();
const getHostCidrs = (nic: VmNic, ipv6Cidr: string | null): string[] => {
  const cached = hostCidrsByNic.get(nic);
  if (cached?.ipv6Cidr === ipv6Cidr) return cached.cidrs;
  const cidrs = getAssignedAddresses(nic, ipv6Cidr).map(toHostCidr);
  hostCidrsByNic.set(nic, { ipv6Cidr, cidrs });
  return cidrs;
};

const getNics = (vms: readonly LabeledVm[], network: string): VmNic[] =>
  vms.flatMap(({ nics }) => nics.filter((nic) => nic.network.name === network));

type RuleScope = { readonly network: GroupNetwork; readonly project: string; readonly vms: readonly LabeledVm[] };

const resolvePeer = (peer: RulePeer, { network, project, vms }: RuleScope): string[] => {
  if (peer.type === 'any') return ['0.0.0.0/0', '::/0'];
  if (peer.type === 'cidr') return [peer.cidr];
  if (peer.type === 'network') return [network.cidr ?? [], network.ipv6Cidr ?? [], LINK_LOCAL_CIDR].flat();
  // Bridge networks have no proxy, and any device on the LAN could use an address of that range.
  if (peer.type === 'proxy') return network.ipv6Cidr === null ? [] : [PROXY_CIDR];
  if (peer.type === 'load-balancer')
    return network.balancers
      .filter(({ name }) => name === toFullName(peer.name, project))
      .map(({ address }) => toHostCidr(address));
  return getNics(selectVms(vms, project, peer.selector), network.name).flatMap((nic) =>
    getHostCidrs(nic, network.ipv6Cidr),
  );
};

/** Resolves the peer of a rule to CIDR blocks. */
export const resolveRule = ({ protocol, ports, peer }: SecurityRule, scope: RuleScope): ResolvedRule => ({
  protocol,
  ports: ports.map(toPortRange),
  peers: resolvePeer(peer, scope),
});

/** Returns `Overlay.groups` for a network. `vms` can include VMs of other networks. Groups without members are omitted. */
export const resolveGroups = (network: GroupNetwork, { groups, vms }: GroupsInput): ResolvedGroup[] =>
  groups.flatMap(({ name, project, spec }) => {
    const members = getNics(selectVms(vms, project, spec.selector), network.name).filter(usesSecurityGroups);
    if (members.length === 0 || (spec.inbound ?? spec.outbound) === null) return [];
    const resolve = (rules: readonly SecurityRule[] | null) =>
      rules?.map((rule) => resolveRule(rule, { network, project, vms })) ?? null;
    return {
      id: name,
      inbound: resolve(spec.inbound),
      outbound: resolve(spec.outbound),
      members: members.map(({ mac }) => mac),
    };
  });

/**
 * Returns `ClusterNetworkState.bridgeGroups`. The first entry restricts nothing and lists every bridge NIC that uses
 * security groups. A node blocks such a NIC until it is listed, because the node does not know the NIC's groups yet.
 */
export const resolveBridgeGroups = (input: GroupsInput): ResolvedGroup[] => {
  const nics = input.vms.flatMap((vm) => vm.nics.filter((nic) => nic.network.type === 'bridge' && nic.securityGroups));
  if (nics.length === 0) return [];
  const networks = new Map(nics.map(({ network }) => [network.name, network]));
  return [
    { id: 'known-nics', inbound: null, outbound: null, members: nics.map(({ mac }) => mac) },
    ...[...networks.values()].flatMap((network) => resolveGroups({ ...network, ipv6Cidr: null, balancers: [] }, input)),
  ];
};
