/** Finds the VMs whose security groups are not enforced, for the API and for the health check. */

import type { ExplainVm } from '@quorate/core/networks/explain-connection';
import { findVmGroups, type GroupDefinition, requiresFirewall } from '@quorate/core/networks/security-groups';
import { type CapableNode, hasCapability } from '@quorate/core/placement/capabilities';
import { hasProcess } from '@quorate/core/vms/vm';
import type { VmsStore } from '../../resources/definitions/vm';

type Cluster = {
  readonly groups: readonly GroupDefinition[];
  readonly nodes: readonly (CapableNode & { readonly name: string })[];
};
export type VmEnforcement = ExplainVm & {
  readonly project: string;
  readonly node: string;
  readonly isRunning: boolean;
};

/** Lists all VMs. `warning` is null if a VM needs no filtering or its node filters it. */
export const listEnforcement = (vms: VmsStore['cache'], { groups, nodes }: Cluster): VmEnforcement[] => {
  const capable = new Set(nodes.filter((node) => hasCapability(node, 'firewall')).map(({ name }) => name));
  return vms.all().map(({ name, metadata: { labels }, value: { node, spec, desired } }) => {
    const { report } = vms.status(name);
    const isRunning = report === null ? desired === 'running' : hasProcess(report.state);
    const vm = { name, node, project: spec.project, labels, nics: spec.nics, isolated: spec.isolated, isRunning };
    if (!capable.has(node) && requiresFirewall(groups, vm))
      return { ...vm, warning: `Host ${node} cannot enforce the VM's rules. Migrate the VM to another host.` };
    if ((report?.networkBackend ?? 'overlay') !== 'overlay' && findVmGroups(groups, vm).length > 0)
      return { ...vm, warning: `The rules are not enforced until you run "quorate vm reboot ${name}".` };
    return { ...vm, warning: null };
  });
};

/** Returns the facts for the health check `VM_FIREWALL_NOT_ENFORCED`. */
export const findUnenforcedVms = (vms: VmsStore['cache'], cluster: Cluster) =>
  listEnforcement(vms, cluster).flatMap(({ name, isRunning, warning }) =>
    isRunning && warning !== null ? [{ vm: name, reason: warning }] : [],
  );
