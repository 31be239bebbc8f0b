/** Predicts which resources select a new VM, with the replica's own rules. Pure. */
import type { LoadBalancer } from '@quorate/core/api/load-balancers';
import type { SecurityGroup } from '@quorate/core/api/security-groups';
import type { VmBackupPolicy } from '@quorate/core/api/vm-backup-policies';
import { findVmGroups, selectVms, usesSecurityGroups } from '@quorate/core/networks/security-groups';
import type { Labels } from '@quorate/core/resources/metadata';
import { formatList } from '../../lib/format';

/** The properties of a new VM that decide what selects it. */
export type PlannedVm = {
  readonly project: string;
  readonly labels: Labels;
  readonly isolated: boolean;
  readonly nics: readonly {
    readonly network: { readonly name: string; readonly type: 'overlay' | 'bridge' };
    readonly securityGroups: boolean;
  }[];
};

/** The full names of the resources that will apply to the VM, and what the user should know about them. */
export type Effect = { readonly names: readonly string[]; readonly warning: string | null };

type Selecting<Resource extends { readonly spec: unknown }> = Pick<Resource, 'spec'> & {
  readonly metadata: { readonly fullName: string; readonly project?: string | undefined };
};

/** Returns true if a resource is in the VM's project, and its selector matches the VM's labels. */
export const selects = (
  { metadata, spec }: Selecting<{ spec: { readonly selector: string } }>,
  vm: Pick<PlannedVm, 'project' | 'labels'>,
): boolean => selectVms([vm], metadata.project ?? '', spec.selector).length > 0;

export const predictSecurityGroups = (groups: readonly Selecting<SecurityGroup>[], vm: PlannedVm): Effect => {
  if (vm.nics.length === 0) return { names: [], warning: null };
  const definitions = groups.map(({ metadata: { fullName, project = '' }, spec }) => ({
    name: fullName,
    project,
    spec,
  }));
  const matching = findVmGroups(definitions, vm);
  const names = matching.map(({ name }) => name);
  if (names.length === 0) return { names, warning: 'The VM will accept all traffic from its networks.' };
  const unfiltered = vm.nics.filter((nic) => !usesSecurityGroups(nic)).map(({ network }) => network.name);
  if (unfiltered.length > 0)
    return {
      names: unfiltered.length === vm.nics.length ? [] : names,
      warning: `Traffic in ${formatList([...new Set(unfiltered)])} will not be filtered. To enforce ${formatList(names)}, select “Apply security groups” for each NIC.`,
    };
  const isInboundOpen = matching.every(({ spec }) => spec.inbound === null);
  return { names, warning: isInboundOpen ? 'These groups do not restrict inbound traffic.' : null };
};

export const predictLoadBalancers = (balancers: readonly Selecting<LoadBalancer>[], vm: PlannedVm): Effect => {
  const matching = balancers.filter((balancer) => selects(balancer, vm));
  if (vm.isolated && matching.length > 0)
    return { names: [], warning: `The VM is isolated, so it will receive no connections from ${listNames(matching)}.` };
  const connected = matching.filter(({ spec }) => vm.nics.some(({ network }) => network.name === spec.network));
  const others = matching.filter((balancer) => !connected.includes(balancer));
  return {
    names: connected.map(({ metadata }) => metadata.fullName),
    warning: others.length > 0 ? `The labels match ${listNames(others)}, but the VM has no NIC in that network.` : null,
  };
};

export const predictBackupPolicies = (policies: readonly Selecting<VmBackupPolicy>[], vm: PlannedVm): Effect => {
  const matching = policies.filter((policy) => selects(policy, vm));
  const names = matching.filter(({ spec }) => !spec.isPaused).map(({ metadata }) => metadata.fullName);
  if (names.length > 0) return { names, warning: null };
  const reason = matching.length > 0 ? `, because only paused policies select it: ${listNames(matching)}` : '';
  return { names, warning: `The VM will not be backed up${reason}.` };
};

type Selectors = readonly Parameters<typeof selects>[0][];
type LabelChange = { readonly project: string; readonly before: Labels; readonly after: Labels };

/** Describes which load balancers and security groups a change of labels affects. Returns null if there are none. */
export const describeLabelEffects = (
  { balancers, groups }: { readonly balancers: Selectors; readonly groups: Selectors },
  { project, before, after }: LabelChange,
): string | null => {
  const listGained = (from: Labels, to: Labels): string[] =>
    Object.entries({ 'load balancer': balancers, 'security group': groups }).flatMap(([noun, resources]) =>
      resources
        .filter((item) => selects(item, { project, labels: to }) && !selects(item, { project, labels: from }))
        .map(({ metadata }) => `${noun} ${metadata.fullName}`),
    );
  const added = listGained(before, after);
  const removed = listGained(after, before);
  const effects = [
    ...(added.length > 0 ? [`adds the VM to ${formatList(added)}`] : []),
    ...(removed.length > 0 ? [`removes the VM from ${formatList(removed)}`] : []),
  ];
  return effects.length > 0 ? effects.join(', and ') : null;
};

const listNames = (resources: readonly Pick<Selecting<SecurityGroup>, 'metadata'>[]): string =>
  formatList(resources.map(({ metadata }) => metadata.fullName));
