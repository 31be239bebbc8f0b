/**
 * Saves the memory of a running guest for a snapshot, as a live migration into a volume, and loads it into a new
 * process. The guest is paused only for the last pages and for the snapshot of its disks.
 */
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { FILES } from './arguments';
import type { NbdClient } from './backup/nbd-client';
import {
  cancelOutgoingMigration,
  outgoingSocketName,
  startOutgoingMigration,
  waitForMigrationStatus,
  waitUntilFinalized,
} from './migration';
import type { Qmp } from './qmp';
import { removeSaveImage } from './save-paused-guest';
import { connectSocket, listenSocket } from './sockets';

/** A running QEMU process. `dir` is the VM's directory. */
type Process = { readonly qmp: Qmp; readonly dir: string; readonly signal: AbortSignal };
type SaveOptions = {
  /** The volume for the stream. The save fails if the stream exceeds its size. */
  readonly volume: NbdClient;
  /** The guest is paused for the rest of the save when the stream has this size. */
  readonly pauseAtBytes: number;
  /** Runs at the instant that the memory will represent, while the guest is paused and its disks are writable. */
  readonly atSwitchover: () => Promise<void>;
  /** Runs as soon as QEMU has sent everything. The guest is then paused, and its disks are inactive until `cont`. */
  readonly onSent: () => Promise<void>;
  /** Throws to abort the save. */
  readonly onProgress: (percent: number) => void;
};

const DOWNTIME_MS = 50;
/** A guest that changes its memory faster than it can be saved is paused after this many passes. */
const MAX_PASSES = 10;
const CHUNK_BYTES = 4 * 2 ** 20;
const SECTOR_BYTES = 512;
const CLOSED_BY_PEER = ['ERR_STREAM_PREMATURE_CLOSE', 'EPIPE', 'ECONNRESET'];

/**
 * Saves the state of the guest. After a failure, call `cancelSave`.
 *
 * @returns The size of the stream in bytes, padded to whole sectors. The volume is not flushed yet.
 * @throws AppError `QEMU_FAILED` or `POOL_FULL`.
 */
export const saveGuest = async ({ qmp, dir, signal }: Process, options: SaveOptions): Promise<number> => {
  const { volume, pauseAtBytes, atSwitchover, onSent, onProgress } = options;
  let isPaused = false;
  // After the switchover, QEMU responds to no command until the stream has been read.
  const pause = async (): Promise<void> => {
    if (isPaused) return;
    isPaused = true;
    await qmp.run('stop', {}, { signal, timeoutMs: null });
  };
  let accept = (_: Socket): void => undefined;
  const connected = new Promise<Socket>((resolve) => {
    accept = resolve;
  });
  const stopListening = await listenSocket(join(dir, outgoingSocketName(null)), accept);
  const failed = new AbortController();
  const saving = AbortSignal.any([signal, failed.signal]);
  const written = connected.then((socket) =>
    writeStream(socket, volume, (bytes) => (bytes >= pauseAtBytes ? pause() : undefined)),
  );
  written.catch((error: unknown) => failed.abort(error));
  try {
    const settings = { isDirect: false, bytesPerSecond: 0, downtimeMs: DOWNTIME_MS, hasBitmaps: false };
    await startOutgoingMigration(qmp, { ...settings, signal: saving });
    await waitForMigrationStatus(qmp, 'pre-switchover', {
      signal: saving,
      onProgress: async (ram) => {
        onProgress(Math.floor(100 * (1 - Math.min(1, ram.remaining / ram.total))));
        if (ram['dirty-sync-count'] > MAX_PASSES) await pause();
      },
    });
    isPaused = true;
    await atSwitchover();
    await qmp.run('migrate-continue', { state: 'pre-switchover' }, { signal: saving });
    await waitForMigrationStatus(qmp, 'completed', { signal: saving });
    await waitUntilFinalized(qmp, signal);
    await onSent();
    return await raceAbort(written, signal);
  } catch (error) {
    // QEMU reports a failed write only as a closed connection.
    throw failed.signal.aborted ? failed.signal.reason : error;
  } finally {
    isPaused = true;
    stopListening();
    void connected.then((socket) => socket.destroy());
  }
};

/** Stops a save that may be in progress, also one of a previous agent. The guest may then still need `cont`. */
export const cancelSave = async (qmp: Qmp, signal: AbortSignal): Promise<void> => {
  await removeSaveImage(qmp, signal);
  await cancelOutgoingMigration(qmp, signal);
};

/** Fills one buffer from the socket while the other one is being written. */
const writeStream = async (
  socket: Socket,
  volume: NbdClient,
  onReceived: (bytes: number) => Promise<void> | undefined,
): Promise<number> => {
  let buffer = Buffer.alloc(CHUNK_BYTES);
  let spare = Buffer.alloc(CHUNK_BYTES);
  let filled = 0;
  let offset = 0;
  let writing = Promise.resolve();
  const writeBuffer = async (): Promise<void> => {
    const length = Math.ceil(filled / SECTOR_BYTES) * SECTOR_BYTES;
    if (offset + length > volume.sizeBytes)
      throw new AppError('QEMU_FAILED', { message: 'the saved memory of the VM has exceeded its size limit' });
    await writing;
    writing = volume.write(buffer.fill(0, filled, length).subarray(0, length), offset);
    // The error is thrown before the next write.
    writing.catch(() => undefined);
    const written = buffer;
    buffer = spare;
    spare = written;
    offset += length;
    filled = 0;
  };
  for await (const chunk of socket as AsyncIterable<Buffer>)
    for (let done = 0; done < chunk.length;) {
      const copied = chunk.copy(buffer, filled, done);
      done += copied;
      filled += copied;
      if (filled < CHUNK_BYTES) continue;
      await writeBuffer();
      await onReceived(offset);
    }
  if (filled > 0) await writeBuffer();
  await writing;
  return offset;
};

/**
 * Sends a saved stream to a process that waits for an incoming migration in the directory `dir`. `receiveGuest` reports
 * whether the process could load it.
 */
export const sendSavedGuest = async (
  dir: string,
  stream: AsyncIterable<Buffer>,
  signal: AbortSignal,
): Promise<void> => {
  const socket = await connectSocket(join(dir, FILES.incoming));
  await pipeline(stream, socket, { signal }).catch((error: NodeJS.ErrnoException) => {
    // QEMU closes the socket as soon as it has read the last section, which can be before the stream ends.
    if (!CLOSED_BY_PEER.includes(error.code ?? '')) throw error;
  });
};

/** Reads the stream that `saveGuest` has written to a volume. */
export async function* readSavedGuest(volume: NbdClient): AsyncGenerator<Buffer> {
  for (let offset = 0; offset < volume.sizeBytes; offset += CHUNK_BYTES) {
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, volume.sizeBytes - offset));
    await volume.read(chunk, offset);
    yield chunk;
  }
}
