/**
 * Adds, detaches, attaches, edits and deletes the disks of a VM. Adding, replacing and deleting are jobs
 * (`disk-tasks.ts`). The others are changes of the spec. See "Disks and CDs" in DESIGN.md.
 */

import type { AddVmDiskInput, DeleteVmDiskInput, EditVmDiskInput, VmDiskInput } from '@quorate/core/api/vm-disks';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { requireRestoreComplete } from '@quorate/core/vm-backups/instant-restore';
import { requireUnprotected } from '@quorate/core/vms/deletion-protection';
import { getVolumePrefix, MAX_DISKS, type VmSpec } from '@quorate/core/vms/vm';
import {
  DISK_BUSES,
  FIRST_DISK_SLOT,
  findDisk,
  getAllDisks,
  getAttachedSlots,
  getDiskBus,
  getSnapshotSlots,
  type SlottedDisk,
  withChangedDisk,
  withDisks,
} from '@quorate/core/vms/vm-disks';
import { randomHex } from '@quorate/kit/ids';
import type { VmRecord } from '../../resources/definitions/vm';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm } from '../state/describe';
import { createOperationFactory, type Plan } from '../state/operation';
import type { RequestContext } from '../state/tasks';
import { type ChangeHooks, type ChangePlan, createChangeFactory } from './changes';
import { normalizeLimits, planDisk, validateDisks } from './plan-disks';
import { type DiskGrowth, listSpaceConsequences } from './pool-space';

/** Returns the attached or unused disk in a slot. Throws `NOT_FOUND`. */
export const requireDisk = (spec: VmSpec, slot: number): SlottedDisk => {
  const disk = findDisk(spec, slot);
  if (disk !== undefined) return disk;
  throw new AppError('NOT_FOUND', {
    message: `VM ${spec.name} has no disk ${slot}`,
    hint: advice`Run ${step('list-vm-disks', spec.name)} to list the VM's disks.`,
  });
};

const toAuditedChange = (record: VmRecord, spec: VmSpec) => ({
  before: toAuditedVm(record),
  after: toAuditedVm({ ...record, spec }),
});

const toChange = (record: VmRecord, spec: VmSpec): ChangePlan => ({
  record: { ...record, spec },
  payload: { iso: null },
  audited: toAuditedChange(record, spec),
});

const toAttachmentChange = (record: VmRecord, slot: number, attachedSlots: readonly number[]): ChangePlan => {
  const { spec } = record;
  const { label, canHotPlug } = DISK_BUSES[getDiskBus(spec, requireDisk(spec, slot))];
  const notes = canHotPlug ? [] : [`${label} disks cannot be hot-plugged, so the change applies at the next start.`];
  return { ...toChange(record, withDisks(spec, getAllDisks(spec), attachedSlots)), effects: { notes } };
};

/** Returns the spec without the disk in a slot. */
export const withoutDisk = (spec: VmSpec, slot: number): VmSpec =>
  withDisks(
    spec,
    getAllDisks(spec).filter((disk) => disk.slot !== slot),
    getAttachedSlots(spec),
  );

/** Returns the spec with the disk attached, in place of any disk in its slot. */
export const withAddedDisk = (spec: VmSpec, disk: SlottedDisk): VmSpec =>
  withDisks(spec, [...getAllDisks(withoutDisk(spec, disk.slot)), disk], [...getAttachedSlots(spec), disk.slot]);

/** Creates the API methods for a VM's disks. All of them throw `NOT_FOUND` and `VM_BUSY`. */
export const createDiskOperations = (deps: VmsDeps, hooks: ChangeHooks) => {
  const defineOperation = createOperationFactory(deps);
  const defineChange = createChangeFactory(deps, hooks);
  return {
    /** Returns what `addDisk` and `resize` would ask the caller to accept, for the plan of a manifest. */
    listSpaceConsequences: async (name: string, disks: readonly DiskGrowth[], signal: AbortSignal) => {
      const node = deps.store.cache.get(name)?.value.node;
      return node === undefined ? [] : listSpaceConsequences(deps, { name, node, disks }, signal);
    },
    /** Also throws `INVALID_INPUT`, `IMAGE_INVALID`, `QUOTA_EXCEEDED` and placement errors. */
    addDisk: (input: AddVmDiskInput, context: RequestContext) =>
      defineOperation(input.replace ? 'vm.replace-disk' : 'vm.add-disk', (record, _, signal) =>
        planAdd(deps, { record, input }, signal),
      )(input, context),
    attachDisk: defineChange('vm.edit', (record, { disk }: VmDiskInput) => {
      const { spec } = record;
      requireRestoreComplete(spec);
      return toAttachmentChange(record, disk, [...getAttachedSlots(spec), disk]);
    }),
    detachDisk: defineChange('vm.edit', (record, { disk }: VmDiskInput) => {
      const { spec } = record;
      if (requireDisk(spec, disk).slot === FIRST_DISK_SLOT)
        throw new AppError('INVALID_INPUT', {
          message: `disk ${disk} of VM ${spec.name} cannot be detached, because it is the VM's system disk`,
          hint: advice`To start the VM from an ISO image, run ${step('start-vm', spec.name, '--boot-iso IMAGE')}.`,
        });
      requireRestoreComplete(spec);
      const attachedSlots = getAttachedSlots(spec).filter((slot) => slot !== disk);
      return toAttachmentChange(record, disk, attachedSlots);
    }),
    editDisk: defineChange('vm.edit', (record, input: EditVmDiskInput) => {
      const current = requireDisk(record.spec, input.disk);
      const { bus = current.bus, bytesPerSecond = current.limits?.bytesPerSecond, iops = current.limits?.iops } = input;
      const { sectorFormat = current.sectorFormat, wwn = current.wwn } = input;
      const limits = normalizeLimits({ bytesPerSecond: bytesPerSecond ?? undefined, iops: iops ?? undefined });
      const backup = (input.backup ?? current.backup) === false ? false : undefined;
      const spec = withChangedDisk(record.spec, input.disk, {
        bus,
        sectorFormat,
        wwn: wwn ?? undefined,
        serial: input.serial ?? current.serial,
        limits,
        backup,
      });
      validateDisks(spec, getAllDisks(spec));
      return toChange(record, spec);
    }),
    /** Also throws `CONFIRMATION_REQUIRED`, or `IN_USE` if the disk is attached or is part of a snapshot. */
    deleteDisk: defineOperation('vm.delete-disk', planDelete),
  };
};

