/**
 * The two transactions of a replacement: one gives the old VM's name and addresses to the new VM, and the other returns
 * them. See "Replacement" in ../DESIGN.md.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { toClonedNicRequest } from '@quorate/core/networks/nic-options';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import type { VmNic, VmSpec } from '@quorate/core/vms/vm';
import { getInsertedIsos } from '@quorate/core/vms/vm-disks';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { commit, type Txn } from '../../../platform/store/txn';
import type { VmRecord } from '../../resources/definitions/vm';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import { admitVm } from '../state/admission';
import { markDeleted } from '../state/adopt-signed';
import type { VmsDeps } from '../state/deps';
import { type CommittingTask, markTaskCommitted } from '../state/task-handler';
import { findVm, storeStatus, supersededError, type TaskContext } from '../state/tasks';

type Pair = { readonly old: VmRecord; readonly successor: VmRecord };

/** Checks the quotas as if the old VM were changed into the new VM. Returns the guard for the write. */
export const admitSuccessor = async (
  deps: VmsDeps,
  { old, successor, allocationGuard }: Pair & { readonly allocationGuard?: Txn },
  signal: AbortSignal,
): Promise<Txn> => {
  const after = { ...successor, spec: { ...successor.spec, id: old.spec.id } };
  return (await admitVm(deps, { before: old, after, allocationGuard }, signal)).guard;
};

/** Repeats the checks of the request, because the new VM has reserved nothing. Returns the guard for the write. */
const requireStillAvailable = async (deps: VmsDeps, { old, successor }: Pair, signal: AbortSignal): Promise<Txn> => {
  const { spec, node, desired, metadata } = successor;
  const cluster = await readPlacementState(deps, signal);
  const requests = spec.nics.map((nic, index) => ({
    ...toClonedNicRequest(nic, index),
    mac: nic.mac,
    address: nic.address ?? undefined,
    forwards: nic.forwards,
  }));
  await cluster.planNics({ name: spec.name, project: spec.project, requests, currentNics: old.spec.nics, node });
  for (const { image } of [...spec.disks, ...getInsertedIsos(spec)])
    if (image !== null) await deps.pools.image(image, signal);
  const memoryBytes = desired === 'running' ? spec.memoryBytes : 0;
  await cluster.place({ ...getRequirements(spec), memoryBytes, node, labels: metadata?.labels ?? {} });
  return admitSuccessor(deps, { old, successor, allocationGuard: cluster.inventory.allocationGuard }, signal);
};

/** The old VM keeps every address and port that the new VM does not take, so that no third VM gets them. */
const withoutTaken = (nics: readonly VmNic[], { nics: taken }: VmSpec): VmNic[] => {
  const isTaken = ({ mac, address, network }: VmNic): boolean =>
    taken.some((nic) => nic.mac === mac || (address && nic.address === address && nic.network.name === network.name));
  const ports = taken.flatMap(({ forwards }) => forwards.map(({ hostPort }) => hostPort));
  return nics
    .filter((nic) => !isTaken(nic))
    .map((nic) => ({ ...nic, forwards: nic.forwards.filter(({ hostPort }) => !ports.includes(hostPort)) }));
};

/**
 * Returns the old VM under a temporary name. It leaves its manifest set, and keeps the labels of its security groups.
 */
const retire = ({ old, successor }: Pair): VmRecord => {
  const { spec, metadata, desired, task } = old;
  const name = toFullName(`${getLocalName(spec.name).slice(0, 24)}-old-${spec.id.slice(0, 8)}`, spec.project);
  return markTaskCommitted({
    ...old,
    metadata: { ...metadata, createdBySet: undefined },
    spec: { ...spec, name, nics: withoutTaken(spec.nics, successor.spec) },
    desired: 'stopped',
    task: task && {
      ...task,
      // Each of the two VMs now counts with its own record.
      reservedPoolUse: undefined,
      replaced: { name: spec.name, nics: spec.nics, createdBySet: metadata?.createdBySet, desired },
    },
  });
};

/** Commits the replacement. Throws the errors of the request's plan, or `CONFLICT` if the temporary name is taken. */
export const commitSwap = async (deps: VmsDeps, { record, run }: CommittingTask, successor: VmRecord) => {
  const { store } = deps;
  const { name, id: vmId } = record.spec;
  return retryOnConflict({ signal: run.signal }, async () => {
    const { value: old, modRevision } = await findVm(deps, name, run.signal);
    if (old.task?.jobId !== run.id) throw supersededError(name);
    const guard = await requireStillAvailable(deps, { old, successor }, run.signal);
    const retired = retire({ old, successor });
    if ((await store.get(retired.spec.name, run.signal)) !== null)
      throw new AppError('CONFLICT', {
        message: `the replacement of VM ${name} requires the name ${retired.spec.name}, which another VM has`,
      });
    const task = { ...old.task, isCommitted: true, before: undefined, reservedPoolUse: undefined };
    const compares = [store.unchanged(name, modRevision), store.unchanged(retired.spec.name, 0n), ...guard.compares];
    const then = [
      store.put({ ...successor, task: { ...task, predecessorId: vmId, predecessorNode: old.node } }),
      store.removeStatus(name),
      store.put(retired),
      store.operations.write({ vmId, jobId: run.id }, null),
      ...guard.then,
    ];
    return (await run.commit({ compares, then })) ? undefined : RETRY;
  });
};

/**
 * Deletes the record of the new VM, and gives the old VM its name and addresses back. A VM that was running gets a
 * start. If a third VM has taken the name, the old VM stays stopped under its temporary name.
 */
export const swapBack = async (deps: VmsDeps, { record, run: { id: jobId, signal } }: TaskContext): Promise<void> => {
  const { store } = deps;
  return retryOnConflict({ signal }, async () => {
    const { allocationGuard, revision } = await store.inventory(signal);
    const retired = await findVm(deps, record.spec.name, signal);
    const { task, spec } = retired.value;
    if (task?.jobId !== jobId || task.replaced === undefined) return;
    const { name, nics, createdBySet, desired } = task.replaced;
    const holder = await store.get(name, signal);
    const failed = { ...task, isCommitted: undefined, before: undefined, replaced: undefined };
    const compares = [store.unchanged(spec.name, retired.modRevision), ...allocationGuard.compares];
    if (holder !== null && holder.value.task?.jobId !== jobId) {
      if ((await commit(deps, { compares, then: [store.put({ ...retired.value, task: failed })] }, { signal })).ok)
        return;
      return RETRY;
    }
    const generation = retired.metadata.generation + 1;
    const change = { id: jobId, generation, power: { state: 'running' }, state: 'pending', error: null } as const;
    const restored: VmRecord = {
      ...retired.value,
      metadata: { ...retired.value.metadata, createdBySet },
      spec: { ...spec, name, nics },
      desired,
      // A change is sent only to a VM without an unfinished task.
      ...(desired === 'running' ? { change, task: null } : { task: failed }),
    };
    const then = [store.put(restored), store.removeStatus(name), ...store.remove(spec.name), ...allocationGuard.then];
    if (holder !== null)
      then.push(await markDeleted(deps, { record: holder.value, revision, wasOnNode: true }, signal));
    compares.push(store.unchanged(name, holder?.modRevision ?? 0n));
    return (await commit(deps, { compares, then }, { signal })).ok ? storeStatus(deps, { name }, signal) : RETRY;
  });
};
