/** Edits a VM's settings (CPUs, memory, NICs, ISO image, high availability and start order) and resizes its disks. */

import { type ResizeVmInput, type UpdateVmInput, UpdateVmInputSchema } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { toBytes } from '@quorate/core/resources/size';
import { advice, step } from '@quorate/core/steps/advice';
import { formatBytes } from '@quorate/core/text/format';
import { listMissingFirmwareKinds } from '@quorate/core/vms/firmware';
import { listPendingChanges } from '@quorate/core/vms/pending-changes';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { getAllDisks, withChangedDisk } from '@quorate/core/vms/vm-disks';
import * as z from 'zod';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { getIsolationWarnings } from '../../networks/security-groups/enforcement';
import { toProtectionChange } from '../../resources/api/protection-changes';
import { withMetadata } from '../../resources/api/writer';
import { type VmRecord, vmResource } from '../../resources/definitions/vm';
import { getRequirements, planPlacementRules, readPlacementState } from '../placement/placement-state';
import { admitVm } from '../state/admission';
import type { VmsDeps } from '../state/deps';
import { describeVm, type IsoNames, toAuditedVm } from '../state/describe';
import { createOperationFactory, defineOnNode } from '../state/operation';
import {
  type CommittingTask,
  changeNode,
  commitIfReachable,
  defineTaskHandler,
  failIfRejected,
  hasChangedNode,
  markTaskCommitted,
  type TaskHandler,
} from '../state/task-handler';
import { findVm, reserveDiskSpace, supersededError } from '../state/tasks';
import { type ChangeHooks, type ChangePlan, createChangeFactory } from './changes';
import { getSeedNetworkWarnings, getSeedProfileWarnings } from './cloud-init';
import { getCpuWarnings } from './cpu-warnings';
import { requireDisk } from './disks';
import { getDefaultRouteWarnings, planEditedNics, readProxyWarnings } from './edit-nics';
import { provideFirmwareForEdit, removeFirmwareOfEdit } from './firmware';
import { planEditedSettings } from './hardware';
import { resolveIsos, withInsertedIsos } from './isos';
import { getDeviceWarnings, planEditedDevices } from './plan-devices';
import { validateDisks } from './plan-disks';
import { listSpaceConsequences } from './pool-space';

export const createEditOperations = (deps: VmsDeps, hooks: ChangeHooks) => {
  const defineOperation = createOperationFactory(deps);
  const defineChange = createChangeFactory(deps, hooks);
  return {
    update: defineChange('vm.edit', async (record, { revert, ...request }: UpdateVmInput, signal) => {
      const running = revert ? await readRunningValues(deps, record, signal) : {};
      const explicit = Object.entries(request.spec).filter(([, value]) => value !== undefined);
      const spec = { ...running, ...Object.fromEntries(explicit) };
      // The job's payload stores the input, and the confirmation concerns only this request.
      const input = { ...request, spec, acceptConsequences: undefined };
      const plan = await planEdit(deps, { record, input }, signal);
      if (!plan.needsJob) return plan;
      // An edit releases addresses and quota that another VM can take, so a job writes nothing before it commits.
      await admitVm(deps, { before: record, after: plan.record }, signal);
      return { ...plan, record, payload: { input: JSON.parse(JSON.stringify(input)) } };
    }),
    resize: defineOperation('vm.resize', async ({ spec, node }, { disk, sizeBytes }: ResizeVmInput, signal) => {
      const { sizeBytes: currentBytes, volume } = requireDisk(spec, disk);
      if (sizeBytes <= currentBytes)
        throw new AppError('INVALID_INPUT', {
          message: `the new size must be larger than the current disk size of ${formatBytes(currentBytes)}`,
          hint: 'Specify a larger size. Disks cannot be shrunk.',
        });
      const disks = [{ pool: volume.pool.name, addedBytes: sizeBytes - currentBytes }];
      const consequences = await listSpaceConsequences(deps, { name: spec.name, node, disks }, signal);
      const plannedSpec = withChangedDisk(spec, disk, { sizeBytes });
      return { payload: { disk, sizeBytes }, plannedSpec, effects: { consequences } };
    }),
  };
};

