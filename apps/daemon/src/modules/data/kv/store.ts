/**
 * Stores the entries of the user-facing key-value store in etcd.
 *
 * A usage record holds the total size and the latest version. Every commit compares and updates it, so the quota is
 * exact and all changes are ordered. `writer.ts` makes the commits. See DESIGN.md.
 */

import type { KvEntry, KvMessage, WatchKvInput } from '@quorate/core/api/kv';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient, KeyValue, Op, WatchEvent } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysForKind } from '../../../platform/store/keys';
import { watchRecent } from '../../../platform/store/recent-watch';
import { createCodec, type RecordsEtcd, readAll, tryDecode } from '../../../platform/store/records';
import { commitUnwitnessed, type Txn } from '../../../platform/store/txn';

const ENTRIES = keysForKind('kv/keys');
const COMMITS = keysForKind('kv/commits');
// @stored etcd/kv/keys
export const KvRecordSchema = z.object({
  v: z.literal(1),
  value: z.string(),
  version: z.number().int(),
  atMs: z.number(),
  by: z.string(),
  /** Set if the same commit contained earlier versions of this key, which it stored in `kv/overwritten`. */
  hasOverwritten: z.literal(true).optional(),
});
export type KvRecord = z.infer<typeof KvRecordSchema>;
export const kvCodec = createCodec(KvRecordSchema);
// @stored etcd/kv/usage
export const usageCodec = createCodec(
  z.object({ v: z.literal(1), bytes: z.number().int(), version: z.number().int() }),
);
// @stored etcd/kv/overwritten
export const overwrittenCodec = createCodec(
  z.object({ v: z.literal(1), records: z.array(KvRecordSchema.extend({ key: z.string() })) }),
);
// @stored etcd/kv/commits
export const commitCodec = createCodec(z.object({ v: z.literal(1), id: z.string() }));

/** The number of entries per read. A response is at most 6 MiB, even if every byte of every value is escaped. */
const PAGE_SIZE = 32;

/** An existing key. `record` is null if it is unreadable. `sizeBytes` is what the key counts toward the quota. */
export type StoredEntry = { readonly record: KvRecord | null; readonly sizeBytes: number };

/** The total size of the store, its latest version and some of its entries, at one revision of the usage record. */
export type KvState = {
  readonly bytes: number;
  readonly version: number;
  readonly modRevision: bigint;
  readonly entries: ReadonlyMap<string, StoredEntry>;
};

/** The effect of one commit. `written` has the last encoded record of each key, or null for a deleted key. */
export type KvUpdate = Pick<KvState, 'bytes' | 'version'> & {
  readonly written: ReadonlyMap<string, { readonly encoded: Uint8Array } | null>;
  /** The versions that a later put of the same commit replaced. */
  readonly overwritten: (KvRecord & { key: string })[];
};

/** Encodes a record, and measures it for the quota. */
export const encodeEntry = (key: string, record: KvRecord) => {
  const encoded = kvCodec.encode(record);
  return { record, encoded, sizeBytes: getStoredSize({ key: ENTRIES.getKey(key), value: encoded }) };
};

/** Decodes the usage record. If it is missing or corrupt, the size is recalculated from all entries. */
const toUsage = async (etcd: RecordsEtcd, found: KeyValue | null, signal?: AbortSignal) => {
  const stored = found && tryDecode(usageCodec, found);
  const bytes =
    stored?.bytes ??
    (await readAll(etcd, { prefix: ENTRIES.prefix, pageSize: PAGE_SIZE, signal })).reduce(
      (sum, kv) => sum + getStoredSize(kv),
      0,
    );
  return { bytes, version: stored?.version ?? 0, modRevision: found?.modRevision ?? 0n };
};

/**
 * Reads the state for a commit, and the results of the `get` operations in `others`, at one revision. A transaction
 * without writes is a linearizable read, and adds no Raft entry. Throws the same errors as `commit`.
 */
