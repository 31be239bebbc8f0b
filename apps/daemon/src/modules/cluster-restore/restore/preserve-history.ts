/**
 * Preserves events and the audit log (together, the "history") across a cluster restore. The history is copied from the
 * previous data to the restored data in its original order. Audit entries are copied unchanged, so the hash chain stays
 * intact and a hash that a user saved can still be found.
 *
 * Each class of the audit log is copied separately, and the events are copied with the class `security`.
 *
 * If the two audit logs have diverged, the previous log takes precedence. Entries that exist only in the restored log
 * are appended with new sequence numbers. Every replica copies what its own etcd had applied: the first replica copies
 * everything that it has, and later replicas add whatever the first one had not received.
 */
import { AUDIT_CLASSES, type AuditClass, type AuditEntry } from '@quorate/core/audit/entry';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import type { KeyWrite } from '@quorate/etcd/database-file';
import { systemClock } from '@quorate/kit/clock';
import {
  type AuditDraft,
  anchorCodec,
  entryCodec,
  headCodec,
  pendingCodec,
  sha256Hex,
} from '../../../platform/audit/records';
import { createEventsStore } from '../../../platform/events/store';
import { type AuditKeys, keys, keysForAudit } from '../../../platform/store/keys';
import { type RecordsEtcd, readAll } from '../../../platform/store/records';
import { type CommitOptions, commit, commitUnwitnessed } from '../../../platform/store/txn';

type Etcd = RecordsEtcd & Pick<EtcdClient, 'range' | 'leaseGrant' | 'watch'>;

/** The input of `preserveHistory`. */
export type HistorySource = {
  /** Reads the writes to history keys from the previous data, newest first. Each attempt calls this function again. */
  readonly read: () => AsyncIterable<KeyWrite>;
  /**
   * Returns a transaction condition that is true while the restored data is not in use yet, or null if the data is
   * already in use.
   */
  readonly getUnusedGuard: (options: CommitOptions) => Promise<Compare | null>;
};
/** The number of audit entries and events that were preserved. */
export type PreservedCounts = { readonly entries: number; readonly events: number };

/**
 * The limits of one transaction. etcd accepts `MAX_TXN_OPS` operations and 1.5 MiB, and an audit entry can be about 13
 * KiB.
 */
const MAX_BATCH_OPS = 1_000;
const MAX_BATCH_BYTES = 1_000_000;
/** Replicas copy the history concurrently. In each attempt, at least one of them makes progress. */
const MAX_ATTEMPTS = 200;
/** The delay after a conflict, which lets the other replica continue undisturbed. */
const RETRY_DELAY_MS = 200;

const AUDIT_KEYS = AUDIT_CLASSES.map(keysForAudit);

/** Returns whether the etcd key belongs to the events or the audit log. */
export const isHistoryKey = (key: string): boolean =>
  isEvent({ key }) || AUDIT_KEYS.some(({ root, head }) => key.startsWith(root) && key !== head);

/**
 * Copies events and audit entries from the previous data to the restored data. The function is idempotent.
 *
 * @returns The number of audit entries and events written after the newest audit entry that both logs share.
 * @throws AppError `CONFLICT` after too many conflicts, `RECORD_UNREADABLE`, `DATA_DIR_CORRUPT`, or any error of an
 *   etcd write.
 */
export const preserveHistory = async (
  etcd: Etcd,
  { read, getUnusedGuard }: HistorySource,
  options: CommitOptions,
): Promise<PreservedCounts> => {
  let firstCounts: PreservedCounts | null = null;
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const guard = await getUnusedGuard(options);
    const diffs = await diffHistory({ etcd, guard, options }, read());
    const items = diffs.flatMap((diff) => diff.items);
    const events = items.filter(isEvent).length;
    firstCounts ??= { entries: items.length - events, events };
    let isCopied = true;
    for (const diff of diffs)
      isCopied &&= await (guard === null
        ? addMissing({ etcd, guard, options, log: diff.log }, diff)
        : replaceAuditLog({ etcd, guard, options, log: diff.log }, diff));
    if (isCopied) return firstCounts;
    await systemClock.sleep(RETRY_DELAY_MS, options.signal ?? new AbortController().signal);
  }
  throw new AppError('CONFLICT', {
    message: 'failed to write events and audit log entries because of too many concurrent writes',
  });
};

