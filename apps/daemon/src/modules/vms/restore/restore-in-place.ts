/**
 * Restores a backup into the stopped VM that the backup was created from. The job writes new volumes, and one
 * transaction switches the VM to those volumes. See "Restore in place" in DESIGN.md.
 */

import type { RestoreInPlaceInput, RestoreInPlacePlan } from '@quorate/core/api/vm-restore-in-place';
import type { VmChange, VmTask } from '@quorate/core/api/vms';
import { getExcludedDiskWarnings } from '@quorate/core/descriptions/disk-change';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { isAllowed } from '@quorate/core/projects/project-limits';
import { advice, step } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { listReleasedVolumes, planInstantRestore } from '@quorate/core/vm-backups/instant-restore';
import { requireUnprotected } from '@quorate/core/vms/deletion-protection';
import { requireSourceIsOff } from '@quorate/core/vms/import-confirmation';
import { getSlot, getVolumePrefix, type VmSpec, type Volume, VolumeSchema } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { findDisk, withoutSlots } from '@quorate/core/vms/vm-disks';
import { randomHex } from '@quorate/kit/ids';
import * as z from 'zod';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { CommittingRun, JobRun } from '../../jobs/job-kind';
import type { VmRecord } from '../../resources/definitions/vm';
import type { Progress } from '../../resources/definitions/vm-operation';
import { findTaskVm } from '../../resources/vm-job';
import { hasLostItsNode, planOnAnotherNode } from '../ha/lost-node';
import { writeSeedForExistingGuest } from '../lifecycle/cloud-init';
import { validateDisks } from '../lifecycle/plan-disks';
import { discardWrittenVolumes } from '../lifecycle/restore-cleanup';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import { readProjectLimits } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { createOperationFactory, type Plan } from '../state/operation';
import { requireStopped } from '../state/queries';
import { requireNotRunningElsewhere } from '../state/running-elsewhere';
import { type CommittingTask, defineTaskHandler, type TaskHandler } from '../state/task-handler';
import { findVm, type RequestContext, reserveDiskSpace, supersededError, throwVmNotFound } from '../state/tasks';
import { waitForChange } from '../state/wait-for-change';
import { getDiskWarnings, planPreviousFields, planRestoredSpec } from './restore-in-place-plan';

type Template = Awaited<ReturnType<VmsDeps['backups']['getVmTemplate']>> &
  Pick<z.output<typeof PayloadSchema>, 'originalPools'>;
type StartVm = (input: { readonly name: string }, context: RequestContext) => Promise<VmChange>;

const KIND = 'vm.restore-in-place';
const PayloadSchema = z.object({
  backup: z.string(),
  volumeSuffix: z.string(),
  /** The volume that replaces a lost cloud-init seed, or null. */
  seed: VolumeSchema.nullable(),
  start: z.boolean(),
  copyFirst: z.boolean().optional(),
  originalPools: z.array(VolumeSchema.shape.pool.nullable()).optional(),
});
/** Limits a VM's operation records while its node cannot delete volumes. */
const MAX_PENDING_CLEANUPS = 8;
const APPLY_TIMEOUT_MS = 60_000;

/** Creates the API methods. Both throw `NOT_FOUND` unless the backup's VM exists in the backup's project. */
export const createRestoreInPlaceOperations = (deps: VmsDeps) => ({
  /** Returns what a restore would change, and changes nothing. */
  planRestoreInPlace: async (id: string, signal: AbortSignal): Promise<RestoreInPlacePlan> => {
    const { record, template } = await findOriginal(deps, id, signal);
    await requireRestorable(deps, { spec: record.spec, backup: id }, signal);
    const { changes, warnings: settingWarnings } = planRestoredSpec(record.spec, template, '');
    const warnings = [...settingWarnings, ...getDiskWarnings(record.spec, changes, template.savedDisks)];
    const snapshots = record.spec.snapshots.map(({ name }) => name);
    return { vm: record.spec.name, isStopped: record.desired === 'stopped', disks: changes, snapshots, warnings };
  },
  /**
   * Enqueues the restore.
   *
   * @throws AppError `CONFIRMATION_REQUIRED`, `VM_STATE` if the VM is not stopped, `VM_BUSY`, `QUOTA_EXCEEDED` or
   *   `POOL_FULL`.
   */
  restoreInPlace: async (input: RestoreInPlaceInput, context: RequestContext): Promise<VmTask> => {
    const { signal } = context;
    const { record: original, template } = await findOriginal(deps, input.id, signal);
    const submit = createOperationFactory(deps)(KIND, (record) => planTask(deps, { record, template, input }, signal));
    return submit({ name: original.spec.name }, context);
  },
});