export const readState = async (
  etcd: RecordsEtcd,
  { changedKeys, others }: { readonly changedKeys: readonly string[]; readonly others: readonly Op[] },
): Promise<{ readonly state: KvState; readonly others: readonly (KeyValue | null)[] }> => {
  const own = [keys.kvUsage, ...new Set(changedKeys.map(ENTRIES.getKey))].map((key): Op => ({ kind: 'get', key }));
  const result = await commitUnwitnessed({ etcd }, { compares: [], then: [...own, ...others], reads: [] });
  if (!result.ok || result.gets === undefined)
    throw new AppError('INTERNAL', { message: 'etcd returned no values for a read of the key-value store' });
  const [usage = null, ...kvs] = result.gets.slice(0, own.length);
  const entries = new Map<string, StoredEntry>();
  for (const kv of kvs)
    if (kv !== null) entries.set(toUserKey(kv), { record: tryDecode(kvCodec, kv), sizeBytes: getStoredSize(kv) });
  return { state: { ...(await toUsage(etcd, usage)), entries }, others: result.gets.slice(own.length) };
};

/**
 * Returns the transaction that applies an update if the store is still in `state`. Its first write is a random ID that
 * only this replica overwrites, by which `commit` recognizes the transaction after a lost response.
 */
export const toUpdateTxn = (state: KvState, update: KvUpdate, replica: string): Txn => {
  const { written, overwritten, bytes, version } = update;
  const write = (key: string, value: Uint8Array | undefined): Op =>
    value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value };
  const earlier = overwritten.length === 0 ? undefined : overwrittenCodec.encode({ v: 1, records: overwritten });
  return {
    compares: [{ kind: 'mod-revision', key: keys.kvUsage, equals: state.modRevision }],
    then: [
      write(COMMITS.getKey(replica), commitCodec.encode({ v: 1, id: randomHex(12) })),
      write(keys.kvUsage, usageCodec.encode({ v: 1, bytes, version })),
      write(keys.kvOverwritten, earlier),
      ...[...written].map(([key, entry]) => write(ENTRIES.getKey(key), entry?.encoded)),
    ],
  };
};

