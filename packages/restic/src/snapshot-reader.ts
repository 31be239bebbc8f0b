/** Gives random access to the disks of one snapshot. Restores, verifications and file restores all read through it. */
import { setMaxListeners } from 'node:events';
import { AppError } from '@quorate/core/errors/app-error';
import { type BlobReader, freeChunk, openBlobReader } from './blob-reader';
import { CHUNK_BYTES } from './disk-chunks';
import { type DiskMap, loadDiskMap } from './disk-map';
import { type DiskFile, loadNodes } from './disk-tree';
import { type ReadBackOptions, readBack } from './read-back';
import type { Repository } from './repository';
import type { Extent } from './snapshot-writer';
import { getVerifiedTreeId, type SnapshotReference } from './snapshots';

export type StoredDisk = {
  readonly sizeBytes: number;
  /** The ranges that are not holes, sorted and without overlap. All other bytes are zero. */
  readonly extents: readonly Extent[];
  /**
   * Fills `target` with the content at `offset`, and with zeros for holes. Reads need no alignment and can be
   * concurrent. A read that has failed can be repeated.
   */
  readonly read: (target: Buffer, offset: number) => Promise<void>;
};

export type SnapshotReader = {
  /** Opens a disk or another file. Throws `REPOSITORY_CORRUPT` if the snapshot has no file of this name and size. */
  readonly openDisk: (file: DiskFile) => Promise<StoredDisk>;
  /** Verifies the stored data, and returns the bytes that were fetched. See `readBack`. */
  readonly readBack: (options: ReadBackOptions) => Promise<number>;
  /** Cancels all reads. */
  readonly close: () => Promise<void>;
};

type ChunkCache = ReturnType<typeof createChunkCache>;
type ChunkRequest = { readonly isUrgent: boolean; readonly use?: (chunk: Buffer, index: number) => void };
/** A sequence of reads. `start`, `end` and `prefetchedEnd` are positions in the disk's list of data chunks. */
type Stream = { readonly start: number; end: number; prefetchedEnd: number };

/** The cache of one reader holds 32 MiB. */
const CACHED_CHUNKS = 128;
const MAX_READ_AHEAD_CHUNKS = 32;
/** A background copy must be recognized as sequential although the guest's reads interrupt it. */
const MAX_STREAMS = 16;

/**
 * Opens a snapshot without a lock. Every chunk is verified against its ID, and the index is read again if a prune has
 * moved a chunk.
 *
 * @throws AppError `REPOSITORY_CORRUPT` (with `data.packIds` if they are known), `NOT_FOUND` if the snapshot does not
 *   exist, or an error of the backend. The reader's methods throw the same errors.
 */
export const openSnapshotReader = async (stored: Repository, snapshot: SnapshotReference): Promise<SnapshotReader> => {
  const treeId = await getVerifiedTreeId(stored, snapshot);
  const controller = new AbortController();
  const signal = AbortSignal.any([stored.signal, controller.signal]);
  // Every request that waits for the destination listens to this signal.
  setMaxListeners(0, signal);
  const blobs = await openBlobReader({ ...stored, signal }, snapshot.snapshotId);
  const rootNodes = await loadNodes(blobs, treeId);
  const cache = createChunkCache(blobs);
  return {
    openDisk: async (file) => {
      const map = rootNodes && (await loadDiskMap(blobs, rootNodes, file));
      if (map === null) throw unreadableFileError(file);
      return createStoredDisk(cache, map, file);
    },
    readBack: (options) =>
      readBack({ repository: { ...stored, signal }, blobs, snapshotId: snapshot.snapshotId, treeId }, options),
    close: async () => {
      controller.abort();
      cache.clear();
    },
  };
};

const unreadableFileError = ({ name, sizeBytes }: DiskFile): AppError =>
  new AppError('REPOSITORY_CORRUPT', {
    message: `the backup has no readable file ${name} with a size of ${sizeBytes} bytes`,
    data: { isFinal: true },
  });

