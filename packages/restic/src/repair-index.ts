/**
 * Makes the index list exactly the intact packs, so that the next backup stores lost chunks again. A second copy of a
 * chunk would not be enough, because `restic restore` and `restic prune` may choose any copy that the index lists.
 * `restic repair packs` and `restic repair index` do the same, but need the exclusive lock and a newer restic.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { isId, listIds } from './backend';
import { createPacker, decodeBlob } from './blob-store';
import { computeId, decrypt } from './crypto';
import { withLock } from './lock';
import { getPackBytes, type IndexEntry, type IndexedPack, loadIndexFile } from './pack-index';
import { encodeJson, type Repository } from './repository';

type RepairResult = {
  /** The missing and corrupt packs that were removed from the index. */
  readonly droppedPacks: number;
  readonly corruptIndexFiles: number;
  /** The intact packs that no index file listed, because a backup was interrupted or an index file was lost. */
  readonly addedPacks: number;
};

const PACKS_PER_INDEX_FILE = 128;
const ID_BYTES = 32;
const LENGTH_BYTES = 4;

/**
 * Examines the packs in `packIds`, and all packs that are missing, truncated or not indexed. No readable blob is lost
 * and no pack is deleted. An index file is removed only after its replacement is durable, so the call can be repeated.
 *
 * Backups and restores can run concurrently. A backup writes no snapshot if an index file that it has used is gone.
 *
 * @throws AppError `REPOSITORY_LOCKED`, or an error of the backend.
 */
export const repairIndex = (unlocked: Repository, packIds: readonly string[]): Promise<RepairResult> =>
  withLock(unlocked, 'repair', async (lock) => {
    const repository = { ...unlocked, signal: lock.signal };
    const { backend, signal } = repository;
    const removeIndexFile = async (name: string): Promise<void> => {
      await lock.verify();
      await backend.remove({ type: 'index', name }, signal);
    };
    // The index is listed first, because a concurrent backup stores its packs before their index.
    const indexNames = await listIds(backend, 'index', signal);
    const sizes = new Map((await backend.list('data', signal)).map(({ name, size }) => [name, size]));
    const unindexedIds = new Set([...sizes.keys()].filter(isId));
    const suspectIds = new Set(packIds);
    const droppedIds = new Set<string>();
    const corruptNames: string[] = [];
    for (const name of indexNames) {
      const packs = await loadIndexFile(repository, name).catch((error: unknown) =>
        isAppError(error, 'REPOSITORY_CORRUPT') ? null : Promise.reject(error),
      );
      if (packs === null) {
        corruptNames.push(name);
        continue;
      }
      for (const pack of packs) {
        unindexedIds.delete(pack.id);
        const isSuspect = suspectIds.has(pack.id) || (sizes.get(pack.id) ?? 0) < getPackBytes(pack);
        if (isSuspect && !droppedIds.has(pack.id) && (await salvageIfCorrupt(repository, pack)))
          droppedIds.add(pack.id);
      }
      const kept = packs.filter(({ id }) => !droppedIds.has(id));
      if (kept.length === packs.length) continue;
      await saveIndexFile(repository, kept);
      await removeIndexFile(name);
    }
    const addedPacks = await indexPacks(repository, unindexedIds);
    for (const name of corruptNames) await removeIndexFile(name);
    return { droppedPacks: droppedIds.size, corruptIndexFiles: corruptNames.length, addedPacks };
  });

/** Writes an index file for `packs`, unless there are none. */
export const saveIndexFile = async (repository: Repository, packs: readonly IndexedPack[]): Promise<void> => {
  const { backend, key, signal } = repository;
  if (packs.length === 0) return;
  const content = await encodeJson(key, { packs });
  await backend.save({ type: 'index', name: computeId(content) }, content, signal);
};

/** Returns true if a pack is missing or corrupt. Its readable blobs, which other backups may need, are stored again. */
const salvageIfCorrupt = async (repository: Repository, { id, blobs }: IndexedPack): Promise<boolean> => {
  const content = await repository.backend.load({ type: 'data', name: id }, repository.signal);
  if (content === null) return true;
  if (computeId(content) === id) return false;
  const packer = createPacker(repository);
  try {
    for (const entry of blobs) {
      const blob = await decodeBlob(repository, entry, content.subarray(entry.offset, entry.offset + entry.length));
      if (blob !== null) await packer.add({ id: entry.id, type: entry.type }, blob);
    }
    await packer.finish();
  } finally {
    packer.close();
  }
  return true;
};

/** Adds packs to the index, and returns their number. Each pack is verified, because it may have been dropped. */
const indexPacks = async (repository: Repository, ids: Iterable<string>): Promise<number> => {
  const pending: IndexedPack[] = [];
  let count = 0;
  for (const id of ids) {
    const content = await repository.backend.load({ type: 'data', name: id }, repository.signal);
    const blobs = content !== null && computeId(content) === id ? await parseHeader(repository, content) : null;
    if (blobs === null) continue;
    count += 1;
    pending.push({ id, blobs });
    if (pending.length === PACKS_PER_INDEX_FILE) await saveIndexFile(repository, pending.splice(0));
  }
  await saveIndexFile(repository, pending);
  return count;
};

/** Returns the blobs of a pack, or null if its header is invalid. See "Pack Format" in restic's design document. */
const parseHeader = async ({ key }: Repository, pack: Buffer): Promise<IndexEntry[] | null> => {
  const headerEnd = pack.length - LENGTH_BYTES;
  const headerStart = headerEnd < 0 ? -1 : headerEnd - pack.readUInt32LE(headerEnd);
  const header = headerStart < 0 ? null : await decrypt(key, pack.subarray(headerStart, headerEnd));
  if (header === null) return null;
  const blobs: IndexEntry[] = [];
  let offset = 0;
  for (let at = 0; at < header.length;) {
    // Bit 0 of the first byte marks a tree, and bit 1 a compressed blob.
    const flags = header.readUInt8(at);
    const isCompressed = flags >= 2;
    const idAt = at + 1 + (isCompressed ? 2 : 1) * LENGTH_BYTES;
    if (flags > 3 || idAt + ID_BYTES > header.length) return null;
    const length = header.readUInt32LE(at + 1);
    blobs.push({
      id: header.toString('hex', idAt, idAt + ID_BYTES),
      type: flags % 2 === 1 ? 'tree' : 'data',
      offset,
      length,
      uncompressed_length: isCompressed ? header.readUInt32LE(at + 1 + LENGTH_BYTES) : undefined,
    });
    offset += length;
    at = idAt + ID_BYTES;
  }
  return offset === headerStart ? blobs : null;
};
