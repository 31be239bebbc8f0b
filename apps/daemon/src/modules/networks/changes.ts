/**
 * Finds what each single write can change on nodes. A replica plans only some of the cluster's states, so equal plans
 * do not show that a node has kept its rules: another replica may have sent it a state in between.
 */
import { isDeepStrictEqual } from 'node:util';
import { type BalancerResource, listBackends } from '@quorate/core/networks/load-balancer';
import { getNetworkId } from '@quorate/core/networks/network-state';
import { type GroupDefinition, listSelectors, usesSecurityGroups } from '@quorate/core/networks/security-groups';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { toFullName } from '@quorate/core/resources/names';
import { resolveAllowedAddresses } from '@quorate/core/vms/allowed-addresses';
import { memoizeByObject } from '@quorate/kit/memoize';
import { describeRouting, getNetworkView, type NetworkedVm, type PlannedNetwork } from './plan-state';
import type { Subject } from './subjects';

/** The part of a network's state that a write affects. */
export type NetworkChange = {
  /** The ID of the network. */
  readonly network: string;
  /** Null if the change concerns only the network as a whole, such as a new NIC. */
  readonly subject: Subject | null;
  /** The nodes that must enforce the subject after the write, even if no plan of this replica has them. */
  readonly nodes: readonly string[];
  /** True if the write has created a VM. */
  readonly isNewVm?: boolean;
};
/** A resource before and after one write. It is undefined where the resource does not exist. */
type Write<T> = { readonly before: T | undefined; readonly after: T | undefined };
type Cluster = { readonly groups: readonly GroupDefinition[]; readonly balancers: readonly BalancerResource[] };

/** The first predicate is that of the group's own selector. */
const getPredicates = memoizeByObject((spec: GroupDefinition['spec']) =>
  listSelectors([{ name: '', project: '', spec }]).map((selector) => compileSelector(selector)),
);
const isSelected = ({ project, spec }: GroupDefinition, { metadata }: NetworkedVm): boolean =>
  metadata.project === project && getPredicates(spec)[0]?.(metadata.labels) === true;

const listFilteredNetworks = ({ metadata, value }: NetworkedVm): string[] =>
  value.spec.nics
    .filter(usesSecurityGroups)
    .map(({ network }) => getNetworkId(network, metadata.project ?? DEFAULT_PROJECT));
const listNetworks = ({ metadata, value }: NetworkedVm): string[] =>
  value.spec.nics.map(({ network }) => getNetworkId(network, metadata.project ?? DEFAULT_PROJECT));

/** Lists the changes of a VM's write. There are none if the VM only starts, stops or moves to another node. */
export const listVmChanges = ({ before, after }: Write<NetworkedVm>, getCluster: () => Cluster): NetworkChange[] => {
  const differs = (describe: (vm: NetworkedVm) => unknown): boolean =>
    !isDeepStrictEqual(before && describe(before), after && describe(after));
  const describeNics = ({ metadata: { project }, value: { spec } }: NetworkedVm) =>
    spec.nics.map((nic) => [
      project,
      spec.id,
      nic.network.name,
      nic.mac,
      nic.address,
      usesSecurityGroups(nic),
      resolveAllowedAddresses(nic, spec),
      describeRouting(nic, spec.nics),
    ]);
  if (!differs((vm) => [describeNics(vm), vm.metadata.labels, vm.value.spec.isolated])) return [];
  const cluster = getCluster();
  const versions = [before, after].filter((vm) => vm !== undefined);
  const networks = [...new Set(versions.flatMap(listNetworks))];
  const isInProject = (project: string | undefined) => versions.some(({ metadata }) => metadata.project === project);
  const groups = cluster.groups.filter(({ project, spec }) => {
    const describeMatches = (vm: NetworkedVm) => {
      const matches = getPredicates(spec).map((predicate) => predicate(vm.metadata.labels));
      return matches.includes(true) ? [matches, describeNics(vm)] : undefined;
    };
    return isInProject(project) && differs(describeMatches);
  });
  const balancers = cluster.balancers.filter(
    (balancer) =>
      networks.includes(balancer.value.spec.network) && differs((vm) => listBackends(balancer, [vm])[0]?.address),
  );
  const listHosts = (group: GroupDefinition, network: string): readonly string[] =>
    after && isSelected(group, after) && listFilteredNetworks(after).includes(network)
      ? getNetworkView(after).hosts
      : [];
  const changes = [
    ...networks.flatMap((network): NetworkChange[] => [
      { network, subject: null, nodes: [] },
      ...groups.map(
        (group): NetworkChange => ({ network, subject: `group/${group.name}`, nodes: listHosts(group, network) }),
      ),
    ]),
    ...balancers.map(
      ({ name, value }): NetworkChange => ({ network: value.spec.network, subject: `balancer/${name}`, nodes: [] }),
    ),
  ];
  return changes.map((change) => ({ ...change, isNewVm: before === undefined }));
};

