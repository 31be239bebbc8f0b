/** A safety check that precedes every start, revert and deletion of a VM. */
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { VmRecord } from '../../definitions/vm';
import type { VmsDeps } from './deps';
import { createProcessSearch } from './process-search';
import { QUERY_TIMEOUT_MS } from './queries';

const getProcessSearch = memoizeByObject((deps: VmsDeps) => createProcessSearch(deps, QUERY_TIMEOUT_MS));

/**
 * Checks that no other node runs the VM. A restored record may name a node that the VM has left, and on a shared pool
 * the VM would then run twice or lose its disks while running.
 *
 * @throws AppError `VM_STATE` if another node runs the VM, or `VM_BUSY` if another node may hold its claim.
 */
export const requireNotRunningElsewhere = async (
  deps: VmsDeps,
  record: VmRecord,
  signal: AbortSignal,
): Promise<void> => {
  const { spec, node } = record;
  if (spec.disks.every(({ volume }) => volume.pool.path === null)) return;
  if (spec.ha) await deps.claims.requireUnclaimed(record, { exceptNode: node, signal });
  // A lost node may still appear connected. The VM's claim has expired, so there is no need to wait for that node.
  const lost = spec.ha ? (await deps.nodes(signal)).flatMap(({ name, isAlive }) => (isAlive ? [] : [name])) : [];
  const others = deps.links.connectedNodes().filter((name) => name !== node && !lost.includes(name));
  const other = await raceAbort(getProcessSearch(deps)(spec.id, others), signal);
  // A replica that is stopping gets no answers, which must not pass the check.
  deps.signal.throwIfAborted();
  if (other !== undefined)
    throw new AppError('VM_STATE', { message: `VM ${spec.name} is running on node ${other} instead of ${node}` });
};
