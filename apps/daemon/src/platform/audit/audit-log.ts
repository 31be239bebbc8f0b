/**
 * Appends to, searches, exports and verifies the audit log, which records who requested each change, from where, and
 * with what result. Callers redact secrets first (`redact-input.ts`), and entries are never modified. See DESIGN.md.
 */
import type { ListAuditInput, ListAuditOutput } from '@quorate/core/api/audit';
import { createChainVerifier, type VerifyAuditOutput } from '@quorate/core/audit/chain';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { isAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { AuditIndex } from '../store/log-indexes';
import type { CommitOptions } from '../store/txn';
import { type Appended, type AppendWith, type AuditDraft, type AuditStore, sha256Hex } from './store';
/** The caller's part of an audit entry: the request and its outcome. */
export type AuditRecord = Pick<
  AuditEntry,
  'actor' | 'from' | 'action' | 'target' | 'input' | 'requestId' | 'before' | 'after' | 'result'
> & {
  readonly code: ErrorCode | null;
};

/** The store methods that this file needs. Trimming is in `trim.ts`. */
type AuditLogStore = Omit<AuditStore, 'trim' | 'markPending'>;
type AuditLogDeps = {
  readonly store: AuditLogStore;
  /** Without an index, a search scans the log. */
  readonly index?: AuditIndex;
  readonly clock: Pick<Clock, 'now'>;
  /** The name of this replica. */
  readonly replica: string;
};

/** The number of entries per read, which is at most about 3 MiB. */
const BATCH_SIZE = 200;
/** The maximum number of entries that are read for one page of results. */
const SEARCH_LIMIT = 2_000;

/** Creates the audit log. It adds the time and the replica's name to each entry. */
export const createAuditLog = (deps: AuditLogDeps) => {
  const { store } = deps;
  const toDraft = (record: AuditRecord): AuditDraft => ({
    ...record,
    at: new Date(deps.clock.now()).toISOString(),
    replica: deps.replica,
  });
  return {
    /** Writes one entry, atomically with the comparisons and writes in `other`. Throws the same errors as `commit`. */
    append: (record: AuditRecord, other?: AppendWith, write: CommitOptions = {}): Promise<Appended> =>
      store.append(toDraft(record), other, write),
    /** Returns the put of a pending entry, for the caller to include in the transaction of the audited change. */
    toPendingPut: (record: AuditRecord): Op => store.toPendingPut(toDraft(record)),
    list: async (input: ListAuditInput, signal: AbortSignal): Promise<ListAuditOutput> => {
      await tryChainPending(store, signal);
      return listEntries(deps, input, signal);
    },
    export: (signal: AbortSignal): AsyncIterable<AuditEntry> => exportEntries(store, signal),
    verify: async (signal: AbortSignal): Promise<VerifyAuditOutput> => {
      await tryChainPending(store, signal);
      return verifyEntries(store, signal);
    },
  };
};
export type AuditLog = ReturnType<typeof createAuditLog>;

/**
 * Adds pending entries to the chain, so that a reader sees every acknowledged change. Errors from a full or corrupt
 * database are ignored, so that the log stays readable.
 */
const tryChainPending = async (store: AuditLogStore, signal: AbortSignal): Promise<void> => {
  try {
    await store.chainPending({ signal });
  } catch (error) {
    if (!isAppError(error, 'NO_SPACE') && !isAppError(error, 'ETCD_CORRUPT')) throw error;
  }
};

/** Returns one page, newest first. The search is bounded, so a filtered page can be short without being the last. */
const listEntries = async (
  { store, index }: AuditLogDeps,
  input: ListAuditInput,
  signal: AbortSignal,
): Promise<ListAuditOutput> => {
  const matches = createMatcher(input);
  const searchTexts = [input.text, input.actor, input.action, input.target, input.result];
  const [head, { start }, candidateSpans] = await Promise.all([
    store.head({ signal }),
    store.anchor({ signal }),
    index?.find(searchTexts, signal),
  ]);
  const newest = head?.seq ?? 0;
  const endSeq = input.cursor === undefined ? newest + 1 : Math.min(Number(input.cursor), newest + 1);
  const found: AuditEntry[] = [];
  const buildPageDownTo = (seq: number, nextCursor = cursorBefore(seq, start.firstSeq)) => ({
    entries: found,
    nextCursor,
    searched: Math.max(0, endSeq - seq),
  });
  let readCount = 0;
  for (const span of (candidateSpans ?? [{ first: start.firstSeq, last: newest }]).toReversed()) {
    const first = Math.max(start.firstSeq, span.first);
    for (let before = Math.min(endSeq, span.last + 1); before > first; ) {
      if (readCount >= SEARCH_LIMIT) {
        index?.requestBuild(searchTexts);
        return buildPageDownTo(before);
      }
      // Read only `limit` entries first, which fills the page if all of them match.
      const from = Math.max(
        first,
        before - Math.min(readCount === 0 ? input.limit : BATCH_SIZE, SEARCH_LIMIT - readCount),
      );
      for (const entry of (await store.search(from, before - from, { searchTexts, signal })).toReversed()) {
        const verdict = matches(entry);
        if (verdict === 'stop') return buildPageDownTo(entry.seq, null);
        if (verdict === 'yes' && found.push(entry) === input.limit) return buildPageDownTo(entry.seq);
      }
      readCount += before - from;
      before = from;
    }
  }
  return buildPageDownTo(start.firstSeq);
};

const cursorBefore = (seq: number, firstSeq: number): string | null => (seq > firstSeq ? String(seq) : null);

async function* exportEntries(store: AuditLogStore, signal: AbortSignal): AsyncGenerator<AuditEntry> {
  await tryChainPending(store, signal);
  const { start } = await store.anchor({ signal });
  const newest = (await store.head({ signal }))?.seq ?? 0;
  for (let seq = start.firstSeq; seq <= newest; ) {
    const { entries } = await store.range(seq, Math.min(BATCH_SIZE, newest - seq + 1), { signal });
    yield* entries;
    const last = entries.at(-1);
    // The entry is unreadable or was trimmed meanwhile. The export ends here; verifying it shows where it ended.
    if (last === undefined) return;
    seq = last.seq + 1;
  }
}

/**
 * Verifies the chain from the anchor to the current head. If entries are trimmed meanwhile, verification restarts at
 * the new anchor.
 */
const verifyEntries = async (store: AuditLogStore, signal: AbortSignal): Promise<VerifyAuditOutput> => {
  for (;;) {
    const { start } = await store.anchor({ signal });
    const head = await store.head({ signal });
    const check = createChainVerifier(sha256Hex, start);
    let seq = start.firstSeq;
    while (seq <= (head?.seq ?? 0)) {
      signal.throwIfAborted();
      const { entries, unreadable } = await store.range(seq, Math.min(BATCH_SIZE, (head?.seq ?? 0) - seq + 1), {
        signal,
      });
      if (!entries.every(check.add)) break;
      seq += entries.length;
      if (unreadable === seq) check.fail(seq, `audit log entry ${seq} has an invalid format`);
      else if (unreadable !== null || entries.length === 0) check.fail(seq, `audit log entry ${seq} is missing`);
      if (check.report().problem !== null) break;
    }
    const report = check.report();
    if (!report.ok && (await store.anchor({ signal })).start.firstSeq > start.firstSeq) continue;
    if (report.ok && head !== null && report.lastHash !== head.hash && report.entries > 0)
      check.fail(
        head.seq,
        `the latest audit log entry (${head.seq}) does not match the recorded hash of the end of the log`,
      );
    return check.report();
  }
};

/** Replica clocks differ, so entries are not strictly ordered by time. A search continues this far past `since`. */
const CLOCK_SLACK_MS = 3_600_000;

/** Whether an entry matches the filter. `stop` means that no older entry can match either. */
type Match = 'yes' | 'no' | 'stop';

/** Creates the filter for entries that are visited newest first. */
const createMatcher = (input: ListAuditInput): ((entry: AuditEntry) => Match) => {
  const since = input.since === undefined ? null : Date.parse(input.since);
  const until = input.until === undefined ? null : Date.parse(input.until);
  const text = input.text?.toLowerCase();
  return (entry) => {
    const entryTimeMs = Date.parse(entry.at);
    if (since !== null && entryTimeMs < since - CLOCK_SLACK_MS) return 'stop';
    if (since !== null && entryTimeMs < since) return 'no';
    if (until !== null && entryTimeMs > until) return 'no';
    if (input.actor !== undefined && entry.actor.name !== input.actor) return 'no';
    if (input.action !== undefined && !entry.action.startsWith(input.action)) return 'no';
    if (input.target !== undefined && entry.target !== input.target) return 'no';
    if (input.result !== undefined && entry.result !== input.result) return 'no';
    return text === undefined || JSON.stringify(entry).toLowerCase().includes(text) ? 'yes' : 'no';
  };
};
