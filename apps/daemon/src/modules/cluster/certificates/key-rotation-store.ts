// Stores the state of the latest cluster key rotation and each voter's report in etcd, and re-encrypts the stored
// secrets.

import {
  type KeyRotation,
  type KeyRotationReport,
  KeyRotationReportSchema,
  KeyRotationSchema,
} from '@quorate/core/cluster/key-rotation';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { keys, keysForKind } from '../../../platform/store/keys';
import {
  createCodec,
  createRecords,
  type ReadOptions,
  type RecordsEtcd,
  type Stored,
} from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';
import { watchForWakeUps } from '../../../platform/store/wake-watch';
import { ClusterKeyRecordSchema } from './cluster-key-store';
import { type Reencrypt, SECRET_KINDS, type SecretKind } from './stored-secrets';

const clusterKeyCodec = createCodec(ClusterKeyRecordSchema);
const PAGE_SIZE = 200;

/** Yields an item whenever the rotation record or a report changes, until the signal is aborted. */
export const watchKeyRotation = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  watchForWakeUps(etcd, { prefix: keys.keyRotation, signal });

/** Creates the store for the latest cluster key rotation and the voters' reports. */
export const createKeyRotationStore = (etcd: RecordsEtcd) => {
  const rotations = createRecords(etcd, {
    schema: KeyRotationSchema,
    prefix: keys.keyRotation,
    getKey: () => keys.keyRotation,
  });
  const reports = createRecords(etcd, {
    schema: KeyRotationReportSchema,
    ...keysForKind('cluster-key-rotation-reports'),
  });
  return {
    get: (read: ReadOptions = {}): Promise<Stored<KeyRotation> | null> => rotations.get('', read),
    reports: async (read: ReadOptions = {}): Promise<KeyRotationReport[]> =>
      (await reports.list(read)).records.map(({ value }) => value),
    /** Writes a new rotation, replacing the finished one. Returns false if the record was changed concurrently. */
    begin: (
      rotation: KeyRotation,
      previous: Stored<KeyRotation> | null,
      write: CommitOptions = {},
    ): Promise<boolean> =>
      previous === null
        ? rotations.create('', rotation, write)
        : rotations.replace('', { value: rotation, expected: previous.modRevision }, write),
    /**
     * Updates the rotation. On entering `use`, the same transaction also switches the cluster key record to the new
     * key. Returns false if a record was changed concurrently.
     */
    change: async (next: KeyRotation, previous: Stored<KeyRotation>, write: CommitOptions = {}): Promise<boolean> => {
      const compares: Compare[] = [{ kind: 'mod-revision', key: keys.keyRotation, equals: previous.modRevision }];
      const then: Op[] = [{ kind: 'put', key: keys.keyRotation, value: rotations.codec.encode(next) }];
      if (next.phase === 'use') {
        const kv = await etcd.get(keys.clusterKey, write.signal ? { signal: write.signal } : {});
        if (kv === null) return false;
        then.push({
          kind: 'put',
          key: keys.clusterKey,
          value: clusterKeyCodec.encode({ ...clusterKeyCodec.decode(kv).value, keyId: next.to }),
        });
        compares.push({ kind: 'mod-revision', key: keys.clusterKey, equals: kv.modRevision });
      }
      return (await commit({ etcd }, { compares, then }, write)).ok;
    },
    /** Writes a voter's report if it has changed. Each voter is the only writer of its own report. */
    report: async (report: KeyRotationReport, write: CommitOptions = {}): Promise<void> => {
      const existing = await reports.get(report.memberId, { signal: write.signal });
      if (existing === null) await reports.create(report.memberId, report, write);
      else if (JSON.stringify(existing.value) !== JSON.stringify(report))
        await reports.replace(report.memberId, { value: report, expected: existing.modRevision }, write);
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
        for (let from: string | undefined; ; ) {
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
export type KeyRotationStore = ReturnType<typeof createKeyRotationStore>;
