/**
 * Saves and loads a snapshot that includes memory. QEMU stores memory only in a qcow2 image, which is normally the
 * VM's first disk. If that disk is in Ceph, each snapshot gets a hidden volume that contains an otherwise empty qcow2 image.
 */

import { dirname } from 'node:path';
import { isRbdVolume } from '@quorate/core/compute/rbd';
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { findDisk, getAttachedDisks } from '@quorate/core/compute/vm-disks';
import { truncate } from '@quorate/kit/isolated-fs';
import { diskNode } from '@quorate/qemu/arguments';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { finishJob, onlineDisks } from '@quorate/qemu/disks';
import { closeNode, openRbdNode } from '@quorate/qemu/live-storage';
import { toMemoryVolumeName } from '../pools/rbd/images';
import type { ManagedVm } from './managed-vm';
import { requireQemu } from './power';

const MEMORY_NODE = 'snapshot-memory';

const findMemoryVolume = (spec: VmSpec, snapshot: string): Volume | null => {
  const disk = findDisk(spec, 0)?.volume;
  return disk && isRbdVolume(disk)
    ? { pool: disk.pool, name: toMemoryVolumeName(disk.name, snapshot), format: 'raw' }
    : null;
};

const runSnapshotJob = async (vm: ManagedVm, job: 'snapshot' | 'revert', name: string): Promise<void> => {
  const qmp = vm.requireMonitor('the QEMU process has exited');
  const spec = vm.activeRun?.run.spec ?? vm.record.spec;
  const listNodes = (isRbd: boolean): string[] =>
    getAttachedDisks(spec).flatMap(({ volume, slot }) => (isRbdVolume(volume) === isRbd ? [diskNode(slot)] : []));
  // RBD disks come first, because they reject the numeric ID that a qcow2 image assigns to the snapshot.
  const nodes = [...(job === 'snapshot' ? listNodes(true) : []), ...listNodes(false)];
  const volume = findMemoryVolume(spec, name);
  if (volume === null) return onlineDisks(qmp, nodes)[job](name);
  // QEMU opens the header only after it has dropped its privileges, and does not follow a backing file.
  const node = { 'node-name': MEMORY_NODE, driver: 'qcow2', backing: null };
  await openRbdNode({ ...vm.context, qmp, dir: vm.dir }, volume, node);
  try {
    await onlineDisks(qmp, [...nodes, MEMORY_NODE], MEMORY_NODE)[job](name);
  } finally {
    await closeNode(qmp, MEMORY_NODE).catch(() => undefined);
  }
};

/** Creates a snapshot of the disks and the memory of the VM's process. Throws `POOL_FULL` or `QEMU_FAILED`. */
export const saveSnapshotWithMemory = async (vm: ManagedVm, name: string, signal: AbortSignal): Promise<void> => {
  const volume = findMemoryVolume(vm.record.spec, name);
  if (volume !== null)
    await vm.context.createVolume(volume, async (path) => {
      const tool = createDiskTool(dirname(requireQemu(vm.context).img));
      await tool.create({ path, format: 'qcow2', sizeBytes: 2 ** 20, base: null }, signal);
      // Otherwise, QEMU would resize the RBD image for every write. The unused part takes no space.
      await truncate(path, 2 * vm.processMemoryBytes());
    });
  const qmp = vm.requireMonitor('the QEMU process has exited');
  const { run, state } = vm.record;
  if (run === null || state !== 'running') return runSnapshotJob(vm, 'snapshot', name);
  // QEMU would pause the guest itself, but it can crash if a vCPU is active when the job starts (QEMU issue 2111).
  await vm.save({ run: { ...run, isPausedForSnapshot: true } });
  try {
    await qmp.run('stop', {}, { timeoutMs: null });
    await runSnapshotJob(vm, 'snapshot', name);
  } finally {
    await resumeAfterSnapshot(vm);
  }
};

/** Resumes a guest that `saveSnapshotWithMemory` has paused, even if an earlier agent did. The caller holds the lock. */
export const resumeAfterSnapshot = async (vm: ManagedVm): Promise<void> => {
  const qmp = vm.activeRun?.qmp;
  if (!qmp || !vm.record.run?.isPausedForSnapshot) return;
  await finishJob(qmp, 'snapshot');
  if ((await vm.refreshState()) === 'paused') await qmp.run('cont', {}, { timeoutMs: null });
  const { run } = vm.record;
  if (run !== null) await vm.trySave({ run: { ...run, isPausedForSnapshot: undefined } });
};

/** Loads a snapshot into the VM's new process. Its RBD disks must have been reverted before the process started. */
export const loadSnapshotWithMemory = (vm: ManagedVm, name: string): Promise<void> =>
  runSnapshotJob(vm, 'revert', name);

/** Deletes the volume that stores a snapshot's memory, if there is one. */
export const deleteSnapshotMemory = async ({ record, activeRun, context }: ManagedVm, name: string): Promise<void> => {
  const volume = findMemoryVolume(record.spec, name);
  if (volume === null) return;
  // An agent that died during a snapshot has left the node open.
  if (activeRun?.qmp) await closeNode(activeRun.qmp, MEMORY_NODE);
  await context.removeVolume(volume);
};
