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
      const plan = async (before: RejoinRecord | null) => {
        const value = decide(before);
        if (value === null) return null;
        const ttlSeconds = TTL_SECONDS[value.state];
        return ttlSeconds === null ? { value } : { value, lease: await grantLease({ etcd }, ttlSeconds, write) };
      };
      return (await records.modify(name, plan, write)).after;
    },
  };
};
export type RejoinsStore = ReturnType<typeof createRejoinsStore>;