/**
 * Returns the spec fields that undo a VM's pending changes.
 *
 * @throws AppError `VM_STATE` if there are none, or `NODE_UNREACHABLE`.
 */
const readRunningValues = async ({ links }: VmsDeps, record: VmRecord, signal: AbortSignal) => {
  const { name, id } = record.spec;
  // The stored status may be from before the last edit or reboot.
  const { vms } = await links.call({ node: record.node, call: vmCalls.list }, {}, { signal });
  const changes = listPendingChanges(describeVm(record), vms.find((vm) => vm.id === id)?.running);
  if (changes.length === 0)
    throw new AppError('VM_STATE', {
      message: `VM ${name} has no pending change of its vCPUs, memory or settings`,
      hint: 'To undo a pending change of a disk, a NIC or a device, change it back.',
    });
  return UpdateVmInputSchema.shape.spec.parse(
    Object.fromEntries(changes.map(({ field, running }) => [field, running])),
  );
};

/**
 * Plans an edit. Attaching an ISO image needs a job, because the image may have to be copied into the VM's pool. A new
 * firmware volume needs a job too, and so does HA, which the node must apply before the record says so.
 */
const planEdit = async (
  deps: VmsDeps,
  { record, input }: { readonly record: VmRecord; readonly input: UpdateVmInput },
  signal: AbortSignal,
): Promise<ChangePlan & { readonly record: VmRecord; readonly isos: IsoNames }> => {
  const { node, spec: current } = record;
  const { cpus = current.cpus, ha = current.ha, iso, secondIso } = input.spec;
  const memoryBytes = toBytes(input.spec.memory) ?? current.memoryBytes;
  const { inventory, nodes, planNics, planDevices, place, pool, requireSizeFits } = await readPlacementState(
    deps,
    signal,
  );
  const unsharedDisk = getAllDisks(current).find(({ volume }) => !pool(volume.pool.name).isShared);
  if (ha && unsharedDisk !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `high availability requires a shared storage pool, but VM ${current.name} has a disk in pool ${unsharedDisk.volume.pool.name}, which is not shared`,
      hint: advice`Migrate the VM to a shared pool first: ${step('migrate-vm', current.name, '--pool POOL')}.`,
    });
  const nics = await planEditedNics(deps, { record, input, planNics }, signal);
  const spec = {
    ...current,
    cpus,
    memoryBytes,
    ha,
    ...planEditedSettings(record, input.spec, nodes),
    placement: planPlacementRules(deps, current, input.spec),
    nics,
    devices: await planEditedDevices(deps, { record, requests: input.spec.devices, planDevices }, signal),
    iso: iso === null ? null : current.iso,
    secondIso: secondIso === null ? undefined : current.secondIso,
  };
  validateDisks(spec, getAllDisks(spec));
  const isos = await resolveIsos(deps, { vm: spec, iso, secondIso }, signal);
  // Only capacity is checked. New rules may exclude the current node, because they apply to the VM's next placement.
  const isGrowing =
    memoryBytes > current.memoryBytes || (cpus > current.cpus && deps.config.vms.cpu_overcommit_ratio > 0);
  if (record.desired === 'running' && isGrowing)
    await place({ ...getRequirements(spec), node, ignoresRules: true, acceptsOfflineNode: true });
  else if (isGrowing) requireSizeFits(spec);
  const insertsIso = typeof iso === 'string' || typeof secondIso === 'string';
  const updated = withMetadata({ ...record, spec }, input.metadata);
  return {
    record: updated,
    audited: { before: toAuditedVm(record), after: toAuditedVm(updated, isos) },
    effects: { change: toProtectionChange(vmResource, { name: current.name, before: record, after: updated }) },
    isos,
    needsJob: insertsIso || listMissingFirmwareKinds(spec).length > 0 || (ha && !current.ha),
    warnings: [
      ...(nics === current.nics ? [] : getSeedNetworkWarnings(spec)),
      ...getSeedProfileWarnings(current, spec),
      ...getIsolationWarnings(updated, nodes),
      ...getDefaultRouteWarnings(record, nics),
      ...(nics === current.nics ? [] : await readProxyWarnings(deps, spec, signal)),
      ...getDeviceWarnings(current.devices, spec.devices),
      ...(cpus === current.cpus ? [] : getCpuWarnings(updated, nodes)),
    ],
    allocationGuard: inventory.allocationGuard,
  };
};

