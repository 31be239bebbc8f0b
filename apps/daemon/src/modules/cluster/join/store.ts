import { type JoinRecord, JoinRecordSchema } from '@quorate/core/join/join-record';
import { isJoinLive } from '@quorate/core/join/saga';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';
import { endSerials } from '../certificates/ended-certificates-store';
import type { JoinTokenRow, JoinTokensStore } from './tokens-store';

/** A reservation that nobody refreshes dies after this; every prepare and commit call of the joiner refreshes it. */
export const RESERVATION_TTL_SECONDS = 60;
/** Finished joins stay listed for a day. */
const KEEP_FINISHED_SECONDS = 24 * 3600;

type JoinsEtcd = RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>;

/**
 * Join records, and the transactions that tie them to tokens and to the admission key. The admission key is there for as long as a join
 * is admitted and not finished, and holds the id of one of them. Whoever admits or finishes compares it, so that they take turns.
 */
export const createJoinsStore = (etcd: JoinsEtcd, tokens: Pick<JoinTokensStore, 'codec'>) => {
  const rows = createRecords(etcd, { schema: JoinRecordSchema, prefix: keys.joins, keyOf: keys.join });
  const grant = (ttl: number, write: CommitOptions) => grantLease({ etcd }, ttl, write);

  const putToken = (row: JoinTokenRow, lease: bigint): Op => ({
    kind: 'put',
    key: keys.joinToken(row.id),
    value: tokens.codec.encode(row),
    lease,
  });
  const putJoin = (record: JoinRecord, lease?: bigint): Op => ({
    kind: 'put',
    key: keys.join(record.id),
    value: rows.codec.encode(record),
    ...(lease === undefined ? {} : { lease }),
  });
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

  return {
    get: (id: string, read: ReadOptions = {}): Promise<Stored<JoinRecord> | null> => rows.get(id, read),
    list: (read: ReadOptions = {}) => rows.list(read),

    /** Writes a reservation (new, or again with a fresh lease). False: somebody else changed it. */
    reserve: async (
      record: JoinRecord,
      stored: Stored<JoinRecord> | null,
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const lease = await grant(RESERVATION_TTL_SECONDS, write);
      return stored
        ? rows.replace(record.id, { value: record, expected: stored.modRevision, lease }, write)
        : rows.create(record.id, record, { ...write, lease });
    },

    /** Id of the admitted join and the revision of the admission key; null when nobody is admitted. */
    admitted: async (read: ReadOptions = {}): Promise<{ joinId: string; modRevision: bigint } | null> => {
      const kv = await etcd.get(keys.admission, read.signal ? { signal: read.signal } : {});
      return kv ? { joinId: new TextDecoder().decode(kv.value), modRevision: kv.modRevision } : null;
    },

    /** Spends a token use and admits the join, in one transaction, only while the admission key is at `admissionAt`. Default: while there is none. */
    admit: async (
      change: {
        join: Stored<JoinRecord>;
        record: JoinRecord;
        token: Stored<JoinTokenRow>;
        tokenRow: JoinTokenRow;
        admissionAt?: bigint;
      },
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const result = await commit(
        { etcd },
        {
          compares: [
            unchanged(keys.join(change.record.id), change.join),
            unchanged(keys.joinToken(change.tokenRow.id), change.token),
            { kind: 'mod-revision', key: keys.admission, equals: change.admissionAt ?? 0n },
          ],
          then: [putJoin(change.record), putToken(change.tokenRow, change.token.lease), putAdmission(change.record)],
        },
        write,
      );
      return result.ok;
    },

    /** Changes an admitted join, which has no lease, or one that is over, which keeps its own. */
    replace: (stored: Stored<JoinRecord>, record: JoinRecord, write: CommitOptions = {}): Promise<boolean> =>
      rows.replace(
        record.id,
        { value: record, expected: stored.modRevision, ...(stored.lease === 0n ? {} : { lease: stored.lease }) },
        write,
      ),

    /**
     * Ends a join, promoted or undone, and if it holds the admission passes that to a join beside it, or frees it; `token` gives the use back. The certificates of one that is undone end with it.
     * The record stays for a day.
     */
    finish: async (
      change: {
        join: Stored<JoinRecord>;
        record: JoinRecord;
        token?: { stored: Stored<JoinTokenRow>; row: JoinTokenRow } | undefined;
      },
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const lease = await grant(KEEP_FINISHED_SECONDS, write);
      const holder = await etcd.get(keys.admission, write.signal ? { signal: write.signal } : {});
      const holds = holder !== null && new TextDecoder().decode(holder.value) === change.record.id;
      const compares: Compare[] = [
        unchanged(keys.join(change.record.id), change.join),
        { kind: 'mod-revision', key: keys.admission, equals: holder?.modRevision ?? 0n },
      ];
      const { phase, certificates = [], updatedAtMs } = change.record;
      const then: Op[] = [
        putJoin(change.record, lease),
        ...(phase === 'undone' ? await endSerials(etcd, { serials: certificates, atMs: updatedAtMs }, write) : []),
      ];
      if (holds) {
        const { records } = await rows.list(write.signal ? { signal: write.signal } : {});
        const beside = records.find(
          ({ value }) => value.id !== change.record.id && value.admittedAtMs !== null && isJoinLive(value.phase),
        );
        if (beside) compares.push(unchanged(keys.join(beside.value.id), beside));
        then.push(beside ? putAdmission(beside.value) : { kind: 'delete', key: keys.admission });
      }
      if (change.token) {
        compares.push(unchanged(keys.joinToken(change.token.row.id), change.token.stored));
        then.push(putToken(change.token.row, change.token.stored.lease));
      }
      return (await commit({ etcd }, { compares, then }, write)).ok;
    },
  };
};
export type JoinsStore = ReturnType<typeof createJoinsStore>;
