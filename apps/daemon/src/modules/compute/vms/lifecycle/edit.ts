/** Edits a VM's settings (CPUs, memory, NICs, ISO image, high availability and start order) and resizes its disks. */

import type { ResizeVmInput, UpdateVmInput } from '@quorate/core/api/vms';
import { listMissingFirmwareKinds } from '@quorate/core/compute/firmware';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { getAllDisks, withChangedDisk } from '@quorate/core/compute/vm-disks';
import { AppError } from '@quorate/core/errors/app-error';
import { toBytes } from '@quorate/core/resources/size';
import { formatBytes } from '@quorate/core/text/format';
import { z } from 'zod';
import type { VmRecord } from '../../definitions/vm';
import { withMetadata } from '../../resources/writer';
import { getRequirements, planPlacementRules, readPlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm } from '../state/describe';
import { createOperationFactory, defineOnNode } from '../state/operation';
import { requireStopped } from '../state/queries';
import { defineTaskHandler, type TaskHandler, updateTaskRecord, withReservedDiskSpace } from '../state/tasks';
import { type ChangeHooks, type ChangePlan, createChangeFactory } from './changes';
import { getCustomNetworkWarnings } from './cloud-init';
import { requireDisk } from './disks';
import { planEditedNics } from './edit-nics';
import { provideFirmwareForEdit } from './firmware';
import { planEditedSettings } from './hardware';
import { resolveIsos, withInsertedIsos } from './isos';
import { validateDisks } from './plan-disks';

export const createEditOperations = (deps: VmsDeps, hooks: ChangeHooks) => {
  const defineOperation = createOperationFactory(deps);
  const defineChange = createChangeFactory(deps, hooks);
  return {
    update: defineChange('vm.edit', (record, input: UpdateVmInput, signal) =>
      planEdit(deps, { record, input }, signal),
    ),
    resize: defineOperation('vm.resize', ({ spec }, { disk, sizeBytes }: ResizeVmInput) => {
      const currentBytes = requireDisk(spec, disk).sizeBytes;
      if (sizeBytes <= currentBytes)
        throw new AppError('INVALID_INPUT', {
          message: `the new size must be larger than the current disk size of ${formatBytes(currentBytes)}`,
          hint: 'Specify a larger size. Disks cannot be shrunk.',
        });
      return { payload: { disk, sizeBytes }, plannedSpec: withChangedDisk(spec, disk, { sizeBytes }) };
    }),
  };
};

/**
 * Plans an edit. The new spec is recorded immediately, so that no other VM gets its addresses. Attaching an ISO
 * image needs a job, because the image may have to be copied into the VM's pool.
 */
const planEdit = async (
  deps: VmsDeps,
  { record, input }: { readonly record: VmRecord; readonly input: UpdateVmInput },
  signal: AbortSignal,
): Promise<ChangePlan> => {
  const { node, spec: current } = record;
  const { cpus = current.cpus, ha = current.ha, iso, secondIso } = input.spec;
  const memoryBytes = toBytes(input.spec.memory) ?? current.memoryBytes;
  const { inventory, nodes, planNics, place, pool, requireSizeFits } = await readPlacementState(deps, signal);
  if (ha !== current.ha) await requireStopped(deps, { record, to: 'change its high availability setting' }, signal);
  const unsharedDisk = getAllDisks(current).find(({ volume }) => !pool(volume.pool.name).isShared);
  if (ha && unsharedDisk !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `high availability requires a shared storage pool, but VM ${current.name} has a disk in pool ${unsharedDisk.volume.pool.name}, which is not shared`,
      hint: `Migrate the VM to a shared pool first: "quorate vm migrate ${current.name} --pool POOL".`,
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
  const updated = withMetadata({ ...record, spec }, input.metadata);
  return {
    record: updated,
    audited: { before: toAuditedVm(record), after: toAuditedVm(updated, isos) },
    payload: isos,
    needsJob: typeof iso === 'string' || typeof secondIso === 'string' || listMissingFirmwareKinds(spec).length > 0,
    warnings: nics === current.nics ? [] : getCustomNetworkWarnings(spec),
    allocationGuard: inventory.allocationGuard,
  };
};

export const createEditHandlers = (deps: VmsDeps): readonly TaskHandler[] => [
  defineTaskHandler(deps, {
    kind: 'vm.edit',
    shape: { iso: z.string().nullable(), secondIso: z.string().optional() },
    work: async (images, task) => {
      const spec = await provideFirmwareForEdit(task, await withInsertedIsos(deps, task, images));
      // The image is recorded before the guest gets it, so that it cannot be deleted while it is in the drive.
      await updateTaskRecord(deps, { name: spec.name, run: task.run }, (record) => ({ ...record, spec }));
      return void (await task.call(vmCalls.apply, { ...task.fenced, spec }));
    },
  }),
  defineTaskHandler(deps, {
    kind: 'vm.resize',
    shape: { disk: z.number(), sizeBytes: z.number() },
    work: async (resize, task) => {
      const plannedSpec = withChangedDisk(task.record.spec, resize.disk, { sizeBytes: resize.sizeBytes });
      await withReservedDiskSpace(deps, { ...task, plannedSpec }, () =>
        task.call(vmCalls.resizeDisk, { ...task.fenced, ...resize }),
      );
      return defineOnNode(task, plannedSpec);
    },
  }),
];
