/**
 * Stores one record (a "mark") for each member whose data differs from the majority's, until that member is removed.
 */
import { MemberIdSchema } from '@quorate/core/cluster/member';
import * as z from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

// @stored etcd/maintenance/corrupt
export const CorruptMemberRecordSchema = z.object({
  v: z.literal(1),
  memberId: MemberIdSchema,
  name: z.string(),
  /** The revision at which the hashes were compared, as a decimal string. */
  revision: z.string(),
  /** This member's hash. Like `majorityHash`, it has eight hexadecimal digits. */
  hash: z.string(),
  majorityHash: z.string(),
  majority: z.array(z.string()),
  foundAtMs: z.number().int(),
  foundBy: z.string(),
});
export type CorruptMemberRecord = z.infer<typeof CorruptMemberRecordSchema>;

const MARK_KEYS = keysForKind('maintenance/corrupt');

export const createCorruptStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: CorruptMemberRecordSchema, ...MARK_KEYS });
  return {
    list: async (read: ReadOptions = {}): Promise<readonly CorruptMemberRecord[]> =>
      (await records.list(read)).records.map(({ value }) => value),
    /** Marks a member as corrupt. Returns false if the member is already marked. */
    mark: async (record: CorruptMemberRecord, write: CommitOptions = {}): Promise<boolean> => {
      if ((await records.get(record.memberId, write.signal ? { signal: write.signal } : {})) !== null) return false;
      return records.create(record.memberId, record, write);
    },
    /** Deletes a member's mark, if it has one. */
    clear: async (memberId: string, write: CommitOptions = {}): Promise<void> => {
      const found = await records.get(memberId, write.signal ? { signal: write.signal } : {});
      const key = MARK_KEYS.getKey(memberId);
      if (found)
        await commit(
          { etcd },
          { compares: [{ kind: 'mod-revision', key, equals: found.modRevision }], then: [{ kind: 'delete', key }] },
          write,
        );
    },
  };
};
export type CorruptStore = ReturnType<typeof createCorruptStore>;
