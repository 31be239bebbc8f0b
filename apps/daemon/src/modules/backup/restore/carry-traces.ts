/**
 * Events and the audit log are no part of what a restore replaces: what happened has happened. So they are carried over from the data that were served
 * before, in the order in which they were written, entries as they are: the chain stays one, and a hash that somebody noted is found in it.
 *
 * Of the two logs the one that was served last counts. What only the other one holds gets a new number behind it. Every replica carries over what its own
 * etcd had applied: the first one all of it, those that come later what the first one had not heard of yet.
 */
import type { AuditEntry } from '@quorate/core/api/audit';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import type { Written } from '@quorate/etcd/database-file';
import { systemClock } from '@quorate/kit/clock';
import {
  type AuditDraft,
  anchorCodec,
  entryCodec,
  headCodec,
  owedCodec,
  sha256Hex,
} from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import type { RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

type Etcd = RecordsEtcd & Pick<EtcdClient, 'range' | 'leaseGrant' | 'watch'>;

export type Carrying = {
  /** What was written to traces in the data from before, the newest first; read anew for each round. */
  readonly read: () => AsyncIterable<Written>;
  /** Holds for as long as nobody uses the data; null: they are in use already. */
  readonly unused: (write: CommitOptions) => Promise<Compare | null>;
};
export type Carried = { readonly entries: number; readonly events: number };

/** etcd takes `TXN_OPS` operations a transaction, and 1.5 MiB: entries hold up to some 13 KiB. */
const BATCH = 1_000;
const BATCH_BYTES = 1_000_000;
/** Replicas do it at the same time: each round one of them gets on. */
const ROUNDS = 200;
/** Whoever lost one waits: the other one is not held up. */
const PAUSE_MS = 200;

export const isTrace = (key: string): boolean =>
  key.startsWith(keys.events) ||
  key.startsWith(keys.audit) ||
  key.startsWith(keys.auditOwed) ||
  key === keys.auditAnchor;

/** Repeatable. Resolves to what was behind the newest entry that both have. Throws as a write does, RECORD_UNREADABLE, CONFLICT, DATA_DIR_CORRUPT. */
export const carryTraces = async (etcd: Etcd, { read, unused }: Carrying, write: CommitOptions): Promise<Carried> => {
  let first: Carried | null = null;
  for (let round = 0; round < ROUNDS; round += 1) {
    const guard = await unused(write);
    const found = await findTraces(etcd, read(), write);
    const entries = found.items.filter(isEntry).length;
    first ??= { entries, events: found.items.length - entries };
    if (
      guard === null ? await addMissing({ etcd, guard, write }, found) : await takeOver({ etcd, guard, write }, found)
    )
      return first;
    await systemClock.sleep(PAUSE_MS, write.signal ?? new AbortController().signal);
  }
  throw new AppError('CONFLICT', {
    message: 'failed to write events and audit log entries because of too many concurrent writes',
  });
};

/** As it was stored. */
type Item = { readonly key: string; readonly value: Uint8Array };
type Found = {
  /** Behind the newest entry that both logs have, in the order in which they were written. */
  readonly items: readonly Item[];
  /** Entries without a number. */
  readonly owed: readonly Item[];
  /** Where the log from before begins, if it was shortened since. */
  readonly anchor: Item | null;
  /** What the log that is here has behind the newest entry that both have. */
  readonly onlyHere: readonly Item[];
  readonly head: KeyValue | null;
};

const isEntry = ({ key }: Item): boolean => key.startsWith(keys.audit);
const stored = (item: Item): KeyValue => ({ ...item, createRevision: 0n, modRevision: 0n, lease: 0n });
const entryOf = (item: Item): AuditEntry => entryCodec.decode(stored(item)).value;
const seqOf = ({ key }: Item): number => Number(key.slice(keys.audit.length));
const firstSeqOf = (anchor: Item): number => anchorCodec.decode(stored(anchor)).value.firstSeq;
const signalOf = ({ signal }: CommitOptions) => (signal === undefined ? {} : { signal });

const findTraces = async (etcd: Etcd, written: AsyncIterable<Written>, write: CommitOptions): Promise<Found> => {
  const head = await etcd.get(keys.auditHead, signalOf(write));
  const newest = head === null ? 0 : headCodec.decode(head).value.seq;
  const seen = new Set<string>();
  const items: Item[] = [];
  const owed: Item[] = [];
  let anchor: Item | null = null;
  let common = 0;
  for await (const { key, value } of written) {
    if (seen.has(key)) continue;
    seen.add(key);
    if (value === null) continue;
    const item = { key, value };
    if (key === keys.auditAnchor) anchor = item;
    else if (key.startsWith(keys.auditOwed)) owed.push(item);
    else if (isEntry(item) && seqOf(item) <= newest && (await isHere(etcd, item, write))) {
      common = seqOf(item);
      break;
    } else items.push(item);
  }
  // What the log from before has forgotten on purpose is no loss.
  const from = Math.max(common + 1, anchor === null ? 0 : firstSeqOf(anchor));
  return {
    items: items.reverse(),
    owed: owed.reverse(),
    anchor,
    onlyHere: await readEntries(etcd, { from, to: newest }, write),
    head,
  };
};

const isHere = async (etcd: Etcd, item: Item, write: CommitOptions): Promise<boolean> => {
  const here = await etcd.get(item.key, signalOf(write));
  return here !== null && entryOf(here).hash === entryOf(item).hash;
};

const readEntries = async (
  etcd: Etcd,
  { from, to }: { readonly from: number; readonly to: number },
  write: CommitOptions,
): Promise<Item[]> => {
  const found: Item[] = [];
  for (let next = from; next <= to; ) {
    const { kvs } = await etcd.range(
      { prefix: keys.audit, from: keys.auditEntry(next), limit: BATCH },
      signalOf(write),
    );
    found.push(...kvs.filter((kv) => seqOf(kv) <= to));
    const last = kvs.at(-1);
    next = last === undefined ? to + 1 : seqOf(last) + 1;
  }
  return found;
};

type Hold<Guard> = { readonly etcd: Etcd; readonly guard: Guard; readonly write: CommitOptions };

function* batchesOf(items: readonly Item[]): Generator<readonly Item[]> {
  let from = 0;
  let bytes = 0;
  for (const [at, { value }] of items.entries()) {
    if (at > from && (at - from === BATCH || bytes + value.length > BATCH_BYTES)) {
      yield items.slice(from, at);
      from = at;
      bytes = 0;
    }
    bytes += value.length;
  }
  if (from < items.length) yield items.slice(from);
}

/** The log from before takes the place of the one that is here. False: somebody else wrote meanwhile. */
const takeOver = async (hold: Hold<Compare>, found: Found): Promise<boolean> => {
  const { etcd, guard, write } = hold;
  const { items, onlyHere, owed } = found;
  const last = items.findLast(isEntry);
  // First, for then they are overwritten.
  if (last !== undefined && onlyHere.length > 0 && !(await owe(hold, lackingIn(items, onlyHere)))) return false;
  const events = createEventsStore(etcd);
  let head = headCompare(found.head);
  for (const batch of batchesOf(items)) {
    const newest = batch.findLast(isEntry);
    const puts = await Promise.all(
      batch.map((item) => (isEntry(item) ? { kind: 'put' as const, ...item } : events.toPutAgain(item, write))),
    );
    const done = await commit(
      { etcd },
      { compares: [guard, head], then: [...(newest === undefined ? [] : [putHead(entryOf(newest))]), ...puts] },
      write,
    );
    if (!done.ok) return false;
    if (newest !== undefined) head = { kind: 'mod-revision', key: keys.auditHead, equals: done.revision };
  }
  if (
    last !== undefined &&
    !(await commit({ etcd }, { compares: [guard, head], then: await tidied(hold, found, last) }, write)).ok
  )
    return false;
  return owe(hold, owed.map(draftIn));
};

/** What does not belong to the log that was taken over. */
const tidied = async ({ etcd, write }: Hold<Compare>, { anchor, items }: Found, last: Item): Promise<Op[]> => {
  const behind: Op = {
    kind: 'delete',
    key: keys.auditEntry(seqOf(last) + 1),
    through: keys.auditEntry(Number.MAX_SAFE_INTEGER),
  };
  const { kvs } = await etcd.range({ prefix: keys.auditOwed, limit: BATCH }, signalOf(write));
  const lacking = new Set(lackingIn(items, kvs).map(textOf));
  const numbered = kvs
    .filter((kv) => !lacking.has(textOf(draftIn(kv))))
    .map(({ key }): Op => ({ kind: 'delete', key }));
  if (anchor === null) return [behind, ...numbered];
  return [
    behind,
    ...numbered,
    { kind: 'put', ...anchor },
    { kind: 'delete', key: keys.auditEntry(0), through: keys.auditEntry(firstSeqOf(anchor) - 1) },
  ];
};

/** What the log that is here lacks gets a number behind it. */
const addMissing = async (hold: Hold<null>, { items, owed, onlyHere }: Found): Promise<boolean> => {
  const { etcd, write } = hold;
  const events = createEventsStore(etcd);
  for (const batch of batchesOf(items.filter((item) => !isEntry(item))))
    await etcd.txn(
      { compares: [], then: await Promise.all(batch.map((item) => events.toPutAgain(item, write))) },
      signalOf(write),
    );
  return owe(hold, lackingIn(onlyHere, [...items.filter(isEntry), ...owed]));
};

/** Entries that wait for a number, under keys that follow from what they say: the same one is never there twice. */
const owe = async ({ etcd, guard, write }: Hold<Compare | null>, drafts: readonly AuditDraft[]): Promise<boolean> => {
  if (drafts.length === 0) return true;
  const { kvs } = await etcd.range({ prefix: keys.auditOwed }, signalOf(write));
  const known = new Set(kvs.map((kv) => textOf(draftIn(kv))));
  for (const draft of drafts) {
    const text = textOf(draft);
    if (known.has(text)) continue;
    known.add(text);
    const key = keys.auditOwedEntry(
      `${Date.parse(draft.at).toString(16).padStart(12, '0')}-${sha256Hex(text).slice(0, 16)}`,
    );
    const put: Op = { kind: 'put', key, value: new TextEncoder().encode(text) };
    const { ok } = await commit(
      { etcd },
      { compares: [{ kind: 'create-revision', key, equals: 0n }, ...(guard === null ? [] : [guard])], then: [put] },
      write,
    );
    if (!ok) return false;
  }
  return true;
};

/** Of the others those that a log does not have, whatever their place in it. */
const lackingIn = (log: readonly Item[], others: readonly Item[]): readonly AuditDraft[] => {
  if (others.length === 0) return [];
  const has = new Set(log.filter(isEntry).map((item) => sha256Hex(textOf(draftIn(item)))));
  return others.map(draftIn).filter((draft) => !has.has(sha256Hex(textOf(draft))));
};

/** What an entry says, without its place in the chain. */
const draftIn = (item: Item): AuditDraft => {
  if (!isEntry(item)) return owedCodec.decode(stored(item)).value;
  const { seq: _, prevHash: __, hash: ___, ...draft } = entryOf(item);
  return draft;
};
const textOf = (draft: AuditDraft): string => new TextDecoder().decode(owedCodec.encode({ v: 1, ...draft }));

const putHead = ({ seq, hash }: AuditEntry): Op => ({
  kind: 'put',
  key: keys.auditHead,
  value: headCodec.encode({ v: 1, seq, hash }),
});

const headCompare = (head: KeyValue | null): Compare =>
  head === null
    ? { kind: 'create-revision', key: keys.auditHead, equals: 0n }
    : { kind: 'mod-revision', key: keys.auditHead, equals: head.modRevision };
