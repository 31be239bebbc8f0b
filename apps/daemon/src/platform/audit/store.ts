// Stores the audit log in etcd as a hash chain. Each append compares and updates a head record, which orders the
// entries of all replicas. A mutation can also write a pending entry in its own transaction, and that entry is added to
// the chain later. See DESIGN.md.

import { hash as hashOf } from 'node:crypto';
import { type ChainStart, GENESIS, GENESIS_HASH, withEntryHash } from '@quorate/core/audit/chain';
import { type AuditEntry, AuditEntrySchema } from '@quorate/core/audit/entry';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import { z } from 'zod';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import { createCodec, createTextPrefilter, type ReadOptions, type RecordsEtcd, tryDecode } from '../store/records';
import { createBatchLimiter } from '../store/shared-commit';
import { type CommitOptions, commit } from '../store/txn';

const HashSchema = z.string().regex(/^[0-9a-f]{64}$/);
const HeadSchema = z.object({ v: z.literal(1), seq: z.number().int().positive(), hash: HashSchema });
/** The first retained entry and the hash of the last deleted entry. Verification starts here. */
const AnchorSchema = z.object({
  v: z.literal(1),
  firstSeq: z.number().int().positive(),
  prevHash: HashSchema,
  trimmedAtMs: z.number().int(),
  by: z.string(),
});

/** The sequence number and hash of the newest entry. */
export type AuditHead = { readonly seq: number; readonly hash: string };
/** An entry without the fields that the store assigns. */
export type AuditDraft = Omit<AuditEntry, 'v' | 'seq' | 'prevHash' | 'hash'>;
/**
 * Additional comparisons and writes for an entry's transaction. After a failed comparison, `holds` receives the current
 * values of `reads`. If it returns false, the append gives up instead of retrying.
 */
export type AppendWith = {
  readonly compares: readonly Compare[];
  readonly then: readonly Op[];
  readonly reads: readonly string[];
  readonly holds: (reads: readonly (KeyValue | null)[]) => boolean;
};
/** The result of an append. If `ok` is false, the caller's own comparisons failed. */
export type Appended = { readonly ok: true } | { readonly ok: false; readonly reads: readonly (KeyValue | null)[] };
/** Entries in sequence order. If an entry is unreadable, the list stops before it and `unreadable` is its number. */
export type AuditRange = { readonly entries: readonly AuditEntry[]; readonly unreadable: number | null };

/**
 * The number of pending entries that are chained per transaction. Each needs a comparison, a put and a delete, and etcd
 * allows 128 comparisons and 128 operations.
 */
const PENDING_BATCH_SIZE = 50;
/** The limits for one batch: the number of entries (up to 40 KB each), and the callers' additional writes. */
const BATCH_LIMITS = { entries: 24, ops: 96, bytes: 400_000 };

/** Replicas append concurrently, and one of them wins each round. This many rounds are enough for five replicas. */
const APPEND_ROUNDS = 64;

export const sha256Hex = (text: string): string => hashOf('sha256', text);

/** `arePending` is true for pending entries, which another replica may be chaining at the same time. */
type Drafts = { readonly drafts: readonly AuditDraft[]; readonly arePending: boolean };
type Append = Drafts & { readonly other: AppendWith; readonly write: CommitOptions };
type QueuedAppend = Append & { readonly resolve: (appended: Promise<Appended>) => void };
type HeadState = { readonly head: AuditHead | null; readonly compare: Compare };

export const entryCodec = createCodec(AuditEntrySchema.strict());
/** The codec of a pending entry, which has no sequence number or hashes yet. */
export const pendingCodec = createCodec(AuditEntrySchema.omit({ seq: true, prevHash: true, hash: true }).strict());
export const headCodec = createCodec(HeadSchema);
export const anchorCodec = createCodec(AnchorSchema);

const toHeadState = (kv: KeyValue | null): HeadState =>
  kv === null
    ? { head: null, compare: { kind: 'create-revision', key: keys.auditHead, equals: 0n } }
    : {
        head: headCodec.decode(kv).value,
        compare: { kind: 'mod-revision', key: keys.auditHead, equals: kv.modRevision },
      };

