import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';

export const SetupRowSchema = z.object({
  v: z.literal(1),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
});
export type SetupRow = z.infer<typeof SetupRowSchema>;

/** The digest of the one-time set-up secret, until the first administrator exists (users-store removes it in that very transaction). */
export const createSetupStore = (etcd: RecordsEtcd) => {
  const rows = createRecords(etcd, { schema: SetupRowSchema, prefix: keys.setup, keyOf: () => keys.setup });
  return {
    get: (read: ReadOptions = {}) => rows.get('', read),
    create: (row: SetupRow, write: CommitOptions = {}): Promise<boolean> => rows.create('', row, write),
  };
};
export type SetupStore = ReturnType<typeof createSetupStore>;
