/**
 * Stores the entries of the user-facing key-value store in etcd.
 *
 * A usage record holds the total size and the latest version. Every change compares and updates it, so the quota is
 * exact and all changes are ordered. Each change also writes a receipt. The receipt shows that the change was applied,
 * after a lost response or on a retry, even if the key has been overwritten since.
 */

import type { KvEntry, KvMessage, WatchKvInput } from '@quorate/core/api/kv';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysForKind } from '../../../platform/store/keys';
import { watchRecent } from '../../../platform/store/recent-watch';
import { createCodec, createSharedLease, type RecordsEtcd, readAll, tryDecode } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

const ENTRIES = keysForKind('kv/keys');
const RECEIPTS = keysForKind('kv/receipts');
/** Receipts live as long as an idempotency key. */
const RECEIPT_SECONDS = 25 * 3_600;
const KvRecordSchema = z.object({
  v: z.literal(1),
  value: z.string(),
  version: z.number().int(),
  atMs: z.number(),
  by: z.string(),
});
export type KvRecord = z.infer<typeof KvRecordSchema>;
export const kvCodec = createCodec(KvRecordSchema);
const usageCodec = createCodec(z.object({ v: z.literal(1), bytes: z.number().int(), version: z.number().int() }));
const receiptCodec = createCodec(z.object({ v: z.literal(1), version: z.number().int() }));

/** The number of entries per read. A response is at most 6 MiB, even if every byte of every value is escaped. */
const PAGE_SIZE = 32;

/** The state of a key at one moment, with a function that writes the key if nothing has changed since. */
export type KvWriteState = {
  /** Null if the key is missing or unreadable. */
  readonly record: KvRecord | null;
  readonly exists: boolean;
  /** The version of this change if it was already applied, and null otherwise. */
  readonly appliedVersion: number | null;
  /**
   * Higher than the version of every earlier change. It is also at least the current time in milliseconds, so it
   * exceeds versions that were lost in a restore.
   */
  readonly nextVersion: number;
  /** Returns the total size of the store if this record replaced the current one. */
  readonly bytesWith: (record: KvRecord) => number;
  /**
   * Writes the record, or deletes the key if it is null. Resolves to false, with nothing written, if any key has
   * changed since this state was read.
   */
  readonly write: (record: KvRecord | null, write: CommitOptions) => Promise<boolean>;
};

/** Reads the usage record. If it is missing or corrupt, the size is recalculated from all entries. */
const readUsage = async (etcd: RecordsEtcd, signal: AbortSignal) => {
  const found = await confirmedRead(etcd, () => etcd.get(keys.kvUsage, { signal }));
  const stored = found && tryDecode(usageCodec, found);
  const bytes =
    stored?.bytes ??
    (await readAll(etcd, { prefix: ENTRIES.prefix, pageSize: PAGE_SIZE, signal })).reduce(
      (sum, kv) => sum + getStoredSize(kv),
      0,
    );
  return { bytes, version: stored?.version ?? 0, modRevision: found?.modRevision ?? 0n };
};

/** Creates the store. The consistency of its reads depends on the `etcd` client that is passed in. */
export const createKvStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  const receiptLease = createSharedLease(etcd, RECEIPT_SECONDS);
  const range = (options: Parameters<EtcdClient['range']>[0], signal: AbortSignal) =>
    confirmedRead(etcd, () => etcd.range(options, { signal }));
  const get = (key: string, signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(key, { signal }));

  return {
    usedBytes: async (signal: AbortSignal): Promise<number> => (await readUsage(etcd, signal)).bytes,
    /**
     * Returns an entry, or null if it does not exist.
     * @throws AppError `RECORD_UNREADABLE` if the entry is corrupt.
     */
    get: async (key: string, signal: AbortSignal): Promise<KvEntry | null> => {
      const kv = await get(ENTRIES.getKey(key), signal);
      return kv && toEntry(kv, kvCodec.decode(kv).value);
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
     * Yields each change after the revision `after` until the signal aborts. Throws the same errors as `watchRecent`.
     */
    changes: async function* (options: { readonly prefix: string; readonly after: bigint }, signal: AbortSignal) {
      for await (const { events } of watchRecent(etcd, {
        prefix: ENTRIES.getKey(options.prefix),
        fromRevision: options.after + 1n,
        signal,
      }))
        for (const { kind, kv } of events) {
          const [entry] = kind === 'put' ? decodeOrSkip(kv) : [];
          const message: KvMessage = entry ? { kind: 'put', entry } : { kind: 'delete', key: toUserKey(kv) };
          yield { key: toUserKey(kv), revision: kv.modRevision, message };
        }
    },
    /** Reads the state that is needed to change a key. `changeId` must be the same for every attempt of a change. */
    prepareWrite: async (
      request: { readonly key: string; readonly changeId: string; readonly nowMs: number },
      signal: AbortSignal,
    ): Promise<KvWriteState> => {
      const key = ENTRIES.getKey(request.key);
      const receiptKey = RECEIPTS.getKey(request.changeId);
      const [used, kv] = await Promise.all([readUsage(etcd, signal), get(key, signal)]);
      // Read the receipt last. If the earlier reads include the change, this read then finds its receipt.
      const receipt = await get(receiptKey, signal);
      const otherBytes = Math.max(0, used.bytes - (kv === null ? 0 : getStoredSize(kv)));
      const bytesWith = (record: KvRecord | null): number =>
        otherBytes + (record === null ? 0 : getStoredSize({ key, value: kvCodec.encode(record) }));
      const version = Math.max(used.version + 1, Math.round(request.nowMs));
      const unchanged = (comparedKey: string, equals: bigint) =>
        ({ kind: 'mod-revision', key: comparedKey, equals }) as const;
      const compares = [
        unchanged(receiptKey, 0n),
        unchanged(keys.kvUsage, used.modRevision),
        unchanged(key, kv?.modRevision ?? 0n),
      ];
      return {
        record: kv && tryDecode(kvCodec, kv),
        exists: kv !== null,
        appliedVersion: receipt && receiptCodec.decode(receipt).value.version,
        nextVersion: version,
        bytesWith,
        write: async (record, write) => {
          const then: Op[] = [
            {
              kind: 'put',
              key: receiptKey,
              value: receiptCodec.encode({ v: 1, version }),
              lease: await receiptLease.now(write),
            },
            record === null ? { kind: 'delete', key } : { kind: 'put', key, value: kvCodec.encode(record) },
            { kind: 'put', key: keys.kvUsage, value: usageCodec.encode({ v: 1, bytes: bytesWith(record), version }) },
          ];
          const { ok } = await commit({ etcd }, { compares, then }, write).catch((error: unknown) => {
            receiptLease.invalidate();
            throw error;
          });
          return ok;
        },
      };
    },
  };
};
export type KvStore = ReturnType<typeof createKvStore>;

const getStoredSize = ({ key, value }: Pick<KeyValue, 'key' | 'value'>): number => key.length + value.length;
const toUserKey = ({ key }: KeyValue): string => key.slice(ENTRIES.prefix.length);

const toEntry = (kv: KeyValue, { value, version, atMs, by }: KvRecord): KvEntry => ({
  key: toUserKey(kv),
  value,
  version,
  updatedAt: new Date(atMs).toISOString(),
  updatedBy: by,
});

const decodeOrSkip = (kv: KeyValue): KvEntry[] => {
  const record = tryDecode(kvCodec, kv);
  return record === null ? [] : [toEntry(kv, record)];
};
