/** Writes and reads the temporary files of an image import, with memory that does not depend on their size. */

import { AppError } from '@quorate/core/errors/app-error';
import type { ImportRequest } from '@quorate/core/storage/image-calls';
import { open } from '@quorate/kit/isolated-fs';
import type { ImageFile } from '@quorate/qemu/import/allocation';
import type { Workspace } from './driver';

/** Counts bytes that an import is about to write. Throws `QUOTA_EXCEEDED`. */
export type Charge = (bytes: number) => void;

const BUFFER_BYTES = 2 ** 20;
/** Blocks of this size that contain only zeros are not written, so that the file is sparse. */
const BLOCK_BYTES = 65_536;
/** The free space is checked again each time that this much data has been written. */
const CLAIM_BYTES = 16 * 2 ** 20;

/**
 * Returns a function that runs an import under its `limit`. Each write counts for all running imports of the project in
 * the same pool, because the replica has given each of them the same remaining space.
 */
export const createImportLimiter = () => {
  const running = new Set<{ readonly key: string; ownBytes: number; countedBytes: number }>();
  return async <T>(
    { limit, pool }: Pick<ImportRequest, 'limit' | 'pool'>,
    work: (charge: Charge) => Promise<T>,
  ): Promise<T> => {
    if (limit === undefined) return work(() => undefined);
    const key = `${limit.project} ${pool.name}`;
    const listRelated = () => [...running].filter((other) => other.key === key);
    const entry = { key, ownBytes: 0, countedBytes: listRelated().reduce((sum, { ownBytes }) => sum + ownBytes, 0) };
    running.add(entry);
    const charge: Charge = (bytes) => {
      if (entry.countedBytes + bytes > limit.bytes)
        throw new AppError('QUOTA_EXCEEDED', { message: "the import would exceed the project's share of the pool" });
      entry.ownBytes += bytes;
      for (const related of listRelated()) related.countedBytes += bytes;
    };
    return work(charge).finally(() => running.delete(entry));
  };
};

/**
 * Writes `content` to a new sparse file that all users may read.
 *
 * @throws AppError `POOL_FULL` before the file would use the pool's reserve, and the errors of `charge` and
 *   `content`.
 */
export const writeSparseFile = async (
  { workspace: { claim }, charge }: { readonly workspace: Workspace; readonly charge: Charge },
  path: string,
  content: AsyncIterable<Uint8Array>,
): Promise<void> => {
  const file = await open(path, 'wx');
  const buffer = Buffer.alloc(BUFFER_BYTES);
  const zeros = Buffer.alloc(BLOCK_BYTES);
  let position = 0;
  let filled = 0;
  let claimedBytes = 0;
  const write = async (start: number, end: number): Promise<void> => {
    charge(end - start);
    if (claimedBytes < end - start) {
      await claim(CLAIM_BYTES);
      claimedBytes = CLAIM_BYTES;
    }
    claimedBytes -= end - start;
    for (let done = start; done < end;)
      done += (await file.write(buffer, done, end - done, position + done)).bytesWritten;
  };
  const flush = async (): Promise<void> => {
    let start = 0;
    for (let offset = 0; offset + BLOCK_BYTES <= filled; offset += BLOCK_BYTES) {
      if (!zeros.equals(buffer.subarray(offset, offset + BLOCK_BYTES))) continue;
      await write(start, offset);
      start = offset + BLOCK_BYTES;
    }
    await write(start, filled);
    position += filled;
    filled = 0;
  };
  try {
    for await (const chunk of content)
      for (let offset = 0; offset < chunk.length;) {
        const piece = chunk.subarray(offset, offset + BUFFER_BYTES - filled);
        buffer.set(piece, filled);
        offset += piece.length;
        filled += piece.length;
        if (filled === BUFFER_BYTES) await flush();
      }
    await flush();
    await file.truncate(position);
    await file.chmod(0o644);
  } finally {
    await file.close();
  }
};

/** Opens a file for the parsers of image formats while `use` runs. `name` identifies the file in messages. */
export const withImageFile = async <T>(
  { name, path }: { readonly name: string; readonly path: string },
  use: (file: ImageFile) => Promise<T>,
): Promise<T> => {
  const file = await open(path, 'r');
  try {
    const { size: sizeBytes } = await file.stat();
    const read = async (offset: number, bytes: number): Promise<Buffer> =>
      (await file.read(Buffer.alloc(bytes), 0, bytes, Math.min(offset, sizeBytes))).buffer;
    return await use({ name, sizeBytes, read });
  } finally {
    await file.close();
  }
};
