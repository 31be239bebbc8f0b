/** A safety check that jobs run before they start, revert or delete a VM. */
import { hasProcess } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import type { VmsDeps } from './deps';
import { fetchVmStatuses } from './queries';
import type { TaskContext } from './tasks';

/**
 * Checks that no other node runs the VM. A restored record may name a node that the VM has left, and on a shared pool
 * the VM would then run twice or lose its disks while running.
 *
 * @throws AppError `VM_STATE` if another node runs the VM, or `VM_BUSY` if another node may hold its claim.
 */
export const requireNotRunningElsewhere = async (deps: VmsDeps, { record, run }: TaskContext): Promise<void> => {
  const { spec, node } = record;
  if (spec.disks.every(({ volume }) => volume.pool.path === null)) return;
  if (spec.ha) await deps.claims.requireUnclaimed(record, { exceptNode: node, signal: run.signal });
  // A lost node may still appear connected. The VM's claim has expired, so there is no need to wait for that node.
  const lost = spec.ha ? (await deps.nodes(run.signal)).flatMap(({ name, isAlive }) => (isAlive ? [] : [name])) : [];
  const others = deps.links.connectedNodes().filter((name) => name !== node && !lost.includes(name));
  for (const [other, vms] of await fetchVmStatuses(deps, others, run.signal))
    if (hasProcess(vms.get(spec.id)?.state ?? 'stopped'))
      throw new AppError('VM_STATE', { message: `VM ${spec.name} is running on node ${other} instead of ${node}` });
};
