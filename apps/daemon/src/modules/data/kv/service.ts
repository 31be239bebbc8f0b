/**
 * The user-facing key-value store, with compare-and-set and a quota. Values are opaque strings. Changes go through the
 * writer (`writer.ts`), which commits concurrent changes together.
 */
import { setImmediate } from 'node:timers/promises';
import type { Consistency } from '@quorate/core/api/consistency';
import type { DeleteKvInput, KvEntry, ListKvInput, ListKvOutput, PutKvInput } from '@quorate/core/api/kv';
import { filterBySearch } from '@quorate/core/api/search';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { ServiceContext } from '../../../platform/context';
import type { HistoryId } from '../../../platform/store/history-id';
import { withConsistency } from '../../../platform/store/local-reads';
import type { MutationContext } from '../../../platform/store/txn';
import { type KvChange, keyNotFound } from './plan-commit';
import { createKvStore, type KvStore } from './store';
import { createWatchKeys } from './watch-keys';
import { createKvWriter } from './writer';

type KvContext = Pick<ServiceContext, 'clock' | 'config' | 'etcd' | 'observer' | 'self' | 'signal' | 'space'> & {
  readonly historyId: HistoryId;
  readonly maxAgeMs: () => number | null;
};

export const createKvService = (context: KvContext) => {
  const { clock, etcd, historyId, maxAgeMs, observer } = context;
  const getQuotaBytes = (): number => context.config.kv.quota_bytes;
  const createStore = (consistency: Consistency) => createKvStore(withConsistency(etcd, consistency));
  const store = createStore('confirmed');
  const submit = createKvWriter({ etcd, clock, getQuotaBytes, replica: context.self().name, signal: context.signal });

  /** Resolves to the response of the change, or to the stored response of an earlier attempt of the same request. */
  const write = async <Response>(
    change: Omit<KvChange, 'by'>,
    { actor, idempotency, signal }: MutationContext,
  ): Promise<Response> => {
    const member = idempotency.groupMember;
    if (member === undefined)
      throw new AppError('INTERNAL', { message: 'a procedure that changes a key must declare isGroupCommit' });
    const outcome = await submit({ change: { ...change, by: actor.name }, member, signal });
    if (!outcome.ok) throw outcome.error;
    return outcome.data as Response;
  };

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
      return { ...page, usedBytes, quotaBytes: getQuotaBytes() };
    },
    /**
     * Sets a key, and returns its new version.
     * @throws AppError `STALE_EDIT`, `QUOTA_EXCEEDED` or `NO_SPACE`.
     */
    put: async ({ key, value, ifVersion }: PutKvInput, mutation: MutationContext) => {
      const spaceError = await findSpaceError({ space: context.space, store }, { key, value }, mutation.signal);
      return write<{ key: string; version: number }>({ key, value, ifVersion, spaceError }, mutation);
    },
    /**
     * Deletes a key.
     * @throws AppError `NOT_FOUND` or `STALE_EDIT`.
     */
    remove: ({ key, ifVersion }: DeleteKvInput, mutation: MutationContext) =>
      write<{ key: string }>({ key, value: null, ifVersion, spaceError: null }, mutation),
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

/** Larger puts always wait for space, because their old revisions could fill the database. */
const SMALL_VALUE_BYTES = 1_024;

/**
 * Waits for space in the database, unless the put is small and adds no data, such as the renewal of a leader's key.
 * The error is returned and not thrown, because only the writer knows whether a put adds data or is a retry.
 */
const findSpaceError = async (
  { space, store }: Pick<KvContext, 'space'> & { readonly store: Pick<KvStore, 'get'> },
  { key, value }: Pick<PutKvInput, 'key' | 'value'>,
  signal: AbortSignal,
): Promise<AppError | null> => {
  const valueBytes = Buffer.byteLength(value);
  const admission = space.admit(key.length + valueBytes, signal).then(
    () => null,
    (error: unknown) => {
      if (isAppError(error, 'NO_SPACE')) return error;
      throw error;
    },
  );
  const isWaiting = await Promise.race([admission.then(() => false), setImmediate(true)]);
  if (!isWaiting || valueBytes > SMALL_VALUE_BYTES) return admission;
  const current = await store.get(key, signal).catch(() => null);
  if (current === null || valueBytes > Buffer.byteLength(current.value)) return admission;
  // The writer reports this error only if the key has shrunk or was deleted in the meantime.
  return new AppError('NO_SPACE', {
    message: 'the etcd database currently has no space for more keys',
    hint: 'Retry in a few seconds.',
    data: { outcome: 'not-applied' },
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
  for (let from: string | null | undefined = after; from !== null;) {
    const page = await store.page({ prefix, after: from, limit: SEARCH_PAGE }, signal);
    const matches = filterBySearch(page.entries, search, ({ key, value }) => [key, value]);
    count += matches.length;
    entries.push(...matches.slice(0, limit - entries.length));
    from = page.nextCursor;
  }
  return { entries, count, nextCursor: count > limit ? (entries.at(-1)?.key ?? null) : null };
};
