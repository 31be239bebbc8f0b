/** Recreates the record of a VM from its newest signed copy, and marks deleted VMs so that they are not adopted. */
import type { UnmanagedReason } from '@quorate/core/api/unmanaged-vms';
import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import type { Op } from '@quorate/etcd/api';
import { withTimeout } from '@quorate/kit/abort';
import { commit } from '../../../platform/store/txn';
import { provideProject } from '../../projects/lost-projects';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { LOCATE_TIMEOUT_MS } from './locator';
import { chooseCopy, fetchCopies, isTrusted, locateOnAllNodes, type TrustedCopy, toDesiredState } from './node-copies';
import { resolveConflicts } from './signed-conflicts';
import type { VerifiedVm } from './vm-signature';

/**
 * Adopts a VM that `node` has and that has no record. The labels are written together with the record, so the network
 * state never contains the VM without its security groups.
 *
 * @returns Why the VM cannot be adopted, or null if the caller must read the records again.
 * @throws AppError `NODE_UNREACHABLE`, or `VM_BUSY` while the VM is being migrated.
 */
export const adoptSignedVm = async (
  deps: VmsDeps,
  { id, node }: { readonly id: string; readonly node: string },
  signal: AbortSignal,
): Promise<UnmanagedReason | null> => {
  const [reported] = (await fetchCopies(deps, { id, nodes: [node] }, signal)).copies;
  if (reported === undefined)
    throw new AppError('NODE_UNREACHABLE', { message: `host ${node} did not return the record of VM ${id}` });
  if (typeof reported.verified === 'string') return reported.verified;
  const { holders } = await locateOnAllNodes(deps, reported, signal);
  const fetched = await fetchCopies(deps, { id, nodes: holders.filter((other) => other !== node) }, signal);
  const newest = chooseCopy([reported, ...fetched.copies].filter(isTrusted)) as TrustedCopy;
  const { verified: signed } = newest;
  if (await wasDeleted(deps, signed, signal)) return 'deleted';
  if (!(await provideProject(deps, { name: signed.spec.project, id: signed.projectId }, signal)))
    return 'project-replaced';

  for (;;) {
    const { spec, guard, notes } = await resolveConflicts(deps, { signed, current: undefined }, signal);
    // Both checks follow the read of the guard, which every adoption and every deletion changes.
    if (deps.store.cache.find('id', id).length > 0) return null;
    if (await wasDeleted(deps, signed, signal)) return 'deleted';
    const summary = `Adopted VM ${spec.name} from its signed record on host ${signed.node}.`;
    const event = { type: 'vm.adopted', ...toVmSubject(spec), detail: [summary, ...notes].join(' ') } as const;
    const compares = [deps.store.unchanged(spec.name, 0n), ...guard.compares];
    const record = toRecord(newest, spec);
    const then = [...guard.then, deps.store.put(record), await deps.events.toPut(event, signal)];
    if ((await commit(deps, { compares, then }, { signal })).ok) return null;
  }
};

/** Returns true if the VM was deleted after this copy was signed. */
const wasDeleted = async ({ store }: VmsDeps, { spec, node, order }: VerifiedVm, signal: AbortSignal) =>
  (await store.wasDeleted(spec, signal)) || order <= (await store.deletedUpTo.read(node, signal));

const toRecord = (copy: TrustedCopy, spec: VmRecord['spec']): VmRecord => {
  const { verified, status } = copy;
  const { node, metadata, seedDigests } = verified;
  return {
    v: 1,
    // A manifest set would prune a VM that has another name than in its manifest.
    metadata: spec.name === verified.spec.name ? metadata : { ...metadata, createdBySet: undefined },
    spec,
    node,
    seedDigests,
    // The watchdog kills an HA VM if the restore takes longer than the VM's lease.
    desired: toDesiredState(copy, status.state === 'crashed' ? 'running' : 'stopped'),
    task: null,
  };
};

/**
 * Returns the write that keeps nodes from reviving a deleted VM with an old signed copy. A tombstone stays in etcd, so
 * a VM that only one node has ever had raises the deletion mark of that node instead.
 *
 * @param deletion.revision - The revision of the inventory whose guard the deleting transaction uses.
 */
export const markDeleted = async (
  deps: VmsDeps,
  {
    record,
    revision,
    wasOnNode,
  }: { readonly record: VmRecord; readonly revision: bigint; readonly wasOnNode: boolean },
  signal: AbortSignal,
): Promise<Op> => {
  const { links, store } = deps;
  const { spec, node } = record;
  const isShared = spec.disks.some(({ volume }) => volume.pool.path !== null);
  // A restore can lose the record of a migration. A missing VM may still exist on a node that is not known yet.
  const predatesRestore = wasOnNode && Date.parse(spec.createdAt) < (deps.generationSinceMs ?? 0);
  if (isShared || predatesRestore || record.lastMigration !== undefined) return store.putDeleted(spec);
  const options = { signal: withTimeout(signal, LOCATE_TIMEOUT_MS) };
  const listed = await links.call({ node, call: vmCalls.list }, {}, options).catch(() => null);
  // The mark would also cover a VM that is still waiting to be adopted.
  if (!listed?.vms.every(({ id }) => store.cache.find('id', id).length > 0)) return store.putDeleted(spec);
  return store.deletedUpTo.put(node, revision + (await deps.fencing.raiseAbove(0n)));
};