const readHead = (etcd: RecordsEtcd, read: ReadOptions): Promise<KeyValue | null> =>
  confirmedRead(etcd, () => etcd.get(keys.auditHead, read.signal ? { signal: read.signal } : {}));

/**
 * Reads entries from `fromSeq`. Without `before`, etcd scans its index to the end of the log, regardless of the limit.
 */
const readEntries = async (
  etcd: RecordsEtcd,
  { fromSeq, limit, before }: { fromSeq: number; limit: number; before?: number },
  { signal }: ReadOptions,
) => {
  const range = {
    prefix: keys.audit,
    from: keys.auditEntry(fromSeq),
    before: before === undefined ? undefined : keys.auditEntry(before),
    limit,
  };
  return (await confirmedRead(etcd, () => etcd.range(range, signal ? { signal } : {}))).kvs;
};

/** Returns a function that appends entries. It queues this replica's appends, and retries if another replica wins. */
const createAppender = (etcd: RecordsEtcd) => {
  /** The head after this replica's last append. If another replica has appended since, the comparison fails. */
  let cachedHead: HeadState | null = null;
  /** Local appends are queued so that they do not conflict with each other. Queued appends are written as a batch. */
  const queue: QueuedAppend[] = [];
  let isDraining = false;

  const appendNow = async ({ drafts, arePending, other, write }: Append): Promise<Appended> => {
    for (let round = 0; round < APPEND_ROUNDS; round += 1) {
      write.signal?.throwIfAborted();
      const current: HeadState = cachedHead ?? toHeadState(await readHead(etcd, write));
      const entries = linkEntries(current.head ?? { seq: 0, hash: GENESIS_HASH }, drafts);
      const { seq, hash } = entries.at(-1) ?? { seq: 0, hash: GENESIS_HASH };
      const next = { v: 1 as const, seq, hash };
      const puts = entries.map(
        (entry): Op => ({ kind: 'put', key: keys.auditEntry(entry.seq), value: entryCodec.encode(entry) }),
      );
      const putHead: Op = { kind: 'put', key: keys.auditHead, value: headCodec.encode(next) };
      const result = await commit(
        { etcd },
        {
          compares: [current.compare, ...other.compares],
          then: [
            // `commit` uses the first write to tell a lost response from a conflict. A new entry is unique, so it can
            // go first. Another replica may have chained the same pending entries and more, so for those only the head
            // identifies this transaction.
            ...(arePending ? [putHead, ...puts] : [...puts, putHead]),
            ...other.then,
          ],
          reads: [keys.auditHead, ...other.reads],
        },
        write,
      );
      if (result.ok) {
        cachedHead = { head: next, compare: { kind: 'mod-revision', key: keys.auditHead, equals: result.revision } };
        return { ok: true };
      }
      const [found = null, ...reads] = result.reads;
      cachedHead = toHeadState(found);
      if (!other.holds(reads)) return { ok: false, reads };
    }
    cachedHead = null;
    throw new AppError('CONFLICT', {
      message: 'failed to write to the audit log because of too many concurrent writes',
    });
  };

  const drainQueue = async (): Promise<void> => {
    isDraining = true;
    for (let [first] = queue; first !== undefined; [first] = queue) {
      const batch = queue.splice(0, countBatchable(first, queue));
      const batchResult = appendNow(mergeAppends(first, batch));
      // If a condition in the batch fails, retry each append separately, so that the others still succeed.
      const appliesToAll =
        (await batchResult.then(
          ({ ok }) => ok,
          () => true,
        )) || batch.length === 1;
      for (const queued of batch) {
        const result = appliesToAll ? batchResult : appendNow(queued);
        queued.resolve(result);
        await result.catch(() => undefined);
      }
    }
    isDraining = false;
  };

  return (entries: Drafts, other: AppendWith = NO_EXTRA_OPS, write: CommitOptions = {}): Promise<Appended> =>
    new Promise((resolve) => {
      queue.push({ ...entries, other, write, resolve });
      if (!isDraining) void drainQueue();
    });
};

