/** Reads and removes snapshot files. These operations need neither the index nor a restic process. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { ResticIdSchema, type ResticSnapshot } from '@quorate/core/vm-backups/repository-calls';
import * as z from 'zod';
import { withLock } from './lock';
import { loadJson, type Repository } from './repository';

export type SnapshotReference = {
  readonly snapshotId: string;
  /** If set, the snapshot must have this root tree, against which all content is verified. */
  readonly treeId?: string | undefined;
};

const SnapshotFileSchema = z.object({
  time: z.string().transform(Date.parse).pipe(z.number()),
  tree: ResticIdSchema,
  hostname: z.string().max(255).default(''),
  tags: z.array(z.string().max(255)).max(24).nullish(),
});

/** Reads a snapshot. Throws `NOT_FOUND` or `REPOSITORY_CORRUPT`. */
export const getSnapshot = async (repository: Repository, id: string): Promise<ResticSnapshot> => {
  const file = await loadJson(repository, { type: 'snapshots', name: id }, SnapshotFileSchema);
  if (file === null)
    throw new AppError('NOT_FOUND', {
      message: `snapshot ${id.slice(0, 8)} does not exist in the backup repository ${repository.backend.location}`,
      data: { isFinal: true, snapshotId: id },
    });
  return { id, treeId: file.tree, timeMs: file.time, hostname: file.hostname, tags: file.tags ?? [] };
};

/** Returns a snapshot's root tree. Throws `NOT_FOUND`, or `REPOSITORY_CORRUPT` if `snapshot` requires another tree. */
export const getVerifiedTreeId = async (repository: Repository, snapshot: SnapshotReference): Promise<string> => {
  const { treeId } = await getSnapshot(repository, snapshot.snapshotId);
  if (snapshot.treeId !== undefined && snapshot.treeId !== treeId)
    throw new AppError('REPOSITORY_CORRUPT', {
      message: `snapshot ${snapshot.snapshotId.slice(0, 8)} does not have the content that was recorded for the backup`,
      data: { isFinal: true },
    });
  return treeId;
};

/** Reads snapshots, and omits those that are missing or corrupt. */
export const findSnapshots = async (repository: Repository, ids: readonly string[]): Promise<ResticSnapshot[]> => {
  const snapshots: ResticSnapshot[] = [];
  for (const id of ids) {
    try {
      snapshots.push(await getSnapshot(repository, id));
    } catch (error) {
      if (!isAppError(error, 'NOT_FOUND') && !isAppError(error, 'REPOSITORY_CORRUPT')) throw error;
    }
  }
  return snapshots;
};

/** Removes snapshots, as `restic forget` does. A shared lock is sufficient, because only a prune removes their data. */
export const forgetSnapshots = (repository: Repository, ids: readonly string[]): Promise<void> =>
  withLock(repository, 'shared', async ({ signal }) => {
    for (const name of ids) await repository.backend.remove({ type: 'snapshots', name }, signal);
  });
