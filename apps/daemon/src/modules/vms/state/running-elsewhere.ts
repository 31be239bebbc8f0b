/** A safety check that precedes every start, revert and deletion of a VM. */
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { fetchCopies, mayBeRunning } from './node-copies';
import { createProcessSearch } from './process-search';
import { fetchVmStatuses, QUERY_TIMEOUT_MS } from './queries';

const getProcessSearch = memoizeByObject((deps: VmsDeps) => createProcessSearch(deps, QUERY_TIMEOUT_MS));

/**
 * Checks that no other node runs the VM. A restored record may name a node that the VM has left, and on a shared pool
 * the VM would then run twice or lose its disks while running.
 *
 * @throws AppError `VM_STATE` if another node runs the VM, or `VM_BUSY` if another node may hold its claim, or
 *   reports a process and does not return its copy.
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
  const other = await findRunningNode(deps, { record, nodes: others }, signal);
  // A replica that is stopping gets no answers, which must not pass the check.
  deps.signal.throwIfAborted();
  if (other !== undefined)
    throw new AppError('VM_STATE', { message: `VM ${spec.name} is running on node ${other} instead of ${node}` });
};

const findRunningNode = async (
  deps: VmsDeps,
  { record, nodes }: { readonly record: VmRecord; readonly nodes: readonly string[] },
  signal: AbortSignal,
): Promise<string | undefined> => {
  const node = await raceAbort(getProcessSearch(deps)(record.spec.id, nodes), signal);
  if (node === undefined || (await isCredible(deps, { record, node }, signal))) return node;
  // A false report must not hide a true one.
  return findRunningNode(deps, { record, nodes: nodes.filter((other) => other !== node) }, signal);
};

/** Only a migration of this generation counts, because a restore can lose the return of a VM to a former node. */
const hasMigratedFrom = ({ generation }: VmsDeps, { formerNodes }: VmRecord, node: string): boolean => {
  const entry = formerNodes?.find((former) => former.node === node);
  return entry !== undefined && !entry.isFailover && (entry.placedIn ?? 1) === generation;
};

/** Returns true if the node shares a pool with the VM, or if a restore may have lost that fact. */
const mayHaveDisks = async (
  { generation, pools }: VmsDeps,
  { record, node }: { readonly record: VmRecord; readonly node: string },
  signal: AbortSignal,
): Promise<boolean> => {
  if (record.generation !== generation || record.confirmedOn !== undefined || record.isForeign) return true;
  const shared = (await pools.known(signal)).filter(({ isShared, nodes }) => isShared && nodes.includes(node));
  return record.spec.disks.some(({ volume }) => shared.some(({ place }) => place.name === volume.pool.name));
};

/** Checks a node's report that it runs the VM. See "Former nodes" in DESIGN.md. */
const isCredible = async (
  deps: VmsDeps,
  { record, node }: { readonly record: VmRecord; readonly node: string },
  signal: AbortSignal,
): Promise<boolean> => {
  const { id, ha, name } = record.spec;
  const { copies, unreachable } = await fetchCopies(deps, { id, nodes: [node] }, signal);
  if (unreachable.length > 0) {
    // A node that really runs an HA VM has a claim, so a failover does not wait for any node that fails to respond.
    if (ha || hasMigratedFrom(deps, record, node) || !(await mayHaveDisks(deps, { record, node }, signal)))
      return false;
    throw new AppError('VM_BUSY', {
      message: `node ${node} reports that it runs VM ${name}, and has not returned its record of the VM`,
      data: { isFinal: false },
    });
  }
  const [copy] = copies;
  if (copy?.placement !== undefined) return mayBeRunning(copy, record);
  if (record.isForeign) return true;
  if (ha || !(await mayHaveDisks(deps, { record, node }, signal))) return false;
  // The target of a migration can lack a signed copy after a restore. The source no longer has the VM in that case.
  return !(await fetchVmStatuses(deps, [record.node], signal)).get(record.node)?.has(id);
};
