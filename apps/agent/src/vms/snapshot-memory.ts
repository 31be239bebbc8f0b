/**
 * Saves and loads a snapshot that includes memory. QEMU stores memory only in a qcow2 image, which is normally the
 * VM's first disk. If that disk's driver has `memoryVolumes`, each snapshot gets such a volume instead.
 */

import { dirname } from 'node:path';
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { findDisk, getAttachedDisks } from '@quorate/core/compute/vm-disks';
import { truncate } from '@quorate/kit/isolated-fs';
import { diskNode } from '@quorate/qemu/arguments';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { finishJob, onlineDisks } from '@quorate/qemu/disks';
import { closeNode } from '@quorate/qemu/live-storage';
import type { ManagedVm } from './managed-vm';
import { requireQemu } from './power';

const MEMORY_NODE = 'snapshot-memory';

/** Returns the volume for a snapshot's memory and the driver's function that opens it, or null if none is needed. */
const findMemoryVolume = ({ context }: ManagedVm, spec: VmSpec, snapshot: string) => {
  const disk = findDisk(spec, 0)?.volume;
  const memoryVolumes = disk && context.getDriver(disk.pool).memoryVolumes;
  if (disk === undefined || memoryVolumes === undefined) return null;
  const volume: Volume = { pool: disk.pool, name: memoryVolumes.getName(disk.name, snapshot), format: 'raw' };
  return { volume, open: memoryVolumes.open };
};

const runSnapshotJob = async (vm: ManagedVm, job: 'snapshot' | 'revert', name: string): Promise<void> => {
  const qmp = vm.requireMonitor('the QEMU process has exited');
  const spec = vm.activeRun?.run.spec ?? vm.record.spec;
  const listNodes = (isNative: boolean): string[] =>
    getAttachedDisks(spec)
      .filter(({ volume }) => vm.context.getDriver(volume.pool).capabilities.hasNativeSnapshots === isNative)
      .map(({ slot }) => diskNode(slot));
  // Disks with native snapshots come first, because they reject the numeric ID that a qcow2 image assigns.
  const nodes = [...(job === 'snapshot' ? listNodes(true) : []), ...listNodes(false)];
  const memory = findMemoryVolume(vm, spec, name);
  if (memory === null) return onlineDisks(qmp, nodes)[job](name);
  // QEMU opens the header only after it has dropped its privileges, and does not follow a backing file.
  const node = { 'node-name': MEMORY_NODE, driver: 'qcow2', backing: null };
  await memory.open({ ...vm.context, qmp, dir: vm.dir }, memory.volume, node);
  try {
    await onlineDisks(qmp, [...nodes, MEMORY_NODE], MEMORY_NODE)[job](name);
  } finally {
    await closeNode(qmp, MEMORY_NODE).catch(() => undefined);
  }
};

/** Creates a snapshot of the disks and the memory of the VM's process. Throws `POOL_FULL` or `QEMU_FAILED`. */
export const saveSnapshotWithMemory = async (vm: ManagedVm, name: string, signal: AbortSignal): Promise<void> => {
  const volume = findDisk(vm.record.spec, 0)?.volume;
  const save = () => saveSnapshot(vm, name, signal);
  await (volume === undefined ? save() : vm.context.spaceGuard.withSpace(volume, vm.processMemoryBytes(), save));
};

const saveSnapshot = async (vm: ManagedVm, name: string, signal: AbortSignal): Promise<void> => {
  const memory = findMemoryVolume(vm, vm.record.spec, name);
  if (memory !== null)
    await vm.context.createVolume(memory.volume, async (path) => {
      const tool = createDiskTool(dirname(requireQemu(vm.context).img));
      await tool.create({ path, format: 'qcow2', sizeBytes: 2 ** 20, base: null }, signal);
      // Otherwise, QEMU would resize the volume for every write. The unused part takes no space.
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

/** Loads a snapshot into the VM's new process. Disks with native snapshots must be reverted before it starts. */
export const loadSnapshotWithMemory = (vm: ManagedVm, name: string): Promise<void> =>
  runSnapshotJob(vm, 'revert', name);

/** Deletes the volume that stores a snapshot's memory, if there is one. */
export const deleteSnapshotMemory = async (vm: ManagedVm, name: string): Promise<void> => {
  const { record, activeRun, context } = vm;
  const memory = findMemoryVolume(vm, record.spec, name);
  if (memory === null) return;
  // An agent that died during a snapshot has left the node open.
  if (activeRun?.qmp) await closeNode(activeRun.qmp, MEMORY_NODE);
  await context.removeVolume(memory.volume);
};