/** Provides the volumes that an edit needs, and then plans and writes the edit as the commit. Returns the new spec. */
const commitEdit = async (deps: VmsDeps, task: CommittingTask, input: UpdateVmInput): Promise<VmSpec> => {
  const { store } = deps;
  const { run } = task;
  const { name } = task.record.spec;
  const { record, isos } = await planEdit(deps, { record: task.record, input }, run.signal);
  const { iso, secondIso } = await withInsertedIsos(deps, { record, run }, isos);
  const firmware = await provideFirmwareForEdit(task, record.spec);
  // Failover takes an HA VM without a claim for stopped, so a running guest must have its claim and its watchdog first.
  if (record.spec.ha && !task.record.spec.ha)
    await changeNode(task, () => task.call(vmCalls.apply, { ...task.fenced, spec: { ...task.record.spec, ha: true } }));
  return retryOnConflict({ signal: run.signal }, async () => {
    const { value: before, modRevision } = await findVm(deps, name, run.signal);
    if (before.task?.jobId !== run.id) throw supersededError(name);
    const { record: edited, allocationGuard } = await planEdit(deps, { record: before, input }, run.signal);
    // The image is recorded before the guest gets it, so that it cannot be deleted while it is in the drive.
    const after = markTaskCommitted({ ...edited, spec: { ...edited.spec, ...firmware, iso, secondIso } });
    const { record: admitted, guard } = await admitVm(deps, { before, after, allocationGuard }, run.signal);
    const compares = [store.unchanged(name, modRevision), ...guard.compares];
    return (await run.commit({ compares, then: [store.put(admitted), ...guard.then] })) ? admitted.spec : RETRY;
  });
};

export const createEditHandlers = (deps: VmsDeps): readonly TaskHandler[] => [
  defineTaskHandler(deps, {
    kind: 'vm.edit',
    shape: { input: UpdateVmInputSchema },
    work: async ({ input }, task) => {
      const spec = task.isResumed ? task.record.spec : await commitEdit(deps, task, input);
      const outcome = `the edit was saved, and takes effect at the next start of VM ${spec.name}`;
      await failIfRejected(task, { then: 'keep', outcome }, task.call(vmCalls.apply, { ...task.fenced, spec }));
      return undefined;
    },
    undo: async (_, task) => {
      if (await hasChangedNode(task)) await task.call(vmCalls.apply, { ...task.fenced, spec: task.record.spec });
      return removeFirmwareOfEdit(task);
    },
  }),
  defineTaskHandler(deps, {
    kind: 'vm.resize',
    shape: { disk: z.number(), sizeBytes: z.number() },
    work: async (resize, task) => {
      const plannedSpec = withChangedDisk(task.record.spec, resize.disk, { sizeBytes: resize.sizeBytes });
      await reserveDiskSpace(deps, task, plannedSpec);
      await commitIfReachable(task);
      await failIfRejected(task, { then: 'undo' }, task.call(vmCalls.resizeDisk, { ...task.fenced, ...resize }));
      return defineOnNode(task, plannedSpec);
    },
  }),
];
