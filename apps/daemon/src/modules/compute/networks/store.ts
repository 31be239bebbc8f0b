/**
 * Stores network records, by name. A record is never changed after its creation, because each attached VM has a copy of
 * it.
 */
import { NetworkConfigSchema } from '@quorate/core/compute/vm';
import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd } from '../../../platform/store/records';

const NETWORKS = keysForKind('compute/networks');

const NetworkRecordSchema = NetworkConfigSchema.extend({
  v: z.literal(1),
  range: z.object({ first: z.ipv4(), last: z.ipv4() }).nullable(),
  /** Derived from the idempotency key of the creating request, so that a retry recognizes the record. */
  id: z.string(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type NetworkRecord = z.infer<typeof NetworkRecordSchema>;
export const networkCodec = createCodec(NetworkRecordSchema);

/** Creates the store of network records. */
export const createNetworksStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: NetworkRecordSchema, ...NETWORKS });
  return {
    /** Returns all records, and the names of those that cannot be read. */
    all: async (
      signal: AbortSignal,
    ): Promise<{ readonly records: readonly NetworkRecord[]; readonly unreadable: readonly string[] }> => {
      const found = await records.list({ signal });
      return {
        records: found.records.map(({ value }) => value),
        unreadable: found.unreadable.map((key) => key.slice(NETWORKS.prefix.length)),
      };
    },
    /** `put` and `remove` return operations for a transaction that includes the allocation guard of the VM store. */
    put: (record: NetworkRecord): Op => ({
      kind: 'put',
      key: NETWORKS.getKey(record.name),
      value: networkCodec.encode(record),
    }),
    remove: (name: string): Op => ({ kind: 'delete', key: NETWORKS.getKey(name) }),
  };
};
