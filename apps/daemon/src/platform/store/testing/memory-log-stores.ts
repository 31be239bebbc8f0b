/** Stores of what only grows, in memory: events and the audit log; and join tokens. For tests that need their rooms and no etcd. */
import { type AuditEntry, AuditEntrySchema } from '@quorate/core/api/audit';
import { GENESIS, GENESIS_HASH, sealEntry } from '@quorate/core/audit/chain';
import type { QuorateEvent } from '@quorate/core/events/event';
import type { Op } from '@quorate/etcd/api';
import { createFeed } from '@quorate/kit/feed';
import type { JoinTokenRow, JoinTokensStore } from '../../../modules/cluster/join/tokens-store';
import { type AuditDraft, type AuditStore, sha256Hex } from '../../audit/store';
import type { EventsStore } from '../../events/store';
import type { Stored } from '../records';
import type { WriteOutcome } from '../txn';

/** What is left to be written when a record is in memory already. */
const NOTHING_MORE: Op = { kind: 'get', key: '' };

/** Its revision is the number of events. */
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
      return NOTHING_MORE;
    },
    toPutAgain: async () => NOTHING_MORE,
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
      let told = Number(fromRevision) - 1;
      for await (const length of count.watch(signal)) {
        if (length > told) yield { events: events.slice(told, length), revision: BigInt(length) };
        told = Math.max(told, length);
      }
    },
  };
};

export const createMemoryAuditStore = (): Omit<AuditStore, 'trim' | 'noteOwed'> => {
  const entries: AuditEntry[] = [];
  const add = (draft: AuditDraft): void => {
    // In the form and the order of the schema, as a stored one is read.
    entries.push(
      AuditEntrySchema.parse(
        sealEntry(
          { v: 1, ...draft, seq: entries.length + 1, prevHash: entries.at(-1)?.hash ?? GENESIS_HASH },
          sha256Hex,
        ),
      ),
    );
  };
  return {
    append: async (draft) => {
      add(draft);
      return { ok: true };
    },
    owe: (draft) => {
      add(draft);
      return NOTHING_MORE;
    },
    settleOwed: async () => 0,
    head: async () => entries.at(-1) ?? null,
    anchor: async () => ({ start: GENESIS, modRevision: 0n }),
    sift: async (fromSeq, limit) => entries.slice(fromSeq - 1, fromSeq - 1 + limit),
    range: async (fromSeq, limit) => ({ entries: entries.slice(fromSeq - 1, fromSeq - 1 + limit), unreadable: null }),
  };
};

export const createMemoryJoinTokensStore = (): Pick<JoinTokensStore, 'get' | 'list' | 'create' | 'replace'> => {
  const rows = new Map<string, Stored<JoinTokenRow>>();
  const put = (value: JoinTokenRow, modRevision: bigint): WriteOutcome => {
    if ((rows.get(value.id)?.modRevision ?? 0n) !== modRevision) return 'conflict';
    rows.set(value.id, { value, modRevision: modRevision + 1n, createRevision: 1n, lease: 0n });
    return 'committed';
  };
  return {
    get: async (id) => rows.get(id) ?? null,
    list: async () => [...rows.values()].map(({ value }) => value),
    create: async (row) => put(row, 0n),
    replace: async (read, row) => put(row, read.modRevision),
  };
};
