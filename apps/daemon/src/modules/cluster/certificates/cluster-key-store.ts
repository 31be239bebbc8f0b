import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';

export const ClusterKeyRowSchema = z.object({
  v: z.literal(1),
  keyId: z.string().regex(/^[0-9a-f]{16}$/),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
});
export type ClusterKeyRow = z.infer<typeof ClusterKeyRowSchema>;

/** Which key this cluster seals with: its id, never the key. Written once, by the first voter. */
export const createClusterKeyStore = (etcd: RecordsEtcd) => {
  const rows = createRecords(etcd, {
    schema: ClusterKeyRowSchema,
    prefix: keys.clusterKey,
    keyOf: () => keys.clusterKey,
  });
  return {
    get: async (read: ReadOptions = {}): Promise<ClusterKeyRow | null> => (await rows.get('', read))?.value ?? null,
    /** False when there is one already. */
    create: (row: ClusterKeyRow, write: CommitOptions = {}): Promise<boolean> => rows.create('', row, write),
  };
};
export type ClusterKeyStore = ReturnType<typeof createClusterKeyStore>;
