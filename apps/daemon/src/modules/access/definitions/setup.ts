import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';

/** The stored digest of the setup secret. `createdBy` is the replica that has the secret file. */
// @stored etcd/access/setup
export const SetupRecordSchema = z.object({
  v: z.literal(1),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
});
export type SetupRecord = z.infer<typeof SetupRecordSchema>;

/**
 * Creates the store for the digest of the one-time setup secret. The users store deletes the digest in the transaction
 * that creates the first administrator.
 */
export const createSetupStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: SetupRecordSchema, prefix: keys.setup, getKey: () => keys.setup });
  return {
    get: (options: ReadOptions = {}) => records.get('', options),
    create: (record: SetupRecord, options: CommitOptions = {}): Promise<boolean> => records.create('', record, options),
  };
};
export type SetupStore = ReturnType<typeof createSetupStore>;
