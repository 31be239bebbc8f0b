/**
 * Saves, loads and deletes the memory of a snapshot, which is a migration stream in a volume of its own. See
 * "Snapshots" in DESIGN.md.
 */

import { join } from 'node:path';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { getSavedMemoryLimits } from '@quorate/core/vms/guest-memory';
import { locateMemoryVolume, nameMemoryVolume, type Volume } from '@quorate/core/vms/vm';
import { truncate, writeFile } from '@quorate/kit/isolated-fs';
import { FILES } from '@quorate/qemu/arguments';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import type { NbdClient } from '@quorate/qemu/backup/nbd-client';
import { locateVolume } from '@quorate/qemu/block-drivers/volumes';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { mustPauseGuest, prepareIncomingMigration, receiveGuest } from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { cancelSave, readSavedGuest, saveGuest, sendSavedGuest } from '@quorate/qemu/save-guest';
import { savePausedGuest } from '@quorate/qemu/save-paused-guest';
import type { CallContext } from '../context';
import type { ManagedVm } from './managed-vm';
import { startThawHelper } from './thaw-helper';

/** `snapshotDisks` runs at the instant that the saved memory represents. */
type SaveRequest = { readonly name: string; readonly snapshotDisks: () => Promise<void> };
type VolumeAccess = { readonly volume: Volume; readonly isWritable: boolean; readonly signal: AbortSignal };
type ServedVolume = { readonly client: NbdClient; readonly socketPath: string };

const requireVolume = (vm: ManagedVm, name: string): Volume =>
  locateMemoryVolume(vm.record.spec, name) ?? vm.throwInvalidState('a VM without disks has no saved memory');

const withVolume = <T>(
  { context: { searchPath, getPath }, dir }: ManagedVm,
  { volume, isWritable, signal }: VolumeAccess,
  use: (client: NbdClient, socketPath: string) => Promise<T>,
): Promise<T> => {
  const disk = { ...locateVolume(volume, getPath), isWritable, isShared: isWritable };
  return withDiskServer({ searchPath, scratch: dir, signal }, disk, use);
};

/**
 * Saves the memory of the VM's process. A running guest keeps running, and a paused guest executes no instruction.
 * After a failure, call `deleteSnapshotMemory`.
 *
 * @throws AppError `POOL_FULL`, `QEMU_FAILED`, or `VM_STATE` if the guest stops running during the save.
 */
export const saveSnapshotMemory = async (vm: ManagedVm, request: SaveRequest, call: CallContext) => {
  const { context } = vm;
  const { signal } = call;
  const volume = requireVolume(vm, nameMemoryVolume(vm.record.spec, request.name));
  const { maxBytes } = getSavedMemoryLimits(vm.processMemoryBytes());
  let hasSpace = false;
  const write = async () => {
    await context.getDriver(volume.pool).requireSpace?.(maxBytes);
    hasSpace = true;
    await context.createVolume(volume, async (path) => {
      await writeFile(path, '', { mode: 0o600 });
      // The unused part takes no space.
      await truncate(path, maxBytes);
    });
    const save = (client: NbdClient, socketPath: string) => saveAndResume(vm, { ...request, client, socketPath }, call);
    const storedBytes = await withVolume(vm, { volume, isWritable: true, signal }, save);
    await createDiskTool(context.searchPath).shrink(locateVolume(volume, context.getPath), storedBytes, signal);
    return { volumeName: volume.name, storedBytes };
  };
  return context.spaceGuard.withSpace(volume, maxBytes, write).catch((error: unknown) => {
    if (hasSpace || !isAppError(error) || error.code !== 'POOL_FULL') throw error;
    const required = `${formatBytes(maxBytes)} of free space (2.5 times the VM's memory plus 64 MiB)`;
    throw new AppError('POOL_FULL', {
      message: `a snapshot with memory of VM ${vm.record.spec.name} temporarily requires ${required}: ${error.message}`,
      hint: `Free up space in storage pool ${volume.pool.name}, or create the snapshot without memory.`,
    });
  });
};

