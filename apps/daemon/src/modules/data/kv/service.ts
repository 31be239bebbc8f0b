/**
 * The user-facing key-value store, with compare-and-set and a quota. This service checks the preconditions of each
 * write and makes retries idempotent. Values are opaque strings.
 */
import type { Consistency } from '@quorate/core/api/consistency';
import type { DeleteKvInput, KvEntry, ListKvInput, ListKvOutput, PutKvInput } from '@quorate/core/api/kv';
import { filterBySearch } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { createMutex } from '@quorate/kit/mutex';
import type { ServiceContext } from '../../../platform/context';
import type { HistoryId } from '../../../platform/store/history-id';
import { withConsistency } from '../../../platform/store/local-reads';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { createKvStore, type KvRecord, type KvStore, type KvWriteState } from './store';
import { createWatchKeys } from './watch-keys';

type KvContext = Pick<ServiceContext, 'clock' | 'config' | 'etcd' | 'observer'> & {
  readonly historyId: HistoryId;
  readonly maxAgeMs: () => number | null;
};

export const createKvService = ({ clock, config, etcd, historyId, maxAgeMs, observer }: KvContext) => {
  const { quota_bytes: quotaBytes } = config.kv;
  const createStore = (consistency: Consistency) => createKvStore(withConsistency(etcd, consistency));
  const store = createStore('confirmed');

  // Every write compares the usage record, so local writes are serialized to avoid conflicts between them.
  const mutex = createMutex();

  /**
   * Writes the record that `decide` returns for the key's current state, or deletes the key if it returns null. A
   * retried request is not applied again. Resolves to the version of the change.
   */
  const change = (
    key: string,
    decide: (state: KvWriteState) => KvRecord | null,
    { audit, idempotency, signal }: AuditedMutationContext,
  ): Promise<number> =>
    mutex(async () => {
      const changeId = idempotency.seed('kv').toString('hex', 0, 12);
      audit.change({ target: key });
      for (;;) {
        const state = await store.prepareWrite({ key, changeId, nowMs: clock.now() }, signal);
        if (state.appliedVersion !== null) return state.appliedVersion;
        const record = decide(state);
        audit.change({
          before: state.record && { value: state.record.value, version: state.record.version },
          after: record && { version: record.version },
        });
        if (await state.write(record, { signal })) return state.nextVersion;
      }
    }, signal);

  return {
    /** @throws AppError `NOT_FOUND` or `RECORD_UNREADABLE`. */
    get: async (
      { key, consistency }: { readonly key: string; readonly consistency?: Consistency },
      signal: AbortSignal,
    ): Promise<KvEntry> => {
      const entry = await createStore(consistency).get(key, signal);
      if (entry === null) throw keyNotFound(key);
      return entry;
    },
    list: async (
      { prefix = '', cursor, limit, search, consistency }: ListKvInput,
      signal: AbortSignal,
    ): Promise<ListKvOutput> => {
      const reader = createStore(consistency);
      const query = { prefix, after: cursor, limit };
      const [page, usedBytes] = await Promise.all([
        search ? searchKeys(reader, { ...query, search }, signal) : reader.page(query, signal),
        reader.usedBytes(signal),
      ]);
      return { ...page, usedBytes, quotaBytes };
    },
    /**
     * Sets a key, and returns its new version.
     * @throws AppError `STALE_EDIT`, `QUOTA_EXCEEDED` or `CONFLICT`.
     */
    put: async ({ key, value, ifVersion }: PutKvInput, mutation: AuditedMutationContext) => {
      const decide = (state: KvWriteState): KvRecord => {
        requireVersion(state, { key, ifVersion });
        const record: KvRecord = {
          ...state.record,
          v: 1,
          value,
          version: state.nextVersion,
          atMs: Math.round(clock.now()),
          by: mutation.actor.name,
        };
        requireQuota(state, { record, quotaBytes });
        return record;
      };
      return { key, version: await change(key, decide, mutation) };
    },
    /**
     * Deletes a key.
     * @throws AppError `NOT_FOUND` or `STALE_EDIT`.
     */
    remove: async ({ key, ifVersion }: DeleteKvInput, mutation: AuditedMutationContext) => {
      const decide = (state: KvWriteState): null => {
        if (!state.exists) throw keyNotFound(key);
        requireVersion(state, { key, ifVersion });
        return null;
      };
      await change(key, decide, mutation);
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
export type KvService = ReturnType<typeof createKvService>;

const keyNotFound = (key: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `key ${key} does not exist`,
    hint: 'Run "quorate kv list" to list the keys.',
    data: { key },
  });

const requireVersion = ({ record, exists }: KvWriteState, { key, ifVersion }: DeleteKvInput): void => {
  const version = exists ? (record?.version ?? null) : 0;
  if (ifVersion === undefined || ifVersion === version) return;
  const actual = exists ? `is at version ${version ?? 'unknown'}` : 'does not exist';
  throw new AppError('STALE_EDIT', {
    message: `key ${key} ${actual}, but ${ifVersion === 0 ? 'the request requires that the key does not exist' : `the request requires version ${ifVersion}`}`,
    data: { key, version },
  });
};

/**
 * Enforces the quota. A value that is no longer than the old value is always accepted, so that a full store does not
 * block a client's leader election.
 */
const requireQuota = (
  state: KvWriteState,
  { record, quotaBytes }: { readonly record: KvRecord; readonly quotaBytes: number },
): void => {
  const neededBytes = state.bytesWith(record);
  if (
    neededBytes <= quotaBytes ||
    (state.record !== null && Buffer.byteLength(record.value) <= Buffer.byteLength(state.record.value))
  )
    return;
  throw new AppError('QUOTA_EXCEEDED', {
    message: `the write would exceed the key-value store quota: ${formatBytes(neededBytes)} required in total, ${formatBytes(quotaBytes)} allowed`,
    hint: 'Delete keys with "quorate kv delete", or increase kv.quota_bytes in the configuration of every replica.',
    data: { neededBytes, quotaBytes },
  });
};

/** The number of entries per read. Even with the largest values, a page is only a few megabytes. */
const SEARCH_PAGE = 100;

type KeySearch = Parameters<KvStore['page']>[0] & { readonly search: string };

/** Searches the names and values of all keys with the prefix. The quota limits the cost of this scan. */
const searchKeys = async (
  store: Pick<KvStore, 'page'>,
  { prefix, after, limit, search }: KeySearch,
  signal: AbortSignal,
) => {
  const entries: KvEntry[] = [];
  let count = 0;
  for (let from: string | null | undefined = after; from !== null; ) {
    const page = await store.page({ prefix, after: from, limit: SEARCH_PAGE }, signal);
    const matches = filterBySearch(page.entries, search, ({ key, value }) => [key, value]);
    count += matches.length;
    entries.push(...matches.slice(0, limit - entries.length));
    from = page.nextCursor;
  }
  return { entries, count, nextCursor: count > limit ? (entries.at(-1)?.key ?? null) : null };
};
