/** Reads the blobs of a snapshot with exact range requests, without a lock on the repository. */
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { freeBuffer } from '@quorate/kit/blocks';
import { createFairQueue } from '@quorate/kit/fair-queue';
import { shareNextRun } from '@quorate/kit/mutex';
import { type BlobIndex, type BlobLocation, listIndexFiles, loadIndex } from './blob-index';
import { decodeBlob } from './blob-store';
import { decompress } from './compression';
import { computeId, decryptWithoutMac } from './crypto';
import { CHUNK_BYTES } from './disk-chunks';
import { corruptPacksError } from './pack-index';
import { type Repository, requireRepository } from './repository';
import { getSnapshot } from './snapshots';

export type BlobReader = Awaited<ReturnType<typeof openBlobReader>>;
/** Blobs that follow each other in one pack. */
type Run = { readonly pack: string; readonly offset: number; length: number; readonly blobs: BlobLocation[] };
type Priority = { readonly isUrgent: boolean };

const MAX_REQUESTS = 6;
const MAX_REQUEST_BYTES = 4 * 2 ** 20;
/** Concurrent backups also change the index, so the number of attempts to find a moved blob is limited. */
const MAX_ATTEMPTS = 5;

/**
 * Reads the index. A prune stores a blob's new pack and index before it removes the old ones, so a blob of an existing
 * snapshot is lost only if it is unreadable although the index has not changed.
 *
 * The methods throw `REPOSITORY_CORRUPT`, `NOT_FOUND` if the snapshot was deleted, or an error of the backend.
 */
export const openBlobReader = async (repository: Repository, snapshotId: string) => {
  const { backend, signal } = repository;
  const queue = createFairQueue(MAX_REQUESTS);
  let index = await loadIndex(repository, await listIndexFiles(repository), 'skip');
  const refreshIndex = shareNextRun(async (): Promise<void> => {
    // An unmounted destination looks like a repository without files.
    await requireRepository(backend, signal);
    const files = await listIndexFiles(repository);
    if (isDeepStrictEqual(files, index.loadedFiles)) return;
    const current = await loadIndex(repository, files, 'skip');
    if (!isDeepStrictEqual(current.loadedFiles, index.loadedFiles)) index = current;
  });
  const loadRange = async ({ pack, offset, length }: Omit<Run, 'blobs'>, { isUrgent }: Priority) => {
    const release = await queue.acquire('', { signal, isUrgent });
    return backend.load({ type: 'data', name: pack }, signal, { offset, length }).finally(release);
  };
  const findCopies = (used: BlobIndex, id: string, type: BlobLocation['type']): BlobLocation[] =>
    // The limit protects the memory against a false index entry.
    used.find(id, type).filter(({ length }) => length > 0 && (type === 'tree' || length <= MAX_REQUEST_BYTES));
  const decode = (location: BlobLocation, stored: Buffer) =>
    location.type === 'data' ? decodeChunk(repository, location, stored) : decodeBlob(repository, location, stored);

  /** Tries every copy of a blob, and follows a prune that has moved it. */
  const loadBlob = async (id: string, type: BlobLocation['type']): Promise<Buffer> => {
    for (let attempt = 1; ; attempt += 1) {
      const used = index;
      const copies = findCopies(used, id, type);
      for (const location of copies) {
        const stored = await loadRange(location, { isUrgent: true });
        const content = stored && (await decode(location, stored));
        if (content !== null) return content;
      }
      await refreshIndex();
      if (index !== used && attempt < MAX_ATTEMPTS) continue;
      await getSnapshot(repository, snapshotId);
      if (copies.length > 0) throw corruptPacksError(repository, [...new Set(copies.map(({ pack }) => pack))]);
      throw new AppError('REPOSITORY_CORRUPT', {
        message: `blob ${id.slice(0, 8)} of the backup is missing from the backup repository ${backend.location}`,
      });
    }
  };
  return {
    /** Returns every copy of a blob that the index lists. */
    locate: (id: string, type: BlobLocation['type']): BlobLocation[] => findCopies(index, id, type),
    /** Returns true if the index has changed. */
    reloadIndex: async (): Promise<boolean> => {
      const used = index;
      await refreshIndex();
      return index !== used;
    },
    loadTree: (id: string): Promise<Buffer> => loadBlob(id, 'tree'),
    /** Starts to read chunks, and returns a promise for each. Urgent requests go ahead of the others. */
    loadData: (ids: Iterable<string>, priority: Priority): Map<string, Promise<Buffer>> => {
      const chunks = new Map<string, Promise<Buffer>>();
      const locations: BlobLocation[] = [];
      for (const id of ids) {
        const [location] = findCopies(index, id, 'data');
        if (location === undefined) chunks.set(id, loadBlob(id, 'data'));
        else locations.push(location);
      }
      for (const run of toRuns(locations)) {
        const loading = loadRange(run, priority);
        const extract = async (location: BlobLocation): Promise<Buffer> => {
          const start = location.offset - run.offset;
          const stored = (await loading)?.subarray(start, start + location.length);
          return (stored && (await decode(location, stored))) ?? loadBlob(location.id, 'data');
        };
        for (const location of run.blobs) chunks.set(location.id, extract(location));
        const extracted = Promise.allSettled(run.blobs.map(({ id }) => chunks.get(id)));
        extracted
          .then(() => loading)
          .then(
            (stored) => stored && freeBuffer(stored),
            () => undefined,
          );
      }
      return chunks;
    },
  };
};

/** Joins neighboring blobs. A run never contains a byte that was not requested. */
const toRuns = (locations: readonly BlobLocation[]): Run[] => {
  const runs: Run[] = [];
  for (const location of locations.toSorted((a, b) => a.pack.localeCompare(b.pack) || a.offset - b.offset)) {
    const { pack, offset, length } = location;
    const last = runs.at(-1);
    if (last?.pack === pack && last.offset + last.length === offset && last.length + length <= MAX_REQUEST_BYTES) {
      last.length += length;
      last.blobs.push(location);
    } else runs.push({ pack, offset, length, blobs: [location] });
  }
  return runs;
};

/**
 * Decodes a chunk, or returns null if it is corrupt. The chunk's ID comes from an authenticated tree, so its hash
 * authenticates the content. The MAC, which would cost more than all other steps together, is therefore not computed.
 */
export const decodeChunk = async (
  repository: Repository,
  entry: BlobLocation,
  stored: Buffer,
): Promise<Buffer | null> => {
  const plaintext = decryptWithoutMac(repository.key, stored);
  if (plaintext === null) return null;
  const content = entry.uncompressed_length ? await decompress(plaintext, CHUNK_BYTES).catch(() => null) : plaintext;
  if (content !== plaintext) freeBuffer(plaintext);
  return content !== null && computeId(content) === entry.id ? content : null;
};

/** Frees a decoded chunk. A full chunk shares its memory with nothing, although that memory can be slightly larger. */
export const freeChunk = (chunk: Buffer): void => {
  if (chunk.length === CHUNK_BYTES) freeBuffer(new Uint8Array(chunk.buffer));
};
