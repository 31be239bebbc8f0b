import { MemberIdSchema } from '@quorate/core/cluster/member';
import { EventSchema, type QuorateEvent } from '@quorate/core/events/event';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import type { EventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';
import { FORMER_URL_RETENTION_MS } from '../definitions/replica';
import { buildRevokeMemberOps } from './revoke-member';

/** A removal in progress, with the event to record once the member is gone. */
// @stored etcd/removals
export const RemovalRecordSchema = z.object({
  v: z.literal(1),
  memberId: MemberIdSchema,
  event: EventSchema.pick({ type: true, subject: true, detail: true }),
  startedAtMs: z.number().int(),
});
export type RemovalRecord = z.infer<typeof RemovalRecordSchema>;

/**
 * Creates the store for removals in progress. A replica that removes itself loses its etcd and cannot record the event
 * afterward. The event is therefore stored in advance, and any voter that finds the member gone replaces the record
 * with the event in one transaction. Only one voter's transaction succeeds.
 */
export const createRemovalsStore = (
  etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>,
  events: Pick<EventsStore, 'toPut'>,
) => {
  const records = createRecords(etcd, {
    schema: RemovalRecordSchema,
    prefix: keys.removals,
    getKey: keys.removal,
  });
  const unchanged = (stored: Stored<RemovalRecord>): Compare => ({
    kind: 'mod-revision',
    key: keys.removal(stored.value.memberId),
    equals: stored.modRevision,
  });
  /**
   * Returns the operation that makes the member's replica record expire. The record is kept for as long as a dashboard
   * page that the replica served may stay open, because that page fails over to other replicas.
   */
  const expireReplicaRecord = async (memberId: string, write: CommitOptions): Promise<Op[]> => {
    const key = keys.replica(memberId);
    const record = await etcd.get(key, write.signal ? { signal: write.signal } : {});
    return record === null
      ? []
      : [
          {
            kind: 'put',
            key,
            value: record.value,
            lease: await grantLease({ etcd }, FORMER_URL_RETENTION_MS / 1_000, write),
          },
        ];
  };
  const deleteOp = (stored: Stored<RemovalRecord>): Op => ({
    kind: 'delete',
    key: keys.removal(stored.value.memberId),
  });
  return {
    list: async (read: ReadOptions = {}): Promise<Stored<RemovalRecord>[]> => (await records.list(read)).records,

    /** Writes the record, replacing that of an earlier attempt, and returns the stored record. */
    begin: async (record: RemovalRecord, write: CommitOptions = {}): Promise<Stored<RemovalRecord>> => {
      const read = write.signal ? { signal: write.signal } : {};
      return retryOnConflict({ signal: write.signal }, async () => {
        const existing = await records.get(record.memberId, read);
        const written = existing
          ? await records.replace(record.memberId, { value: record, expected: existing.modRevision }, write)
          : await records.create(record.memberId, record, write);
        const stored = written ? await records.get(record.memberId, read) : null;
        return stored ?? RETRY;
      });
    },

    /**
     * Finishes the removal of a member that is gone: records the event, revokes the member's certificates and makes its
     * replica record expire. Returns the number of revoked certificates, or null if another voter finished first.
     */
    finish: async (
      stored: Stored<RemovalRecord>,
      event: QuorateEvent,
      write: CommitOptions = {},
    ): Promise<number | null> => {
      const { memberId } = stored.value;
      const revokeOps = await buildRevokeMemberOps(etcd, { memberId, atMs: Date.parse(event.at) }, write);
      // The event comes first, because after a lost response only this unique key proves that this transaction was
      // committed. Another voter could also have deleted the record.
      const then = [
        await events.toPut(event, write),
        deleteOp(stored),
        ...revokeOps,
        ...(await expireReplicaRecord(memberId, write)),
      ];
      return (await commit({ etcd }, { compares: [unchanged(stored)], then }, write)).ok ? revokeOps.length : null;
    },

    /** Discards the record of a removal that did not happen, without an event. */
    drop: async (stored: Stored<RemovalRecord>, write: CommitOptions = {}): Promise<void> => {
      await commit({ etcd }, { compares: [unchanged(stored)], then: [deleteOp(stored)] }, write);
    },
  };
};
export type RemovalsStore = ReturnType<typeof createRemovalsStore>;
