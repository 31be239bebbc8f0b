// Stores the cluster's CA certificate in etcd. Replicas compare their CA on disk with this record at startup.

import type { EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys } from '../../platform/store/keys';
import { createCodec, createRecords, type ReadOptions, type RecordsEtcd } from '../../platform/store/records';
import type { CommitOptions } from '../../platform/store/txn';

/** The CA record. It never contains the private key. */
// @stored etcd/ca
export const CaRecordSchema = z.object({
  v: z.literal(1),
  certPem: z.string(),
  fingerprint: z.string(),
  clusterId: z.string(),
  /** The fingerprints of the cluster's former CAs. */
  former: z.array(z.string()).optional(),
});
export type CaRecord = z.infer<typeof CaRecordSchema>;

/** Creates the store for the CA record. The first member writes the record, and a CA rotation replaces it. */
export const createCaStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: CaRecordSchema, prefix: keys.ca, getKey: () => keys.ca });
  return {
    get: async (read: ReadOptions = {}): Promise<CaRecord | null> => (await records.get('', read))?.value ?? null,
    /**
     * Performs the smallest possible linearizable read, to confirm that the cluster has quorum. Resolves to the Raft
     * term in which the read was confirmed, or a later term.
     */
    confirm: async (signal: AbortSignal): Promise<bigint> =>
      (await etcd.range({ prefix: keys.ca, limit: 1, keysOnly: true }, { signal })).raftTerm,
    /** Creates the record. Returns false if it already exists. */
    create: (record: CaRecord, write: CommitOptions = {}): Promise<boolean> => records.create('', record, write),
    /**
     * Replaces a former CA with the current one, in data that predates a rotation. Returns false if another replica did
     * so first.
     */
    supersede: async (record: CaRecord, write: CommitOptions = {}): Promise<boolean> => {
      const existing = await records.get('', { signal: write.signal });
      if (existing === null || existing.value.fingerprint === record.fingerprint) return false;
      return records.replace('', { value: record, expected: existing.modRevision }, write);
    },
  };
};
export type CaStore = ReturnType<typeof createCaStore>;

/**
 * Reads the CA record from an etcd that was started to inspect a backup. Returns null if there is no record.
 *
 * @throws AppError `RECORD_UNREADABLE` if the record cannot be decoded.
 */
export const readCaRecord = async (etcd: Pick<EtcdClient, 'get'>, signal: AbortSignal): Promise<CaRecord | null> => {
  const kv = await etcd.get(keys.ca, { signal, serializable: true });
  return kv === null ? null : createCodec(CaRecordSchema).decode(kv).value;
};
