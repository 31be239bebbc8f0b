/** In-memory stores for events, the audit log and join tokens, for tests that run those services without etcd. */

import { GENESIS } from '@quorate/core/audit/chain';
import { type AuditClass, type AuditEntry, AuditEntrySchema } from '@quorate/core/audit/entry';
import type { QuorateEvent } from '@quorate/core/events/event';
import type { Op } from '@quorate/etcd/api';
import { createFeed } from '@quorate/kit/feed';
import type { JoinTokenRecord, JoinTokensStore } from '../../../modules/cluster/join/tokens-store';
import { EMPTY_HEAD, linkEntries } from '../../audit/appender';
import type { AuditLogStore } from '../../audit/audit-log';
import type { AuditDraft } from '../../audit/records';
import type { EventsStore } from '../../events/store';
import type { Stored } from '../records';
import type { WriteOutcome } from '../txn';

/** A placeholder operation for a record that has already been added in memory. */
const NO_OP: Op = { kind: 'get', key: '' };

/** Creates an in-memory events store. Its revision is the number of events. */
export const createMemoryEventsStore = (): EventsStore => {
  const events: QuorateEvent[] = [];
  const count = createFeed(0);
  const append = async (event: QuorateEvent): Promise<void> => {
    events.push(event);
    count.set(events.length);
  };
  return {
    append,
    toPut: async (event) => {
      await append(event);
      return NO_OP;
    },
    count: async () => events.length,
    toRestorePut: async () => NO_OP,
    remove: () => Promise.reject(new Error('the in-memory store keeps all events')),
    page: async ({ limit, before }) => {
      const older = events
        .filter(({ id }) => before === undefined || id < before)
        .sort((a, b) => (a.id < b.id ? 1 : -1));
      return {
        events: older.slice(0, limit),
        more: older.length > limit,
        revision: BigInt(events.length),
        lastId: older.slice(0, limit).at(-1)?.id,
      };
    },
    follow: async function* (fromRevision, signal) {
      let deliveredCount = Number(fromRevision) - 1;
      for await (const length of count.watch(signal)) {
        if (length > deliveredCount) yield { events: events.slice(deliveredCount, length), revision: BigInt(length) };
        deliveredCount = Math.max(deliveredCount, length);
      }
    },
  };
};

/** Creates an in-memory audit store, which adds pending entries to the hash chain immediately. */
export const createMemoryAuditStore = (auditClass: AuditClass): AuditLogStore => {
  const entries: AuditEntry[] = [];
  const add = (draft: AuditDraft): void => {
    // Parsing gives the entry the same fields and key order as an entry that is read from etcd.
    entries.push(AuditEntrySchema.parse(linkEntries(entries.at(-1) ?? EMPTY_HEAD, [draft], auditClass)[0]));
  };
  return {
    append: async (draft) => {
      add(draft);
      return { ok: true };
    },
    toPendingPut: (draft) => {
      add(draft);
      return NO_OP;
    },
    chainPending: async () => 0,
    head: async () => entries.at(-1) ?? null,
    anchor: async () => ({ start: GENESIS, totalBytes: 0, modRevision: 0n }),
    revision: async () => 0n,
    search: async (fromSeq, limit) => entries.slice(fromSeq - 1, fromSeq - 1 + limit),
    range: async (fromSeq, limit) => ({ entries: entries.slice(fromSeq - 1, fromSeq - 1 + limit), unreadable: null }),
  };
};

/** Creates an in-memory join token store with compare-and-swap writes. */
export const createMemoryJoinTokensStore = (): Pick<JoinTokensStore, 'get' | 'list' | 'create' | 'replace'> => {
  const records = new Map<string, Stored<JoinTokenRecord>>();
  const put = (value: JoinTokenRecord, modRevision: bigint): WriteOutcome => {
    if ((records.get(value.id)?.modRevision ?? 0n) !== modRevision) return 'conflict';
    records.set(value.id, { value, modRevision: modRevision + 1n, createRevision: 1n, lease: 0n });
    return 'committed';
  };
  return {
    get: async (id) => records.get(id) ?? null,
    list: async () => [...records.values()].map(({ value }) => value),
    create: async (record) => put(record, 0n),
    replace: async (read, record) => put(record, read.modRevision),
  };
};
