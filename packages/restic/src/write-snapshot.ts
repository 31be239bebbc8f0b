/** Writes a snapshot whose root directory contains disks and small files. */
import { AppError } from '@quorate/core/errors/app-error';
import { type BlobStore, openBlobStore } from './blob-store';
import { computeId } from './crypto';
import { saveDisk } from './disk-chunks';
import { encodeTree, findParts, forEachBlobId, loadNodes, type TreeNode } from './disk-tree';
import { createIdSet } from './id-set';
import { lockLostError, withLock } from './lock';
import { requireIntactPacks } from './pack-index';
import { encodeJson, type Repository } from './repository';
import type { DiskSource, SnapshotWriter } from './snapshot-writer';
import { findSnapshots } from './snapshots';

const CLEANUP_TIMEOUT_MS = 5_000;

/**
 * Takes a shared lock, reads the index, and calls `use` with a writer. Packs, the index and the snapshot become durable
 * in this order, so a crash leaves only unused data, which the next prune removes.
 *
 * @throws AppError `REPOSITORY_LOCKED`, `REPOSITORY_CORRUPT`, or an error of the backend or of `use`.
 */
export const writeSnapshot = <T>(unlocked: Repository, use: (writer: SnapshotWriter) => Promise<T>): Promise<T> =>
  withLock(unlocked, 'shared', async (lock) => {
    const repository = { ...unlocked, signal: lock.signal };
    const { backend, key, signal } = repository;
    const blobs = await openBlobStore(repository, 'backup');
    const files = new Map<string, TreeNode>();
    const addDisk: SnapshotWriter['addDisk'] = async (disk) => {
      const parentParts = await findParentParts(repository, blobs, disk);
      const { node, ...result } = await saveDisk(blobs, disk, { parentParts, signal });
      files.set(disk.name, node);
      return result;
    };
    return use({
      addDisk,
      addFile: async (name, content) => {
        const read: DiskSource['read'] = async (target, offset) =>
          target.set(content.subarray(offset, offset + target.length));
        await addDisk({ name, sizeBytes: content.length, read });
      },
      commit: async ({ hostname, tags, timeMs, readData }) => {
        const time = new Date(timeMs).toISOString();
        const { treeId, addedBytes } = await blobs.finish(encodeTree([...files.values()], time));
        if (readData) await requireIntactContent(repository, treeId);
        const content = await encodeJson(key, {
          time,
          tree: treeId,
          paths: ['/'],
          hostname,
          username: 'quorate',
          tags,
        });
        const file = { type: 'snapshots', name: computeId(content) } as const;
        if (!(await blobs.isIndexIntact())) throw lockLostError(repository);
        await lock.verify();
        try {
          await backend.save(file, content, signal);
          // This process may have been paused since the previous check.
          await lock.verify();
        } catch (error) {
          await backend.remove(file, AbortSignal.timeout(CLEANUP_TIMEOUT_MS)).catch(() => undefined);
          throw error;
        }
        return { snapshotId: file.name, treeId, addedBytes: addedBytes + content.length };
      },
    }).finally(blobs.close);
  });

const requireIntactContent = async (repository: Repository, treeId: string): Promise<void> => {
  // Only a new store finds the trees that were just written.
  const stored = await openBlobStore(repository, 'restore');
  const usedIds = createIdSet();
  const isComplete = await forEachBlobId(stored, treeId, usedIds.add).finally(stored.close);
  await requireIntactPacks(repository, ({ blobs }) => blobs.some(({ id }) => usedIds.has(id)));
  if (isComplete) return;
  throw new AppError('REPOSITORY_CORRUPT', {
    message: `the new snapshot cannot be read from the backup repository ${repository.backend.location}`,
  });
};

const findParentParts = async (repository: Repository, blobs: BlobStore, disk: DiskSource) => {
  if (disk.parent === undefined) return null;
  const [snapshot] = await findSnapshots(repository, [disk.parent.snapshotId]);
  const rootNodes = snapshot === undefined ? null : await loadNodes(blobs, snapshot.treeId);
  return rootNodes && findParts(blobs, rootNodes, disk);
};
