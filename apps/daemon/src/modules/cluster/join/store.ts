import { isJoinLive } from '@quorate/core/cluster/join-saga';
import { type JoinRecord, JoinRecordSchema } from '@quorate/core/join/join-record';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';
import { buildRevokeOps } from '../../certificates/revocations-store';
import type { JoinTokenRecord, JoinTokensStore } from './tokens-store';

/** A reservation expires after this time, unless a prepare or commit request of the joining host renews it. */
export const RESERVATION_TTL_SECONDS = 60;
/** Finished joins stay listed for a day. */
const KEEP_FINISHED_SECONDS = 24 * 3600;

type JoinsEtcd = RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>;

/** `join` and `token` are the records as they were read. `record` and `updatedToken` are their new values. */
type AdmitChange = {
  join: Stored<JoinRecord>;
  record: JoinRecord;
  token: Stored<JoinTokenRecord>;
  updatedToken: JoinTokenRecord;
  admissionAt?: bigint;
};

/** `join` is the record as it was read, and `record` is its final value. */
type FinishChange = {
  join: Stored<JoinRecord>;
  record: JoinRecord;
  token?: { stored: Stored<JoinTokenRecord>; updatedToken: JoinTokenRecord } | undefined;
};

const putAdmission = ({ id }: JoinRecord): Op => ({
  kind: 'put',
  key: keys.admission,
  value: new TextEncoder().encode(id),
});

const unchanged = (key: string, stored: Stored<unknown>): Compare => ({
  kind: 'mod-revision',
  key,
  equals: stored.modRevision,
});

/**
 * Creates the store for join records, with the transactions that also update join tokens and the admission key.
 *
 * The admission key exists while any join is admitted and unfinished, and holds the ID of one such join. Every
 * transaction that admits or finishes a join compares the key's revision, which serializes these transactions. Write
 * methods return false if a compared key has changed.
 */
export const createJoinsStore = (etcd: JoinsEtcd, tokens: Pick<JoinTokensStore, 'codec'>) => {
  const collection = createRecords(etcd, { schema: JoinRecordSchema, prefix: keys.joins, getKey: keys.join });
  const grant = (ttl: number, write: CommitOptions) => grantLease({ etcd }, ttl, write);

  const putToken = (token: JoinTokenRecord, lease: bigint): Op => ({
    kind: 'put',
    key: keys.joinToken(token.id),
    value: tokens.codec.encode(token),
    lease,
  });
  const putJoin = (record: JoinRecord, lease?: bigint): Op => ({
    kind: 'put',
    key: keys.join(record.id),
    value: collection.codec.encode(record),
    ...(lease === undefined ? {} : { lease }),
  });

  return {
    get: (id: string, read: ReadOptions = {}): Promise<Stored<JoinRecord> | null> => collection.get(id, read),
    list: (read: ReadOptions = {}) => collection.list(read),

    /** Creates a reservation, or renews the `stored` one with a new lease. */
    reserve: async (
      record: JoinRecord,
      stored: Stored<JoinRecord> | null,
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const lease = await grant(RESERVATION_TTL_SECONDS, write);
      return stored
        ? collection.replace(record.id, { value: record, expected: stored.modRevision, lease }, write)
        : collection.create(record.id, record, { ...write, lease });
    },

    /** Returns the join ID and revision of the admission key, or null if no join is admitted. */
    admitted: async (read: ReadOptions = {}): Promise<{ joinId: string; modRevision: bigint } | null> => {
      const kv = await etcd.get(keys.admission, read.signal ? { signal: read.signal } : {});
      return kv ? { joinId: new TextDecoder().decode(kv.value), modRevision: kv.modRevision } : null;
    },

    /**
     * Consumes a token use and admits the join in one transaction, if the admission key has the revision `admissionAt`.
     * By default, the key must not exist.
     */
    admit: async (change: AdmitChange, write: CommitOptions = {}): Promise<boolean> => {
      const result = await commit(
        { etcd },
        {
          compares: [
            unchanged(keys.join(change.record.id), change.join),
            unchanged(keys.joinToken(change.updatedToken.id), change.token),
            { kind: 'mod-revision', key: keys.admission, equals: change.admissionAt ?? 0n },
          ],
          then: [
            putJoin(change.record),
            putToken(change.updatedToken, change.token.lease),
            putAdmission(change.record),
          ],
        },
        write,
      );
      return result.ok;
    },

    /** Updates a record and keeps its lease. An admitted join has no lease until it finishes. */
    replace: (stored: Stored<JoinRecord>, record: JoinRecord, write: CommitOptions = {}): Promise<boolean> =>
      collection.replace(
        record.id,
        { value: record, expected: stored.modRevision, ...(stored.lease === 0n ? {} : { lease: stored.lease }) },
        write,
      ),

    /**
     * Marks a join as promoted or rolled back, and keeps its record for a day. If the join holds the admission key, the
     * key passes to a concurrent join or is deleted. A rollback revokes the join's certificates. Pass `token` to return
     * the token use in the same transaction.
     */
    finish: async (change: FinishChange, write: CommitOptions = {}): Promise<boolean> => {
      const lease = await grant(KEEP_FINISHED_SECONDS, write);
      const admission = await etcd.get(keys.admission, write.signal ? { signal: write.signal } : {});
      const holdsAdmission = admission !== null && new TextDecoder().decode(admission.value) === change.record.id;
      const compares: Compare[] = [
        unchanged(keys.join(change.record.id), change.join),
        { kind: 'mod-revision', key: keys.admission, equals: admission?.modRevision ?? 0n },
      ];
      const { phase, certificates = [], updatedAtMs } = change.record;
      const then: Op[] = [
        putJoin(change.record, lease),
        ...(phase === 'undone' ? await buildRevokeOps(etcd, { serials: certificates, atMs: updatedAtMs }, write) : []),
      ];
      if (holdsAdmission) {
        const { records } = await collection.list(write.signal ? { signal: write.signal } : {});
        const concurrentJoin = records.find(
          ({ value }) => value.id !== change.record.id && value.admittedAtMs !== null && isJoinLive(value.phase),
        );
        if (concurrentJoin) compares.push(unchanged(keys.join(concurrentJoin.value.id), concurrentJoin));
        then.push(concurrentJoin ? putAdmission(concurrentJoin.value) : { kind: 'delete', key: keys.admission });
      }
      if (change.token) {
        compares.push(unchanged(keys.joinToken(change.token.updatedToken.id), change.token.stored));
        then.push(putToken(change.token.updatedToken, change.token.stored.lease));
      }
      return (await commit({ etcd }, { compares, then }, write)).ok;
    },
  };
};
export type JoinsStore = ReturnType<typeof createJoinsStore>;