/**
 * Creates the job handler. The task ends with the switch. The job then waits until the node has the new spec, and
 * starts the VM if the user requested a start.
 */
export const createRestoreInPlaceHandler = (deps: VmsDeps, startVm: StartVm): TaskHandler => {
  const task = defineTaskHandler(deps, {
    kind: KIND,
    shape: PayloadSchema.shape,
    work: (payload, context) => restoreAndSwitch(deps, payload, context),
    undo: (_, context) => discardWrittenVolumes(deps, context),
  });
  return {
    ...task,
    run: async (payload, run) => {
      // The node gets the restored disks as a change, so a job that fails after the switch leaves nothing partly done.
      if (run.isCommitted()) run.allowFailure('keep');
      // The task is done after the switch, so the VM can have another name when the job is retried.
      const { spec } = (await findTaskVm(deps.store, payload, run.signal)) ?? throwVmNotFound(payload.name);
      const { name, revertedBy } = spec;
      if (revertedBy !== run.id) await task.run(payload, run);
      run.allowFailure('keep');
      deps.failpoint('restore-in-place.switched');
      await finishRestore(deps, { name, startVm: PayloadSchema.parse(payload).start ? startVm : null }, run);
    },
  };
};

const originalNotFoundError = ({ name, project }: Template): AppError =>
  new AppError('NOT_FOUND', {
    message: `the VM ${name} from which this backup was created no longer exists in project ${project}`,
    hint: 'Restore the backup as a new VM instead.',
  });

/** Another VM may have taken the original's name, and a VM that has moved must not get data of its old project. */
const isOriginal = (spec: VmSpec, { id, project }: Template): boolean => spec.id === id && spec.project === project;

/** Returns the original pool of each disk of the backup, or null if the VM cannot use that pool. */
const findOriginalPools = async (
  deps: VmsDeps,
  { record: { spec, node }, template: { devices } }: Omit<Request, 'input'>,
  signal: AbortSignal,
) => {
  if (devices.disks.every((disk, index) => findDisk(spec, getSlot(disk, index)) !== undefined)) return undefined;
  const [known, limits] = await Promise.all([deps.pools.known(signal), readProjectLimits(deps, spec.project, signal)]);
  const usable = known.filter(
    ({ place, nodes, isShared }) =>
      nodes.includes(node) && (isShared || !spec.ha) && isAllowed(limits.pools, place.name),
  );
  return devices.pools?.map((name) => usable.find(({ place }) => place.name === name)?.place ?? null);
};

const findOriginal = async (deps: VmsDeps, backupId: string, signal: AbortSignal) => {
  const { backups, store } = deps;
  const template = await backups.getVmTemplate(backupId, signal);
  const [found] = (await store.read(signal)).find('id', template.id);
  if (found === undefined || !isOriginal(found.value.spec, template)) throw originalNotFoundError(template);
  const originalPools = await findOriginalPools(deps, { record: found.value, template }, signal);
  return { record: found.value, template: { ...template, originalPools } };
};

/** Runs the checks that neither a shutdown nor a confirmation can satisfy. */
const requireRestorable = async (
  deps: VmsDeps,
  { spec, backup }: { readonly spec: VmSpec; readonly backup: string },
  signal: AbortSignal,
): Promise<void> => {
  requireUnprotected(spec, 'replace the disks of');
  await deps.backups.locateBackup(backup, signal);
};

const requireConfirmation = ({ name, snapshots }: VmSpec, { confirm, deleteSnapshots }: RestoreInPlaceInput): void => {
  if (snapshots.length > 0 && !deleteSnapshots)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `an in-place restore deletes these snapshots of VM ${name}: ${snapshots.map((entry) => entry.name).join(', ')}`,
      hint: 'Add --delete-snapshots (deleteSnapshots in the API), or restore the backup as a new VM.',
    });
  if (confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `an in-place restore destroys the current data of VM ${name}, and requires confirmation`,
      hint: `Send the request again with confirm=${name}.`,
    });
};

