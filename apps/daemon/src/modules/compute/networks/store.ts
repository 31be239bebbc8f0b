/** Records of networks, by name. They are made and deleted, never changed: each machine carries a copy of those that it is on. */
import { NetworkPlaceSchema } from '@quorate/core/compute/vm';
import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keysIn } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd } from '../../../platform/store/records';

const NETWORKS = keysIn('compute/networks');

const RowSchema = NetworkPlaceSchema.extend({
  v: z.literal(1),
  range: z.object({ first: z.ipv4(), last: z.ipv4() }).nullable(),
  /** Of the change that made it: its repeat knows it by that. */
  id: z.string(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type NetworkRow = z.infer<typeof RowSchema>;
export const networkCodec = createCodec(RowSchema);

export const createNetworksStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: RowSchema, ...NETWORKS });
  return {
    /** `unreadable`: their names. */
    all: async (
      signal: AbortSignal,
    ): Promise<{ readonly rows: readonly NetworkRow[]; readonly unreadable: readonly string[] }> => {
      const found = await records.list({ signal });
      return {
        rows: found.records.map(({ value }) => value),
        unreadable: found.unreadable.map((key) => key.slice(NETWORKS.prefix.length)),
      };
    },
    /** Parts of a transaction that takes the turn of the machines. */
    put: (row: NetworkRow): Op => ({ kind: 'put', key: NETWORKS.keyOf(row.name), value: networkCodec.encode(row) }),
    remove: (name: string): Op => ({ kind: 'delete', key: NETWORKS.keyOf(name) }),
  };
};
