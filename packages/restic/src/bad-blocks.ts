/** Turns the unreadable blocks of a file into wrong content, which every reader detects and a repair can handle. */

type Source = {
  /** Fills `target` from `offset`, and returns the number of bytes, which is lower only at the end of the file. */
  readonly read: (target: Buffer, offset: number) => Promise<number>;
  /** Throws unless the file system responds. NFS reports an outage with the same error as a bad block. */
  readonly requireFileSystem: () => Promise<unknown>;
};

const BLOCK_BYTES = 64 * 1_024;

const isBadBlock = (error: unknown): boolean => error instanceof Error && 'code' in error && error.code === 'EIO';

/** Like `source.read`, but after the error `EIO`, it reads each block again, and fills those that fail with zeros. */
export const readAroundBadBlocks = async (source: Source, target: Buffer, offset: number): Promise<number> => {
  const tryToRead = (part: Buffer, at: number): Promise<number | null> =>
    source.read(part, at).catch(async (error: unknown) => {
      if (!isBadBlock(error)) throw error;
      await source.requireFileSystem();
      return null;
    });
  const length = await tryToRead(target, offset);
  if (length !== null) return length;
  for (let start = 0; start < target.length; start += BLOCK_BYTES) {
    const block = target.subarray(start, start + BLOCK_BYTES);
    block.fill(0, (await tryToRead(block, offset + start)) ?? 0);
  }
  return target.length;
};
