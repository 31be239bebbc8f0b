/** Deletes a VM, either for a `vm.delete` job or to roll back a failed creation. */
import type { DeleteVmInput } from '@quorate/core/api/vms';
import { requireUnprotected } from '@quorate/core/compute/deletion-protection';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { getOwnedVolumes } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import type { VmRecord, VmResource } from '../../definitions/vm';
import { isRetryableVmJobError } from '../../vm-job';
import { hasLostItsNode, planOnAnotherNode } from '../ha/failover';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm } from '../state/describe';
import { requireClosedDisks } from '../state/disk-use';
import { createOperationFactory } from '../state/operation';
import { requireNotRunningElsewhere } from '../state/running-elsewhere';
import { defineTaskHandler, type RequestContext, type TaskContext, type TaskHandler } from '../state/tasks';
import { requireAbsentIfUnreported } from '../state/unreported-vms';
import { removeRestoreVolumes } from './restore-cleanup';

export const createDeleteOperation = (deps: VmsDeps) => {
  const defineOperation = createOperationFactory(deps);
  const startDeletion = defineOperation('vm.delete', async (found, { name, confirm }: DeleteVmInput, signal) => {
    requireUnprotected(found.spec, 'delete');
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `deleting VM ${name} destroys its disks and snapshots, and requires confirmation`,
        hint: `Send the request again with confirm=${name}.`,
      });
    const record: VmRecord = { ...found, desired: 'stopped' };
    const isNodeLost = await hasLostItsNode(deps, record, signal);
    const plan = isNodeLost ? await planOnAnotherNode(deps, { record, memoryBytes: 0 }, signal) : { record };
    return { ...plan, audited: { before: toAuditedVm(found), after: null } };
  });
  return {
    delete: async (input: DeleteVmInput, context: RequestContext) => {
      await requireAbsentIfUnreported(deps, input.name, context.signal);
      return startDeletion(input, context);
    },
  };
};

export const createDeleteHandler = (deps: VmsDeps): TaskHandler =>
  defineTaskHandler(deps, { kind: 'vm.delete', shape: {}, work: (_, task) => deleteVm(deps, task) });

/**
 * Stops the process, then deletes the volumes, the node's definition and finally the record. With this order, a partly
 * deleted VM stays listed until nothing is left of it.
 */
const deleteVm = async (deps: VmsDeps, task: TaskContext): Promise<'removed'> => {
  const { store } = deps;
  const { record, run, fenced, call } = task;
  const { spec } = record;
  await requireNotRunningElsewhere(deps, task.record, task.run.signal);
  const isDefined = await isDefinedOnNode(task);
  if (isDefined) await call(vmCalls.stop, { ...fenced, waitMs: 0, isForced: true });
  const steps = (await store.operations.listForVm(spec.id, run.signal)).map(({ value }) => value.progress);
  // An HA VM can be assigned to a node that has never defined it, and still have disks.
  const isCreated = isDefined || (spec.ha && !steps.some(({ step }) => step === 'creating-disks'));
  // An unusable pool must not block the deletion of a VM that was never created.
  const ignoreIfNeverCreated = (error: unknown) =>
    !isCreated && isAppError(error, 'POOL_UNUSABLE') ? undefined : Promise.reject(error);
  await requireClosedDisks(deps, { record }, run.signal).catch(ignoreIfNeverCreated);
  for (const volume of getOwnedVolumes(spec)) await call(volumeCalls.remove, { volume }).catch(ignoreIfNeverCreated);
  for (const progress of steps)
    if ('volumes' in progress) await removeRestoreVolumes(deps, { record, progress }, run.signal);
  if (isDefined) await call(vmCalls.undefine, fenced);
  const isShared = spec.disks.some(({ volume }) => volume.pool.path !== null);
  let hasRecord = false;
  const planRemoval = async (found: VmResource | null) => {
    hasRecord = found?.value.spec.id === spec.id;
    if (found === null || !hasRecord) return null;
    const { compares, then } = (await store.inventory(run.signal)).allocationGuard;
    const tombstone = isShared || found.value.lastMigration !== undefined ? [store.putDeleted(spec)] : [];
    return { record: null, compares, then: [...then, store.operations.removeForVm(spec.id), ...tombstone] };
  };
  await store.modify(spec.name, planRemoval, { signal: run.signal, acceptsUnreadable: true });
  if (hasRecord && isDefined)
    deps.events.record({
      type: 'vm.deleted',
      ...toVmSubject(spec),
      detail: `VM ${spec.name} was deleted from node ${record.node}`,
    });
  return 'removed';
};

/**
 * Runs `create`. If it fails permanently before the node knows the VM, the VM is deleted before the job fails, so that
 * its name is free again.
 */
export const createOrRollBack = async (
  deps: VmsDeps,
  task: TaskContext,
  create: () => Promise<void>,
): Promise<undefined> => {
  try {
    return void (await create());
  } catch (error) {
    const undo = async () => !(await isDefinedOnNode(task)) && deleteVm(deps, task);
    // If the rollback fails, reconciliation deletes the VM after the job has ended.
    if (!task.run.signal.aborted && !isRetryableVmJobError(toAppError(error))) await undo().catch(() => undefined);
    throw error;
  }
};

export const isDefinedOnNode = async ({ record, call }: TaskContext): Promise<boolean> =>
  (await call(vmCalls.list, {})).vms.some(({ id }) => id === record.spec.id);
