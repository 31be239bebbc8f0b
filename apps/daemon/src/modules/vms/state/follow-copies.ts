/** Updates an unconfirmed record from the nodes that have its VM. See "After a restore" in DESIGN.md. */
import { toVmSubject } from '@quorate/core/events/event';
import { commit } from '../../../platform/store/txn';
import { provideProject } from '../../projects/lost-projects';
import type { StoredVm, VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { chooseCopy, fetchCopies, isTrusted, locateOnAllNodes, type TrustedCopy, toDesiredState } from './node-copies';
import { resolveConflicts, withoutOldName } from './signed-conflicts';

/**
 * Confirms a record with the copy that runs, or else with the newest copy. The record keeps its content if its own node
 * has nothing newer.
 *
 * @returns False if the record stays unconfirmed. Otherwise the caller must read it again, possibly under another name.
 * @throws AppError `VM_BUSY` while the VM is being migrated, and the errors of etcd.
 */
export const confirmRecord = async (deps: VmsDeps, stored: StoredVm, signal: AbortSignal): Promise<boolean> => {
  const { value: record, modRevision } = stored;
  const { id, name, project } = record.spec;
  if (record.unconfirmedAbove === undefined) return false;
  const knownOrder = BigInt(record.unconfirmedAbove);
  const { holders } = await locateOnAllNodes(deps, record, signal);
  const { copies } = await fetchCopies(deps, { id, nodes: holders }, signal);
  const isNewer = (copy: (typeof copies)[number]): copy is TrustedCopy =>
    isTrusted(copy) && copy.verified.order > knownOrder;
  const chosen = chooseCopy(copies.filter((copy) => copy.node === record.node || isNewer(copy)));
  if (chosen === undefined) return false;
  // A replica that lacks the signing key cannot verify a move to another project.
  if (!isTrusted(chosen) && chosen.spec.project !== project) return removeRecord(deps, stored, signal);
  const confirmed = { ...record, unconfirmedAbove: undefined, desired: toDesiredState(chosen, record.desired) };
  if (isNewer(chosen)) return followCopy(deps, { stored: { value: confirmed, modRevision }, copy: chosen }, signal);
  await commit(
    deps,
    { compares: [deps.store.unchanged(name, modRevision)], then: [deps.store.put(confirmed)] },
    { signal },
  );
  return true;
};

/** Writes the record with the node, the spec and the labels of the copy. */
const followCopy = async (
  deps: VmsDeps,
  { stored, copy: { verified: signed } }: { readonly stored: StoredVm; readonly copy: TrustedCopy },
  signal: AbortSignal,
): Promise<true> => {
  const { events, store } = deps;
  const { value: record, modRevision } = stored;
  const { name } = record.spec;
  if (!(await provideProject(deps, { name: signed.spec.project, id: signed.projectId }, signal)))
    return removeRecord(deps, stored, signal);
  const { spec, guard, notes } = await resolveConflicts(deps, { signed, current: record }, signal);
  const isRenamed = spec.name !== name;
  const base = isRenamed ? withoutOldName(record) : record;
  const createdBySet = spec.name === signed.spec.name ? signed.metadata.createdBySet : base.metadata?.createdBySet;
  const metadata = { ...base.metadata, ...signed.metadata, createdBySet };
  const { node, seedDigests } = signed;
  const followed: VmRecord = { ...base, node, spec, metadata, seedDigests, lost: undefined };
  const summary = `The record of VM ${spec.name} was updated from its signed copy on host ${node}.`;
  const event = { type: 'vm.adopted', ...toVmSubject(spec), detail: [summary, ...notes].join(' ') } as const;
  const compares = [
    store.unchanged(name, modRevision),
    ...(isRenamed ? [store.unchanged(spec.name, 0n)] : []),
    ...guard.compares,
  ];
  const then = [
    store.put(followed),
    ...(isRenamed ? store.remove(name) : []),
    await events.toPut(event, signal),
    ...guard.then,
  ];
  await commit(deps, { compares, then }, { signal });
  return true;
};

/**
 * Removes the record of a VM that has moved to a project whose name another project has now, or whose move cannot be
 * verified. The members of neither project may get the VM, so it becomes an unmanaged VM.
 */
const removeRecord = async (deps: VmsDeps, { value, modRevision }: StoredVm, signal: AbortSignal): Promise<true> => {
  const { events, store } = deps;
  const { id, name } = value.spec;
  const detail = `VM ${name} was moved to another project after the cluster backup, and its record was removed`;
  const event = await events.toPut({ type: 'vm.moved', ...toVmSubject(value.spec), detail }, signal);
  const then = [event, ...store.remove(name), store.operations.removeForVm(id)];
  await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal });
  return true;
};
