/**
 * Keys and values of one's own. One more record holds how much they take, and every change compares and writes it: so the quota is exact, and changes have one
 * order, in which their versions rise.
 */
import type { KvEntry, KvMessage } from '@quorate/core/api/kv';
import { z } from 'zod';
import type { EtcdClient, KeyValue, Op } from '../etcd/api';
import { confirmedRead } from './confirmed-read';
import { keys, keysIn } from './keys';
import { createCodec, type RecordsEtcd, readAll, readable } from './records';
import { type CommitOptions, commit } from './txn';

const ENTRIES = keysIn('kv/keys');
/** `edit`: of the call that wrote it, so that its repeat knows it. */
const RowSchema = z.object({ v: z.literal(1), value: z.string(), version: z.number().int(), atMs: z.number(), by: z.string(), edit: z.string() });
export type KvRow = z.infer<typeof RowSchema>;
export const kvCodec = createCodec(RowSchema);
const usageCodec = createCodec(z.object({ v: z.literal(1), bytes: z.number().int(), edit: z.string() }));

/** Up to 6 MiB an answer, where every byte of every value is written as an escape. */
const PAGE = 32;

/** A key as it was at one moment, and what a write to it would take. */
export type KvLook = {
  /** Null: there is none, or none that can be read. */
  readonly row: KvRow | null;
  readonly isThere: boolean;
  /** Above that of every write before: the store's revision is, also after a restore. */
  readonly nextVersion: number;
  /** What all keys would take with this row in its place. */
  readonly bytesWith: (row: KvRow) => number;
  /** Null deletes. False: some key was changed since the look, nothing was written. */
  readonly write: (row: KvRow | null, write: CommitOptions & { readonly edit: string }) => Promise<boolean>;
};

export const createKvStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'watch'>) => {
  const range = (options: Parameters<EtcdClient['range']>[0], signal: AbortSignal) => confirmedRead(etcd, () => etcd.range(options, { signal }));
  const get = (key: string, signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(key, { signal }));

  /** Counted anew where the record is not there, or damaged. */
  const usage = async (signal: AbortSignal) => {
    const { kvs, revision } = await range({ prefix: keys.kvUsage, limit: 1 }, signal);
    const noted = kvs[0] && readable(usageCodec, kvs[0]);
    const bytes = noted?.bytes ?? (await readAll(etcd, { prefix: ENTRIES.prefix, pageSize: PAGE, signal })).reduce((sum, kv) => sum + sizeOf(kv), 0);
    return { bytes, revision, modRevision: kvs[0]?.modRevision ?? 0n };
  };

  return {
    usedBytes: async (signal: AbortSignal): Promise<number> => (await usage(signal)).bytes,
    /** Throws RECORD_UNREADABLE. */
    get: async (key: string, signal: AbortSignal): Promise<KvEntry | null> => {
      const kv = await get(ENTRIES.keyOf(key), signal);
      return kv && entryOf(kv, kvCodec.decode(kv).value);
    },
    /** In the order of the keys, behind `after`; without what cannot be read. `count`: keys from there on. */
    page: async ({ prefix, after, limit }: { readonly prefix: string; readonly after: string | undefined; readonly limit: number }, signal: AbortSignal) => {
      const from = after?.startsWith(prefix) ? { from: `${ENTRIES.keyOf(after)}\0` } : {};
      const { kvs, more, count } = await range({ prefix: ENTRIES.keyOf(prefix), limit, ...from }, signal);
      const last = kvs.at(-1);
      return { entries: kvs.flatMap(entriesOf), nextCursor: more && last ? nameOf(last) : null, count: Number(count) };
    },
    revision: async (signal: AbortSignal): Promise<bigint> => (await range({ prefix: keys.kvUsage, limit: 1, keysOnly: true }, signal)).revision,
    /** All that begin so, as of one revision. */
    all: async (prefix: string, signal: AbortSignal): Promise<{ readonly entries: KvEntry[]; readonly revision: bigint }> => {
      const { kvs, revision } = await range({ prefix: ENTRIES.keyOf(prefix) }, signal);
      return { entries: kvs.flatMap(entriesOf), revision };
    },
    /** Each change behind that revision, until the signal aborts. Throws as `EtcdClient.watch` does. */
    changes: async function* (at: { readonly prefix: string; readonly after: bigint }, signal: AbortSignal) {
      for await (const { events } of etcd.watch({ prefix: ENTRIES.keyOf(at.prefix), fromRevision: at.after + 1n, signal }))
        for (const { kind, kv } of events) {
          const [entry] = kind === 'put' ? entriesOf(kv) : [];
          const message: KvMessage = entry ? { kind: 'put', entry } : { kind: 'delete', key: nameOf(kv) };
          yield { key: nameOf(kv), revision: kv.modRevision, message };
        }
    },
    look: async (name: string, signal: AbortSignal): Promise<KvLook> => {
      const key = ENTRIES.keyOf(name);
      const [used, kv] = await Promise.all([usage(signal), get(key, signal)]);
      const others = Math.max(0, used.bytes - (kv === null ? 0 : sizeOf(kv)));
      const bytesWith = (row: KvRow | null): number => others + (row === null ? 0 : sizeOf({ key, value: kvCodec.encode(row) }));
      return {
        row: kv && readable(kvCodec, kv),
        isThere: kv !== null,
        nextVersion: Number(used.revision) + 1,
        bytesWith,
        write: async (row, { edit, ...write }) => {
          const noted: Op = { kind: 'put', key: keys.kvUsage, value: usageCodec.encode({ v: 1, bytes: bytesWith(row), edit }) };
          // The first write tells a lost answer from a lost race: that a key is gone could be anybody's doing.
          const then: Op[] = row === null ? [noted, { kind: 'delete', key }] : [{ kind: 'put', key, value: kvCodec.encode(row) }, noted];
          const unchanged = (one: string, equals: bigint) => ({ kind: 'mod-revision', key: one, equals }) as const;
          const compares = [unchanged(keys.kvUsage, used.modRevision), unchanged(key, kv?.modRevision ?? 0n)];
          return (await commit({ etcd }, { compares, then }, write)).ok;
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
