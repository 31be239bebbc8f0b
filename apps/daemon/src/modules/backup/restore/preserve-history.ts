/**
 * Preserves events and the audit log (together, the "history") across a cluster restore. The history is copied from the
 * previous data to the restored data in its original order. Audit entries are copied unchanged, so the hash chain stays
 * intact and a hash that a user saved can still be found.
 *
 * If the two audit logs have diverged, the previous log takes precedence. Entries that exist only in the restored log
 * are appended with new sequence numbers. Every replica copies what its own etcd had applied: the first replica copies
 * everything that it has, and later replicas add whatever the first one had not received.
 */
import type { AuditEntry } from '@quorate/core/audit/entry';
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
} from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import type { RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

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

/** Returns whether the etcd key belongs to the events or the audit log. */
export const isHistoryKey = (key: string): boolean =>
  key.startsWith(keys.events) ||
  key.startsWith(keys.audit) ||
  key.startsWith(keys.auditPending) ||
  key === keys.auditAnchor;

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
    const diff = await diffHistory(etcd, read(), options);
    const entries = diff.items.filter(isAuditEntry).length;
    firstCounts ??= { entries, events: diff.items.length - entries };
    if (
      guard === null
        ? await addMissing({ etcd, guard, options }, diff)
        : await replaceAuditLog({ etcd, guard, options }, diff)
    )
      return firstCounts;
    await systemClock.sleep(RETRY_DELAY_MS, options.signal ?? new AbortController().signal);
  }
  throw new AppError('CONFLICT', {
    message: 'failed to write events and audit log entries because of too many concurrent writes',
  });
};

/** A key with its encoded value. */
type Item = { readonly key: string; readonly value: Uint8Array };
type HistoryDiff = {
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

const isAuditEntry = ({ key }: Item): boolean => key.startsWith(keys.audit);
const toKeyValue = (item: Item): KeyValue => ({ ...item, createRevision: 0n, modRevision: 0n, lease: 0n });
const decodeEntry = (item: Item): AuditEntry => entryCodec.decode(toKeyValue(item)).value;
const parseSeq = ({ key }: Item): number => Number(key.slice(keys.audit.length));
const decodeFirstSeq = (anchor: Item): number => anchorCodec.decode(toKeyValue(anchor)).value.firstSeq;
const toCallOptions = ({ signal }: CommitOptions) => (signal === undefined ? {} : { signal });

const diffHistory = async (
  etcd: Etcd,
  writes: AsyncIterable<KeyWrite>,
  options: CommitOptions,
): Promise<HistoryDiff> => {
  const head = await etcd.get(keys.auditHead, toCallOptions(options));
  const headSeq = head === null ? 0 : headCodec.decode(head).value.seq;
  const seen = new Set<string>();
  const items: Item[] = [];
  const pending: Item[] = [];
  let anchor: Item | null = null;
  let lastSharedSeq = 0;
  for await (const { key, value } of writes) {
    if (seen.has(key)) continue;
    seen.add(key);
    if (value === null) continue;
    const item = { key, value };
    if (key === keys.auditAnchor) anchor = item;
    else if (key.startsWith(keys.auditPending)) pending.push(item);
    else if (isAuditEntry(item) && parseSeq(item) <= headSeq && (await isInRestoredLog(etcd, item, options))) {
      lastSharedSeq = parseSeq(item);
      break;
    } else items.push(item);
  }
  // Entries that were deliberately trimmed from the previous log do not need to be preserved.
  const from = Math.max(lastSharedSeq + 1, anchor === null ? 0 : decodeFirstSeq(anchor));
  return {
    items: items.reverse(),
    pending: pending.reverse(),
    anchor,
    onlyInRestored: await readEntries(etcd, { from, to: headSeq }, options),
    head,
  };
};

const isInRestoredLog = async (etcd: Etcd, item: Item, options: CommitOptions): Promise<boolean> => {
  const restored = await etcd.get(item.key, toCallOptions(options));
  return restored !== null && decodeEntry(restored).hash === decodeEntry(item).hash;
};

const readEntries = async (
  etcd: Etcd,
  { from, to }: { readonly from: number; readonly to: number },
  options: CommitOptions,
): Promise<Item[]> => {
  const entries: Item[] = [];
  for (let next = from; next <= to; ) {
    const { kvs } = await etcd.range(
      { prefix: keys.audit, from: keys.auditEntry(next), limit: MAX_BATCH_OPS },
      toCallOptions(options),
    );
    entries.push(...kvs.filter((kv) => parseSeq(kv) <= to));
    const last = kvs.at(-1);
    next = last === undefined ? to + 1 : parseSeq(last) + 1;
  }
  return entries;
};

type WriteContext<Guard> = { readonly etcd: Etcd; readonly guard: Guard; readonly options: CommitOptions };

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
  const { etcd, guard, options } = context;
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
  let head = headCompare(diff.head);
  for (const batch of splitIntoBatches(items)) {
    const newest = batch.findLast(isAuditEntry);
    const puts = await Promise.all(
      batch.map((item) =>
        isAuditEntry(item) ? { kind: 'put' as const, ...item } : events.toRestorePut(item, options),
      ),
    );
    const result = await commit(
      { etcd },
      { compares: [guard, head], then: [...(newest === undefined ? [] : [putHead(decodeEntry(newest))]), ...puts] },
      options,
    );
    if (!result.ok) return false;
    if (newest !== undefined) head = { kind: 'mod-revision', key: keys.auditHead, equals: result.revision };
  }
  if (
    last !== undefined &&
    !(await commit({ etcd }, { compares: [guard, head], then: await buildCleanupOps(context, diff, last) }, options)).ok
  )
    return false;
  return writePendingEntries(context, pending.map(toDraft));
};