const saveAndResume = async (
  vm: ManagedVm,
  { client, socketPath, snapshotDisks }: SaveRequest & ServedVolume,
  { signal, progress }: CallContext,
): Promise<number> => {
  const { dir } = vm;
  const qmp = vm.requireMonitor('the QEMU process has exited');
  const memoryBytes = vm.processMemoryBytes();
  const { run, state } = vm.record;
  await vm.save({ run: run && { ...run, isSavingMemory: true } });
  const helper = state === 'running' ? await startResumeHelper(vm, signal) : null;
  // The `cont` at the end of the save would resume a guest that has panicked or has run out of space.
  const requireSameState = (): void => {
    if (vm.record.state !== state) vm.throwInvalidState('the guest stopped running while its memory was being saved');
  };
  const onProgress = (percent: number): void => {
    requireSameState();
    progress({ percent, message: 'saving memory' });
  };
  const atSwitchover = async (): Promise<void> => {
    requireSameState();
    await snapshotDisks();
  };
  const limits = getSavedMemoryLimits(memoryBytes);
  try {
    if (state === 'paused') {
      const options = { volume: client, socketPath, imageOffset: limits.pauseAtBytes, onProgress };
      const storedBytes = await savePausedGuest({ qmp, dir, signal }, options);
      await atSwitchover();
      return storedBytes;
    }
    if (await mustPauseGuest(qmp, memoryBytes)) await qmp.run('stop', {}, { signal, timeoutMs: null });
    const steps = { atSwitchover, onSent: () => activateGuest(vm, qmp), onProgress };
    return await saveGuest({ qmp, dir, signal }, { ...limits, ...steps, volume: client });
  } finally {
    const needsResume = () => vm.record.run?.isSavingMemory === true && vm.record.state === 'running';
    await resumeAfterSnapshot(vm).finally(() => helper?.release({ isThawed: !needsResume() }));
  }
};

/** Returns null if the helper cannot start. If this agent then dies, the guest waits for the next one. */
const startResumeHelper = ({ context, dir, record }: ManagedVm, signal: AbortSignal) => {
  const options = { action: 'resume', socketPath: join(dir, FILES.fileMonitor), timeoutMs: 0 } as const;
  return startThawHelper(context.launcher, options, signal).catch((err: unknown) => {
    context.logger.warn({ vm: record.spec.name, err }, 'failed to start the helper that resumes the guest');
    return null;
  });
};

/**
 * Even a guest that was paused during its save, for example by the space guard, needs `cont`. Only that command leaves
 * the run state `postmigrate`, in which QEMU rejects a migration and the disks can be inactive.
 */
const activateGuest = async (vm: ManagedVm, qmp: Qmp): Promise<void> => {
  const commands = vm.record.state === 'running' ? ['cont'] : ['cont', 'stop'];
  await Promise.all(commands.map((command) => qmp.run(command, {}, { timeoutMs: null })));
};

/** Returns the guest to its recorded state after a save, even that of an earlier agent. The caller holds the lock. */
export const resumeAfterSnapshot = async (vm: ManagedVm): Promise<void> => {
  const qmp = vm.activeRun?.qmp;
  if (!qmp || !vm.record.run?.isSavingMemory) return;
  await cancelSave(qmp, vm.context.signal);
  const status = await vm.refreshState();
  const { state } = vm.record;
  if (status === 'postmigrate' || (status === 'paused' && state === 'running')) await activateGuest(vm, qmp);
  // QEMU resumes the guest after a canceled save, even if the space guard has paused the guest in the meantime.
  else if (status === 'running' && state !== 'running') await qmp.run('stop', {}, { timeoutMs: null });
  const { run } = vm.record;
  if (run !== null) await vm.trySave({ run: { ...run, isSavingMemory: undefined } });
  vm.refreshStateInBackground();
};

/**
 * Loads a snapshot's memory into the VM's new process, which waits for an incoming migration. The guest stays paused.
 *
 * @throws AppError `QEMU_FAILED` if the volume is missing or corrupt, or if QEMU rejects the memory.
 */
export const loadSnapshotMemory = async (vm: ManagedVm, volumeName: string, signal: AbortSignal): Promise<void> => {
  const qmp = vm.requireMonitor('the QEMU process has exited');
  const volume = requireVolume(vm, volumeName);
  await prepareIncomingMigration(qmp, { disks: [], isDirect: false });
  try {
    await resolveBacking({ volume, image: null }, vm.context.getPath);
    const send = (client: NbdClient) => sendSavedGuest(vm.dir, readSavedGuest(client), signal);
    await withVolume(vm, { volume, isWritable: false, signal }, send);
  } catch (cause) {
    if (signal.aborted || isAppError(cause, 'QEMU_MISSING')) throw cause;
    throw new AppError('QEMU_FAILED', { message: `the memory cannot be read: ${errorChain(cause)[0]}`, cause });
  }
  await receiveGuest(qmp, { disks: [], signal });
};

/** Deletes the volume with a snapshot's memory, also if the snapshot is incomplete. */
export const deleteSnapshotMemory = async ({ record: { spec }, context }: ManagedVm, name: string): Promise<void> => {
  const recorded = spec.snapshots.find((snapshot) => snapshot.name === name)?.memory?.volumeName;
  const volume = locateMemoryVolume(spec, recorded ?? nameMemoryVolume(spec, name));
  if (volume !== undefined) await context.removeVolume(volume);
};
