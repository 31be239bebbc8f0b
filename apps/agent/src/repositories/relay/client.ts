/** An untrusted node's side of the relay. It has the same interfaces as a repository that the node opens itself. */
import type { Duplex } from 'node:stream';
import { json } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { markChunks } from '@quorate/restic/disk-chunks';
import type { OutageListener } from '@quorate/restic/outage-retry';
import type { ReadBackOptions } from '@quorate/restic/read-back';
import type { SnapshotReader } from '@quorate/restic/snapshot-reader';
import type { DiskSource, SnapshotWriter } from '@quorate/restic/snapshot-writer';
import * as z from 'zod';
import {
  invalidDataError,
  MAX_READ_BYTES,
  openRelayPeer,
  type RelayPeer,
  receiveRange,
  sendRange,
  toNode,
  toStream,
  toTrustedHost,
} from './protocol';

type Connection = { readonly socket: Duplex; readonly signal: AbortSignal };

const ExtentsSchema = z.array(z.object({ offset: z.number(), length: z.number() }));

/** Opens the snapshot of the task. Throws the errors of `openSnapshotReader`, or `NODE_UNREACHABLE`. */
export const openRelayedSnapshot = async ({ socket, signal }: Connection): Promise<SnapshotReader> => {
  const peer = openRelayPeer(socket, 'node', signal);
  let onProgress: ReadBackOptions['onProgress'];
  peer.handle(toNode.progress, async ({ readBytes }) => {
    onProgress?.(readBytes);
    return {};
  });
  await peer.call(toTrustedHost.openReader, {}).catch((error: unknown) => {
    peer.close();
    throw error;
  });
  return {
    openDisk: async ({ name, sizeBytes }) => ({
      sizeBytes,
      extents: ExtentsSchema.parse(await json(await peer.open(toTrustedHost.openDisk, { name, sizeBytes }))),
      read: async (target, offset) => {
        for (let start = 0; start < target.length; start += MAX_READ_BYTES) {
          const part = target.subarray(start, start + MAX_READ_BYTES);
          const range = { name, offset: offset + start, length: part.length };
          await receiveRange(await peer.open(toTrustedHost.read, range), part);
        }
      },
    }),
    readBack: async (options) => {
      onProgress = options.onProgress;
      return (await peer.call(toTrustedHost.readBack, {})).readBytes;
    },
    close: async () => peer.close(),
  };
};

/**
 * Calls `use` to write the snapshot of the task. The metadata comes from the task, and not from `commit`.
 *
 * @throws AppError The errors of `writeSnapshot`, or `NODE_UNREACHABLE`.
 */
export const writeRelayedSnapshot = async <T>(
  { socket, signal, onOutage }: Connection & { readonly onOutage: OutageListener | undefined },
  use: (writer: SnapshotWriter) => Promise<T>,
): Promise<T> => {
  const peer = openRelayPeer(socket, 'node', signal);
  peer.handle(toNode.outage, async ({ message }) => {
    onOutage?.(message === null ? null : new AppError('NODE_UNREACHABLE', { message }));
    return {};
  });
  try {
    await peer.call(toTrustedHost.openWriter, {});
    return await use({
      addDisk: (disk) => addDisk(peer, disk),
      addFile: async (name, content) => {
        const read: DiskSource['read'] = async (target, offset) =>
          target.set(content.subarray(offset, offset + target.length));
        await addDisk(peer, { name, sizeBytes: content.length, read });
      },
      commit: () => peer.call(toTrustedHost.commit, {}),
    });
  } finally {
    peer.close();
  }
};

/** Serves one disk to the trusted host until that has stored it. */
const addDisk = async (peer: RelayPeer, disk: DiskSource) => {
  const { name, sizeBytes, allocated, parent } = disk;
  const pending = new Set<Promise<unknown>>();
  const errors: unknown[] = [];
  const track = <T>(reading: Promise<T>): Promise<T> => {
    pending.add(reading);
    void reading.catch((error: unknown) => errors.push(error)).finally(() => pending.delete(reading));
    return reading;
  };
  peer.serve(toNode.read, ({ offset, length }) => track(sendRange(length, (target) => disk.read(target, offset))));
  peer.serve(toNode.marks, async ({ kind }) => {
    const marks = await track(markChunks(kind === 'allocated' ? allocated : parent?.changed, sizeBytes));
    if (marks === null) throw invalidDataError();
    return toStream(marks);
  });
  peer.handle(toNode.progress, async (progress) => {
    disk.onProgress?.(progress);
    return {};
  });
  try {
    const input = { name, sizeBytes, isSparse: allocated !== undefined, parentId: parent?.snapshotId };
    return await peer.call(toTrustedHost.addDisk, input);
  } catch (error) {
    // The caller closes the disk next, and needs a failed read's own error with its cause.
    await Promise.allSettled(pending);
    throw errors[0] ?? error;
  }
};
