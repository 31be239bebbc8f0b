/**
 * Describes how traffic can find a clone or a restored copy, which has the labels of its original. The API returns the
 * result as warnings, and in the copy's plan. See docs/guides/virtual-machines.md.
 */

import { toWarning, type Warning } from '../api/warnings';
import { describeIsolationRemedy } from '../networks/isolation';
import type { LoadBalancerSpec } from '../networks/load-balancer';
import type { SecurityGroupSpec } from '../networks/security-rules';
import { compileSelector } from '../resources/label-selector';
import type { Labels } from '../resources/metadata';
import { advice } from '../steps/advice';
import type { NetworkConfig } from '../vms/vm';

export type VmCopy = {
  readonly name: string;
  readonly project: string;
  readonly labels: Labels;
  /** The network of each NIC. */
  readonly networks: readonly Pick<NetworkConfig, 'name' | 'type'>[];
  readonly isolated: boolean;
  /** The entries of all NICs, if they are known. */
  readonly allowedAddresses?: readonly string[];
  /** The last name of the original VM. */
  readonly originalName: string;
};
type Selecting<Spec> = { readonly name: string; readonly project: string; readonly spec: Spec };
/** The resources that select VMs by label. They may belong to any project. */
export type VmSelectors = {
  readonly loadBalancers: readonly Selecting<Pick<LoadBalancerSpec, 'network' | 'selector'>>[];
  readonly securityGroups: readonly Selecting<SecurityGroupSpec>[];
  readonly backupPolicies: readonly Selecting<{ readonly selector: string }>[];
};

const MAX_NAMED = 10;

/** Returns one warning for each way in which the copy takes the place of its original, or is kept from doing so. */
export const listCopyWarnings = (copy: VmCopy, selectors: VmSelectors): Warning[] => {
  const { name, networks, isolated } = copy;
  const matches = (selector: string): boolean => compileSelector(selector)(copy.labels);
  const inProject = <T extends Selecting<unknown>>(all: readonly T[]) =>
    all.filter(({ project }) => project === copy.project);
  const listMatching = (all: readonly Selecting<{ readonly selector: string }>[]): string[] =>
    inProject(all)
      .filter(({ spec }) => matches(spec.selector))
      .map((entry) => `${entry.name} (${entry.spec.selector || 'all VMs'})`);

  const balancers = selectors.loadBalancers.filter(({ spec }) => networks.some((nic) => nic.name === spec.network));
  const groups = networks.length === 0 ? [] : inProject(selectors.securityGroups);
  const admitting = groups.filter(({ spec }) =>
    spec.inbound?.some(({ peer }) => peer.type === 'selector' && matches(peer.selector)),
  );
  const listNetworks = (type: NetworkConfig['type']) => [
    ...new Set(networks.filter((network) => network.type === type).map((network) => network.name)),
  ];
  return [
    ...(isolated && networks.length > 0 ? [describeIsolatedCopy(name)] : []),
    ...warn('COPY_MATCHES_LOAD_BALANCER', listMatching(balancers), (list) =>
      isolated
        ? `When its isolation ends, VM ${name} receives connections from the load balancers that select it: ${list}.`
        : `VM ${name} receives connections from the load balancers that select it: ${list}.`,
    ),
    ...warn('COPY_ON_BRIDGE', listNetworks('bridge'), (list) =>
      isolated
        ? `VM ${name} is disconnected from its bridge networks: ${list}. Before you end the isolation, make sure that the guest does not have the original's static address.`
        : `If the guest of VM ${name} has a static address, it takes the original's traffic in these bridge networks: ${list}.`,
    ),
    ...warn('COPY_HAS_ALLOWED_ADDRESSES', copy.allowedAddresses ?? [], (list) =>
      isolated
        ? `When its isolation ends, VM ${name} can take over the allowed addresses of the original: ${list}.`
        : `VM ${name} can take over the allowed addresses of the original: ${list}.`,
    ),
    ...warn(
      'COPY_HAS_ORIGINAL_NAME',
      name === copy.originalName ? listNetworks('overlay') : [],
      (list) =>
        `VM ${name} has the original's name, so ${isolated ? 'when its isolation ends, ' : ''}clients that use that DNS name reach it in these networks: ${list}.`,
    ),
    ...warn(
      'COPY_MATCHES_SELECTOR',
      listMatching(groups),
      (list) => `These security groups select VM ${name}: ${list}.`,
    ),
    ...warn(
      'COPY_MATCHES_SELECTOR',
      admitting.map((group) => group.name),
      (list) =>
        `${isolated ? 'When its isolation ends' : 'Like the original'}, VM ${name} can connect to the VMs of these security groups: ${list}.`,
    ),
    ...warn(
      'COPY_MATCHES_SELECTOR',
      listMatching(selectors.backupPolicies),
      (list) => `These backup policies select VM ${name}: ${list}.`,
    ),
  ];
};

const describeIsolatedCopy = (name: string): Warning =>
  toWarning(
    'COPY_IS_ISOLATED',
    advice`VM ${name} is isolated, so it has no connection to other VMs or to the outside. ${describeIsolationRemedy(name)}`,
  );

const warn = (code: string, names: readonly string[], format: (list: string) => string): Warning[] => {
  if (names.length === 0) return [];
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : '';
  return [{ code, message: format(`${names.slice(0, MAX_NAMED).join(', ')}${more}`) }];
};
