/** Splits a disk into chunks of a fixed size, and reads only the chunks that a parent snapshot cannot provide. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import type { BlobStore } from './blob-store';
import { computeId } from './crypto';
import type { DiskSource, Extent } from './snapshot-writer';

/** The blob ID of each chunk of a disk, or null for a chunk of zeros. */
type Chunks = (string | null)[];
/** `zeros` is one chunk of zeros. */
type Layout = {
  readonly sizeBytes: number;
  readonly chunkBytes: number;
  readonly count: number;
  readonly zeros: Buffer;
};

/**
 * Small chunks make incremental backups small, but every snapshot lists all chunks. A disk uses the smallest size that
 * results in at most `MAX_CHUNKS` chunks. Existing snapshots depend on these values.
 */
const SMALLER_CHUNK_SIZES = [2 ** 18, 2 ** 20, 2 ** 22];
const MAX_CHUNK_BYTES = 2 ** 24;
const MAX_CHUNKS = 2 ** 18;
/** `restic restore --sparse` creates holes only in a file that contains a blob of exactly this many zeros. */
const SPARSE_BLOB_BYTES = 2 ** 19;
/** One chunk is compressed in the thread pool while the next chunks are read and hashed. */
const CONCURRENCY = 3;
const CHUNKS_PER_YIELD = 8_192;

/**
 * Stores a disk, and returns the blob IDs of its file as `content`.
 *
 * @param options - `parentContent` is the `content` of a file of the same size in `disk.parent`, or null.
 */
export const saveDisk = async (
  blobs: BlobStore,
  disk: DiskSource,
  { parentContent, signal }: { readonly parentContent: readonly string[] | null; readonly signal: AbortSignal },
) => {
  const layout = getLayout(disk.sizeBytes);
  const parent = parentContent === null ? null : toChunks(parentContent, layout);
  const allocated = await markChunks(disk.allocated, layout);
  const changed = await markChunks(parent === null ? undefined : disk.parent?.changed, layout);
  const chunks: Chunks = new Array(layout.count).fill(null);
  const unread: number[] = [];
  for (let index = 0; index < layout.count; index += 1) {
    if (index % CHUNKS_PER_YIELD === 0) await yieldToEventLoop();
    if (!allocated[index]) continue;
    const previous = parent?.[index] ?? null;
    if (changed[index] || (previous !== null && !blobs.hasData(previous))) unread.push(index);
    else chunks[index] = previous;
  }

  const totalBytes = unread.reduce((sum, index) => sum + getLength(layout, index), 0);
  const queue = unread.values();
  const errors: unknown[] = [];
  let readBytes = 0;
  let reportedPercent = -1;
  const readChunks = async (): Promise<void> => {
    const buffer = Buffer.alloc(layout.chunkBytes);
    for (const index of queue) {
      if (errors.length > 0) return;
      signal.throwIfAborted();
      const chunk = buffer.subarray(0, getLength(layout, index));
      await disk.read(chunk, index * layout.chunkBytes);
      if (!chunk.equals(layout.zeros.subarray(0, chunk.length))) chunks[index] = await blobs.saveData(chunk);
      readBytes += chunk.length;
      const percent = Math.floor((100 * readBytes) / totalBytes);
      if (percent > reportedPercent) disk.onProgress?.({ readBytes, totalBytes });
      reportedPercent = percent;
    }
  };
  // After a failure, the other reads finish first, because the caller closes the disk when this function returns.
  await Promise.all(Array.from({ length: CONCURRENCY }, () => readChunks().catch((error) => errors.push(error))));
  if (errors.length > 0) throw errors[0];
  return { content: await toContent(blobs, chunks, layout), readBytes, isIncremental: parent !== null };
};

/** Returns the chunks of a stored disk that are not holes, or null if `saveDisk` cannot have returned this `content`. */
export const listDataChunks = (content: readonly string[], sizeBytes: number) => {
  const layout = getLayout(sizeBytes);
  const toExtent = (index: number): Extent => ({ offset: index * layout.chunkBytes, length: getLength(layout, index) });
  return toChunks(content, layout)?.flatMap((id, index) => (id === null ? [] : { id, ...toExtent(index) })) ?? null;
};

const getLayout = (sizeBytes: number): Layout => {
  const chunkBytes = SMALLER_CHUNK_SIZES.find((bytes) => sizeBytes <= bytes * MAX_CHUNKS) ?? MAX_CHUNK_BYTES;
  return { sizeBytes, chunkBytes, count: Math.ceil(sizeBytes / chunkBytes), zeros: Buffer.alloc(chunkBytes) };
};

const getLength = ({ sizeBytes, chunkBytes }: Layout, index: number): number =>
  Math.min(chunkBytes, sizeBytes - index * chunkBytes);

/** Returns 1 for each chunk that overlaps an extent, or for all chunks if `extents` is undefined. */
const markChunks = async (
  extents: Iterable<Extent> | AsyncIterable<Extent> | undefined,
  { chunkBytes, count }: Layout,
): Promise<Uint8Array> => {
  const marks = new Uint8Array(count);
  if (extents === undefined) return marks.fill(1);
  for await (const { offset, length } of extents)
    marks.fill(1, Math.floor(offset / chunkBytes), Math.ceil((offset + length) / chunkBytes));
  return marks;
};

/**
 * Lists a file's blobs. The first run of zeros that is long enough starts with blobs of `SPARSE_BLOB_BYTES`. Every other
 * blob is one chunk.
 */
const toContent = async (blobs: BlobStore, chunks: Chunks, layout: Layout): Promise<string[]> => {
  const runBytes = Math.max(layout.chunkBytes, SPARSE_BLOB_BYTES);
  const runChunks = runBytes / layout.chunkBytes;
  const zeroIds = new Map<number, string>();
  const content: string[] = [];
  for (const [index, id] of chunks.entries()) {
    const length = getLength(layout, index);
    const blobId = id ?? zeroIds.get(length) ?? (await blobs.saveData(layout.zeros.subarray(0, length)));
    if (id === null) zeroIds.set(length, blobId);
    content.push(blobId);
  }
  const start = chunks.findIndex((id, index) => id === null && chunks[index + runChunks - 1] === null);
  if (start >= 0 && start * layout.chunkBytes + runBytes <= layout.sizeBytes) {
    const sparseId = await blobs.saveData(Buffer.alloc(SPARSE_BLOB_BYTES));
    content.splice(start, runChunks, ...new Array<string>(runBytes / SPARSE_BLOB_BYTES).fill(sparseId));
  }
  return content;
};

/** Reverses `toContent`. Returns null if the blobs do not fit the layout. */
const toChunks = (content: readonly string[], { chunkBytes, count, zeros }: Layout): Chunks | null => {
  const sparseId = computeId(Buffer.alloc(SPARSE_BLOB_BYTES));
  const zeroId = computeId(zeros);
  const chunks: Chunks = [];
  let endOffset = 0;
  for (const id of content) {
    endOffset += id === sparseId ? SPARSE_BLOB_BYTES : chunkBytes;
    while (chunks.length * chunkBytes < endOffset) chunks.push(id === sparseId || id === zeroId ? null : id);
  }
  return chunks.length === count ? chunks : null;
};