/** Returns the record of the stopped VM. A stopped HA VM whose node is lost is assigned to another node. */
export const planStoppedRecord = async (
  deps: VmsDeps,
  { record, to }: { readonly record: VmRecord; readonly to: string },
  signal: AbortSignal,
): Promise<Plan & { readonly record: VmRecord }> => {
  if (record.desired === 'stopped' && (await hasLostItsNode(deps, record, signal)))
    return planOnAnotherNode(deps, { record, memoryBytes: 0 }, signal);
  await requireStopped(deps, { record, to }, signal);
  // Failover must not restart a crashed HA VM during the restore.
  return { record: { ...record, desired: 'stopped' } };
};

type Request = { readonly record: VmRecord; readonly template: Template; readonly input: RestoreInPlaceInput };

const planTask = async (deps: VmsDeps, { record, template, input }: Request, signal: AbortSignal): Promise<Plan> => {
  if (!isOriginal(record.spec, template)) throw originalNotFoundError(template);
  await requireRestorable(deps, { spec: record.spec, backup: input.id }, signal);
  const stopped = await planStoppedRecord(deps, { record, to: 'restore it in place' }, signal);
  requireConfirmation(record.spec, input);
  const operations = await deps.store.operations.listForVm(record.spec.id, signal);
  if (operations.filter(({ value }) => 'volumes' in value.progress).length >= MAX_PENDING_CLEANUPS)
    throw new AppError('VM_BUSY', {
      message: `the volumes of earlier restores of VM ${record.spec.name} have not been deleted yet`,
      hint: advice`Check the storage pools with ${step('list-pools')}, and retry in two minutes.`,
    });
  const { node } = stopped.record;
  const cluster = await readPlacementState(deps, signal);
  const volumeSuffix = randomHex(4);
  const { spec, volumes, changes, warnings } = planRestoredSpec(record.spec, template, volumeSuffix);
  validateDisks(spec, spec.disks);
  const pools = [...new Set(volumes.map(({ pool }) => pool.name))].map((name) => ({ name, bytes: 0 }));
  const { id: backup, start, copyFirst = false } = input;
  if (start) requireSourceIsOff(spec);
  const withoutStart = { memoryBytes: 0, nics: [], ignoresRules: true };
  await cluster.place({ ...getRequirements(spec), pools, node, ...(start ? {} : withoutStart) });
  const seed = await planSeed(deps, { record: stopped.record, template, volumeSuffix }, signal);
  return {
    ...stopped,
    payload: { backup, seed, volumeSuffix, start, copyFirst, originalPools: template.originalPools ?? [] },
    warnings: [
      ...warnings,
      ...getDiskWarnings(record.spec, changes, template.savedDisks),
      ...getExcludedDiskWarnings(changes),
    ],
    plannedSpec: spec,
  };
};

/** Returns a new volume for the seed if the VM's seed is lost, because the VM could not start without it. */
const planSeed = async (
  { links }: VmsDeps,
  { record: { spec, node }, template, volumeSuffix }: Omit<Request, 'input'> & { readonly volumeSuffix: string },
  signal: AbortSignal,
): Promise<Volume | null> => {
  if (spec.seed === null) return null;
  const { sizeBytes } = await links.call({ node, call: volumeCalls.inspect }, { volume: spec.seed }, { signal });
  if (sizeBytes !== null) return null;
  const format = template.includesSeed ? 'qcow2' : 'raw';
  return { pool: spec.seed.pool, name: `${getVolumePrefix(spec)}-seed-${volumeSuffix}.${format}`, format };
};

