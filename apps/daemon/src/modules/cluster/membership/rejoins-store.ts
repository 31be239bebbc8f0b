/** Replicas that want to come back, and what was decided about them: one row for each name. */
import { type RejoinRow, RejoinRowSchema } from '@quorate/core/join/rejoin';
import type { EtcdClient } from '@quorate/etcd/api';
import { keysIn } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, grantLease } from '../../../platform/store/txn';

/** One that waits asks every few seconds, and is written down again each minute: who asks no more waits no more. A yes is used at once, a no stays until somebody says otherwise. */
const KEPT_SECONDS = { waiting: 300, approved: 900, refused: null } as const satisfies Record<
  RejoinRow['state'],
  number | null
>;

export const createRejoinsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => {
  const rows = createRecords(etcd, { schema: RejoinRowSchema, ...keysIn('rejoins') });
  return {
    list: async (read: ReadOptions = {}): Promise<readonly RejoinRow[]> =>
      (await rows.list(read)).records.map(({ value }) => value),
    get: async (name: string, read: ReadOptions = {}): Promise<RejoinRow | null> =>
      (await rows.get(name, read))?.value ?? null,
    /** Writes what `decide` makes of the row as it is now, until nobody was faster; null leaves it. Resolves to the row as it is then. */
    change: async (
      name: string,
      decide: (row: RejoinRow | null) => RejoinRow | null,
      write: CommitOptions = {},
    ): Promise<RejoinRow | null> => {
      for (;;) {
        const found = await rows.get(name, write.signal ? { signal: write.signal } : {});
        const value = decide(found?.value ?? null);
        if (value === null) return found?.value ?? null;
        const kept = KEPT_SECONDS[value.state];
        const lease = kept === null ? {} : { lease: await grantLease({ etcd }, kept, write) };
        const isDone =
          found === null
            ? await rows.create(name, value, { ...write, ...lease })
            : await rows.replace(name, { value, expected: found.modRevision, ...lease }, write);
        if (isDone) return value;
      }
    },
  };
};
export type RejoinsStore = ReturnType<typeof createRejoinsStore>;
