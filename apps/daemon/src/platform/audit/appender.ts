// Appends entries to the hash chain of one class. Each append compares and updates a head record, which orders the
// entries of all replicas. See DESIGN.md.

import { GENESIS_HASH, withEntryHash } from '@quorate/core/audit/chain';
import type { AuditClass, AuditEntry } from '@quorate/core/audit/entry';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import { type AuditKeys, keysForAudit } from '../store/keys';
import type { RecordsEtcd } from '../store/records';
import { RETRY, retryOnConflict } from '../store/retry-on-conflict';
import { createBatchLimiter } from '../store/shared-commit';
import { type CommitOptions, commit } from '../store/txn';
import {
  type Appended,
  type AppendWith,
  type AuditDraft,
  type AuditHead,
  entryCodec,
  headCodec,
  readKey,
  sha256Hex,
} from './records';

/** `arePending` is true for pending entries, which another replica may be chaining at the same time. */
type Drafts = { readonly drafts: readonly AuditDraft[]; readonly arePending: boolean };
type Append = Drafts & { readonly other: AppendWith; readonly write: CommitOptions };
type QueuedAppend = Append & { readonly resolve: (appended: Promise<Appended>) => void };
type HeadState = { readonly head: AuditHead | null; readonly compare: Compare };

/** The limits for one batch: the number of entries (up to 40 KB each), and the callers' additional writes. */
const BATCH_LIMITS = { entries: 24, ops: 96, bytes: 400_000 };

/** Replicas append concurrently, and one of them wins each round. This many rounds are enough for five replicas. */
const APPEND_ROUNDS = 64;

/** A batch of up to this many pending entries is cheap enough to build again after another replica has appended. */
export const SMALL_BATCH_SIZE = 50;
/** The approximate size of an entry's key and of the fields that `linkEntries` adds. */
const LINK_BYTES = 240;
/** The head of a chain without entries. */
export const EMPTY_HEAD: AuditHead = { seq: 0, hash: GENESIS_HASH, totalBytes: 0 };
const NO_EXTRA_OPS: AppendWith = { compares: [], then: [], reads: [], holds: () => true };

const toHeadState = (keys: AuditKeys, kv: KeyValue | null): HeadState =>
  kv === null
    ? { head: null, compare: { kind: 'create-revision', key: keys.head, equals: 0n } }
    : { head: headCodec.decode(kv).value, compare: { kind: 'mod-revision', key: keys.head, equals: kv.modRevision } };

/** Creates the writer of one class. It queues this replica's appends, and retries if another replica wins. */
export const createAppender = (etcd: RecordsEtcd, auditClass: AuditClass) => {
  const keys = keysForAudit(auditClass);
  /** The head after this replica's last append. If another replica has appended since, the comparison fails. */
  let cachedHead: HeadState | null = null;
  /** Local appends are queued so that they do not conflict with each other. Queued appends are written as a batch. */
  const queue: QueuedAppend[] = [];
  let isDraining = false;

  const appendNow = async ({ drafts, arePending, other, write }: Append): Promise<Appended> => {
    write.signal?.throwIfAborted();
    // A large batch is expensive to build, so it starts from the current head and gets only one round.
    const isLarge = drafts.length > SMALL_BATCH_SIZE;
    if (isLarge) cachedHead = null;
    const createError = () =>
      new AppError('CONFLICT', {
        message: 'failed to write to the audit log because of too many concurrent writes',
      });
    return retryOnConflict({ signal: write.signal, maxAttempts: APPEND_ROUNDS, createError }, async () => {
      const current: HeadState = cachedHead ?? toHeadState(keys, await readKey(etcd, keys.head, write));
      const entries = linkEntries(current.head ?? EMPTY_HEAD, drafts, auditClass);
      const { seq, hash, totalBytes } = entries.at(-1) ?? EMPTY_HEAD;
      const next = { v: 1 as const, seq, hash, totalBytes };
      const puts = entries.map((entry): Op => {
        // A pending entry was validated when it was written or read.
        const value = arePending ? Buffer.from(JSON.stringify(entry)) : entryCodec.encode(entry);
        return { kind: 'put', key: keys.entry(entry.seq), value };
      });
      const putHead: Op = { kind: 'put', key: keys.head, value: headCodec.encode(next) };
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
          reads: [keys.head, ...other.reads],
        },
        write,
      );
      if (result.ok) {
        cachedHead = { head: next, compare: { kind: 'mod-revision', key: keys.head, equals: result.revision } };
        return { ok: true };
      }
      const [found = null, ...reads] = result.reads;
      cachedHead = toHeadState(keys, found);
      // If the head is unchanged, one of the pending entries is gone.
      const isStale = arePending && cachedHead.head?.hash === current.head?.hash;
      return isLarge || isStale || !other.holds(reads) ? { ok: false, reads } : RETRY;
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

  return {
    append: (entries: Drafts, other: AppendWith = NO_EXTRA_OPS, write: CommitOptions = {}): Promise<Appended> =>
      new Promise((resolve) => {
        queue.push({ ...entries, other, write, resolve });
        if (!isDraining) void drainQueue();
      }),
    /** Returns `totalBytes` of the head after this replica's last append, or 0 if it is unknown. */
    knownTotalBytes: (): number => cachedHead?.head?.totalBytes ?? 0,
  };
};
export type Appender = ReturnType<typeof createAppender>;

/** Returns how many appends from the front of the queue fit in one transaction. The result is at least 1. */
const countBatchable = (first: Append, queue: readonly Append[]): number => {
  if (first.arePending || first.write.signal?.aborted) return 1;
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

/** Assigns sequence numbers, sizes and hashes to the drafts, continuing the chain after `head`. */
export const linkEntries = (
  head: AuditHead,
  drafts: readonly AuditDraft[],
  auditClass: AuditClass,
): readonly AuditEntry[] => {
  let previous = head;
  return drafts.map((draft) => {
    const totalBytes = previous.totalBytes + Buffer.byteLength(JSON.stringify(draft)) + LINK_BYTES;
    const entry = withEntryHash(
      { v: 1, class: auditClass, seq: previous.seq + 1, ...draft, totalBytes, prevHash: previous.hash },
      sha256Hex,
    );
    previous = entry;
    return entry;
  });
};
