/** Splits a disk into chunks of a fixed size, and reads only the chunks that a parent snapshot cannot provide. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import type { BlobStore } from './blob-store';
import { computeId } from './crypto';
import {
  isSplit,
  PARTS_PER_GROUP,
  type Part,
  planParts,
  type StoredPart,
  saveGroupTrees,
  savePartTree,
  type TreeNode,
} from './disk-tree';
import type { DiskSource, Extent } from './snapshot-writer';

/** The blob ID of each chunk of a part, or null for a chunk of zeros. */
type Chunks = (string | null)[];
/** 1 for each marked chunk of a disk. Null means that all chunks are marked. */
type Marks = Uint8Array | null;
type SaveOptions = {
  /** The parts of a disk of the same size in `disk.parent`, or null. */
  readonly parentParts: readonly StoredPart[] | null;
  readonly signal: AbortSignal;
};

/** All disks have the same chunk size, so that they share data. Existing snapshots depend on this value. */
export const CHUNK_BYTES = 2 ** 18;
/** `restic restore --sparse` creates holes only in a file that contains a blob of exactly two chunks of zeros. */
const SPARSE_BLOB_BYTES = 2 * CHUNK_BYTES;
/** One chunk is compressed in the thread pool while the next chunks are read and hashed. */
const CONCURRENCY = 3;
const CHUNKS_PER_YIELD = 8_192;

/** Stores a disk part by part, and returns its `node` for the snapshot's root directory. */
export const saveDisk = async (blobs: BlobStore, disk: DiskSource, { parentParts, signal }: SaveOptions) => {
  const { name, sizeBytes } = disk;
  const allocated = await markChunks(disk.allocated, sizeBytes);
  const changed = await markChunks(parentParts === null ? undefined : disk.parent?.changed, sizeBytes);
  const reader = createChunkReader(blobs, disk, { expectedBytes: await sumMarked(allocated, changed, disk), signal });
  const toChunks = createChunkDecoder();
  const toContent = createChunkEncoder(blobs);
  const savePart = async (part: Part, parentContent: readonly string[] | null): Promise<string[]> => {
    const parent = toChunks(parentContent, part.sizeBytes);
    const chunks: Chunks = new Array(countChunks(part.sizeBytes)).fill(null);
    const unread: number[] = [];
    for (let index = 0; index < chunks.length; index += 1) {
      if (index % CHUNKS_PER_YIELD === 0) await yieldToEventLoop();
      const number = part.offset / CHUNK_BYTES + index;
      if (!isMarked(allocated, number)) continue;
      const previous = parent?.[index] ?? null;
      const isChanged = isMarked(changed, number);
      const isLost = parent === null || (previous !== null && !blobs.hasData(previous));
      if (isLost && !isChanged) reader.expect(getLength(part.sizeBytes, index));
      if (isLost || isChanged) unread.push(index);
      else chunks[index] = previous;
    }
    await reader.read(part, unread, chunks);
    return toContent(chunks, part.sizeBytes);
  };
  const finish = (node: TreeNode) => ({ node, readBytes: reader.getReadBytes(), isIncremental: parentParts !== null });
  if (!isSplit(sizeBytes)) {
    const content = await savePart({ offset: 0, sizeBytes }, (await parentParts?.[0]?.loadContent()) ?? null);
    return finish({ name, size: sizeBytes, content });
  }

  const parts = planParts(sizeBytes);
  const treeIds: string[] = [];
  const holeTreeIds = new Map<number, string>();
  for (let start = 0; start < parts.length; start += PARTS_PER_GROUP) {
    await yieldToEventLoop();
    signal.throwIfAborted();
    const group = await Promise.all(
      parts.slice(start, start + PARTS_PER_GROUP).map(async (part, index) => {
        const isHole = !hasMarks(allocated, part);
        return { part, isHole, parentContent: isHole ? null : await parentParts?.[start + index]?.loadContent() };
      }),
    );
    for (const { part, isHole, parentContent } of group) {
      const knownId = isHole ? holeTreeIds.get(part.sizeBytes) : undefined;
      const treeId = knownId ?? (await savePartTree(blobs, part, await savePart(part, parentContent ?? null)));
      if (isHole) holeTreeIds.set(part.sizeBytes, treeId);
      treeIds.push(treeId);
    }
  }
  return finish(await saveGroupTrees(blobs, name, treeIds));
};

/**
 * Returns a function that converts the blob IDs of a stored part to its chunks. That function returns null if `saveDisk`
 * cannot have written this content for a part of this size.
 */
export const createChunkDecoder = () => {
  const zeros = Buffer.alloc(SPARSE_BLOB_BYTES);
  const sparseId = computeId(zeros);
  const zeroId = computeId(zeros.subarray(0, CHUNK_BYTES));
  return (content: readonly string[] | null, sizeBytes: number): Chunks | null => {
    if (content === null) return null;
    const chunks: Chunks = [];
    for (const id of content)
      if (id === sparseId) chunks.push(null, null);
      else chunks.push(id === zeroId ? null : id);
    if (chunks.length !== countChunks(sizeBytes)) return null;
    const incompleteBytes = sizeBytes % CHUNK_BYTES;
    if (incompleteBytes > 0 && chunks.at(-1) === computeId(zeros.subarray(0, incompleteBytes))) chunks.fill(null, -1);
    return chunks;
  };
};