/** Returns how many appends from the front of the queue fit in one transaction. The result is at least 1. */
const countBatchable = (first: Append, queue: readonly Append[]): number => {
  if (first.write.signal?.aborted) return 1;
  const tryAdd = createBatchLimiter(BATCH_LIMITS);
  const front = queue.slice(0, BATCH_LIMITS.entries);
  const other = front.findIndex(
    ({ arePending, other, write }) =>
      arePending || write.totalMs !== first.write.totalMs || write.signal?.aborted || !tryAdd(other),
  );
  return other === -1 ? front.length : Math.max(1, other);
};

/** Merges appends into one. The batch uses the signal of the newest append, which has the most time left. */
const mergeAppends = (first: Append, all: readonly Append[]): Append => ({
  ...(all.at(-1) ?? first),
  drafts: all.flatMap(({ drafts }) => drafts),
  other: {
    compares: all.flatMap(({ other }) => other.compares),
    then: all.flatMap(({ other }) => other.then),
    reads: all.flatMap(({ other }) => other.reads),
    holds: (reads) => {
      const rest = [...reads];
      return all.every(({ other }) => other.holds(rest.splice(0, other.reads.length)));
    },
  },
});

/** Assigns sequence numbers and hashes to the drafts, continuing the chain after `head`. */
const linkEntries = (head: AuditHead, drafts: readonly AuditDraft[]): readonly AuditEntry[] => {
  let previous = head;
  return drafts.map((draft) => {
    const entry = withEntryHash({ v: 1, ...draft, seq: previous.seq + 1, prevHash: previous.hash }, sha256Hex);
    previous = entry;
    return entry;
  });
};

/** Decodes a pending entry. An unreadable entry is skipped and left in etcd, so that it does not block the others. */
const decodePending = (
  kv: KeyValue,
): { readonly key: string; readonly modRevision: bigint; readonly draft: AuditDraft }[] => {
  try {
    return [{ key: kv.key, modRevision: kv.modRevision, draft: pendingCodec.decode(kv).value }];
  } catch {
    return [];
  }
};

/** Chains the oldest batch of pending entries. `count` is 0 if there are none or another replica chained them first. */
const chainPendingBatch = async (
  etcd: RecordsEtcd,
  append: ReturnType<typeof createAppender>,
  write: CommitOptions,
): Promise<{ count: number; more: boolean }> => {
  const { kvs, more } = await confirmedRead(etcd, () =>
    etcd.range({ prefix: keys.auditPending, limit: PENDING_BATCH_SIZE }, write.signal ? { signal: write.signal } : {}),
  );
  const pending = kvs.flatMap(decodePending);
  if (pending.length === 0) return { count: 0, more: false };
  const other: AppendWith = {
    compares: pending.map(({ key, modRevision }) => ({ kind: 'mod-revision', key, equals: modRevision })),
    then: pending.map(({ key }) => ({ kind: 'delete', key })),
    reads: pending.map(({ key }) => key),
    holds: (reads) => reads.every((found) => found !== null),
  };
  const drafts = pending.map(({ draft }) => draft);
  const { ok } = await append({ drafts, arePending: true }, other, write);
  return { count: ok ? pending.length : 0, more: more || !ok };
};

