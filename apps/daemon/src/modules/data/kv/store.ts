/**
 * Keys and values of one's own. One more record holds how much they take and the newest version, and every change compares and writes it: so the quota is exact, and
 * changes have one order. Each leaves a receipt, by which it is known as made whatever was written over it: when its answer was lost, and to its repeat.
 */

import type { KvEntry, KvMessage, WatchKvInput } from '@quorate/core/api/kv';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysIn } from '../../../platform/store/keys';
import { watchRecent } from '../../../platform/store/recent-watch';
import { createCodec, createSharedLease, type RecordsEtcd, readAll, readable } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

const ENTRIES = keysIn('kv/keys');
const RECEIPTS = keysIn('kv/receipts');
/** As long as an idempotency key is good. */
const RECEIPT_SECONDS = 25 * 3_600;
const RowSchema = z.object({
  v: z.literal(1),
  value: z.string(),
  version: z.number().int(),
  atMs: z.number(),
  by: z.string(),
});
export type KvRow = z.infer<typeof RowSchema>;
export const kvCodec = createCodec(RowSchema);
const usageCodec = createCodec(z.object({ v: z.literal(1), bytes: z.number().int(), version: z.number().int() }));
const receiptCodec = createCodec(z.object({ v: z.literal(1), version: z.number().int() }));

/** Up to 6 MiB an answer, where every byte of every value is written as an escape. */
const PAGE = 32;

/** A key as it was at one moment, and what a write to it would take. */
export type KvLook = {
  /** Null: there is none, or none that can be read. */
  readonly row: KvRow | null;
  readonly isThere: boolean;
  /** The version that this very change was given, if it was made already. */
  readonly madeAs: number | null;
  /** Above that of every change before; and no lower than the time in milliseconds, so above those too that a restore has forgotten. */
  readonly nextVersion: number;
  /** What all keys would take with this row in its place. */
  readonly bytesWith: (row: KvRow) => number;
  /** Null deletes. False: some key was changed since the look, nothing was written. */
  readonly write: (row: KvRow | null, write: CommitOptions) => Promise<boolean>;
};

