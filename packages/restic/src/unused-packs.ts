/** Frees space while a repository has incomplete snapshots. `restic prune` refuses to run on such a repository. */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { listIds } from './backend';
import { openBlobStore } from './blob-store';
import { withConsistentBackend } from './consistent-backend';
import { forEachBlobId } from './disk-tree';
import { createIdSet } from './id-set';
import { withLock } from './lock';
import { loadIndexFile } from './pack-index';
import { saveIndexFile } from './repair-index';
import type { Repository } from './repository';
import { findSnapshots } from './snapshots';

/**
 * Removes the indexed packs that no snapshot uses, under the exclusive lock. Nothing is repacked. An incomplete
 * snapshot keeps all data that its readable trees list, so a later backup can still make it complete.
 *
 * @param corruptSnapshotIds - Only these snapshots may be unreadable or have unreadable trees.
 * @returns The total size of the removed packs, and that of the remaining packs.
 * @throws AppError `REPOSITORY_CORRUPT`, `REPOSITORY_LOCKED`, or an error of the backend.
 */
export const removeUnusedPacks = (unlocked: Repository, corruptSnapshotIds: readonly string[]) =>
  withLock(unlocked, 'exclusive', async (lock) => {
    const repository = { ...withConsistentBackend(unlocked), indexCache: undefined, signal: lock.signal };
    const { backend, signal } = repository;
    const usedIds = await findUsedBlobs(repository, corruptSnapshotIds);
    const names = await listIds(backend, 'index', signal);
    const usedPackIds = await findPacks(repository, names, usedIds.has);
    const unusedPackIds = new Set<string>();
    for (const name of names) {
      const packs = await loadIndexFile(repository, name);
      const kept = packs.filter(({ id }) => usedPackIds.has(id));
      if (kept.length === packs.length) continue;
      for (const { id } of packs) if (!usedPackIds.has(id)) unusedPackIds.add(id);
      await saveIndexFile(repository, kept);
      await lock.verify();
      await backend.remove({ type: 'index', name }, signal);
    }
    const result = { freedBytes: 0, sizeBytes: 0 };
    for (const { name, size } of await backend.list('data', signal)) {
      result[unusedPackIds.has(name) ? 'freedBytes' : 'sizeBytes'] += size;
      if (!unusedPackIds.has(name)) continue;
      await lock.verify();
      await backend.remove({ type: 'data', name }, signal);
    }
    return result;
  });

/** A pack can have several listings, and a false listing must not cause its removal. So any listing counts. */
const findPacks = async (repository: Repository, indexNames: readonly string[], isUsed: (id: string) => boolean) => {
  const packIds = new Set<string>();
  for (const name of indexNames)
    for (const { id, blobs } of await loadIndexFile(repository, name))
      if (blobs.some((blob) => isUsed(blob.id))) packIds.add(id);
  return packIds;
};

const findUsedBlobs = async (repository: Repository, corruptSnapshotIds: readonly string[]) => {
  const { backend, signal } = repository;
  const usedIds = createIdSet();
  const blobs = await openBlobStore(repository, 'restore');
  try {
    for (const id of await listIds(backend, 'snapshots', signal)) {
      const [snapshot] = await findSnapshots(repository, [id]);
      const isReadable = snapshot !== undefined && (await forEachBlobId(blobs, snapshot.treeId, usedIds.add));
      if (isReadable || corruptSnapshotIds.includes(id)) continue;
      throw new AppError('REPOSITORY_CORRUPT', {
        message: `snapshot ${id.slice(0, 8)} of the backup repository ${backend.location} is unreadable`,
        hint: advice`Run ${step('check-backup-repository')} for this repository, and then prune it again.`,
      });
    }
  } finally {
    blobs.close();
  }
  return usedIds;
};
