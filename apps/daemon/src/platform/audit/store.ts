// Stores one class of the audit log in etcd as a hash chain. A mutation either appends its entry (`appender.ts`), or
// writes a pending entry in its own transaction (`pending.ts`). See DESIGN.md.

import { type ChainStart, GENESIS } from '@quorate/core/audit/chain';
import type { AuditClass, AuditEntry } from '@quorate/core/audit/entry';
import type { Compare, Op } from '@quorate/etcd/api';
import { confirmedRead } from '../store/confirmed-read';
import { keysForAudit } from '../store/keys';
import { createTextPrefilter, type ReadOptions, type RecordsEtcd, tryDecode } from '../store/records';
import { type CommitOptions, commit } from '../store/txn';
import { createAppender } from './appender';
import { createPendingEntries } from './pending';
import {
  type Appended,
  type AppendWith,
  type AuditDraft,
  type AuditHead,
  anchorCodec,
  entryCodec,
  headCodec,
  readKey,
} from './records';

/** Entries in sequence order. If an entry is unreadable, the list stops before it and `unreadable` is its number. */
export type AuditRange = { readonly entries: readonly AuditEntry[]; readonly unreadable: number | null };
/** Where the retained entries start. `totalBytes` is the size of all deleted entries. */
export type AuditAnchor = { readonly start: ChainStart; readonly totalBytes: number; readonly modRevision: bigint };
/** With `revision`, the read returns the entries as they were at that etcd revision. */
type EntriesRead = ReadOptions & { readonly revision?: bigint | undefined };

/** Creates the store for the entries, the head and the anchor of one class. */
export const createAuditStore = (etcd: RecordsEtcd, auditClass: AuditClass = 'security') => {
  const keys = keysForAudit(auditClass);
  const appender = createAppender(etcd, auditClass);
  const pending = createPendingEntries(etcd, keys.pending, appender.append);
  const reader = createReader(etcd, auditClass);
  /** `totalBytes` of the anchor when this replica last read or wrote it. */
  let trimmedBytes = 0;
  return {
    ...pending,
    ...reader,
    /** Appends an entry, atomically with the comparisons and writes in `other`. Throws the same errors as `commit`. */
    append: async (draft: AuditDraft, other?: AppendWith, write?: CommitOptions): Promise<Appended> => {
      // Chain this replica's earlier entries first, to keep their order. A failure there does not block this entry.
      await pending.chainRecent(write).catch(() => undefined);
      return appender.append({ drafts: [draft], arePending: false }, other, write);
    },
    anchor: async (read: ReadOptions = {}): Promise<AuditAnchor> => {
      const kv = await readKey(etcd, keys.anchor, read);
      if (kv === null) return { start: GENESIS, totalBytes: 0, modRevision: 0n };
      const { firstSeq, prevHash, totalBytes } = anchorCodec.decode(kv).value;
      trimmedBytes = totalBytes;
      return { start: { firstSeq, prevHash }, totalBytes, modRevision: kv.modRevision };
    },
    /** Returns the chain's size after this replica's last append. It is too large if another replica has trimmed. */
    knownBytes: (): number => appender.knownTotalBytes() - trimmedBytes,
    /**
     * Deletes the entries from `from.start.firstSeq` through `to.seq`, and moves the anchor past them. Resolves to
     * false if another replica trimmed first.
     */
    trim: async (
      from: AuditAnchor,
      to: AuditHead & { readonly nowMs: number; readonly by: string },
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const { seq, hash, totalBytes, nowMs, by } = to;
      const value = anchorCodec.encode({ v: 1, firstSeq: seq + 1, prevHash: hash, totalBytes, trimmedAtMs: nowMs, by });
      const compare: Compare =
        from.modRevision === 0n
          ? { kind: 'create-revision', key: keys.anchor, equals: 0n }
          : { kind: 'mod-revision', key: keys.anchor, equals: from.modRevision };
      const then: Op[] = [
        { kind: 'put', key: keys.anchor, value },
        { kind: 'delete', key: keys.entry(from.start.firstSeq), through: keys.entry(seq) },
      ];
      const { ok } = await commit({ etcd }, { compares: [compare], then }, write);
      if (ok) trimmedBytes = totalBytes;
      return ok;
    },
  };
};
export type AuditStore = ReturnType<typeof createAuditStore>;

const createReader = (etcd: RecordsEtcd, auditClass: AuditClass) => {
  const keys = keysForAudit(auditClass);
  /** Without `before`, etcd scans its index to the end of the chain, regardless of the limit. */
  const readEntries = async (
    { fromSeq, limit, before }: { fromSeq: number; limit: number; before?: number },
    { signal, revision }: EntriesRead,
  ) => {
    const range = {
      prefix: keys.entries,
      from: keys.entry(fromSeq),
      before: before === undefined ? undefined : keys.entry(before),
      limit,
      ...(revision === undefined ? {} : { revision }),
    };
    return (await confirmedRead(etcd, () => etcd.range(range, signal ? { signal } : {}))).kvs;
  };
  return {
    head: async (read: ReadOptions = {}): Promise<AuditHead | null> => {
      const kv = await readKey(etcd, keys.head, read);
      return kv && headCodec.decode(kv).value;
    },
    /** Returns etcd's current revision. */
    revision: async ({ signal }: ReadOptions): Promise<bigint> =>
      (await confirmedRead(etcd, () => etcd.range({ prefix: keys.head }, signal ? { signal } : {}))).revision,
    /** Returns up to `limit` entries, starting at `fromSeq`. */
    range: async (fromSeq: number, limit: number, read: EntriesRead = {}): Promise<AuditRange> => {
      const bounded = await readEntries({ fromSeq, limit, before: fromSeq + limit }, read);
      // A short result means that the chain ends here or has a gap, so read again without an upper bound.
      const kvs = bounded.length === limit ? bounded : await readEntries({ fromSeq, limit }, read);
      const entries: AuditEntry[] = [];
      for (const kv of kvs) {
        const entry = tryDecode(entryCodec, kv);
        if (entry === null) return { entries, unreadable: Number(kv.key.slice(keys.entries.length)) };
        entries.push(entry);
      }
      return { entries, unreadable: null };
    },
    /**
     * Returns the readable entries among `count` sequence numbers from `fromSeq` that may contain every term in
     * `searchTexts`. The oldest entry is always included, so that the caller can check its time.
     */
    search: async (
      fromSeq: number,
      count: number,
      read: ReadOptions & { readonly searchTexts: readonly (string | undefined)[] },
    ): Promise<readonly AuditEntry[]> => {
      const mayMatch = createTextPrefilter(read.searchTexts);
      const kvs = await readEntries({ fromSeq, limit: count, before: fromSeq + count }, read);
      return kvs.flatMap((kv, index) => (index === 0 || mayMatch(kv) ? (tryDecode(entryCodec, kv) ?? []) : []));
    },
  };
};
