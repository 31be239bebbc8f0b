/** Writes the extents of an import to temporary files and to new disks, with a fixed amount of memory. */

import { type Extent, generateZeros, getExtentEnd } from '@quorate/core/vm-import/extents';
import type { ImportTarget } from '@quorate/core/vms/vm-import-calls';
import { open } from '@quorate/kit/isolated-fs';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import type { NbdClient } from '@quorate/qemu/backup/nbd-client';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import type { PartContext } from './deps';

type Writer = { readonly write: (extent: Extent) => Promise<void>; readonly flush: () => Promise<void> };
type Write = (data: Buffer, offset: number) => Promise<void>;
/** An open disk. Call `flush` before `read`. */
export type DiskWriter = Writer & Pick<NbdClient, 'read'>;

const BUFFER_BYTES = 2 ** 20;
/** Any write can allocate whole qcow2 clusters. */
const CLUSTER_BYTES = 65_536;
/** Guests fill the same pool during an import, so the free space is checked for this many bytes at a time. */
const CLAIM_BYTES = 32 * 2 ** 20;

/**
 * Joins adjacent extents into large writes. A gap that contains no whole cluster is filled with zeros, because its
 * clusters are allocated anyway. All extents of one cluster must therefore be consecutive and in ascending order.
 */
const createWriter = (write: Write): Writer => {
  const buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  let start = 0;
  let filled = 0;
  const flush = async (): Promise<void> => {
    if (filled > 0) await write(buffer.subarray(0, filled), start);
    start += filled;
    filled = 0;
  };
  const append = async (data: Uint8Array): Promise<void> => {
    for (let rest = data; rest.length > 0;) {
      const piece = rest.subarray(0, BUFFER_BYTES - filled);
      buffer.set(piece, filled);
      filled += piece.length;
      rest = rest.subarray(piece.length);
      if (filled === BUFFER_BYTES) await flush();
    }
  };
  return {
    flush,
    write: async ({ offset, data }) => {
      if (data.length === 0) return;
      const end = start + filled;
      if (offset >= end && Math.floor(offset / CLUSTER_BYTES) <= Math.ceil(end / CLUSTER_BYTES)) {
        for (const zeros of generateZeros(offset - end)) await append(zeros);
      } else {
        await flush();
        start = offset;
      }
      await append(data);
    },
  };
};

const countAllocatedBytes = (data: Buffer, offset: number): number =>
  (Math.ceil((offset + data.length) / CLUSTER_BYTES) - Math.floor(offset / CLUSTER_BYTES)) * CLUSTER_BYTES;

/** Returns a function to await before each write. It throws the errors of `claim`. */
const createSpaceCheck = (claim: (bytes: number) => Promise<void>): Write => {
  let claimedBytes = 0;
  return async (data, offset) => {
    claimedBytes -= countAllocatedBytes(data, offset);
    if (claimedBytes >= 0) return;
    await claim(CLAIM_BYTES);
    claimedBytes = CLAIM_BYTES - countAllocatedBytes(data, offset);
  };
};

/**
 * Writes a part to a new sparse file that all users may read.
 *
 * @throws AppError `POOL_FULL`, `QUOTA_EXCEEDED`, and the errors of `extents`.
 */
export const writeTemporaryFile = async (
  { workspace, charge }: PartContext,
  path: string,
  extents: AsyncIterable<Extent>,
): Promise<void> => {
  const file = await open(path, 'wx');
  const checkSpace = createSpaceCheck(workspace.claim);
  const writer = createWriter(async (data, offset) => {
    charge(countAllocatedBytes(data, offset));
    await checkSpace(data, offset);
    for (let done = 0; done < data.length;)
      done += (await file.write(data, done, data.length - done, offset + done)).bytesWritten;
  });
  try {
    let sizeBytes = 0;
    for await (const extent of extents) {
      await writer.write(extent);
      sizeBytes = getExtentEnd(extent);
    }
    await writer.flush();
    await file.truncate(sizeBytes);
    await file.chmod(0o644);
  } finally {
    await file.close();
  }
};

/**
 * Creates disks in their pool, and lets `fill` write to them by device name. The disks get their names only after
 * `fill` has succeeded. A disk that already exists is kept, and has no writer.
 *
 * @throws AppError `POOL_FULL`, `QEMU_FAILED`, and the errors of `fill`.
 */
export const createDisks = (
  context: PartContext,
  targets: readonly ImportTarget[],
  fill: (writers: ReadonlyMap<string, DiskWriter>) => Promise<void>,
): Promise<void> => {
  const { driver, workspace, temporaryPaths, signal } = context;
  const { storesFiles } = driver.capabilities;
  const checkSpace = createSpaceCheck(storesFiles ? workspace.claim : driver.requireSpace);
  const writers = new Map<string, DiskWriter>();
  const createFrom = async (index: number): Promise<void> => {
    const target = targets[index];
    if (target === undefined) {
      await fill(writers);
      for (const writer of writers.values()) await writer.flush();
      return;
    }
    const serve = (location: DiskLocation) =>
      withDiskServer(context, { ...location, isWritable: true }, (disk) => {
        if (storesFiles) temporaryPaths.add(location.path);
        const writer = createWriter((data, offset) => checkSpace(data, offset).then(() => disk.write(data, offset)));
        writers.set(target.device, { ...writer, read: disk.read });
        return createFrom(index + 1);
      });
    await driver.createDisk({ ...target.volume, sizeBytes: target.sizeBytes, fill: serve }, signal);
    if (!writers.has(target.device)) await createFrom(index + 1);
  };
  return createFrom(0);
};