/** A key with its encoded value. */
type Item = { readonly key: string; readonly value: Uint8Array };
type HistoryDiff = {
  /** The keys of the class of the audit log. */
  readonly log: AuditKeys;
  /** The events and audit entries that follow the newest entry that both logs share, oldest first. */
  readonly items: readonly Item[];
  /** The audit entries of the previous data that have no sequence number yet. */
  readonly pending: readonly Item[];
  /** The record of where the previous log starts, or null if that log was not trimmed after the newest shared entry. */
  readonly anchor: Item | null;
  /** The entries of the restored log that follow the newest entry that both logs share. */
  readonly onlyInRestored: readonly Item[];
  readonly head: KeyValue | null;
};

const isEvent = ({ key }: Pick<Item, 'key'>): boolean => key.startsWith(keys.events);
const isAuditEntry = ({ key }: Item): boolean => AUDIT_KEYS.some(({ entries }) => key.startsWith(entries));
const toKeyValue = (item: Item): KeyValue => ({ ...item, createRevision: 0n, modRevision: 0n, lease: 0n });
const decodeEntry = (item: Item): AuditEntry => entryCodec.decode(toKeyValue(item)).value;
const parseSeq = ({ key }: Item): number => Number(key.slice(key.lastIndexOf('/') + 1));
const decodeFirstSeq = (anchor: Item): number => anchorCodec.decode(toKeyValue(anchor)).value.firstSeq;
const toCallOptions = ({ signal }: CommitOptions) => (signal === undefined ? {} : { signal });

type CopyContext<Guard> = { readonly etcd: Etcd; readonly guard: Guard; readonly options: CommitOptions };

/**
 * Compares all classes in one pass over the previous data, which ends when each class has reached a shared entry. An
 * empty class therefore causes a scan of the whole file. A shared entry of one class says nothing about the others,
 * because an earlier restore or another replica has copied the classes one after another.
 */
const diffHistory = async (
  context: CopyContext<Compare | null>,
  writes: AsyncIterable<KeyWrite>,
): Promise<HistoryDiff[]> => {
  const classes = await Promise.all(AUDIT_CLASSES.map((auditClass) => createClassDiff(context, auditClass)));
  const open = new Set(classes);
  for await (const write of writes) {
    const owner = classes.find(({ owns }) => owns(write.key));
    if (owner !== undefined && open.has(owner) && (await owner.add(write)) === 'shared') open.delete(owner);
    if (open.size === 0) break;
  }
  return Promise.all(classes.map(({ finish }) => finish()));
};

/** Collects the writes of one class, newest first, until `add` returns `shared`. */
const createClassDiff = async ({ etcd, guard, options }: CopyContext<Compare | null>, auditClass: AuditClass) => {
  const log = keysForAudit(auditClass);
  const head = await etcd.get(log.head, toCallOptions(options));
  const headSeq = head === null ? 0 : headCodec.decode(head).value.seq;
  // Entries that were trimmed while the restored data was in use must not return with new sequence numbers.
  const trimmed = guard === null ? await etcd.get(log.anchor, toCallOptions(options)) : null;
  const firstSeq = trimmed === null ? 0 : decodeFirstSeq(trimmed);
  const isShared = async (item: Item): Promise<boolean> =>
    parseSeq(item) < firstSeq || (parseSeq(item) <= headSeq && (await isInRestoredLog(etcd, item, options)));
  const seen = new Set<string>();
  const items: Item[] = [];
  const pending: Item[] = [];
  let anchor: Item | null = null;
  let lastSharedSeq = 0;
  return {
    owns: (key: string): boolean => (isEvent({ key }) ? auditClass === 'security' : key.startsWith(log.root)),
    add: async ({ key, value }: KeyWrite): Promise<'shared' | 'continue'> => {
      if (seen.has(key)) return 'continue';
      seen.add(key);
      if (value === null) return 'continue';
      const item = { key, value };
      if (key === log.anchor) anchor = item;
      else if (key.startsWith(log.pending)) pending.push(item);
      else if (isAuditEntry(item) && (await isShared(item))) {
        lastSharedSeq = parseSeq(item);
        return 'shared';
      } else items.push(item);
      return 'continue';
    },
    finish: async (): Promise<HistoryDiff> => {
      // Entries that were deliberately trimmed from the previous log do not need to be preserved.
      const from = Math.max(lastSharedSeq + 1, anchor === null ? 0 : decodeFirstSeq(anchor));
      const onlyInRestored = await readEntries(etcd, { log, from, to: headSeq }, options);
      return { log, items: items.toReversed(), pending: pending.toReversed(), anchor, onlyInRestored, head };
    },
  };
};

