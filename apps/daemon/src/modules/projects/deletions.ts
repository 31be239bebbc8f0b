/**
 * Stores when a project name was last deleted. Jobs and events outlive their project, and this time separates them from
 * those of a later project with the same name.
 */
import type { Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { keysForKind } from '../../platform/store/keys';
import { createCodec, type RecordsEtcd, tryDecode } from '../../platform/store/records';

const DELETIONS = keysForKind('compute/project-deletions');

// @stored etcd/compute/project-deletions
export const projectDeletionCodec = createCodec(z.object({ v: z.literal(1), deletedAtMs: z.number() }));

/** Returns an operation for the transaction that deletes the project. */
export const putDeletion = (project: string, deletedAtMs: number): Op => ({
  kind: 'put',
  key: DELETIONS.getKey(project),
  value: projectDeletionCodec.encode({ v: 1, deletedAtMs }),
});

/**
 * Returns the time of the last deletion in Unix milliseconds, 0 if there was none, or infinity if the record is
 * unreadable. A local read is sufficient, because the local member applied the deletion before any role in the new
 * project.
 */
export const readDeletionTime = async (etcd: RecordsEtcd, project: string, signal: AbortSignal): Promise<number> => {
  const stored = await etcd.get(DELETIONS.getKey(project), { signal, serializable: true });
  if (stored === null) return 0;
  return tryDecode(projectDeletionCodec, stored)?.deletedAtMs ?? Number.POSITIVE_INFINITY;
};
