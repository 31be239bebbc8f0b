/** The job handlers that add, replace and delete a disk. `disks.ts` validates the requests. */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { includesVolume, SlottedDiskSchema, type VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { getAllDisks, getAttachedSlots, type SlottedDisk, withDisks } from '@quorate/core/vms/vm-disks';
import type { TaskPayload } from '../../resources/vm-job';
import type { VmsDeps } from '../state/deps';
import { requireClosedDisks } from '../state/disk-use';
import {
  type CommittingTask,
  changeNode,
  defineTaskHandler,
  failIfRejected,
  hasChangedNode,
  type TaskHandler,
} from '../state/task-handler';
import { reserveDiskSpace, type TaskContext, updateTaskRecord } from '../state/tasks';
import { withAddedDisk, withoutDisk } from './disks';

const hasVolume = (spec: VmSpec, { volume }: SlottedDisk): boolean =>
  includesVolume(
    getAllDisks(spec).map((disk) => disk.volume),
    volume,
  );

const createVolume = async (deps: VmsDeps, disk: SlottedDisk, task: CommittingTask): Promise<void> => {
  const { record, run, call } = task;
  const { volume, sizeBytes, image } = disk;
  await reserveDiskSpace(deps, task, withAddedDisk(record.spec, disk));
  const base =
    image === null ? null : await deps.pools.provideImage({ image, node: record.node, pool: volume.pool }, run);
  await changeNode(task, () => call(volumeCalls.create, { volume, sizeBytes, base }));
};

const removeNewVolume = async (payload: TaskPayload, task: TaskContext): Promise<undefined> => {
  const { volume } = SlottedDiskSchema.parse(payload['disk']);
  if (await hasChangedNode(task)) await task.call(volumeCalls.remove, { volume });
};

const attach = async (task: CommittingTask, spec: VmSpec, { slot }: SlottedDisk): Promise<undefined> => {
  const outcome = `disk ${slot} was created, and is attached at the next start of VM ${spec.name}`;
  await failIfRejected(task, { then: 'keep', outcome }, task.call(vmCalls.apply, { ...task.fenced, spec }));
};

export const diskInUseError = (name: string, slot: number): AppError =>
  new AppError('IN_USE', {
    message: `the guest of VM ${name} has not released disk ${slot} yet`,
    hint: advice`Unmount the disk in the guest, or run ${step('reboot-vm', name)}. Then repeat the request.`,
  });

/** Sends a spec in which the disk is not attached, and throws `IN_USE` unless the disk is then closed. */
const requireReleased = async (deps: VmsDeps, { record, call, fenced, run }: TaskContext, disk: SlottedDisk) => {
  const otherSlots = getAttachedSlots(record.spec).filter((slot) => slot !== disk.slot);
  const spec = withDisks(record.spec, getAllDisks(record.spec), otherSlots);
  const { pendingDiskSlots } = await call(vmCalls.apply, { ...fenced, spec });
  if (pendingDiskSlots?.includes(disk.slot)) throw diskInUseError(spec.name, disk.slot);
  await requireClosedDisks(deps, { record, disks: [disk] }, run.signal);
};

/** The volume exists before the record names it, and the record names it before the guest can write to it. */
const addDisk = async (deps: VmsDeps, disk: SlottedDisk, task: CommittingTask): Promise<undefined> => {
  const spec = withAddedDisk(task.record.spec, disk);
  if (!task.isResumed) await createVolume(deps, disk, task);
  await task.commit((record) => ({ ...record, spec }));
  return attach(task, spec, disk);
};

/** The commit precedes the detachment of the old disk, which the guest notices. */
const replaceDisk = async (
  deps: VmsDeps,
  { disk, replaced }: { readonly disk: SlottedDisk; readonly replaced: SlottedDisk },
  task: CommittingTask,
): Promise<undefined> => {
  const { record, run, call, fenced } = task;
  const spec = withAddedDisk(record.spec, disk);
  if (!task.isResumed) await createVolume(deps, disk, task);
  await task.commit();
  if (!hasVolume(record.spec, disk)) {
    await failIfRejected(task, { then: 'undo' }, requireReleased(deps, task, replaced));
    await updateTaskRecord(deps, { name: spec.name, run }, (current) => ({ ...current, spec }));
  }
  await call(vmCalls.define, { ...fenced, spec });
  await call(volumeCalls.remove, { volume: replaced.volume });
  return attach(task, spec, disk);
};

/** The record forgets the volume before it is removed, so that no spec ever names a missing file. */
const deleteDisk = async (deps: VmsDeps, disk: SlottedDisk, task: CommittingTask): Promise<undefined> => {
  const spec = withoutDisk(task.record.spec, disk.slot);
  if (!task.isResumed) await requireReleased(deps, task, disk);
  await task.commit((record) => ({ ...record, spec }));
  await task.call(vmCalls.define, { ...task.fenced, spec });
  return void (await task.call(volumeCalls.remove, { volume: disk.volume }));
};

export const createDiskHandlers = (deps: VmsDeps): readonly TaskHandler[] => {
  const shape = { disk: SlottedDiskSchema };
  return [
    defineTaskHandler(deps, {
      kind: 'vm.add-disk',
      shape,
      work: ({ disk }, task) => addDisk(deps, disk, task),
      undo: removeNewVolume,
    }),
    defineTaskHandler(deps, {
      kind: 'vm.replace-disk',
      shape: { ...shape, replaced: SlottedDiskSchema },
      work: (disks, task) => replaceDisk(deps, disks, task),
      undo: async (payload, task) => {
        // The node has a spec in which the old disk is detached.
        if (task.run.cause === 'rejected') await task.call(vmCalls.apply, { ...task.fenced, spec: task.record.spec });
        return removeNewVolume(payload, task);
      },
    }),
    defineTaskHandler(deps, { kind: 'vm.delete-disk', shape, work: ({ disk }, task) => deleteDisk(deps, disk, task) }),
  ];
};
