/**
 * Supports the migration of a VM that a failed disk write has paused. The VM's memory, which includes the pending
 * write, is saved to a temporary volume in the target pool and loaded into a new process. See
 * apps/daemon/src/modules/vms/DESIGN.md.
 */

import { constants } from 'node:fs';
import type { Duplex } from 'node:stream';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { Volume } from '@quorate/core/vms/vm';
import { open, writeFile } from '@quorate/kit/isolated-fs';
import { prepareIncomingMigration, receiveGuest } from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { sendSavedGuest } from '@quorate/qemu/save-guest';
import { createDuplex } from '../pools/streams';
import type { ManagedVm } from './managed-vm';
import { launch } from './power';

/** `machineType` and `memoryBytes` describe the process whose memory was saved to `volume`. */
type SavedMemory = { readonly volume: Volume; readonly machineType: string; readonly memoryBytes: number };

/**
 * Returns a stream that writes to a new volume. Its readable side ends when the volume is on disk, or fails with
 * `POOL_FULL`.
 */
export const openMemoryWriter = ({ context, record }: ManagedVm, volume: Volume): Duplex => {
  const { stream, input, output } = createDuplex();
  const write = () =>
    context.createVolume(volume, (path) => writeFile(path, input.iterator({ destroyOnReturn: false })));
  context.spaceGuard.withSpace(volume, record.spec.memoryBytes, write).then(
    () => output.end(),
    (error: unknown) => stream.destroy(toAppError(error)),
  );
  return stream;
};

/**
 * Starts a process and loads the saved memory into it. The guest stays paused. On failure, throws `QEMU_FAILED` and
 * leaves no process.
 */
export const loadSavedMemory = (
  vm: ManagedVm,
  { volume, machineType, memoryBytes }: SavedMemory,
  signal: AbortSignal,
): Promise<void> => {
  const copyToQemu = async (path: string): Promise<void> => {
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
    const stream = file.createReadStream();
    await sendSavedGuest(vm.dir, stream, signal).finally(() => stream.destroy());
  };
  const load = async (qmp: Qmp): Promise<void> => {
    await prepareIncomingMigration(qmp, { disks: [], isDirect: false });
    await vm.context.withVolumeFile(volume, copyToQemu, signal).catch((cause: unknown) => {
      signal.throwIfAborted();
      throw new AppError('QEMU_FAILED', {
        message: `failed to load the saved memory of VM ${vm.record.spec.name}`,
        cause,
      });
    });
    await receiveGuest(qmp, { disks: [], signal });
  };
  return launch(vm, vm.record.spec, { signal, machineType, memoryBytes, isIncoming: true, onStarted: load });
};
