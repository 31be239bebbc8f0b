/**
 * An in-memory cache of all records under one prefix, for lists that are read in full again and again. Only changed
 * records are fetched and decoded. While nothing changes, reads return the same array instance, so callers can memoize
 * on it. Callers must not modify the results.
 */
import type { EtcdClient, KeyValue, RangeOptions } from '@quorate/etcd/api';
import { createMutex } from '@quorate/kit/mutex';
import { confirmedRead } from './confirmed-read';
import { readAllWithRevision } from './records';

type MirrorEtcd = Pick<EtcdClient, 'range' | 'status'>;
type MirrorOptions<T> = {
  readonly prefix: string;
  /** The number of records per range request. */
  readonly pageSize: number;
  /** Converts a record to its cached form. It must not throw. */
  readonly keep: (kv: KeyValue) => T;
};

/** Up to this many records, etcd scans for changes as fast as it counts keys, so counting first saves nothing. */
const CHEAP_AS_COUNT_RECORDS = 200;
/**
 * Up to this many records, scanning for changes is cheaper than an extra read to check whether the revision changed.
 */
const ALWAYS_SCAN_RECORDS = 2_000;

/** Creates the cache. It loads the records on the first read. */
export const createMirror = <T>(etcd: MirrorEtcd, { prefix, pageSize, keep }: MirrorOptions<T>) => {
  const records = new Map<string, T>();
  const mutex = createMutex();
  /** The revision up to which `records` is complete, or 0 before the first load. */
  let revision = 0n;
  let lastLocalWrite = 0n;
  let followers = 0;
  let sorted: readonly T[] | null = null;

  const range = (options: Partial<RangeOptions>, signal: AbortSignal) =>
    confirmedRead(etcd, () => etcd.range({ prefix, ...options }, { signal }));
  const count = (signal: AbortSignal) => range({ limit: 1, keysOnly: true }, signal);
  const getSorted = (): readonly T[] => {
    sorted ??= [...records.keys()].sort().map((key) => records.get(key) as T);
    return sorted;
  };
  /**
   * Applies the records that changed up to `readRevision`. If `present` is given, all other keys are removed. Does
   * nothing if a concurrent read has already applied a newer revision.
   */
  const applyRead = (readRevision: bigint, written: readonly KeyValue[], present: readonly KeyValue[] | null): void => {
    if (readRevision <= revision) return;
    const keys = present && new Set(present.map(({ key }) => key));
    for (const kv of written) if (kv.modRevision > revision) update(kv.key, kv);
    if (keys !== null) for (const key of records.keys()) if (!keys.has(key)) update(key, null);
    revision = readRevision;
  };
  const update = (key: string, kv: KeyValue | null): void => {
    if (kv === null) records.delete(key);
    else records.set(key, keep(kv));
    sorted = null;
  };
  const loadAll = async (signal: AbortSignal): Promise<void> => {
    const snapshot = await readAllWithRevision(etcd, { prefix, pageSize, signal });
    applyRead(snapshot.revision, snapshot.kvs, snapshot.kvs);
  };
  const readChanges = async (signal: AbortSignal): Promise<void> => {
    const { kvs, more, ...response } = await range({ changedAfter: revision, limit: pageSize }, signal);
    if (more) return loadAll(signal);
    // If the cached keys plus the new keys equal etcd's count, no key was deleted.
    const hasDeletions = records.size + kvs.filter(({ key }) => !records.has(key)).length !== Number(response.count);
    applyRead(
      response.revision,
      kvs,
      hasDeletions ? (await range({ keysOnly: true, revision: response.revision }, signal)).kvs : null,
    );
  };
  const read = async (signal: AbortSignal): Promise<readonly T[]> => {
    // Concurrent first readers share one full load. Each reader then fetches the changes since that load.
    if (revision === 0n) await mutex(async () => (revision === 0n ? loadAll(signal) : undefined), signal);
    if (records.size <= ALWAYS_SCAN_RECORDS || (await count(signal)).revision > revision) await readChanges(signal);
    return getSorted();
  };

  return {
    /**
     * Returns all records in key order, including every write that was acknowledged before the call. Throws the same
     * errors as `confirmedRead`.
     */
    read,
    /**
     * Like `read`, but cheaper and possibly stale, for display and planning. While a watch is running on a large cache,
     * etcd only counts the keys. An update by another replica is then missing until the watch delivers it.
     */
    readCached: async (signal: AbortSignal): Promise<readonly T[]> => {
      const mayTrustCache = followers > 0 && records.size > CHEAP_AS_COUNT_RECORDS && revision >= lastLocalWrite;
      return mayTrustCache && Number((await count(signal)).count) === records.size ? getSorted() : read(signal);
    },
    /** Records that this replica wrote a record at `writeRevision`, so that `readCached` includes that write. */
    recordWrite: (writeRevision: bigint): void => {
      if (writeRevision > lastLocalWrite) lastLocalWrite = writeRevision;
    },
    /** Keeps the cache current with a watch until the signal aborts. Throws the same errors as `watch`. */
    follow: async (watch: EtcdClient['watch'], signal: AbortSignal): Promise<void> => {
      await read(signal);
      followers += 1;
      try {
        for await (const { events } of watch({ prefix, fromRevision: revision + 1n, signal })) {
          const newEvents = events.filter(({ kv }) => kv.modRevision > revision);
          for (const { kind, kv } of newEvents) update(kv.key, kind === 'put' ? kv : null);
          revision = newEvents.at(-1)?.kv.modRevision ?? revision;
        }
      } finally {
        followers -= 1;
      }
    },
  };
};
