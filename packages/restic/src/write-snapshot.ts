/** Writes a snapshot whose root directory contains disks and small files. */
import { ResticIdSchema } from '@quorate/core/compute/repository-calls';
import { z } from 'zod';
import { type BlobStore, openBlobStore } from './blob-store';
import { computeId } from './crypto';
import { saveDisk } from './disk-chunks';
import { createIdSet } from './id-set';
import { lockLostError, withLock } from './lock';
import { requireIntactPacks } from './pack-index';
import { encodeJson, parseJson, type Repository } from './repository';
import type { DiskSource, SnapshotWriter } from './snapshot-writer';
import { findSnapshots } from './snapshots';

const FileNodeSchema = z.object({ name: z.string(), size: z.number(), content: z.array(ResticIdSchema) });
const TreeSchema = z.object({ nodes: z.array(FileNodeSchema) });
type FileNode = z.infer<typeof FileNodeSchema>;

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
    const files = new Map<string, FileNode>();
    const addDisk: SnapshotWriter['addDisk'] = async (disk) => {
      const parentContent = await findParentContent(repository, blobs, disk);
      const { content, ...result } = await saveDisk(blobs, disk, { parentContent, signal });
      files.set(disk.name, { name: disk.name, size: disk.sizeBytes, content });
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
        if (readData) await requireIntactContent(repository, files.values());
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

const requireIntactContent = (repository: Repository, files: Iterable<FileNode>): Promise<void> => {
  const usedIds = createIdSet();
  for (const { content } of files) for (const id of content) usedIds.add(id);
  return requireIntactPacks(repository, ({ blobs }) => blobs.some(({ id }) => usedIds.has(id)));
};

const findParentContent = async (repository: Repository, blobs: BlobStore, disk: DiskSource) => {
  if (disk.parent === undefined) return null;
  const [snapshot] = await findSnapshots(repository, [disk.parent.snapshotId]);
  return snapshot === undefined ? null : findFileContent(blobs, snapshot.treeId, disk);
};

/** Returns the blob IDs of a file in a tree, or null if the tree is unreadable or has no file of this name and size. */
export const findFileContent = async (
  blobs: BlobStore,
  treeId: string,
  disk: Pick<DiskSource, 'name' | 'sizeBytes'>,
) => {
  const tree = parseJson(await blobs.loadTree(treeId), TreeSchema);
  return tree?.nodes.find(({ name, size }) => name === disk.name && size === disk.sizeBytes)?.content ?? null;
};

/** Encodes a directory of files. restic requires the nodes of a tree to be sorted by name. */
export const encodeTree = (files: readonly FileNode[], time: string): Buffer => {
  const attributes = { type: 'file', mode: 0o600, mtime: time, atime: time, ctime: time, uid: 0, gid: 0 };
  const nodes = files.toSorted((a, b) => (a.name < b.name ? -1 : 1)).map((file) => ({ ...attributes, ...file }));
  return Buffer.from(`${JSON.stringify({ nodes })}\n`);
};