/** Creates the store for the audit log's entries, head and anchor. */
export const createAuditStore = (etcd: RecordsEtcd) => {
  const anchor = async (read: ReadOptions = {}): Promise<{ start: ChainStart; modRevision: bigint }> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.auditAnchor, read.signal ? { signal: read.signal } : {}));
    if (kv === null) return { start: GENESIS, modRevision: 0n };
    const { firstSeq, prevHash } = anchorCodec.decode(kv).value;
    return { start: { firstSeq, prevHash }, modRevision: kv.modRevision };
  };

  const append = createAppender(etcd);
  /** True while this replica may have pending entries. */
  let mayHavePending = false;
  let pendingCounter = 0;
  /** Returns an ID that sorts by time, and within a millisecond by creation order on this replica. */
  const nextPendingId = (atMs: number): string => {
    pendingCounter += 1;
    return `${atMs.toString(16).padStart(12, '0')}-${pendingCounter.toString(16).padStart(8, '0')}-${randomHex(8)}`;
  };
  const chainPending = async (write: CommitOptions = {}): Promise<number> => {
    mayHavePending = false;
    for (let chained = 0; ; ) {
      const { count, more } = await chainPendingBatch(etcd, append, write);
      chained += count;
      if (!more) return chained;
    }
  };
  return {
    /** Appends an entry, atomically with the comparisons and writes in `other`. Throws the same errors as `commit`. */
    append: async (draft: AuditDraft, other?: AppendWith, write?: CommitOptions): Promise<Appended> => {
      // Chain this replica's earlier entries first, to keep their order. A failure there does not block this entry.
      if (mayHavePending) await chainPending(write).catch(() => undefined);
      return append({ drafts: [draft], arePending: false }, other, write);
    },
    /**
     * Returns the put of a pending entry for the audited change's transaction, so that the change does not contend for
     * the head. The change's comparisons ensure that the entry is written once. A reader or a background loop later
     * adds the entry to the chain.
     */
    toPendingPut: (draft: AuditDraft): Op => {
      mayHavePending = true;
      return {
        kind: 'put',
        key: keys.auditPendingEntry(nextPendingId(Date.parse(draft.at))),
        value: pendingCodec.encode({ v: 1, ...draft }),
      };
    },
    /** Call this after a pending entry is committed. An append that ran before the commit did not see the entry. */
    markPending: (): void => {
      mayHavePending = true;
    },
    /** Adds all pending entries to the chain, and resolves to their number. */
    chainPending,
    head: async (read: ReadOptions = {}): Promise<AuditHead | null> => {
      const kv = await readHead(etcd, read);
      return kv && headCodec.decode(kv).value;
    },
    anchor,
    /** Returns up to `limit` entries, starting at `fromSeq`. */
    range: async (fromSeq: number, limit: number, read: ReadOptions = {}): Promise<AuditRange> => {
      const bounded = await readEntries(etcd, { fromSeq, limit, before: fromSeq + limit }, read);
      // A short result means that the log ends here or has a gap, so read again without an upper bound.
      const kvs = bounded.length === limit ? bounded : await readEntries(etcd, { fromSeq, limit }, read);
      const entries: AuditEntry[] = [];
      for (const kv of kvs) {
        try {
          entries.push(entryCodec.decode(kv).value);
        } catch {
          return { entries, unreadable: Number(kv.key.slice(keys.audit.length)) };
        }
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
      const kvs = await readEntries(etcd, { fromSeq, limit: count, before: fromSeq + count }, read);
      return kvs.flatMap((kv, index) => (index === 0 || mayMatch(kv) ? (tryDecode(entryCodec, kv) ?? []) : []));
    },
    /**
     * Deletes the entries from `from.start.firstSeq` through `to.seq`, and moves the anchor past them. Resolves to
     * false if another replica trimmed first.
     */
    trim: async (
      from: { readonly start: ChainStart; readonly modRevision: bigint },
      to: { readonly seq: number; readonly hash: string; readonly nowMs: number; readonly by: string },
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const expiredKeys = Array.from({ length: to.seq - from.start.firstSeq + 1 }, (_, index) =>
        keys.auditEntry(from.start.firstSeq + index),
      );
      const value = anchorCodec.encode({
        v: 1,
        firstSeq: to.seq + 1,
        prevHash: to.hash,
        trimmedAtMs: to.nowMs,
        by: to.by,
      });
      const compare: Compare =
        from.modRevision === 0n
          ? { kind: 'create-revision', key: keys.auditAnchor, equals: 0n }
          : { kind: 'mod-revision', key: keys.auditAnchor, equals: from.modRevision };
      const then: Op[] = [
        { kind: 'put', key: keys.auditAnchor, value },
        ...expiredKeys.map((key): Op => ({ kind: 'delete', key })),
      ];
      return (await commit({ etcd }, { compares: [compare], then }, write)).ok;
    },
  };
};
export type AuditStore = ReturnType<typeof createAuditStore>;

const NO_EXTRA_OPS: AppendWith = { compares: [], then: [], reads: [], holds: () => true };