export const createKvStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>) => {
  const receiptLease = createSharedLease(etcd, RECEIPT_SECONDS);
  const range = (options: Parameters<EtcdClient['range']>[0], signal: AbortSignal) =>
    confirmedRead(etcd, () => etcd.range(options, { signal }));
  const get = (key: string, signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(key, { signal }));

  /** Counted anew where the record is not there, or damaged. */
  const usage = async (signal: AbortSignal) => {
    const found = await get(keys.kvUsage, signal);
    const noted = found && readable(usageCodec, found);
    const bytes =
      noted?.bytes ??
      (await readAll(etcd, { prefix: ENTRIES.prefix, pageSize: PAGE, signal })).reduce(
        (sum, kv) => sum + sizeOf(kv),
        0,
      );
    return { bytes, version: noted?.version ?? 0, modRevision: found?.modRevision ?? 0n };
  };

  return {
    usedBytes: async (signal: AbortSignal): Promise<number> => (await usage(signal)).bytes,
    /** Throws RECORD_UNREADABLE. */
    get: async (key: string, signal: AbortSignal): Promise<KvEntry | null> => {
      const kv = await get(ENTRIES.keyOf(key), signal);
      return kv && entryOf(kv, kvCodec.decode(kv).value);
    },
    /** In the order of the keys, behind `after`; without what cannot be read. `count`: keys from there on. */
    page: async (
      { prefix, after, limit }: { readonly prefix: string; readonly after: string | undefined; readonly limit: number },
      signal: AbortSignal,
    ) => {
      const from = after?.startsWith(prefix) ? { from: `${ENTRIES.keyOf(after)}\0` } : {};
      const { kvs, more, count } = await range({ prefix: ENTRIES.keyOf(prefix), limit, ...from }, signal);
      const last = kvs.at(-1);
      return { entries: kvs.flatMap(entriesOf), nextCursor: more && last ? nameOf(last) : null, count: Number(count) };
    },
    revision: async (signal: AbortSignal): Promise<bigint> =>
      (await range({ prefix: keys.kvUsage, limit: 1, keysOnly: true }, signal)).revision,
    /** One key, or all that begin so, as of one revision. */
    all: async (
      { key, prefix = '' }: Pick<WatchKvInput, 'key' | 'prefix'>,
      signal: AbortSignal,
    ): Promise<{ readonly entries: KvEntry[]; readonly revision: bigint }> => {
      const wanted =
        key === undefined
          ? { prefix: ENTRIES.keyOf(prefix) }
          : { prefix: ENTRIES.keyOf(key), before: `${ENTRIES.keyOf(key)}\0` };
      const { kvs, revision } = await range(wanted, signal);
      return { entries: kvs.flatMap(entriesOf), revision };
    },
    /** Each change behind that revision, until the signal aborts. Throws as `watchRecent` does. */
    changes: async function* (at: { readonly prefix: string; readonly after: bigint }, signal: AbortSignal) {
      for await (const { events } of watchRecent(etcd, {
        prefix: ENTRIES.keyOf(at.prefix),
        fromRevision: at.after + 1n,
        signal,
      }))
        for (const { kind, kv } of events) {
          const [entry] = kind === 'put' ? entriesOf(kv) : [];
          const message: KvMessage = entry ? { kind: 'put', entry } : { kind: 'delete', key: nameOf(kv) };
          yield { key: nameOf(kv), revision: kv.modRevision, message };
        }
    },
    /** `edit`: the same for every try of one change. */
    look: async (
      asked: { readonly key: string; readonly edit: string; readonly nowMs: number },
      signal: AbortSignal,
    ): Promise<KvLook> => {
      const key = ENTRIES.keyOf(asked.key);
      const receiptKey = RECEIPTS.keyOf(asked.edit);
      const [used, kv] = await Promise.all([usage(signal), get(key, signal)]);
      // Behind the others: a change that they show has its receipt.
      const receipt = await get(receiptKey, signal);
      const others = Math.max(0, used.bytes - (kv === null ? 0 : sizeOf(kv)));
      const bytesWith = (row: KvRow | null): number =>
        others + (row === null ? 0 : sizeOf({ key, value: kvCodec.encode(row) }));
      const version = Math.max(used.version + 1, Math.round(asked.nowMs));
      const unchanged = (one: string, equals: bigint) => ({ kind: 'mod-revision', key: one, equals }) as const;
      const compares = [
        unchanged(receiptKey, 0n),
        unchanged(keys.kvUsage, used.modRevision),
        unchanged(key, kv?.modRevision ?? 0n),
      ];
      return {
        row: kv && readable(kvCodec, kv),
        isThere: kv !== null,
        madeAs: receipt && receiptCodec.decode(receipt).value.version,
        nextVersion: version,
        bytesWith,
        write: async (row, write) => {
          const then: Op[] = [
            {
              kind: 'put',
              key: receiptKey,
              value: receiptCodec.encode({ v: 1, version }),
              lease: await receiptLease.now(write),
            },
            row === null ? { kind: 'delete', key } : { kind: 'put', key, value: kvCodec.encode(row) },
            { kind: 'put', key: keys.kvUsage, value: usageCodec.encode({ v: 1, bytes: bytesWith(row), version }) },
          ];
          const { ok } = await commit({ etcd }, { compares, then }, write).catch((error: unknown) => {
            receiptLease.forget();
            throw error;
          });
          return ok;
        },
      };
    },
  };
};
export type KvStore = ReturnType<typeof createKvStore>;

const sizeOf = ({ key, value }: Pick<KeyValue, 'key' | 'value'>): number => key.length + value.length;
const nameOf = ({ key }: KeyValue): string => key.slice(ENTRIES.prefix.length);

const entryOf = (kv: KeyValue, { value, version, atMs, by }: KvRow): KvEntry => ({
  key: nameOf(kv),
  value,
  version,
  updatedAt: new Date(atMs).toISOString(),
  updatedBy: by,
});

const entriesOf = (kv: KeyValue): KvEntry[] => {
  const row = readable(kvCodec, kv);
  return row === null ? [] : [entryOf(kv, row)];
};