const createStoredDisk = (cache: ChunkCache, map: DiskMap, file: DiskFile): StoredDisk => {
  const { sizeBytes } = file;
  const planReadAhead = createReadAheadPlanner(map.count);
  return {
    sizeBytes,
    extents: map.extents,
    read: async (target, offset) => {
      const endOffset = offset + target.length;
      if (offset < 0 || endOffset > sizeBytes) throw new RangeError(`the read is outside of ${file.name}`);
      if (target.length === 0) return;
      const start = map.countBefore(Math.floor(offset / CHUNK_BYTES));
      const end = map.countBefore(Math.ceil(endOffset / CHUNK_BYTES));
      const copyChunk = (chunk: Buffer, index: number): void => {
        const chunkOffset = map.getOffset(start + index);
        if (chunk.length !== Math.min(CHUNK_BYTES, sizeBytes - chunkOffset)) throw unreadableFileError(file);
        chunk.copy(target, Math.max(0, chunkOffset - offset), Math.max(0, offset - chunkOffset));
      };
      if (end - start < Math.ceil(endOffset / CHUNK_BYTES) - Math.floor(offset / CHUNK_BYTES)) target.fill(0);
      const pending = cache.read(map.getIds(start, end), { isUrgent: true, use: copyChunk });
      if (end > start) {
        const ahead = planReadAhead(start, end);
        void Promise.allSettled(cache.read(map.getIds(ahead.start, ahead.end), { isUrgent: false }));
      }
      // A repeated read must not find a chunk of this read that is still about to fail.
      await Promise.allSettled(pending);
      await Promise.all(pending);
    },
  };
};

/**
 * Returns a function that records a read of the data chunks from `start` to `end`, and returns the chunks to prefetch.
 * The window grows with the length of a sequence, so random reads prefetch nothing. It is refilled when it is half
 * empty, so that neighboring chunks share a request.
 */
const createReadAheadPlanner = (count: number) => {
  let streams: Stream[] = [];
  return (start: number, end: number) => {
    const continued = streams.find((other) => start === other.end || start === other.end - 1);
    const stream = continued ?? { start, end, prefetchedEnd: end };
    streams = [stream, ...streams.filter((other) => other !== stream)].slice(0, MAX_STREAMS);
    stream.end = end;
    const windowChunks = Math.min(MAX_READ_AHEAD_CHUNKS, start - stream.start);
    const aheadStart = Math.max(end, stream.prefetchedEnd);
    const isRefilled = aheadStart - end <= windowChunks / 2;
    stream.prefetchedEnd = isRefilled ? Math.min(count, end + windowChunks) : aheadStart;
    return { start: aheadStart, end: stream.prefetchedEnd };
  };
};

/**
 * Keeps the most recently requested chunks, including those that are still being read. Failures are not kept. An
 * evicted chunk is freed immediately, because the garbage collector would trace the whole heap for every few dozen MiB.
 */
const createChunkCache = (blobs: BlobReader) => {
  const chunks = new Map<string, Promise<Buffer>>();
  const evictTo = (count: number): void => {
    for (const [id, chunk] of chunks) {
      if (chunks.size <= count) break;
      chunks.delete(id);
      // The callbacks of a promise run in order, so every earlier `read` uses the chunk first.
      chunk.then(freeChunk, () => undefined);
    }
  };
  return {
    /** Calls `use` with each chunk, which is valid only during that call. Returns one promise for each ID. */
    read: (ids: readonly string[], { isUrgent, use }: ChunkRequest): Promise<void>[] => {
      const missingIds = new Set(ids.filter((id) => !chunks.has(id)));
      for (const [id, chunk] of blobs.loadData(missingIds, { isUrgent })) {
        chunks.set(id, chunk);
        chunk.catch(() => chunks.get(id) === chunk && chunks.delete(id));
      }
      const requested = ids.map((id, index) => {
        const chunk = chunks.get(id);
        if (chunk === undefined) throw new Error(`chunk ${id} was not requested from the repository`);
        // Inserting the chunk again moves it to the end of the map.
        chunks.delete(id);
        chunks.set(id, chunk);
        return chunk.then((content) => use?.(content, index));
      });
      evictTo(CACHED_CHUNKS);
      return requested;
    },
    clear: (): void => evictTo(0),
  };
};
