/** Finds the VMs whose security groups or isolation are not enforced, for the API and for the health check. */

import type { Warning } from '@quorate/core/api/warnings';
import type { ExplainVm } from '@quorate/core/networks/explain-connection';
import { findVmGroups, type GroupDefinition, requiresFirewall } from '@quorate/core/networks/security-groups';
import { type CapableNode, canEnforceIsolation, hasCapability } from '@quorate/core/placement/capabilities';
import { shellCommand } from '@quorate/core/steps/advice';
import { hasProcess } from '@quorate/core/vms/vm';
import type { VmRecord, VmsStore } from '../../resources/definitions/vm';

type Cluster = {
  readonly groups: readonly GroupDefinition[];
  readonly nodes: readonly (CapableNode & { readonly name: string })[];
};
export type VmEnforcement = ExplainVm & {
  readonly project: string;
  readonly node: string;
  readonly isRunning: boolean;
};

/** Returns why a VM that has a process may be able to open connections although it is isolated. */
export const findIsolationProblem = ({ node, spec, change }: VmRecord, facts: CapableNode): string | undefined => {
  if (!canEnforceIsolation(facts, spec))
    return `Host ${node} does not enforce the isolation, so the VM can open connections. Upgrade the host and start its network service, or stop or migrate the VM.`;
  const isPending = spec.isolated && change?.power === null && change.state !== 'applied';
  return isPending
    ? `Host ${node} has not confirmed the latest change, so the isolation may not apply yet.`
    : undefined;
};

/** Returns the warning for an edit after which a running VM is isolated on a node that does not enforce that. */
export const getIsolationWarnings = (record: VmRecord, nodes: Cluster['nodes']): Warning[] => {
  const host = nodes.find(({ name }) => name === record.node) ?? {};
  const message = record.desired === 'running' && findIsolationProblem({ ...record, change: undefined }, host);
  return message ? [{ code: 'ISOLATION_NOT_ENFORCED', message }] : [];
};

/** Lists all VMs. `warning` is null if a VM needs no filtering or its node filters it. */
export const listEnforcement = (vms: VmsStore['cache'], { groups, nodes }: Cluster): VmEnforcement[] => {
  const capable = new Set(nodes.filter((node) => hasCapability(node, 'firewall')).map(({ name }) => name));
  const facts = new Map(nodes.map((node) => [node.name, node]));
  return vms.all().map(({ name, metadata: { labels }, value }) => {
    const { node, spec, desired } = value;
    const host = facts.get(node) ?? {};
    const { report } = vms.status(name);
    const isRunning = report === null ? desired === 'running' : hasProcess(report.state);
    const vm = {
      name,
      node,
      project: spec.project,
      labels,
      nics: spec.nics,
      isolated: spec.isolated,
      isRunning,
      isolationWarning: isRunning ? findIsolationProblem(value, host) : undefined,
      // The same version of a node enforces both.
      hostsWarning: hasCapability(host, 'isolation')
        ? undefined
        : `Host ${node} may let its guests reach the hosts, because it runs Quorate 0.6.0 or its network service is not running.`,
    };
    if (!capable.has(node) && requiresFirewall(groups, vm))
      return { ...vm, warning: `Host ${node} cannot enforce the VM's rules. Migrate the VM to another host.` };
    if ((report?.networkBackend ?? 'overlay') !== 'overlay' && findVmGroups(groups, vm).length > 0)
      return {
        ...vm,
        warning: `The rules cannot be enforced, so the VM is disconnected until you run ${shellCommand(`vm reboot ${name}`)}.`,
      };
    return { ...vm, warning: null };
  });
};

/** Returns the facts for the health check `VM_FIREWALL_NOT_ENFORCED`. */
export const findUnenforcedVms = (vms: VmsStore['cache'], cluster: Cluster) =>
  listEnforcement(vms, cluster).flatMap((vm) => {
    // A change that is only pending has its own condition.
    const isUnisolated = vm.isolationWarning !== undefined && vm.hostsWarning !== undefined;
    const reason = isUnisolated ? vm.isolationWarning : vm.warning;
    return vm.isRunning && reason ? [{ vm: vm.name, reason }] : [];
  });
