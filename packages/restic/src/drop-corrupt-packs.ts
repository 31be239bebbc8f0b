/**
 * Removes missing and corrupt packs from the index, so that the next backup stores their chunks again. A second copy of
 * a chunk would not be enough, because `restic restore` and `restic prune` may choose any copy that the index lists.
 * `restic repair packs` does the same, but restic 0.14 does not have that command.
 */
import { listIds } from './backend';
import { createPacker, decodeBlob } from './blob-store';
import { computeId } from './crypto';
import { withLock } from './lock';
import { createSizeCheck, type IndexedPack, loadIndexFile } from './pack-index';
import { encodeJson, type Repository } from './repository';

/**
 * Examines the packs in `packIds` and all missing or truncated packs, under the exclusive lock. No readable blob is lost
 * and no pack is deleted. An index file is removed only after its replacement is durable, so the call can be repeated.
 *
 * @returns The number of packs that were removed from the index.
 * @throws AppError `REPOSITORY_LOCKED`, `REPOSITORY_CORRUPT` for a corrupt index file, or an error of the backend.
 */
export const dropCorruptPacks = (unlocked: Repository, packIds: readonly string[]): Promise<number> =>
  withLock(unlocked, 'exclusive', async (lock) => {
    const repository = { ...unlocked, signal: lock.signal };
    const { backend, key, signal } = repository;
    const indexNames = await listIds(backend, 'index', signal);
    const isIncomplete = await createSizeCheck(repository);
    const suspectIds = new Set(packIds);
    const droppedIds = new Set<string>();
    for (const name of indexNames) {
      const packs = await loadIndexFile(repository, name);
      for (const pack of packs.filter((other) => suspectIds.has(other.id) || isIncomplete(other))) {
        const content = await backend.load({ type: 'data', name: pack.id }, signal);
        if (content !== null && computeId(content) === pack.id) continue;
        if (content !== null) await copyIntactBlobs(repository, pack, content);
        droppedIds.add(pack.id);
      }
      const kept = packs.filter(({ id }) => !droppedIds.has(id));
      if (kept.length === packs.length) continue;
      if (kept.length > 0) {
        const index = await encodeJson(key, { packs: kept });
        await backend.save({ type: 'index', name: computeId(index) }, index, signal);
      }
      await lock.verify();
      await backend.remove({ type: 'index', name }, signal);
    }
    return droppedIds.size;
  });

/** Stores and indexes the readable blobs of a corrupt pack, which other backups may need. */
const copyIntactBlobs = async (repository: Repository, { blobs }: IndexedPack, content: Buffer): Promise<void> => {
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
};
