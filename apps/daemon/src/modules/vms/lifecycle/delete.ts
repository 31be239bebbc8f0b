/** Deletes a VM, for a `vm.delete` job, for a replacement, or to undo a creation. */

import type { DeleteVmInput } from '@quorate/core/api/vms';
import { describeDisksWithoutBackup } from '@quorate/core/descriptions/vm-disks';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { pluralize } from '@quorate/core/text/format';
import { getKeptVolumes } from '@quorate/core/vm-backups/instant-restore';
import { requireUnprotected } from '@quorate/core/vms/deletion-protection';
import { getOwnedVolumes, hasProcess } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { commit } from '../../../platform/store/txn';
import { mayBeRunning } from '../../resources/admission/usage';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import { hasLostItsNode, planOnAnotherNode } from '../ha/lost-node';
import { markDeleted } from '../state/adopt-signed';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm, toDiskStatus } from '../state/describe';
import { requireClosedDisks } from '../state/disk-use';
import { createOperationFactory, type Plan } from '../state/operation';
import { requireNotRunningElsewhere } from '../state/running-elsewhere';
import { defineTaskHandler, type TaskHandler } from '../state/task-handler';
import {
  createTaskContext,
  findVm,
  hasStartedTask,
  type RequestContext,
  supersededError,
  type TaskContext,
} from '../state/tasks';
import { listDeletionConsequences, requireAbsentIfUnreported } from '../state/unreported-vms';
import { removeRestoreVolumes } from './restore-cleanup';

/** Assigns an HA VM whose node is lost to another node. Nothing else changes before the deletion commits. */
export const planDeletion = async (
  deps: VmsDeps,
  record: VmRecord,
  signal: AbortSignal,
): Promise<Plan & { readonly record: VmRecord }> =>
  (await hasLostItsNode(deps, record, signal))
    ? planOnAnotherNode(deps, { record, memoryBytes: 0 }, signal)
    : { record };

const describeDeletion = ({ spec }: VmRecord, isRunning: boolean): string[] => {
  const disks = pluralize(getAllDisks(spec).length, 'disk');
  const snapshots = spec.snapshots.length > 0 ? ` and ${pluralize(spec.snapshots.length, 'snapshot')}` : '';
  const excluded = describeDisksWithoutBackup({ status: toDiskStatus(spec, null) });
  const deletion = `The VM is ${isRunning ? 'powered off and ' : ''}deleted with ${disks}${snapshots}.`;
  return excluded === null ? [deletion] : [deletion, excluded];
};

export const createDeleteOperation = (deps: VmsDeps) => {
  const defineOperation = createOperationFactory(deps);
  const startDeletion = defineOperation('vm.delete', async (found, { name, confirm }: DeleteVmInput, signal) => {
    requireUnprotected(found.spec, 'delete');
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `deleting VM ${name} destroys its disks and snapshots, and requires confirmation`,
        hint: `Send the request again with confirm=${name}.`,
      });
    const plan = await planDeletion(deps, found, signal);
    const consequences = await listDeletionConsequences(deps, name, signal);
    const notes = describeDeletion(found, mayBeRunning(found, deps.store.cache));
    return { ...plan, effects: { consequences, notes }, audited: { before: toAuditedVm(found), after: null } };
  });
  return {
    /** Omits the check of `delete` that can store a status, so it suits a dry run. */
    startDeletion,
    listDeletionConsequences: (name: string, signal: AbortSignal) => listDeletionConsequences(deps, name, signal),
    delete: async (input: DeleteVmInput, context: RequestContext) => {
      const { name } = input;
      if (!(await hasStartedTask({ name, kind: 'vm.delete' }, context)))
        await requireAbsentIfUnreported(deps, name, context.signal);
      return startDeletion(input, context);
    },
  };
};

export const createDeleteHandler = (deps: VmsDeps): TaskHandler =>
  defineTaskHandler(deps, {
    kind: 'vm.delete',
    shape: {},
    work: async (_, task) => {
      if (!task.isResumed) await requireDeletable(deps, task);
      await task.commit((record) => ({ ...record, desired: 'stopped' }));
      return deleteVm(deps, task.isResumed ? await withLiveNode(deps, task) : task);
    },
  });

const findStatus = async ({ record, call }: TaskContext) =>
  (await call(vmCalls.list, {})).vms.find(({ id }) => id === record.spec.id);

export const isDefinedOnNode = async (task: TaskContext): Promise<boolean> => (await findStatus(task)) !== undefined;

/** Returns an error handler that ignores an unusable pool if the VM was never created. */
const readPoolErrorHandler = async ({ store }: VmsDeps, { record: { spec }, run }: TaskContext, isDefined: boolean) => {
  const operations = await store.operations.listForVm(spec.id, run.signal);
  // An HA VM can be assigned to a node that has never defined it, and still have disks.
  const isCreated = isDefined || (spec.ha && !operations.some(({ value }) => value.progress.step === 'creating-disks'));
  return (error: unknown) => (!isCreated && isAppError(error, 'POOL_UNUSABLE') ? undefined : Promise.reject(error));
};