/** Creates the store's readers. Their consistency depends on the `etcd` client that is passed in. */
export const createKvStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'watch'>) => {
  const range = (options: Parameters<EtcdClient['range']>[0], signal: AbortSignal) =>
    confirmedRead(etcd, () => etcd.range(options, { signal }));
  const get = (key: string, signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(key, { signal }));
  const readOverwritten = async (revision: bigint, signal: AbortSignal): Promise<KvEntry[]> => {
    const { kvs } = await range({ prefix: keys.kvOverwritten, revision }, signal);
    return kvs.flatMap((kv) => overwrittenCodec.decode(kv).value.records).map((record) => toEntry(record.key, record));
  };

  return {
    usedBytes: async (signal: AbortSignal): Promise<number> =>
      (await toUsage(etcd, await get(keys.kvUsage, signal), signal)).bytes,
    /**
     * Returns an entry, or null if it does not exist.
     * @throws AppError `RECORD_UNREADABLE` if the entry is corrupt.
     */
    get: async (key: string, signal: AbortSignal): Promise<KvEntry | null> => {
      const kv = await get(ENTRIES.getKey(key), signal);
      return kv && toEntry(key, kvCodec.decode(kv).value);
    },
    /**
     * Returns the readable entries after the key `after`, in key order. `count` is the number of keys from there to the
     * end.
     */
    page: async (
      { prefix, after, limit }: { readonly prefix: string; readonly after: string | undefined; readonly limit: number },
      signal: AbortSignal,
    ) => {
      const from = after?.startsWith(prefix) ? { from: `${ENTRIES.getKey(after)}\0` } : {};
      const { kvs, more, count } = await range({ prefix: ENTRIES.getKey(prefix), limit, ...from }, signal);
      const last = kvs.at(-1);
      return {
        entries: kvs.flatMap(decodeOrSkip),
        nextCursor: more && last ? toUserKey(last) : null,
        count: Number(count),
      };
    },
    revision: async (signal: AbortSignal): Promise<bigint> =>
      (await range({ prefix: keys.kvUsage, limit: 1, keysOnly: true }, signal)).revision,
    /** Returns one key, or all keys with the prefix, at a single revision. */
    all: async (
      { key, prefix = '' }: Pick<WatchKvInput, 'key' | 'prefix'>,
      signal: AbortSignal,
    ): Promise<{ readonly entries: KvEntry[]; readonly revision: bigint }> => {
      const keyRange =
        key === undefined
          ? { prefix: ENTRIES.getKey(prefix) }
          : { prefix: ENTRIES.getKey(key), before: `${ENTRIES.getKey(key)}\0` };
      const { kvs, revision } = await range(keyRange, signal);
      return { entries: kvs.flatMap(decodeOrSkip), revision };
    },
    /**
     * Yields the changes of each commit after the revision `after` until the signal aborts. The changes of one commit
     * are always in the same order: deletions, and then puts by version. Throws the same errors as `watchRecent`.
     */
    changes: async function* (
      { prefix, after }: { readonly prefix: string; readonly after: bigint },
      signal: AbortSignal,
    ): AsyncGenerator<KvCommit> {
      const watched = { prefix: ENTRIES.getKey(prefix), fromRevision: after + 1n, signal };
      for await (const batch of watchRecent(etcd, watched))
        for (const [revision, events] of groupByRevision(batch.events)) {
          const { deletions, entries, hasOverwritten } = decodeEvents(events);
          const overwritten = hasOverwritten ? await readOverwritten(revision, signal) : [];
          const puts = [...entries, ...overwritten.filter(({ key }) => key.startsWith(prefix))]
            .sort((a, b) => a.version - b.version)
            .map((entry) => ({ kind: 'put', entry }) as const);
          yield { revision, messages: [...deletions, ...puts] };
        }
    },
  };
};
export type KvStore = ReturnType<typeof createKvStore>;
type KvChangeMessage = Exclude<KvMessage, { kind: 'reset' }>;
/** The changes of one commit, in the order in which watchers receive them. */
export type KvCommit = { readonly revision: bigint; readonly messages: readonly KvChangeMessage[] };

const getStoredSize = ({ key, value }: Pick<KeyValue, 'key' | 'value'>): number => key.length + value.length;
const toUserKey = ({ key }: KeyValue): string => key.slice(ENTRIES.prefix.length);

const toEntry = (key: string, { value, version, atMs, by }: KvRecord): KvEntry => ({
  key,
  value,
  version,
  updatedAt: new Date(atMs).toISOString(),
  updatedBy: by,
});

const decodeOrSkip = (kv: KeyValue): KvEntry[] => {
  const record = tryDecode(kvCodec, kv);
  return record === null ? [] : [toEntry(toUserKey(kv), record)];
};

/** etcd never splits the events of one revision between batches. */
const groupByRevision = (events: readonly WatchEvent[]): ReadonlyMap<bigint, readonly WatchEvent[]> => {
  const groups = new Map<bigint, WatchEvent[]>();
  for (const event of events) {
    const group = groups.get(event.kv.modRevision) ?? [];
    group.push(event);
    groups.set(event.kv.modRevision, group);
  }
  return groups;
};

/** An unreadable entry is reported as deleted. */
const decodeEvents = (events: readonly WatchEvent[]) => {
  const deletions: KvChangeMessage[] = [];
  const entries: KvEntry[] = [];
  let hasOverwritten = false;
  for (const { kind, kv } of events) {
    const record = kind === 'put' ? tryDecode(kvCodec, kv) : null;
    if (record === null) deletions.push({ kind: 'delete', key: toUserKey(kv) });
    else entries.push(toEntry(toUserKey(kv), record));
    hasOverwritten ||= record?.hasOverwritten === true;
  }
  return { deletions, entries, hasOverwritten };
};