const isInRestoredLog = async (etcd: Etcd, item: Item, options: CommitOptions): Promise<boolean> => {
  const restored = await etcd.get(item.key, toCallOptions(options));
  return restored !== null && decodeEntry(restored).hash === decodeEntry(item).hash;
};

const readEntries = async (
  etcd: Etcd,
  { log, from, to }: { readonly log: AuditKeys; readonly from: number; readonly to: number },
  options: CommitOptions,
): Promise<Item[]> => {
  const entries: Item[] = [];
  for (let next = from; next <= to;) {
    const { kvs } = await etcd.range(
      { prefix: log.entries, from: log.entry(next), limit: MAX_BATCH_OPS },
      toCallOptions(options),
    );
    entries.push(...kvs.filter((kv) => parseSeq(kv) <= to));
    const last = kvs.at(-1);
    next = last === undefined ? to + 1 : parseSeq(last) + 1;
  }
  return entries;
};

type WriteContext<Guard> = CopyContext<Guard> & { readonly log: AuditKeys };

function* splitIntoBatches(items: readonly Item[]): Generator<readonly Item[]> {
  let from = 0;
  let bytes = 0;
  for (const [index, { value }] of items.entries()) {
    if (index > from && (index - from === MAX_BATCH_OPS || bytes + value.length > MAX_BATCH_BYTES)) {
      yield items.slice(from, index);
      from = index;
      bytes = 0;
    }
    bytes += value.length;
  }
  if (from < items.length) yield items.slice(from);
}

/**
 * Replaces the restored audit log with the previous one, and copies the events. Returns false after a concurrent write.
 */
const replaceAuditLog = async (context: WriteContext<Compare>, diff: HistoryDiff): Promise<boolean> => {
  const { etcd, guard, options, log } = context;
  const { items, onlyInRestored, pending } = diff;
  const last = items.findLast(isAuditEntry);
  // Save the entries that exist only in the restored log first, because the next step overwrites them.
  if (
    last !== undefined &&
    onlyInRestored.length > 0 &&
    !(await writePendingEntries(context, findMissingEntries(items, onlyInRestored)))
  )
    return false;
  const events = createEventsStore(etcd);
  let head = headCompare(log, diff.head);
  // The anchor moves with the first entries, because a later attempt stops reading at the entries that were copied.
  let trim = toTrimOps(diff);
  for (const batch of splitIntoBatches(items)) {
    const newest = batch.findLast(isAuditEntry);
    const puts = await Promise.all(
      batch.map((item) =>
        isAuditEntry(item) ? { kind: 'put' as const, ...item } : events.toRestorePut(item, options),
      ),
    );
    const then = newest === undefined ? puts : [putHead(log, decodeEntry(newest)), ...puts, ...trim];
    const result = await commit({ etcd }, { compares: [guard, head], then }, options);
    if (!result.ok) return false;
    if (newest === undefined) continue;
    head = { kind: 'mod-revision', key: log.head, equals: result.revision };
    trim = [];
  }
  const cleanup = last === undefined ? [] : await buildCleanupOps(context, items, last);
  for (let offset = 0; offset < cleanup.length; offset += MAX_BATCH_OPS) {
    const then = cleanup.slice(offset, offset + MAX_BATCH_OPS);
    if (!(await commit({ etcd }, { compares: [guard, head], then }, options)).ok) return false;
  }
  return writePendingEntries(context, pending.map(toDraft));
};

/** Returns the operations that copy the anchor of the previous log, and delete the entries before it. */
const toTrimOps = ({ log, anchor, items }: HistoryDiff): Op[] => {
  // A log that is copied from its first entry was never trimmed. The restored log's anchor would hide its entries.
  const isWhole = items.some(({ key }) => key === log.entry(1));
  if (anchor === null) return isWhole ? [{ kind: 'delete', key: log.anchor }] : [];
  return [
    { kind: 'put', ...anchor },
    { kind: 'delete', key: log.entry(0), through: log.entry(decodeFirstSeq(anchor) - 1) },
  ];
};

const readPending = ({ etcd, options, log }: WriteContext<Compare | null>): Promise<KeyValue[]> =>
  readAll(etcd, { prefix: log.pending, pageSize: 200, signal: options.signal });