/**
 * Runs the checks of a deletion that are possible while the guest keeps running.
 *
 * @throws AppError `NODE_UNREACHABLE`, `POOL_UNUSABLE`, `IN_USE`, or `VM_STATE` if another node runs the VM.
 */
export const requireDeletable = async (deps: VmsDeps, task: TaskContext): Promise<void> => {
  const { record, run } = task;
  await requireNotRunningElsewhere(deps, record, run.signal);
  const status = await findStatus(task);
  const handlePoolError = await readPoolErrorHandler(deps, task, status !== undefined);
  // An instant restore also opens the disks of a stopped VM, until the deletion commits.
  const acceptsOpenDisks = hasProcess(status?.state ?? 'stopped') || record.spec.restore !== undefined;
  await requireClosedDisks(deps, { record, acceptsOpenDisks }, run.signal).catch(handlePoolError);
};

/** Returns the task on another node if it belongs to an HA VM whose node is lost. Throws as `planOnAnotherNode`. */
export const withLiveNode = async (deps: VmsDeps, task: TaskContext): Promise<TaskContext> => {
  const { run } = task;
  const { name } = task.record.spec;
  return retryOnConflict({ signal: run.signal }, async () => {
    const { value: current, modRevision } = await findVm(deps, name, run.signal);
    if (current.task?.jobId !== run.id) throw supersededError(name);
    const { record, allocationGuard: guard } = await planDeletion(deps, current, run.signal);
    if (guard === undefined) return createTaskContext(deps, record, run);
    const compares = [deps.store.unchanged(name, modRevision), ...guard.compares];
    await commit(deps, { compares, then: [deps.store.put(record), ...guard.then] }, { signal: run.signal });
    // The plan of the next attempt shows whether this write was applied.
    return RETRY;
  });
};

/**
 * Stops the process, and then deletes the volumes and the node's definition. The record stays.
 *
 * @returns False if the node did not know the VM.
 */
export const destroyOnNode = async (deps: VmsDeps, task: TaskContext): Promise<boolean> => {
  const { record, run, fenced, call } = task;
  await requireNotRunningElsewhere(deps, record, run.signal);
  const isDefined = await isDefinedOnNode(task);
  if (isDefined) await call(vmCalls.stop, { ...fenced, waitMs: 0, isForced: true });
  deps.failpoint('delete.stopped');
  await removeVolumes(deps, task, isDefined);
  if (isDefined) await call(vmCalls.undefine, fenced);
  return isDefined;
};

/** Deletes the volumes that the VM's record and operations name. `isDefined` is true if the node knows this VM. */
export const removeVolumes = async (deps: VmsDeps, task: TaskContext, isDefined: boolean): Promise<void> => {
  const { record, run, call } = task;
  const { spec } = record;
  const handlePoolError = await readPoolErrorHandler(deps, task, isDefined);
  await requireClosedDisks(deps, { record }, run.signal).catch(handlePoolError);
  for (const volume of [...getOwnedVolumes(spec), ...getKeptVolumes(spec)])
    await call(volumeCalls.remove, { volume }).catch(handlePoolError);
  for (const { progress } of (await deps.store.operations.listForVm(spec.id, run.signal)).map(({ value }) => value))
    if ('volumes' in progress) await removeRestoreVolumes(deps, { record, progress }, run.signal);
};

/** Deletes the record last, so that a partly deleted VM stays listed until nothing is left of it. */
export const deleteVm = async (deps: VmsDeps, task: TaskContext): Promise<'removed'> => {
  const { spec, node } = task.record;
  const wasDefined = await destroyOnNode(deps, task);
  if ((await removeRecord(deps, task, { wasOnNode: wasDefined })) && wasDefined)
    deps.events.record({
      type: 'vm.deleted',
      ...toVmSubject(spec),
      detail: `VM ${spec.name} was deleted from host ${node}`,
    });
  return 'removed';
};

/**
 * Deletes the VM's record and operations. Without `mark`, a node that still has the VM gets it adopted again.
 *
 * @returns False if the record was already gone.
 */
export const removeRecord = async (
  deps: VmsDeps,
  { record: { spec }, run: { signal } }: TaskContext,
  mark?: { readonly wasOnNode: boolean },
): Promise<boolean> => {
  const { store } = deps;
  let hasRecord = false;
  const planRemoval = async (found: VmResource | null) => {
    hasRecord = found?.value.spec.id === spec.id;
    if (found === null || !hasRecord) return null;
    const { allocationGuard, revision } = await store.inventory(signal);
    const marks = mark ? [await markDeleted(deps, { ...mark, record: found.value, revision }, signal)] : [];
    const then = [...allocationGuard.then, store.operations.removeForVm(spec.id), ...marks];
    return { record: null, compares: allocationGuard.compares, then };
  };
  await store.modify(spec.name, planRemoval, { signal, acceptsUnreadable: true });
  return hasRecord;
};
