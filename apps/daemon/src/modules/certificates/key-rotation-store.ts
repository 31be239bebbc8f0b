// Stores each voter's report of a cluster key rotation in etcd, and re-encrypts the stored secrets.

import { type KeyRotationReport, KeyRotationReportSchema } from '@quorate/core/cluster/key-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import { keys, keysForKind } from '../../platform/store/keys';
import { createCodec, createRecords, type ReadOptions, type RecordsEtcd } from '../../platform/store/records';
import { type CommitOptions, commit, type Txn } from '../../platform/store/txn';
import { ClusterKeyRecordSchema } from './cluster-key-store';
import { type Reencrypt, SECRET_KINDS, type SecretKind } from './stored-secrets';

const clusterKeyCodec = createCodec(ClusterKeyRecordSchema);
const PAGE_SIZE = 200;

export const createKeyRotationStore = (etcd: RecordsEtcd) => {
  const reports = createRecords(etcd, {
    schema: KeyRotationReportSchema,
    ...keysForKind('cluster-key-rotation-reports'),
  });
  return {
    reports: async (read: ReadOptions = {}): Promise<KeyRotationReport[]> =>
      (await reports.list(read)).records.map(({ value }) => value),
    /** Returns the transaction that switches the cluster key record to another key. */
    planSwitch: async (keyId: string, signal: AbortSignal): Promise<Txn> => {
      const key = keys.clusterKey;
      const kv = await etcd.get(key, { signal });
      if (kv === null) throw new AppError('CLUSTER_KEY_MISSING', { message: 'the cluster key has no record yet' });
      const value = clusterKeyCodec.encode({ ...clusterKeyCodec.decode(kv).value, keyId });
      return { compares: [{ kind: 'mod-revision', key, equals: kv.modRevision }], then: [{ kind: 'put', key, value }] };
    },
    /** Writes a voter's report if it has changed. Each voter is the only writer of its own report. */
    report: async (report: KeyRotationReport, write: CommitOptions = {}): Promise<void> => {
      await reports.modify(
        report.memberId,
        (old) => (JSON.stringify(old) === JSON.stringify(report) ? null : { value: report }),
        write,
      );
    },
    /**
     * Re-encrypts the long-lived secrets. A record that is modified concurrently is left unchanged, and the next call
     * processes it.
     *
     * @returns The number of records that needed re-encryption.
     */
    reencryptAll: async (reencrypt: Reencrypt, signal: AbortSignal): Promise<number> => {
      let total = 0;
      for (const kind of SECRET_KINDS) total += await reencryptKind(kind);
      return total;

      async function reencryptKind({ prefix, rewrite }: SecretKind): Promise<number> {
        let changed = 0;
        for (let from: string | undefined; ;) {
          const page = await etcd.range(
            { prefix, limit: PAGE_SIZE, ...(from === undefined ? {} : { from }) },
            { signal },
          );
          for (const kv of page.kvs) {
            const value = rewrite(kv, reencrypt);
            if (value === null) continue;
            const compares = [{ kind: 'mod-revision' as const, key: kv.key, equals: kv.modRevision }];
            await commit(
              { etcd },
              { compares, then: [{ kind: 'put', key: kv.key, value, lease: kv.lease }] },
              { signal },
            );
            changed += 1;
          }
          const last = page.kvs.at(-1);
          if (!page.more || last === undefined) return changed;
          from = `${last.key}\0`;
        }
      }
    },
  };
};
