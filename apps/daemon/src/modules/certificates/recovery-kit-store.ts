// Stores metadata about the latest recovery kit in etcd, so that the cluster can report a missing or outdated kit.

import { pastOrZero } from '@quorate/core/cluster-backups/snapshots/order';
import * as z from 'zod';
import { keys } from '../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../platform/store/records';
import type { CommitOptions } from '../../platform/store/txn';

/** The creation time and creator of the latest recovery kit, and the IDs of the keys that it contains. */
// @stored etcd/recovery-kit
export const RecoveryKitRecordSchema = z.object({
  v: z.literal(1),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
  caFingerprint: z.string(),
  clusterKeyId: z.string(),
  /** The ID of the Ceph cluster whose client key the kit contains. */
  storageFsid: z.string().optional(),
  /** The Ceph user of that key. */
  storageUser: z.string().optional(),
  generation: z.number().int(),
});
export type RecoveryKitRecord = z.infer<typeof RecoveryKitRecordSchema>;

/** Creates the store for the metadata of the latest recovery kit. The kit itself is never stored. */
export const createRecoveryKitStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, {
    schema: RecoveryKitRecordSchema,
    prefix: keys.recoveryKit,
    getKey: () => keys.recoveryKit,
  });
  return {
    get: async (read: ReadOptions = {}): Promise<RecoveryKitRecord | null> =>
      (await records.get('', read))?.value ?? null,
    /** Writes the record, unless another replica has just recorded a newer kit. A much later date is wrong. */
    put: async (record: RecoveryKitRecord, write: CommitOptions = {}): Promise<void> => {
      const isOlder = (existing: RecoveryKitRecord | null) =>
        pastOrZero(existing?.createdAtMs ?? 0, record.createdAtMs) > record.createdAtMs;
      await records.modify('', (existing) => (isOlder(existing) ? null : { value: record }), write);
    },
  };
};
export type RecoveryKitStore = ReturnType<typeof createRecoveryKitStore>;
