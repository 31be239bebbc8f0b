/**
 * The audit log: who asked for which change, from where, and what became of it.
 *
 * Owns: the form of an entry, pages, export, verification of the chain, forgetting what is too old. Every entry is written in one
 * transaction with the head of the chain, and with whatever else must become true at the same moment (`other`). Never: holds a secret
 * (`redact-input.ts`), changes an entry, decides what a mutation may do. The design is in DESIGN.md.
 */
import type { AuditEntry, ListAuditInput, ListAuditOutput, VerifyAuditOutput } from '@quorate/core/api/audit';
import { createChainCheck } from '@quorate/core/audit/chain';
import { isAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { AuditIndex } from '../store/log-indexes';
import type { CommitOptions } from '../store/txn';
import { type Appended, type AppendWith, type AuditDraft, type AuditStore, sha256Hex } from './store';
/** What is known before the mutation runs, and what became of it. */
export type AuditRecord = Pick<
  AuditEntry,
  'actor' | 'from' | 'action' | 'target' | 'input' | 'requestId' | 'before' | 'after' | 'result'
> & {
  readonly code: ErrorCode | null;
};

/** Forgetting is not done here. */
type AuditLogStore = Omit<AuditStore, 'trim' | 'noteOwed'>;
type AuditLogDeps = {
  readonly store: AuditLogStore;
  /** Without one a search reads the log itself. */
  readonly index?: AuditIndex;
  readonly clock: Pick<Clock, 'now'>;
  /** Name of this replica. */
  readonly replica: string;
};

/** Entries read at once: at most about 3 MiB. */
const BATCH = 200;
/** Most entries that one page reads. */
const SEARCH_LIMIT = 2_000;

export const createAuditLog = (deps: AuditLogDeps) => {
  const { store } = deps;
  const draftOf = (record: AuditRecord): AuditDraft => ({
    ...record,
    at: new Date(deps.clock.now()).toISOString(),
    replica: deps.replica,
  });
  return {
    /** Writes one entry. Throws what etcd refuses with. */
    append: (record: AuditRecord, other?: AppendWith, write: CommitOptions = {}): Promise<Appended> =>
      store.append(draftOf(record), other, write),
    /** The write of an entry, for the transaction of the change that it tells of. */
    owe: (record: AuditRecord): Op => store.owe(draftOf(record)),
    list: async (input: ListAuditInput, signal: AbortSignal): Promise<ListAuditOutput> => {
      await settleOwed(store, signal);
      return listEntries(deps, input, signal);
    },
    export: (signal: AbortSignal): AsyncIterable<AuditEntry> => exportEntries(store, signal),
    verify: async (signal: AbortSignal): Promise<VerifyAuditOutput> => {
      await settleOwed(store, signal);
      return verifyEntries(store, signal);
    },
  };
};
export type AuditLog = ReturnType<typeof createAuditLog>;

/** So that a reader sees every change that was answered. A store that takes no writes can still be read. */
const settleOwed = async (store: AuditLogStore, signal: AbortSignal): Promise<void> => {
  try {
    await store.settleOwed({ signal });
  } catch (error) {
    if (!isAppError(error, 'NO_SPACE') && !isAppError(error, 'ETCD_CORRUPT')) throw error;
  }
};

/** Newest first. A page is one bounded search: with a filter it may hold fewer entries than asked for and still not be the last. */
const listEntries = async (
  { store, index }: AuditLogDeps,
  input: ListAuditInput,
  signal: AbortSignal,
): Promise<ListAuditOutput> => {
  const matches = matcherOf(input);
  const holding = [input.text, input.actor, input.action, input.target, input.result];
  const [head, { start }, likely] = await Promise.all([
    store.head({ signal }),
    store.anchor({ signal }),
    index?.find(holding, signal),
  ]);
  const newest = head?.seq ?? 0;
  const top = input.cursor === undefined ? newest + 1 : Math.min(Number(input.cursor), newest + 1);
  const found: AuditEntry[] = [];
  const upTo = (seq: number, nextCursor = cursorBefore(seq, start.firstSeq)) => ({
    entries: found,
    nextCursor,
    searched: Math.max(0, top - seq),
  });
  let read = 0;
  for (const span of (likely ?? [{ first: start.firstSeq, last: newest }]).toReversed()) {
    const first = Math.max(start.firstSeq, span.first);
    for (let before = Math.min(top, span.last + 1); before > first; ) {
      if (read >= SEARCH_LIMIT) {
        index?.want(holding);
        return upTo(before);
      }
      // The first read is the whole page where all fit.
      const from = Math.max(first, before - Math.min(read === 0 ? input.limit : BATCH, SEARCH_LIMIT - read));
      for (const entry of (await store.sift(from, before - from, { holding, signal })).toReversed()) {
        const verdict = matches(entry);
        if (verdict === 'over') return upTo(entry.seq, null);
        if (verdict === 'yes' && found.push(entry) === input.limit) return upTo(entry.seq);
      }
      read += before - from;
      before = from;
    }
  }
  return upTo(start.firstSeq);
};

const cursorBefore = (seq: number, firstSeq: number): string | null => (seq > firstSeq ? String(seq) : null);

async function* exportEntries(store: AuditLogStore, signal: AbortSignal): AsyncGenerator<AuditEntry> {
  await settleOwed(store, signal);
  const { start } = await store.anchor({ signal });
  const newest = (await store.head({ signal }))?.seq ?? 0;
  for (let seq = start.firstSeq; seq <= newest; ) {
    const { entries } = await store.range(seq, Math.min(BATCH, newest - seq + 1), { signal });
    yield* entries;
    const last = entries.at(-1);
    // Unreadable, or trimmed meanwhile: the copy ends here, and its verification tells where.
    if (last === undefined) return;
    seq = last.seq + 1;
  }
}

/** From the anchor to the head as it is now; what is trimmed meanwhile is no fault: the walk then begins at the new anchor. */
const verifyEntries = async (store: AuditLogStore, signal: AbortSignal): Promise<VerifyAuditOutput> => {
  for (;;) {
    const { start } = await store.anchor({ signal });
    const head = await store.head({ signal });
    const check = createChainCheck(sha256Hex, start);
    let seq = start.firstSeq;
    while (seq <= (head?.seq ?? 0)) {
      signal.throwIfAborted();
      const { entries, unreadable } = await store.range(seq, Math.min(BATCH, (head?.seq ?? 0) - seq + 1), { signal });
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

/** Clocks of replicas differ a little, so entries are not quite in the order of their times. */
const CLOCK_SLACK_MS = 3_600_000;

/** Whether an entry belongs to what was asked for; `over`: nothing older can. */
type Match = 'yes' | 'no' | 'over';

/** A judge of entries that come newest first. */
const matcherOf = (input: ListAuditInput): ((entry: AuditEntry) => Match) => {
  const since = input.since === undefined ? null : Date.parse(input.since);
  const until = input.until === undefined ? null : Date.parse(input.until);
  const text = input.text?.toLowerCase();
  return (entry) => {
    const at = Date.parse(entry.at);
    if (since !== null && at < since - CLOCK_SLACK_MS) return 'over';
    if (since !== null && at < since) return 'no';
    if (until !== null && at > until) return 'no';
    if (input.actor !== undefined && entry.actor.name !== input.actor) return 'no';
    if (input.action !== undefined && !entry.action.startsWith(input.action)) return 'no';
    if (input.target !== undefined && entry.target !== input.target) return 'no';
    if (input.result !== undefined && entry.result !== input.result) return 'no';
    return text === undefined || JSON.stringify(entry).toLowerCase().includes(text) ? 'yes' : 'no';
  };
};