const restoreAndSwitch = async (
  deps: VmsDeps,
  payload: z.output<typeof PayloadSchema>,
  task: CommittingTask,
): Promise<'done'> => {
  const { record, run, call, fenced } = task;
  const { node } = record;
  const template = await deps.backups.getVmTemplate(payload.backup, run.signal);
  const { seed, volumeSuffix, backup, copyFirst, originalPools } = payload;
  const planned = planRestoredSpec(record.spec, { ...template, originalPools }, volumeSuffix);
  const copied = withoutSlots(planned.spec, planned.excludedSlots);
  const instant = planInstantRestore(copied, { id: volumeSuffix, backup, copyFirst });
  const restore = instant && { ...instant, previous: planPreviousFields(record.spec, planned.spec) };
  const spec = { ...planned.spec, seed: seed ?? record.spec.seed, restore };
  const volumes = [...planned.volumes, ...(seed === null ? [] : [seed])];
  await task.updateProgress((current) => current ?? { step: 'writing-volumes', node, volumes });
  deps.failpoint('restore-in-place.recorded');
  await reserveDiskSpace(deps, task, spec);
  await deps.backups.restoreDisks({ id: backup, node, volumes, spec }, run);
  if (seed !== null && !template.includesSeed) await writeSeedForExistingGuest(task, spec);
  deps.failpoint('restore-in-place.written');
  await requireNotRunningElsewhere(deps, record, run.signal);
  // The fencing token of this call makes the node reject a delayed start.
  await call(vmCalls.define, { ...fenced, spec: record.spec });
  await requireStopped(deps, { record, to: 'restore it in place' }, run.signal);
  await switchVolumes(deps, { spec: { ...spec, revertedBy: run.id }, backup }, run);
  return 'done';
};

/** Commits the restore. The node gets the new spec as a change, so the restore no longer depends on the job. */
const switchVolumes = async (
  deps: VmsDeps,
  { spec, backup }: { readonly spec: VmSpec; readonly backup: string },
  { id: jobId, signal, commit }: CommittingRun,
): Promise<void> => {
  const { events, store } = deps;
  const { name } = spec;
  const id = { vmId: spec.id, jobId };
  return retryOnConflict({ signal }, async () => {
    const inventory = await store.inventory(signal);
    // The operation is read first, so the VM's record shows a switch that has already changed the operation.
    const operation = await store.operations.get(id, signal);
    const { value: current, metadata, modRevision } = await findVm(deps, name, signal);
    if (current.spec.revertedBy === jobId) return;
    const { task } = current;
    if (task?.jobId !== jobId || operation?.value.progress.step !== 'writing-volumes') throw supersededError(name);
    const replaced = listReleasedVolumes(current.spec, spec);
    const put = store.put({
      ...current,
      spec,
      lost: undefined,
      task: { ...task, isDone: true, before: undefined },
      change: { id: jobId, generation: metadata.generation + 1, power: null, state: 'pending', error: null },
    });
    const cleanup: Progress = { ...operation.value.progress, step: 'deleting-volumes', volumes: replaced, untilMs: 0 };
    const detail = `VM ${name} was restored in place from backup ${backup}`;
    const event = await events.toPut({ type: 'vm.restored', ...toVmSubject(spec), detail }, signal);
    const { compares, then } = inventory.allocationGuard;
    const txn = {
      compares: [
        store.unchanged(name, modRevision),
        store.operations.unchanged(id, operation.modRevision),
        ...compares,
      ],
      then: [put, store.operations.write(operation.value, cleanup), event, ...then],
    };
    return (await commit(txn)) ? undefined : RETRY;
  });
};

const finishRestore = async (
  deps: VmsDeps,
  { name, startVm }: { readonly name: string; readonly startVm: StartVm | null },
  { id: jobId, signal, progress }: JobRun,
): Promise<void> => {
  const { change, task } = (await findVm(deps, name, signal)).value;
  // The job must not start the VM after a later request.
  if (change?.id !== jobId || task?.jobId !== jobId) return;
  const wait = (generation: number) => waitForChange(deps, { name, generation, waitMs: APPLY_TIMEOUT_MS }, { signal });
  const { state } = await wait(change.generation);
  if (startVm === null || state === 'superseded') return;
  progress({ percent: null, message: 'starting the VM' });
  const prefix = `VM ${name} was restored, but has not started`;
  const { generation } = await startVm({ name }, { actor: { name: 'quorate' }, signal }).catch((thrown: unknown) => {
    const { code, message, hint } = toAppError(thrown);
    throw new AppError(code, { message: `${prefix}: ${message}`, hint, cause: thrown });
  });
  const started = await wait(generation);
  if (started.state === 'failed' || started.state === 'pending')
    throw new AppError('VM_STATE', {
      message: `${prefix}: ${started.message}`,
      hint: advice`Check the VM with ${step('show-vm', name)}.`,
    });
};