/**
 * Returns a function that lists the blobs of a part, and stores the blobs of zeros that the list needs. The first two
 * consecutive chunks of zeros are one blob. Every other blob is one chunk.
 */
const createChunkEncoder = (blobs: BlobStore) => {
  const zeroIds = new Map<number, string>();
  const saveZeros = async (length: number): Promise<string> => {
    const id = zeroIds.get(length) ?? (await blobs.saveData(Buffer.alloc(length)));
    zeroIds.set(length, id);
    return id;
  };
  return async (chunks: Chunks, sizeBytes: number): Promise<string[]> => {
    const content: string[] = [];
    for (const [index, id] of chunks.entries()) {
      const length = getLength(sizeBytes, index);
      content.push(id ?? zeroIds.get(length) ?? (await saveZeros(length)));
    }
    const start = chunks.findIndex((id, index) => id === null && chunks[index + 1] === null);
    if (start >= 0 && start * CHUNK_BYTES + SPARSE_BLOB_BYTES <= sizeBytes)
      content.splice(start, 2, await saveZeros(SPARSE_BLOB_BYTES));
    return content;
  };
};

/** Reads and stores chunks of a disk, and reports the progress. */
const createChunkReader = (
  blobs: BlobStore,
  disk: DiskSource,
  { expectedBytes, signal }: { readonly expectedBytes: number; readonly signal: AbortSignal },
) => {
  const zeros = Buffer.alloc(CHUNK_BYTES);
  const buffers = Array.from({ length: CONCURRENCY }, () => Buffer.alloc(CHUNK_BYTES));
  let totalBytes = expectedBytes;
  let readBytes = 0;
  let reportedPercent = -1;
  return {
    getReadBytes: (): number => readBytes,
    /** Adds an unchanged chunk to the total, because the repository has lost it. */
    expect: (bytes: number): void => {
      totalBytes += bytes;
    },
    /** Reads the chunks of a part that `indexes` selects, and writes their IDs to `chunks`. */
    read: async (part: Part, indexes: readonly number[], chunks: Chunks): Promise<void> => {
      const queue = indexes.values();
      const errors: unknown[] = [];
      const readChunks = async (buffer: Buffer): Promise<void> => {
        for (const index of queue) {
          if (errors.length > 0) return;
          signal.throwIfAborted();
          const chunk = buffer.subarray(0, getLength(part.sizeBytes, index));
          await disk.read(chunk, part.offset + index * CHUNK_BYTES);
          if (!chunk.equals(zeros.subarray(0, chunk.length))) chunks[index] = await blobs.saveData(chunk);
          readBytes += chunk.length;
          const percent = Math.floor((100 * readBytes) / totalBytes);
          if (percent !== reportedPercent) disk.onProgress?.({ readBytes, totalBytes });
          reportedPercent = percent;
        }
      };
      // After a failure, the other reads finish first, because the caller closes the disk when `saveDisk` returns.
      await Promise.all(buffers.map((buffer) => readChunks(buffer).catch((error) => errors.push(error))));
      if (errors.length > 0) throw errors[0];
    },
  };
};

const countChunks = (sizeBytes: number): number => Math.ceil(sizeBytes / CHUNK_BYTES);

const getLength = (sizeBytes: number, index: number): number => Math.min(CHUNK_BYTES, sizeBytes - index * CHUNK_BYTES);

const isMarked = (marks: Marks, number: number): boolean => marks === null || marks[number] === 1;

const hasMarks = (marks: Marks, { offset, sizeBytes }: Part): boolean =>
  marks === null || marks.subarray(offset / CHUNK_BYTES, countChunks(offset + sizeBytes)).includes(1);

/** Marks each chunk that overlaps an extent, or all chunks if `extents` is undefined. */
export const markChunks = async (
  extents: Iterable<Extent> | AsyncIterable<Extent> | undefined,
  sizeBytes: number,
): Promise<Marks> => {
  if (extents === undefined) return null;
  const marks = new Uint8Array(countChunks(sizeBytes));
  for await (const { offset, length } of extents)
    marks.fill(1, Math.floor(offset / CHUNK_BYTES), countChunks(offset + length));
  return marks;
};

/** Returns the total size of the chunks that are both allocated and changed. */
const sumMarked = async (allocated: Marks, changed: Marks, { sizeBytes }: DiskSource): Promise<number> => {
  let totalBytes = 0;
  for (const [index, part] of planParts(sizeBytes).entries()) {
    if (index % PARTS_PER_GROUP === 0) await yieldToEventLoop();
    if (!hasMarks(allocated, part) || !hasMarks(changed, part)) continue;
    for (let number = part.offset / CHUNK_BYTES; number < countChunks(part.offset + part.sizeBytes); number += 1)
      if (isMarked(allocated, number) && isMarked(changed, number)) totalBytes += getLength(sizeBytes, number);
  }
  return totalBytes;
};
