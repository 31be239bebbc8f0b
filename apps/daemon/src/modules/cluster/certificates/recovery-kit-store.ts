import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';

export const RecoveryKitRowSchema = z.object({
  v: z.literal(1),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
  caFingerprint: z.string(),
  clusterKeyId: z.string(),
  generation: z.number().int(),
});
export type RecoveryKitRow = z.infer<typeof RecoveryKitRowSchema>;

/** When the newest recovery kit was made, by whom, and of which keys: nothing of the kit itself. */
export const createRecoveryKitStore = (etcd: RecordsEtcd) => {
  const rows = createRecords(etcd, {
    schema: RecoveryKitRowSchema,
    prefix: keys.recoveryKit,
    keyOf: () => keys.recoveryKit,
  });
  return {
    get: async (read: ReadOptions = {}): Promise<RecoveryKitRow | null> => (await rows.get('', read))?.value ?? null,
    /** Replaces an older one; a newer one, made meanwhile on another replica, stays. */
    put: async (row: RecoveryKitRow, write: CommitOptions = {}): Promise<void> => {
      for (;;) {
        const found = await rows.get('', { signal: write.signal });
        if (found !== null && found.value.createdAtMs > row.createdAtMs) return;
        const isDone =
          found === null
            ? await rows.create('', row, write)
            : await rows.replace('', { value: row, expected: found.modRevision }, write);
        if (isDone) return;
      }
    },
  };
};
export type RecoveryKitStore = ReturnType<typeof createRecoveryKitStore>;
