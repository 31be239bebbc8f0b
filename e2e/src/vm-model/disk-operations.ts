/** The operations of the drill `random-operations` that change the disks and snapshots of a VM. */
import { MIB } from '@quorate/core/units';
import { type Disk, listAttached, type Model, type ModelVm, NEW_DISK_BYTES, POOLS, withChangedVm } from './model';
import { onVm } from './plan';
import { toRequest } from './testbed';

const MAX_SNAPSHOTS = 2;
const MAX_DISK_BYTES = 6 * MIB;
const DATA_SLOTS = [1, 2];

const listDetached = ({ disks }: ModelVm): Disk[] => disks.filter(({ isAttached }) => !isAttached);
const findDisk = (disks: readonly Disk[], slot: number) => disks.find((disk) => disk.slot === slot);
const listFreeSlots = ({ disks }: ModelVm): number[] => DATA_SLOTS.filter((slot) => !findDisk(disks, slot));
const listResizable = (vm: ModelVm): Disk[] => listAttached(vm).filter(({ sizeBytes }) => sizeBytes < MAX_DISK_BYTES);
const listDeletable = (vm: ModelVm): Disk[] =>
  listDetached(vm).filter(({ slot }) => !vm.snapshots.some(({ disks }) => findDisk(disks, slot)));
const listOwnBackups = ({ id, project }: ModelVm, { backups }: Model) =>
  backups.filter(({ vm }) => vm.id === id && vm.project === project);

/** Returns the disks with `added` in place of those in the same slots. */
const mergeDisks = (disks: readonly Disk[], added: readonly Disk[]): Disk[] =>
  [...disks.filter(({ slot }) => !findDisk(added, slot)), ...added].sort((a, b) => a.slot - b.slot);
const withDisk = (model: Model, vm: ModelVm, disk: Disk): Model =>
  withChangedVm(model, vm, { disks: mergeDisks(vm.disks, [disk]) });
/** A revert and an in-place restore detach every disk that they do not contain. */
const detachAll = ({ disks }: ModelVm): Disk[] => disks.map((disk) => ({ ...disk, isAttached: false }));

export const snapshot = onVm(
  (vm) => vm.snapshots.length < MAX_SNAPSHOTS,
  (vm, { api, model, number, pick }) => {
    const added = { name: `s${number}`, hasMemory: vm.isRunning && pick([true, false]), disks: listAttached(vm) };
    return {
      request: toRequest(api.vms.snapshot, { name: vm.name, snapshot: added.name, memory: added.hasMemory }),
      after: withChangedVm(model, vm, { snapshots: [...vm.snapshots, added] }),
    };
  },
);

export const revert = onVm(
  (vm) => vm.snapshots.length > 0,
  (vm, { api, model, pick }) => {
    const saved = pick(vm.snapshots);
    // A disk keeps its current size and pool.
    const disks = detachAll(vm).map((disk) => {
      const blocks = findDisk(saved.disks, disk.slot)?.blocks;
      return blocks === undefined ? disk : { ...disk, isAttached: true, blocks };
    });
    return {
      request: toRequest(api.vms.revert, { name: vm.name, snapshot: saved.name }),
      after: withChangedVm(model, vm, { disks, isRunning: saved.hasMemory, pid: null }),
    };
  },
);

export const deleteSnapshot = onVm(
  (vm) => vm.snapshots.length > 0,
  (vm, { api, model, pick }) => {
    const saved = pick(vm.snapshots);
    return {
      request: toRequest(api.vms.deleteSnapshot, { name: vm.name, snapshot: saved.name }),
      after: withChangedVm(model, vm, { snapshots: vm.snapshots.filter((other) => other !== saved) }),
    };
  },
);

export const resize = onVm(
  (vm) => listResizable(vm).length > 0,
  (vm, { api, model, pick }) => {
    const disk = pick(listResizable(vm));
    const sizeBytes = disk.sizeBytes + MIB;
    return {
      request: toRequest(api.vms.resize, { name: vm.name, disk: disk.slot, sizeBytes }),
      after: withDisk(model, vm, { ...disk, sizeBytes }),
    };
  },
);

export const addDisk = onVm(
  (vm) => listFreeSlots(vm).length > 0,
  (vm, { api, model, pick }) => {
    const disk = { slot: pick(listFreeSlots(vm)), pool: pick(POOLS), sizeBytes: NEW_DISK_BYTES };
    return {
      request: toRequest(api.vms.addDisk, { name: vm.name, ...disk }),
      after: withDisk(model, vm, { ...disk, isAttached: true, blocks: {} }),
    };
  },
);

/** The tiny guest never releases a disk, so the VM must be stopped. */
export const detachDisk = onVm(
  (vm) => !vm.isRunning && listAttached(vm).length > 1,
  (vm, { api, model, pick }) => {
    const disk = pick(listAttached(vm).slice(1));
    return {
      request: toRequest(api.vms.detachDisk, { name: vm.name, disk: disk.slot }),
      after: withDisk(model, vm, { ...disk, isAttached: false }),
    };
  },
);

export const attachDisk = onVm(
  (vm) => listDetached(vm).length > 0,
  (vm, { api, model, pick }) => {
    const disk = pick(listDetached(vm));
    return {
      request: toRequest(api.vms.attachDisk, { name: vm.name, disk: disk.slot }),
      after: withDisk(model, vm, { ...disk, isAttached: true }),
    };
  },
);

export const deleteDisk = onVm(
  (vm) => listDeletable(vm).length > 0,
  (vm, { api, model, pick }) => {
    const disk = pick(listDeletable(vm));
    return {
      request: toRequest(api.vms.deleteDisk, { name: vm.name, disk: disk.slot, confirm: vm.name }),
      after: withChangedVm(model, vm, { disks: vm.disks.filter((other) => other !== disk) }),
    };
  },
);

export const restoreInPlace = onVm(
  (vm, model) => !vm.isRunning && listOwnBackups(vm, model).length > 0,
  (vm, { api, model, pick }) => {
    const { id, vm: saved } = pick(listOwnBackups(vm, model));
    const restored = listAttached(saved).map((disk) => {
      const { pool } = findDisk(vm.disks, disk.slot) ?? disk;
      return { ...disk, pool };
    });
    return {
      request: toRequest(api.vmBackups.restoreInPlace, {
        id: id ?? '',
        confirm: vm.name,
        deleteSnapshots: true,
        copyFirst: true,
      }),
      after: withChangedVm(model, vm, { disks: mergeDisks(detachAll(vm), restored), snapshots: [] }),
    };
  },
);
