import { MemberIdSchema } from '@quorate/core/cluster/member';
import { EventSchema, type QuorateEvent } from '@quorate/core/events/event';
import { legacyEventType } from '@quorate/core/versions/legacy-names';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import type { EventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';
import { endCertificates } from '../certificates/ended-certificates-store';
import { FORMER_URL_MS } from './replicas-store';

/** A removal that somebody began, with the event that tells of it once the member is gone. */
const RemovalRowSchema = z.object({
  v: z.literal(1),
  memberId: MemberIdSchema,
  event: EventSchema.pick({ type: true, subject: true, detail: true }),
  begunAtMs: z.number().int(),
});
export type RemovalRow = z.infer<typeof RemovalRowSchema>;

/**
 * Removals under way. A replica that removes itself loses its etcd in the act and can tell nobody; so what is to be told is written before,
 * and whoever finds the member gone tells it: row and event change places in one transaction, which has one winner.
 */
export const createRemovalsStore = (
  etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>,
  events: Pick<EventsStore, 'toPut'>,
) => {
  const toStored = (row: RemovalRow) => ({ ...row, event: { ...row.event, type: legacyEventType(row.event.type) } });
  const rows = createRecords(etcd, { schema: RemovalRowSchema, prefix: keys.removals, keyOf: keys.removal, toStored });
  const unchanged = (stored: Stored<RemovalRow>): Compare => ({
    kind: 'mod-revision',
    key: keys.removal(stored.value.memberId),
    equals: stored.modRevision,
  });
  /** Where its replica was is known for as long as a page that it served may live: that page goes on elsewhere. */
  const leave = async (memberId: string, write: CommitOptions): Promise<Op[]> => {
    const key = keys.replica(memberId);
    const row = await etcd.get(key, write.signal ? { signal: write.signal } : {});
    return row === null
      ? []
      : [{ kind: 'put', key, value: row.value, lease: await grantLease({ etcd }, FORMER_URL_MS / 1_000, write) }];
  };
  const gone = (stored: Stored<RemovalRow>): Op => ({ kind: 'delete', key: keys.removal(stored.value.memberId) });
  return {
    list: async (read: ReadOptions = {}): Promise<Stored<RemovalRow>[]> => (await rows.list(read)).records,

    /** Writes the row, also over that of an earlier attempt. Resolves to what was written. */
    begin: async (row: RemovalRow, write: CommitOptions = {}): Promise<Stored<RemovalRow>> => {
      const read = write.signal ? { signal: write.signal } : {};
      for (;;) {
        const found = await rows.get(row.memberId, read);
        const written = found
          ? await rows.replace(row.memberId, { value: row, expected: found.modRevision }, write)
          : await rows.create(row.memberId, row, write);
        const stored = written ? await rows.get(row.memberId, read) : null;
        if (stored) return stored;
      }
    },

    /**
     * The member is gone: tells it, ends its certificates, and forgets where its replica was, after a while. Resolves to how many certificates ended; null when
     * somebody else did it.
     */
    finish: async (
      stored: Stored<RemovalRow>,
      event: QuorateEvent,
      write: CommitOptions = {},
    ): Promise<number | null> => {
      const { memberId } = stored.value;
      const ended = await endCertificates(etcd, { memberId, atMs: Date.parse(event.at) }, write);
      // The event first: it is nobody else's, so an answer that was lost is known by it. That the row is gone could be the work of others.
      const then = [await events.toPut(event, write), gone(stored), ...ended, ...(await leave(memberId, write))];
      return (await commit({ etcd }, { compares: [unchanged(stored)], then }, write)).ok ? ended.length : null;
    },

    /** The member stayed: nothing is to be told. */
    drop: async (stored: Stored<RemovalRow>, write: CommitOptions = {}): Promise<void> => {
      await commit({ etcd }, { compares: [unchanged(stored)], then: [gone(stored)] }, write);
    },
  };
};
export type RemovalsStore = ReturnType<typeof createRemovalsStore>;