/** Lists the changes of a security group's write, in the networks of the VMs that it selects or has selected. */
export const listGroupChanges = (write: Write<GroupDefinition>, vms: readonly NetworkedVm[]): NetworkChange[] => {
  const { before, after } = write;
  const name = (after ?? before)?.name;
  if (name === undefined) return [];
  const nodesByNetwork = new Map<string, Set<string>>();
  for (const vm of vms) {
    const isMember = after !== undefined && isSelected(after, vm);
    if (!isMember && (before === undefined || !isSelected(before, vm))) continue;
    for (const network of listFilteredNetworks(vm)) {
      const nodes = nodesByNetwork.get(network) ?? new Set<string>();
      for (const node of isMember ? getNetworkView(vm).hosts : []) nodes.add(node);
      nodesByNetwork.set(network, nodes);
    }
  }
  return [...nodesByNetwork].map(
    ([network, nodes]): NetworkChange => ({ network, subject: `group/${name}`, nodes: [...nodes] }),
  );
};

/** Lists everything that unknown writes may have changed. Any group of a project may have selected any of its VMs. */
export const listPossibleChanges = (
  networks: ReadonlyMap<string, PlannedNetwork>,
  groups: readonly GroupDefinition[],
): NetworkChange[] =>
  [...networks].flatMap(([network, { project, nodes, subjects }]): NetworkChange[] => [
    ...[null, ...subjects.keys()].map((subject): NetworkChange => ({ network, subject, nodes: [] })),
    ...groups
      .filter((group) => group.project === project)
      .map(({ name }): NetworkChange => ({ network, subject: `group/${name}`, nodes: [...nodes] })),
  ]);

/** Lists the changes of a load balancer's write, including the groups whose rules contain its address. */
export const listBalancerChanges = (
  { before, after }: Write<BalancerResource>,
  cluster: Pick<Cluster, 'groups'> & { readonly nodes: readonly string[] },
): NetworkChange[] => {
  const isMoved =
    before?.value.address !== after?.value.address || before?.value.spec.network !== after?.value.spec.network;
  return [before, after].flatMap((balancer): NetworkChange[] => {
    if (balancer === undefined) return [];
    const { name, value } = balancer;
    const { network, published } = value.spec;
    const owners = value.owner === null ? [] : [value.owner];
    const serving = published === null ? owners : cluster.nodes;
    const namesBalancer = ({ project, spec }: GroupDefinition): boolean =>
      (spec.outbound ?? []).some(
        ({ peer }) => peer.type === 'load-balancer' && toFullName(peer.name, project) === name,
      );
    const groups = isMoved ? cluster.groups.filter(namesBalancer) : [];
    return [
      { network, subject: `balancer/${name}`, nodes: balancer === after ? serving : [] },
      ...groups.map((group): NetworkChange => ({ network, subject: `group/${group.name}`, nodes: [] })),
    ];
  });
};