const planAdd = async (
  deps: VmsDeps,
  { record: { spec, node }, input }: { readonly record: VmRecord; readonly input: AddVmDiskInput },
  signal: AbortSignal,
): Promise<Plan> => {
  if (input.replace) requireReplaceable(spec, input);
  else if (input.slot !== undefined && findDisk(spec, input.slot) !== undefined)
    throw new AppError('IN_USE', {
      message: `VM ${spec.name} already has a disk in slot ${input.slot}`,
      hint: 'Choose a different slot, or omit the slot.',
    });
  const slot =
    input.slot ?? Array.from({ length: MAX_DISKS }, (_, index) => index).find((index) => !findDisk(spec, index));
  if (slot === undefined)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `a VM can have at most ${MAX_DISKS} disks, including unused disks`,
      hint: advice`Delete a disk with ${step('delete-vm-disk', spec.name, 'DISK')}.`,
    });
  const cluster = await readPlacementState(deps, signal);
  const defaultPool = requireDisk(spec, FIRST_DISK_SLOT).volume.pool;
  const { pool, ...planned } = await planDisk(deps, { request: input, cluster, defaultPool, vm: spec }, signal);
  validateDisks(spec, [...getAllDisks(withoutDisk(spec, slot)), { ...planned, slot }]);
  const pools = [{ name: pool.name, bytes: 0 }];
  await cluster.place({ ...getRequirements(spec), memoryBytes: 0, pools, node, ignoresRules: true });
  // The random part keeps a new disk from taking over a file that an earlier disk in this slot has left behind.
  const name = `${getVolumePrefix(spec)}-disk${slot}-${randomHex(4)}.qcow2`;
  const addedAtMs = Math.round(deps.clock.now());
  const disk: SlottedDisk = { ...planned, slot, volume: { pool, name, format: 'qcow2' }, addedAtMs };
  const replaced = findDisk(spec, slot);
  const disks = [{ pool: pool.name, addedBytes: disk.sizeBytes }];
  const effects = { consequences: await listSpaceConsequences(deps, { name: spec.name, node, disks }, signal) };
  return { payload: { disk, ...(replaced && { replaced }) }, plannedSpec: withAddedDisk(spec, disk), effects };
};

const requireReplaceable = (spec: VmSpec, { slot, confirm }: AddVmDiskInput): void => {
  if (slot === undefined || slot === FIRST_DISK_SLOT)
    throw new AppError('INVALID_INPUT', { message: 'replacing a disk requires the slot of a data disk' });
  requireUnprotected(spec, `replace disk ${slot} of`);
  requireDisk(spec, slot);
  requireDestroyable(spec, slot, confirm);
};

const planDelete = (record: VmRecord, { name, disk: slot, confirm }: DeleteVmDiskInput): Plan => {
  const { spec } = record;
  requireUnprotected(spec, `delete disk ${slot} of`);
  const disk = requireDisk(spec, slot);
  if (getAttachedSlots(spec).includes(slot))
    throw new AppError('IN_USE', {
      message: `disk ${slot} of VM ${name} is attached`,
      hint: advice`Detach the disk first with ${step('detach-vm-disk', name, String(slot))}.`,
    });
  requireDestroyable(spec, slot, confirm);
  return { payload: { disk }, audited: toAuditedChange(record, withoutDisk(spec, slot)) };
};

/** Throws `IN_USE` if a snapshot contains the disk, or `CONFIRMATION_REQUIRED`. */
const requireDestroyable = (spec: VmSpec, slot: number, confirm: string | undefined): void => {
  const { name } = spec;
  const snapshots = spec.snapshots.filter((snapshot) => getSnapshotSlots(snapshot).includes(slot));
  if (snapshots.length > 0)
    throw new AppError('IN_USE', {
      message: `disk ${slot} of VM ${name} is part of these snapshots: ${snapshots.map((entry) => entry.name).join(', ')}`,
      hint: advice`Delete them first with ${step('delete-vm-snapshot', name, 'SNAPSHOT')}.`,
    });
  if (confirm !== name)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `deleting disk ${slot} of VM ${name} destroys its data, and requires confirmation`,
      hint: `Send the request again with confirm=${name}.`,
    });
};
