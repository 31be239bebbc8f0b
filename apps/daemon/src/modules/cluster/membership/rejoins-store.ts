/** Stores the rejoin requests of former replicas and the decisions about them, with one record per replica name. */
import { type RejoinRecord, RejoinRecordSchema } from '@quorate/core/join/rejoin';
import type { EtcdClient } from '@quorate/etcd/api';
import { keysForKind } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, grantLease } from '../../../platform/store/txn';

/**
 * The lifetime of a record in each state. A waiting replica's record is renewed every minute, so it expires when the
 * replica stops polling. An approval is used immediately. A denial stays until a user changes it.
 */
const TTL_SECONDS = { waiting: 300, approved: 900, refused: null } as const satisfies Record<
  RejoinRecord['state'],
  number | null
>;

export const createRejoinsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => {
  const records = createRecords(etcd, { schema: RejoinRecordSchema, ...keysForKind('rejoins') });
  return {
    list: async (read: ReadOptions = {}): Promise<readonly RejoinRecord[]> =>
      (await records.list(read)).records.map(({ value }) => value),
    get: async (name: string, read: ReadOptions = {}): Promise<RejoinRecord | null> =>
      (await records.get(name, read))?.value ?? null,
    /**
     * Updates a record with compare-and-swap, and calls `decide` again after a conflict. If `decide` returns null, the
     * record is left unchanged. Returns the resulting record.
     */
    change: async (
      name: string,
      decide: (record: RejoinRecord | null) => RejoinRecord | null,
      write: CommitOptions = {},
    ): Promise<RejoinRecord | null> => {
      for (;;) {
        const stored = await records.get(name, write.signal ? { signal: write.signal } : {});
        const value = decide(stored?.value ?? null);
        if (value === null) return stored?.value ?? null;
        const ttlSeconds = TTL_SECONDS[value.state];
        const lease = ttlSeconds === null ? {} : { lease: await grantLease({ etcd }, ttlSeconds, write) };
        const isWritten =
          stored === null
            ? await records.create(name, value, { ...write, ...lease })
            : await records.replace(name, { value, expected: stored.modRevision, ...lease }, write);
        if (isWritten) return value;
      }
    },
  };
};
export type RejoinsStore = ReturnType<typeof createRejoinsStore>;
