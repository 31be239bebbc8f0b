/** Members that a majority found to hold other data: one row each, until the member is removed. */
import { MemberIdSchema } from '@quorate/core/cluster/member';
import { z } from 'zod';
import { keysIn } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

export const CorruptRowSchema = z.object({
  v: z.literal(1),
  memberId: MemberIdSchema,
  name: z.string(),
  /** The revision at which all were compared, decimal. */
  revision: z.string(),
  /** Eight hexadecimal digits each: of this member, and of those that agree. */
  hash: z.string(),
  majorityHash: z.string(),
  majority: z.array(z.string()),
  foundAtMs: z.number().int(),
  foundBy: z.string(),
});
export type CorruptRow = z.infer<typeof CorruptRowSchema>;

const MARKS = keysIn('maintenance/corrupt');

export const createCorruptStore = (etcd: RecordsEtcd) => {
  const rows = createRecords(etcd, { schema: CorruptRowSchema, ...MARKS });
  return {
    list: async (read: ReadOptions = {}): Promise<readonly CorruptRow[]> =>
      (await rows.list(read)).records.map(({ value }) => value),
    /** False when it is known already. */
    mark: async (row: CorruptRow, write: CommitOptions = {}): Promise<boolean> => {
      if ((await rows.get(row.memberId, write.signal ? { signal: write.signal } : {})) !== null) return false;
      return rows.create(row.memberId, row, write);
    },
    /** The member is gone, or was found to be sound. */
    clear: async (memberId: string, write: CommitOptions = {}): Promise<void> => {
      const found = await rows.get(memberId, write.signal ? { signal: write.signal } : {});
      const key = MARKS.keyOf(memberId);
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
