/**
 * Appends to, searches, exports and verifies the audit log, which records who requested each change, from where, and
 * with what result. Callers redact secrets first (`redact-input.ts`), and entries are never modified. See DESIGN.md.
 */
import type { ListAuditInput, ListAuditOutput } from '@quorate/core/api/audit';
import {
  type ChainReport,
  combineChainReports,
  createChainVerifier,
  type VerifyAuditOutput,
} from '@quorate/core/audit/chain';
import { AUDIT_CLASSES, type AuditEntry } from '@quorate/core/audit/entry';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { Op } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import type { CommitOptions } from '../store/txn';
import { type ByAuditClass, getAuditClass, mayMatchClass } from './classes';
import { BATCH_SIZE, listEntries } from './list-entries';
import { type Appended, type AppendWith, type AuditDraft, sha256Hex } from './records';
import type { AuditStore } from './store';

/** The caller's part of an audit entry: the request and its outcome. */
export type AuditRecord = Pick<
  AuditEntry,
  'actor' | 'from' | 'action' | 'target' | 'subject' | 'input' | 'requestId' | 'before' | 'after' | 'result'
> & {
  readonly code: ErrorCode | null;
};

/** The store methods that this file needs. Background work is in `service.ts`. */
export type AuditLogStore = Omit<AuditStore, 'trim' | 'markPending' | 'chainRecent' | 'knownBytes'>;
type AuditLogDeps = {
  readonly stores: ByAuditClass<AuditLogStore>;
  readonly clock: Pick<Clock, 'now'>;
  /** The name of this replica. */
  readonly replica: string;
};

/** Creates the audit log. It chooses the class of each entry, and adds the time and the replica's name. */
export const createAuditLog = (deps: AuditLogDeps) => {
  const { stores } = deps;
  const toDraft = (record: AuditRecord): AuditDraft => ({
    ...record,
    at: new Date(deps.clock.now()).toISOString(),
    replica: deps.replica,
  });
  return {
    /** Writes one entry, atomically with the comparisons and writes in `other`. Throws the same errors as `commit`. */
    append: (record: AuditRecord, other?: AppendWith, write: CommitOptions = {}): Promise<Appended> =>
      stores[getAuditClass(record)].append(toDraft(record), other, write),
    /** Returns the put of a pending entry, for the caller to include in the transaction of the audited change. */
    toPendingPut: (record: AuditRecord): Op => stores[getAuditClass(record)].toPendingPut(toDraft(record)),
    list: async (input: ListAuditInput, signal: AbortSignal): Promise<ListAuditOutput> => {
      const classes = AUDIT_CLASSES.filter((name) => mayMatchClass(name, input));
      await Promise.all(classes.map((name) => tryChainPending(stores[name], signal)));
      return listEntries(deps, input, signal);
    },
    /** Yields one class after another, each oldest first. Throws `CONFLICT` if trimming overtakes the export. */
    export: async function* (signal: AbortSignal): AsyncIterable<AuditEntry> {
      for (const name of AUDIT_CLASSES) yield* exportEntries(stores[name], signal);
    },
    verify: async (signal: AbortSignal): Promise<VerifyAuditOutput> => {
      const reports = AUDIT_CLASSES.map(async (name) => {
        await tryChainPending(stores[name], signal);
        return { class: name, ...(await verifyEntries(stores[name], signal)) };
      });
      return combineChainReports(await Promise.all(reports));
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

/** Reads at one revision until etcd compacts it, because a busy class loses its oldest entries every second. */
async function* exportEntries(store: AuditLogStore, signal: AbortSignal): AsyncGenerator<AuditEntry> {
  await tryChainPending(store, signal);
  const newest = (await store.head({ signal }))?.seq ?? 0;
  let revision: bigint | undefined = await store.revision({ signal });
  const { start } = await store.anchor({ signal });
  const read = async (seq: number): Promise<readonly AuditEntry[]> => {
    const limit = Math.min(BATCH_SIZE, newest - seq + 1);
    try {
      return (await store.range(seq, limit, { signal, revision })).entries;
    } catch (error) {
      if (!isEtcdFailure(error, 'compacted')) throw error;
      revision = undefined;
      return (await store.range(seq, limit, { signal })).entries;
    }
  };
  for (let seq = start.firstSeq; seq <= newest;) {
    const entries = await read(seq);
    // A gap that trimming caused must not look like tampering.
    if (entries[0]?.seq !== seq && (await store.anchor({ signal })).start.firstSeq > seq)
      throw new AppError('CONFLICT', {
        message: 'old audit log entries were deleted faster than they could be exported',
        hint: 'Export the audit log again, over a faster connection or when fewer jobs and keys are changed.',
      });
    yield* entries;
    const last = entries.at(-1);
    // The entry is unreadable. The export of this class ends here, and verifying it shows where it ended.
    if (last === undefined) return;
    seq = last.seq + 1;
  }
}

/**
 * Verifies the chain from the anchor to the current head. If entries are trimmed meanwhile, verification restarts at
 * the new anchor, but keeps the head. Otherwise it would never end while entries are added faster than it reads them.
 */
const verifyEntries = async (store: AuditLogStore, signal: AbortSignal): Promise<ChainReport> => {
  const head = await store.head({ signal });
  for (;;) {
    const { start } = await store.anchor({ signal });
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