/**
 * Returns the operations that delete what does not belong to the copied log: entries after its end or before its
 * anchor, and pending entries that it already contains.
 */
const buildCleanupOps = async (
  { etcd, options }: WriteContext<Compare>,
  { anchor, items }: HistoryDiff,
  last: Item,
): Promise<Op[]> => {
  const deleteTail: Op = {
    kind: 'delete',
    key: keys.auditEntry(parseSeq(last) + 1),
    through: keys.auditEntry(Number.MAX_SAFE_INTEGER),
  };
  const { kvs } = await etcd.range({ prefix: keys.auditPending, limit: MAX_BATCH_OPS }, toCallOptions(options));
  const missing = new Set(findMissingEntries(items, kvs).map(serializeDraft));
  const deleteChained = kvs
    .filter((kv) => !missing.has(serializeDraft(toDraft(kv))))
    .map(({ key }): Op => ({ kind: 'delete', key }));
  if (anchor === null) return [deleteTail, ...deleteChained];
  return [
    deleteTail,
    ...deleteChained,
    { kind: 'put', ...anchor },
    { kind: 'delete', key: keys.auditEntry(0), through: keys.auditEntry(decodeFirstSeq(anchor) - 1) },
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
  for (const batch of splitIntoBatches(items.filter((item) => !isAuditEntry(item))))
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
  { etcd, guard, options }: WriteContext<Compare | null>,
  drafts: readonly AuditDraft[],
): Promise<boolean> => {
  if (drafts.length === 0) return true;
  const { kvs } = await etcd.range({ prefix: keys.auditPending }, toCallOptions(options));
  const existingEntries = new Set(kvs.map((kv) => serializeDraft(toDraft(kv))));
  for (const draft of drafts) {
    const text = serializeDraft(draft);
    if (existingEntries.has(text)) continue;
    existingEntries.add(text);
    const key = keys.auditPendingEntry(
      `${Date.parse(draft.at).toString(16).padStart(12, '0')}-${sha256Hex(text).slice(0, 16)}`,
    );
    const put: Op = { kind: 'put', key, value: new TextEncoder().encode(text) };
    const { ok } = await commit(
      { etcd },
      { compares: [{ kind: 'create-revision', key, equals: 0n }, ...(guard === null ? [] : [guard])], then: [put] },
      options,
    );
    if (!ok) return false;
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
  const { seq: _, prevHash: __, hash: ___, ...draft } = decodeEntry(item);
  return draft;
};
const serializeDraft = (draft: AuditDraft): string => new TextDecoder().decode(pendingCodec.encode({ v: 1, ...draft }));

const putHead = ({ seq, hash }: AuditEntry): Op => ({
  kind: 'put',
  key: keys.auditHead,
  value: headCodec.encode({ v: 1, seq, hash }),
});

const headCompare = (head: KeyValue | null): Compare =>
  head === null
    ? { kind: 'create-revision', key: keys.auditHead, equals: 0n }
    : { kind: 'mod-revision', key: keys.auditHead, equals: head.modRevision };
