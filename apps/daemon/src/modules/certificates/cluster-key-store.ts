// Stores the ID of the current cluster key in etcd, so that all voters can verify that they use the same key.

import * as z from 'zod';
import { keys } from '../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../platform/store/records';
import type { CommitOptions } from '../../platform/store/txn';

/** The cluster key record. It contains the ID of the key, and never the key itself. */
// @stored etcd/cluster-key
export const ClusterKeyRecordSchema = z.object({
  v: z.literal(1),
  keyId: z.string().regex(/^[0-9a-f]{16}$/),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
});
export type ClusterKeyRecord = z.infer<typeof ClusterKeyRecordSchema>;

/** Creates the store for the cluster key record. The first voter creates the record, and a key rotation updates it. */
export const createClusterKeyStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, {
    schema: ClusterKeyRecordSchema,
    prefix: keys.clusterKey,
    getKey: () => keys.clusterKey,
  });
  return {
    get: async (read: ReadOptions = {}): Promise<ClusterKeyRecord | null> =>
      (await records.get('', read))?.value ?? null,
    /** Creates the record. Returns false if it already exists. */
    create: (record: ClusterKeyRecord, write: CommitOptions = {}): Promise<boolean> =>
      records.create('', record, write),
  };
};
export type ClusterKeyStore = ReturnType<typeof createClusterKeyStore>;
