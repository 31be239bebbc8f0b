/**
 * Migration of a VM that a failed disk write has paused. The VM's memory, which includes the pending write, is saved
 * to a temporary volume in the target pool and loaded into a new process. See modules/compute/vms/DESIGN.md.
 */
import { constants } from 'node:fs';
import { open, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { FILES } from '@quorate/qemu/arguments';
import { expectGuest, receiveGuest } from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { duplexOf } from '../pools/streams';
import type { Machine } from './machine';
import { launch } from './power';

const CLOSED_BY_PEER = ['ERR_STREAM_PREMATURE_CLOSE', 'EPIPE', 'ECONNRESET'];

/** `board` and `memoryBytes` describe the process whose memory was saved to `volume`. */
type SavedMemory = { readonly volume: Volume; readonly board: string; readonly memoryBytes: number };

/** Returns a stream that writes to a new volume. Its readable side ends when the volume is on disk, or fails with POOL_FULL. */
export const openMemoryWriter = ({ around }: Machine, volume: Volume): Duplex => {
  const { stream, input, output } = duplexOf();
  around
    .makeVolume(volume, (path) => writeFile(path, input.iterator({ destroyOnReturn: false })))
    .then(
      () => output.end(),
      (error: unknown) => stream.destroy(toAppError(error)),
    );
  return stream;
};

/** Starts a process and loads the saved memory into it. The guest stays paused. Throws QEMU_FAILED and leaves no process. */
export const loadSavedMemory = (
  machine: Machine,
  { volume, board, memoryBytes }: SavedMemory,
  signal: AbortSignal,
): Promise<void> => {
  const copyToQemu = async (): Promise<void> => {
    const socket = await connectSocket(join(machine.dir, FILES.incoming));
    const file = await open(machine.around.pathOf(volume), constants.O_RDONLY | constants.O_NOFOLLOW);
    await pipeline(file.createReadStream(), socket, { signal }).catch((error: NodeJS.ErrnoException) => {
      // QEMU closes the socket as soon as it has read the last section, which can be before the file stream ends.
      // `receiveGuest` reports whether the load succeeded.
      if (!CLOSED_BY_PEER.includes(error.code ?? '')) throw error;
    });
  };
  const load = async (qmp: Qmp): Promise<void> => {
    await expectGuest(qmp, []);
    await copyToQemu().catch((cause: unknown) => {
      signal.throwIfAborted();
      throw new AppError('QEMU_FAILED', {
        message: `failed to load the saved memory of VM ${machine.record.spec.name}`,
        cause,
      });
    });
    await receiveGuest(qmp, { disks: [], signal });
  };
  return launch(machine, machine.record.spec, { signal, board, memoryBytes, isIncoming: true, andThen: load });
};
