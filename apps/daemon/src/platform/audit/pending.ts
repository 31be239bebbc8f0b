// Writes pending audit entries, and adds them to the hash chain of their class in large batches. See DESIGN.md.

import { keyAfter } from '@quorate/core/browse/key-order';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { MAX_TXN_OPS } from '@quorate/etcd/arguments';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { confirmedRead } from '../store/confirmed-read';
import { type RecordsEtcd, tryDecode } from '../store/records';
import type { CommitOptions } from '../store/txn';
import { type Appender, SMALL_BATCH_SIZE } from './appender';
import { type AppendWith, type AuditDraft, pendingCodec } from './records';

/** Each entry needs a put and a delete, and the head needs one more operation. */
export const MAX_PENDING_BATCH_SIZE = Math.floor((MAX_TXN_OPS - 1) / 2);
/** etcd accepts 1.5 MiB per transaction. Keys and hashes add about 400 bytes to each entry. */
const MAX_BATCH_BYTES = 1_000_000;
/** By this age, an entry has been chained, or the transaction of its change has failed. */
const REMEMBER_MS = 5_000;

type Pending = { readonly kv: KeyValue; readonly draft: AuditDraft };

/** Creates the pending entries of one class. `prefix` is the prefix of their keys. */
export const createPendingEntries = (etcd: RecordsEtcd, prefix: string, append: Appender['append']) => {
  /** This replica's recent entries by key, oldest first. They do not need to be parsed and validated again. */
  const recent = new Map<string, { readonly draft: AuditDraft; readonly atMs: number }>();
  /** True if this replica may have written an entry since it last started to chain. */
  let hasNew = false;
  /** The next batch size. It grows while batches succeed, and shrinks after conflicts and for large entries. */
  let batchSize = SMALL_BATCH_SIZE;
  const idSuffix = randomHex(8);
  let counter = 0;

  /** Chains one batch. `next` is the key at which to continue, or null if no entries remain. */
  const chainBatch = async (from: string, write: CommitOptions): Promise<{ count: number; next: string | null }> => {
    const limit = batchSize;
    // If this batch fails, for example because the response is too large, the next batch is small.
    batchSize = SMALL_BATCH_SIZE;
    const { kvs, more } = await confirmedRead(etcd, () =>
      etcd.range({ prefix, from, limit }, write.signal ? { signal: write.signal } : {}),
    );
    const fitting = takeFitting(kvs);
    // An unreadable entry is skipped and left in etcd, so that it does not block the others.
    const pending = fitting.flatMap((kv): Pending[] => {
      const draft = recent.get(kv.key)?.draft ?? tryDecode(pendingCodec, kv);
      return draft === null ? [] : [{ kv, draft }];
    });
    if (pending.length > 0) {
      const drafts = pending.map(({ draft }) => draft);
      if (!(await append({ drafts, arePending: true }, toRemoval(pending), write)).ok) return { count: 0, next: from };
      for (const { kv } of pending) recent.delete(kv.key);
    }
    const isCut = fitting.length < kvs.length;
    batchSize = Math.max(SMALL_BATCH_SIZE, isCut ? fitting.length : Math.min(4 * limit, MAX_PENDING_BATCH_SIZE));
    const last = fitting.at(-1);
    return { count: pending.length, next: last !== undefined && (more || isCut) ? keyAfter(last.key) : null };
  };

  const chainFrom = async (from: string, write: CommitOptions): Promise<number> => {
    hasNew = false;
    const nowMs = systemClock.monotonic();
    for (const [key, { atMs }] of recent) {
      if (nowMs - atMs < REMEMBER_MS) break;
      recent.delete(key);
    }
    let chained = 0;
    for (let next: string | null = from; next !== null;) {
      const batch: { count: number; next: string | null } = await chainBatch(next, write);
      chained += batch.count;
      next = batch.next;
    }
    return chained;
  };

  return {
    /**
     * Returns the put of a pending entry for the audited change's transaction, so that the change does not contend for
     * the head. The change's comparisons ensure that the entry is written once.
     */
    toPendingPut: (draft: AuditDraft): Op => {
      counter += 1;
      // The keys sort by time, and within a millisecond by creation order on this replica.
      const time = Date.parse(draft.at).toString(16).padStart(12, '0');
      const key = `${prefix}${time}-${counter.toString(16).padStart(12, '0')}-${idSuffix}`;
      const value = pendingCodec.encode({ v: 1, ...draft });
      recent.set(key, { draft, atMs: systemClock.monotonic() });
      hasNew = true;
      return { kind: 'put', key, value };
    },
    /** Call this after a pending entry is committed. Chaining that started before the commit did not see the entry. */
    markPending: (): void => {
      hasNew ||= recent.size > 0;
    },
    /** Adds all pending entries to the chain, and resolves to their number. */
    chainPending: (write: CommitOptions = {}): Promise<number> => chainFrom(prefix, write),
    /**
     * Like `chainPending`, but starts at this replica's oldest recent entry. etcd scans the keys of chained entries
     * until they are compacted, so a read of the whole prefix is too expensive to repeat several times a second.
     */
    chainRecent: async (write: CommitOptions = {}): Promise<number> => {
      const [oldest] = recent.keys();
      return hasNew && oldest !== undefined ? chainFrom(oldest, write) : 0;
    },
  };
};

/** Returns the first records that fit in one transaction. */
const takeFitting = (kvs: readonly KeyValue[]): readonly KeyValue[] => {
  let bytes = 0;
  return kvs.filter(({ value }, index) => {
    bytes += value.length;
    return index === 0 || bytes <= MAX_BATCH_BYTES;
  });
};

/** Deletes the pending entries, unless another replica has chained one of them. That is usually the oldest one. */
const toRemoval = (pending: readonly Pending[]): AppendWith => ({
  compares: pending.map(({ kv }) => ({ kind: 'mod-revision', key: kv.key, equals: kv.modRevision })),
  then: pending.map(({ kv }) => ({ kind: 'delete', key: kv.key })),
  reads: pending.slice(0, 1).map(({ kv }) => kv.key),
  holds: (reads) => reads.every((found) => found !== null),
});
