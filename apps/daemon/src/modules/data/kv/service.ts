/**
 * Opens the room: keys and values of one's own, with compare-and-set, under a quota.
 *
 * Owns: when a write may happen, and that it happens once. Never: reads a meaning into a value.
 */
import type { Consistency } from '@quorate/core/api/consistency';
import type { DeleteKvInput, KvEntry, ListKvInput, ListKvOutput, PutKvInput } from '@quorate/core/api/kv';
import { searched } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { Here } from '../../../platform/context';
import type { HistoryId } from '../../../platform/store/history-id';
import { readingAs } from '../../../platform/store/local-reads';
import type { AuditedChange } from '../../../platform/store/txn';
import { createKvStore, type KvLook, type KvRow, type KvStore } from './store';
import { createWatchKeys } from './watch-keys';

type KvHere = Pick<Here, 'clock' | 'config' | 'etcd' | 'observer'> & {
  readonly historyId: HistoryId;
  readonly maxAgeMs: () => number | null;
};

export const openKvRoom = ({ clock, config, etcd, historyId, maxAgeMs, observer }: KvHere) => {
  const { quota_bytes: quotaBytes } = config.kv;
  const storeFor = (consistency: Consistency) => createKvStore(readingAs(etcd, consistency));
  const store = storeFor('confirmed');

  // All changes compare one record: those of this replica wait for each other instead of overtaking.
  const inTurn = createOneAtATime();

  /** Writes what `decide` makes of the key as it is, once; null deletes. Resolves to the version of that change. */
  const change = (
    key: string,
    decide: (look: KvLook) => KvRow | null,
    { audit, once, signal }: AuditedChange,
  ): Promise<number> =>
    inTurn(async () => {
      const edit = once.seed('kv').toString('hex', 0, 12);
      audit.change({ target: key });
      for (;;) {
        const look = await store.look({ key, edit, nowMs: clock.now() }, signal);
        if (look.madeAs !== null) return look.madeAs;
        const row = decide(look);
        audit.change({
          before: look.row && { value: look.row.value, version: look.row.version },
          after: row && { version: row.version },
        });
        if (await look.write(row, { signal })) return look.nextVersion;
      }
    }, signal);

  return {
    /** Throws NOT_FOUND, RECORD_UNREADABLE. */
    get: async (
      { key, consistency }: { readonly key: string; readonly consistency?: Consistency },
      signal: AbortSignal,
    ): Promise<KvEntry> => {
      const entry = await storeFor(consistency).get(key, signal);
      if (entry === null) throw unknown(key);
      return entry;
    },
    list: async (
      { prefix = '', cursor, limit, search, consistency }: ListKvInput,
      signal: AbortSignal,
    ): Promise<ListKvOutput> => {
      const from = storeFor(consistency);
      const wish = { prefix, after: cursor, limit };
      const [page, usedBytes] = await Promise.all([
        search ? searchKeys(from, { ...wish, search }, signal) : from.page(wish, signal),
        from.usedBytes(signal),
      ]);
      return { ...page, usedBytes, quotaBytes };
    },
    /** Throws STALE_EDIT, QUOTA_EXCEEDED, CONFLICT. */
    put: async ({ key, value, ifVersion }: PutKvInput, asked: AuditedChange) => {
      const decide = (look: KvLook): KvRow => {
        requireVersion(look, { key, ifVersion });
        const row: KvRow = {
          ...look.row,
          v: 1,
          value,
          version: look.nextVersion,
          atMs: Math.round(clock.now()),
          by: asked.actor.name,
        };
        requireRoom(look, { row, quotaBytes });
        return row;
      };
      return { key, version: await change(key, decide, asked) };
    },
    /** Throws NOT_FOUND, STALE_EDIT. */
    remove: async ({ key, ifVersion }: DeleteKvInput, asked: AuditedChange) => {
      const decide = (look: KvLook): null => {
        if (!look.isThere) throw unknown(key);
        requireVersion(look, { key, ifVersion });
        return null;
      };
      await change(key, decide, asked);
      return { key };
    },
    watch: createWatchKeys({
      store,
      historyId,
      hasQuorum: () => observer.feed.get().quorum.hasQuorum,
      maxAgeMs,
      clock,
    }),
  };
};
export type KvRoom = ReturnType<typeof openKvRoom>;

const unknown = (key: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `key ${key} does not exist`,
    hint: 'Run "quorate kv list" to list the keys.',
    data: { key },
  });

const requireVersion = ({ row, isThere }: KvLook, { key, ifVersion }: DeleteKvInput): void => {
  const version = isThere ? (row?.version ?? null) : 0;
  if (ifVersion === undefined || ifVersion === version) return;
  const is = isThere ? `is at version ${version ?? 'unknown'}` : 'does not exist';
  throw new AppError('STALE_EDIT', {
    message: `key ${key} ${is}, but ${ifVersion === 0 ? 'the request requires that the key does not exist' : `the request requires version ${ifVersion}`}`,
    data: { key, version },
  });
};

/** What is no longer than what it replaces is always taken: a full store must not keep a master from being named. */
const requireRoom = (look: KvLook, { row, quotaBytes }: { readonly row: KvRow; readonly quotaBytes: number }): void => {
  const neededBytes = look.bytesWith(row);
  if (
    neededBytes <= quotaBytes ||
    (look.row !== null && Buffer.byteLength(row.value) <= Buffer.byteLength(look.row.value))
  )
    return;
  throw new AppError('QUOTA_EXCEEDED', {
    message: `the write would exceed the key-value store quota: ${formatBytes(neededBytes)} required in total, ${formatBytes(quotaBytes)} allowed`,
    hint: 'Delete keys with "quorate kv delete", or increase kv.quota_bytes in the configuration of every replica.',
    data: { neededBytes, quotaBytes },
  });
};

/** With the largest values still a few megabytes. */
const SEARCH_PAGE = 100;

type KeySearch = Parameters<KvStore['page']>[0] & { readonly search: string };

/** Goes through all keys that begin so, names and values: the quota bounds them. */
const searchKeys = async (
  store: Pick<KvStore, 'page'>,
  { prefix, after, limit, search }: KeySearch,
  signal: AbortSignal,
) => {
  const entries: KvEntry[] = [];
  let count = 0;
  for (let from: string | null | undefined = after; from !== null; ) {
    const page = await store.page({ prefix, after: from, limit: SEARCH_PAGE }, signal);
    const fitting = searched(page.entries, search, ({ key, value }) => [key, value]);
    count += fitting.length;
    entries.push(...fitting.slice(0, limit - entries.length));
    from = page.nextCursor;
  }
  return { entries, count, nextCursor: count > limit ? (entries.at(-1)?.key ?? null) : null };
};