/**
 * Returns the operations that delete what does not belong to the copied log: entries after its end, and pending entries
 * that it already contains.
 */
const buildCleanupOps = async (context: WriteContext<Compare>, items: readonly Item[], last: Item): Promise<Op[]> => {
  const { log } = context;
  const kvs = await readPending(context);
  const missing = new Set(findMissingEntries(items, kvs).map(serializeDraft));
  const deleteChained = kvs
    .filter((kv) => !missing.has(serializeDraft(toDraft(kv))))
    .map(({ key }): Op => ({ kind: 'delete', key }));
  return [
    { kind: 'delete', key: log.entry(parseSeq(last) + 1), through: log.entry(Number.MAX_SAFE_INTEGER) },
    ...deleteChained,
  ];
};

/**
 * Copies the events, and queues the audit entries that the restored log lacks, so that they are appended with new
 * sequence numbers. Used when the restored data is already in use.
 */
const addMissing = async (
  context: WriteContext<null>,
  { items, pending, onlyInRestored }: HistoryDiff,
): Promise<boolean> => {
  const { etcd, options } = context;
  const events = createEventsStore(etcd);
  for (const batch of splitIntoBatches(items.filter(isEvent)))
    await etcd.txn(
      { compares: [], then: await Promise.all(batch.map((item) => events.toRestorePut(item, options))) },
      toCallOptions(options),
    );
  return writePendingEntries(context, findMissingEntries(onlyInRestored, [...items.filter(isAuditEntry), ...pending]));
};

/**
 * Writes the drafts as pending audit entries. Each key is derived from the entry's content, so no entry is written
 * twice. Returns false after a concurrent write.
 */
const writePendingEntries = async (
  context: WriteContext<Compare | null>,
  drafts: readonly AuditDraft[],
): Promise<boolean> => {
  if (drafts.length === 0) return true;
  const { etcd, guard, options, log } = context;
  const kvs = await readPending(context);
  const existingEntries = new Set(kvs.map((kv) => serializeDraft(toDraft(kv))));
  const items = drafts.flatMap((draft): Item[] => {
    const text = serializeDraft(draft);
    if (existingEntries.has(text)) return [];
    existingEntries.add(text);
    const time = Date.parse(draft.at).toString(16).padStart(12, '0');
    return [{ key: `${log.pending}${time}-${sha256Hex(text).slice(0, 16)}`, value: new TextEncoder().encode(text) }];
  });
  for (const batch of splitIntoBatches(items)) {
    const areAbsent = batch.map(({ key }): Compare => ({ kind: 'create-revision', key, equals: 0n }));
    const compares = guard === null ? areAbsent : [...areAbsent, guard];
    const then = batch.map((item): Op => ({ kind: 'put', ...item }));
    // Another replica may write the same first key in a different batch, so that key cannot identify this transaction.
    if (!(await commitUnwitnessed({ etcd }, { compares, then, reads: [] }, options)).ok) return false;
  }
  return true;
};

/** Returns the entries of `others` whose content does not appear at any position in `log`. */
const findMissingEntries = (log: readonly Item[], others: readonly Item[]): readonly AuditDraft[] => {
  if (others.length === 0) return [];
  const hashes = new Set(log.filter(isAuditEntry).map((item) => sha256Hex(serializeDraft(toDraft(item)))));
  return others.map(toDraft).filter((draft) => !hashes.has(sha256Hex(serializeDraft(draft))));
};

/** Returns the content of an audit entry without its sequence number and hashes. */
const toDraft = (item: Item): AuditDraft => {
  if (!isAuditEntry(item)) return pendingCodec.decode(toKeyValue(item)).value;
  const {
    class: _class,
    seq: _seq,
    totalBytes: _bytes,
    prevHash: _prevHash,
    hash: _hash,
    ...draft
  } = decodeEntry(item);
  return draft;
};
const serializeDraft = (draft: AuditDraft): string => new TextDecoder().decode(pendingCodec.encode({ v: 1, ...draft }));

const putHead = (log: AuditKeys, { seq, hash, totalBytes }: AuditEntry): Op => ({
  kind: 'put',
  key: log.head,
  value: headCodec.encode({ v: 1, seq, hash, totalBytes }),
});

const headCompare = (log: AuditKeys, head: KeyValue | null): Compare =>
  head === null
    ? { kind: 'create-revision', key: log.head, equals: 0n }
    : { kind: 'mod-revision', key: log.head, equals: head.modRevision };
