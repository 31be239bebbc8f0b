import type { EtcdClient } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec, createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';

export const CaRowSchema = z.object({
  v: z.literal(1),
  certPem: z.string(),
  fingerprint: z.string(),
  clusterId: z.string(),
  /** Fingerprints of the CAs before it. */
  former: z.array(z.string()).optional(),
});
export type CaRow = z.infer<typeof CaRowSchema>;

/** The CA row: what this cluster believes its CA to be. Written by the first member, and replaced with the CA. */
export const createCaStore = (etcd: RecordsEtcd) => {
  const rows = createRecords(etcd, { schema: CaRowSchema, prefix: keys.ca, keyOf: () => keys.ca });
  return {
    get: async (read: ReadOptions = {}): Promise<CaRow | null> => (await rows.get('', read))?.value ?? null,
    /** The smallest read that a majority confirms; resolves to the term of the leader under which it did, or a later one. */
    confirm: async (signal: AbortSignal): Promise<bigint> =>
      (await etcd.range({ prefix: keys.ca, limit: 1, keysOnly: true }, { signal })).raftTerm,
    /** False when there is one already. */
    create: (row: CaRow, write: CommitOptions = {}): Promise<boolean> => rows.create('', row, write),
    /** Data of the time before a CA was replaced name the CA of then: the present one takes its place. False when somebody else was faster. */
    supersede: async (row: CaRow, write: CommitOptions = {}): Promise<boolean> => {
      const found = await rows.get('', { signal: write.signal });
      if (found === null || found.value.fingerprint === row.fingerprint) return false;
      return rows.replace('', { value: row, expected: found.modRevision }, write);
    },
  };
};
export type CaStore = ReturnType<typeof createCaStore>;

/** The row in data that were opened to be looked at; null: there is none. Throws RECORD_UNREADABLE. */
export const readCaRow = async (etcd: Pick<EtcdClient, 'get'>, signal: AbortSignal): Promise<CaRow | null> => {
  const kv = await etcd.get(keys.ca, { signal, serializable: true });
  return kv === null ? null : createCodec(CaRowSchema).decode(kv).value;
};
