// Typed access to JSON records in etcd. The feature stores build on these helpers: a validating codec, compare-and-swap
// writes, paged reads, a text prefilter for searches, and shared leases.

import { createTooDeepError, isTooDeep } from '@quorate/core/api/depth';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { attachUnknownFields, parseKnownFields, withUnknownFields } from '@quorate/core/versions/unknown-fields';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';
import { systemClock } from '@quorate/kit/clock';
import type * as z from 'zod';
import { confirmedRead } from './confirmed-read';
import { migrateJson } from './migrations';
import { RETRY, retryOnConflict } from './retry-on-conflict';
import {
  type CommitOptions,
  commit,
  commitOrDefer,
  type DeferrableCommitOptions,
  grantLease,
  type WriteOutcome,
} from './txn';

export type RecordsEtcd = Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get'>;

export type ReadOptions = {
  readonly signal?: AbortSignal | undefined;
  /** Reads from the local member only. This works without a quorum and on a learner, but the result may be stale. */
  readonly serializable?: boolean;
};

type RecordWrite = CommitOptions & {
  /**
   * More operations for the same transaction. They are placed first, so the first one becomes the witness that `commit`
   * checks after a lost response. No other writer may produce the same key and value.
   */
  readonly extraOps?: readonly Op[];
};

/** The options of a write that may be deferred, so that it is committed in one transaction with other writes. */
export type DeferrableRecordWrite = RecordWrite & DeferrableCommitOptions;

type Replacement<T> = { readonly value: T; readonly expected: bigint; readonly lease?: bigint };

/** The number of records per range request. */
const PAGE_SIZE = 1_000;
const UTF_8 = new TextDecoder();

type RecordsOptions<S extends z.ZodType> = {
  schema: S;
  prefix: string;
  getKey: (id: string) => string;
};

/**
 * Creates a store for the records of one kind under one key prefix.
 *
 * All writes are compare-and-swap: `create` requires that the key is absent, and `replace` requires the revision that
 * the caller read. Both resolve to false on a conflict. `createOrDefer` and `replaceOrDefer` can instead pass the write
 * to a larger transaction. `modify` reads, decides and retries.
 */
export const createRecords = <S extends z.ZodType>(etcd: RecordsEtcd, options: RecordsOptions<S>) => {
  type T = z.output<S>;
  const codec = createCodec(options.schema);
  const toCallOptions = (read: ReadOptions) => ({
    ...(read.signal ? { signal: read.signal } : {}),
    ...(read.serializable ? { serializable: true } : {}),
  });
  const createOrDefer = (
    id: string,
    value: T,
    { lease, extraOps = [], ...write }: DeferrableRecordWrite & { lease?: bigint },
  ): Promise<WriteOutcome> => {
    const key = options.getKey(id);
    const then = [...extraOps, put(key, codec.encode(value), lease)];
    return commitOrDefer({ etcd }, { compares: [{ kind: 'create-revision', key, equals: 0n }], then }, write);
  };
  const replaceOrDefer = (
    id: string,
    change: Replacement<T>,
    { extraOps = [], ...write }: DeferrableRecordWrite,
  ): Promise<WriteOutcome> => {
    const key = options.getKey(id);
    const then = [...extraOps, put(key, codec.encode(change.value), change.lease)];
    return commitOrDefer({ etcd }, { compares: [{ kind: 'mod-revision', key, equals: change.expected }], then }, write);
  };
  return {
    codec,
    get: async (id: string, read: ReadOptions = {}): Promise<Stored<T> | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(options.getKey(id), toCallOptions(read)));
      return kv ? codec.decode(kv) : null;
    },
    /**
     * Returns the valid records in key order. Invalid records do not cause an error; their keys are in `unreadable`.
     */
    list: async (read: ReadOptions = {}): Promise<{ records: Stored<T>[]; unreadable: string[] }> => {
      const kvs = await readAll(etcd, { prefix: options.prefix, pageSize: PAGE_SIZE, ...read });
      const records: Stored<T>[] = [];
      const unreadable: string[] = [];
      for (const kv of kvs) {
        try {
          records.push(codec.decode(kv));
        } catch {
          unreadable.push(kv.key);
        }
      }
      return { records, unreadable };
    },
    /** Changes one record. See `modifyRecord`. */
    modify: (id: string, decide: DecideChange<T>, write: CommitOptions = {}): Promise<Modified<T>> =>
      modifyRecord(etcd, { key: options.getKey(id), codec, ...write }, decide),
    createOrDefer,
    replaceOrDefer,
    /** Resolves to true if the record was written, and to false if it already exists. */
    create: (id: string, value: T, write: RecordWrite & { lease?: bigint } = {}): Promise<boolean> =>
      createOrDefer(id, value, write).then(isCommitted),
    /** Resolves to true if the record was written, and to false if its revision is no longer `expected`. */
    replace: (id: string, change: Replacement<T>, write: RecordWrite = {}): Promise<boolean> =>
      replaceOrDefer(id, change, write).then(isCommitted),
  };
};

/** The write of one record. Null in `value` deletes the record. Without `lease`, the record has none afterward. */
export type RecordChange<T> = Pick<RecordWrite, 'extraOps'> & {
  readonly value: T | null;
  readonly lease?: bigint;
  /** Operations after the write, for those that cannot be a witness, such as the deletion of a range. */
  readonly finalOps?: readonly Op[];
};
/** Returns the change to the current record, which is null if there is none. Returns null to write nothing. */
export type DecideChange<T> = (current: T | null) => RecordChange<T> | null | Promise<RecordChange<T> | null>;
/** The record that `decide` last saw, and the resulting one. `revision` is null if nothing was written. */
export type Modified<T> = { readonly before: T | null; readonly after: T | null; readonly revision: bigint | null };

type ModifyOptions<T> = CommitOptions & {
  readonly key: string;
  readonly codec: Codec<T>;
  /** The value that stands for an unreadable record, which the write then replaces. */
  readonly ifUnreadable?: T | null;
};

/**
 * Reads a record, calls `decide`, and commits the change if the record is still the same. After a conflict, all three
 * steps are repeated, so `decide` must be safe to call again. The deletion of a missing record writes nothing. The model
 * is `UpdateWithConflicts` of COSI (`pkg/state/wrap.go`).
 *
 * @throws The errors of `decide`, `confirmedRead` and `commit`, or AppError `RECORD_UNREADABLE` without `ifUnreadable`.
 */
export const modifyRecord = async <T>(
  etcd: Pick<EtcdClient, 'txn' | 'status' | 'get'>,
  { key, codec, ifUnreadable, ...write }: ModifyOptions<T>,
  decide: DecideChange<T>,
): Promise<Modified<T>> => {
  const decode = (kv: KeyValue): T | null =>
    ifUnreadable === undefined ? codec.decode(kv).value : (tryDecode(codec, kv) ?? ifUnreadable);
  return retryOnConflict({ signal: write.signal }, async () => {
    const kv = await confirmedRead(etcd, () => etcd.get(key, write.signal ? { signal: write.signal } : {}));
    const before = kv && decode(kv);
    const change = await decide(before);
    if (change === null || (change.value === null && kv === null)) return { before, after: before, revision: null };
    const { value, lease, extraOps = [], finalOps = [] } = change;
    const op: Op = value === null ? { kind: 'delete', key } : put(key, codec.encode(value), lease);
    const compares = [{ kind: 'mod-revision', key, equals: kv?.modRevision ?? 0n } as const];
    const result = await commit({ etcd }, { compares, then: [...extraOps, op, ...finalOps] }, write);
    return result.ok ? { before, after: value, revision: result.revision } : RETRY;
  });
};

const isCommitted = (outcome: WriteOutcome): boolean => outcome === 'committed';

const put = (key: string, value: Uint8Array, lease: bigint | undefined): Op => ({
  kind: 'put',
  key,
  value,
  ...(lease === undefined ? {} : { lease }),
});

/** A decoded record with its etcd metadata. The next write compares `modRevision`. */
export type Stored<T> = {
  readonly value: T;
  readonly modRevision: bigint;
  readonly createRevision: bigint;
  readonly lease: bigint;
};

export type Codec<T> = {
  readonly schema: z.ZodType;
  readonly encode: (value: T) => Uint8Array;
  /** @throws AppError `RECORD_UNREADABLE` if the value is not JSON or does not match the schema. */
  readonly decode: (kv: KeyValue) => Stored<T>;
};

/**
 * Creates a codec that stores records as UTF-8 JSON and validates them in both directions. Records have a version field
 * `v`. The formats of earlier releases are converted on read (`migrations.ts`).
 *
 * Fields that the schema does not know, at any depth, are assumed to come from a newer Quorate version. They are
 * preserved when a record is read, copied with changes and written back.
 */
export const createCodec = <S extends z.ZodType>(schema: S): Codec<z.output<S>> => {
  return {
    schema,
    encode: (value) => Buffer.from(JSON.stringify(withUnknownFields(value, schema.parse(value)))),
    decode: (kv) => {
      const raw = migrateJson(kv.key, readJson(kv));
      if (isTooDeep(raw)) throw unreadableError(kv.key, createTooDeepError());
      const parsed = parseKnownFields(schema, raw);
      if (!parsed.success) throw unreadableError(kv.key, parsed.error);
      attachUnknownFields(raw, parsed.data);
      return { value: parsed.data, modRevision: kv.modRevision, createRevision: kv.createRevision, lease: kv.lease };
    },
  };
};

/** Decodes a record, or returns null if it is invalid. */
export const tryDecode = <T>(codec: Codec<T>, kv: KeyValue): T | null => {
  try {
    return codec.decode(kv).value;
  } catch (error) {
    if (isAppError(error, 'RECORD_UNREADABLE')) return null;
    throw error;
  }
};

/** Matches runs of printable ASCII that JSON does not escape, which excludes spaces, quotes and backslashes. */
const UNESCAPED_RUN = /[!#-[\]-~]+/g;

/** Splits search texts into lower-case terms that appear literally in the JSON of every matching record. */
const toSearchTerms = (texts: readonly (string | undefined)[]): readonly string[] =>
  texts.join(' ').toLowerCase().match(UNESCAPED_RUN) ?? [];
/** Returns the stored value as lower-case text, for searching. */
const toSearchText = ({ value }: KeyValue): string => UTF_8.decode(value).toLowerCase();

/**
 * Creates a fast filter that rules out records for a search without decoding them. The filter returns true if the raw
 * text contains every search term, ignoring case. The caller must still check the decoded record.
 */
export const createTextPrefilter = (texts: readonly (string | undefined)[]): ((kv: KeyValue) => boolean) => {
  const terms = toSearchTerms(texts);
  if (terms.length === 0) return () => true;
  return (kv) => {
    const text = toSearchText(kv);
    return terms.every((term) => text.includes(term));
  };
};

const readJson = (kv: KeyValue): unknown => {
  try {
    return JSON.parse(UTF_8.decode(kv.value));
  } catch (error) {
    throw unreadableError(kv.key, error);
  }
};

const unreadableError = (key: string, cause: unknown): AppError =>
  new AppError('RECORD_UNREADABLE', { message: `the record ${key} has an invalid format`, cause, data: { key } });

type PrefixRead = {
  readonly prefix: string;
  /** The number of keys per request. It must keep each response below etcd's message size limit. */
  readonly pageSize: number;
  /** Reads from the local member only. */
  readonly serializable?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
};

/** Reads all keys under a prefix, in key order and at a single revision. Throws the same errors as `confirmedRead`. */
export const readAll = async (etcd: Pick<EtcdClient, 'range' | 'status'>, options: PrefixRead): Promise<KeyValue[]> =>
  (await readAllWithRevision(etcd, options)).kvs;

/** Like `readAll`, but also returns the revision of the read. */
export const readAllWithRevision = async (etcd: Pick<EtcdClient, 'range' | 'status'>, read: PrefixRead) => {
  // Under heavy traffic, the revision of the first page can be compacted before the last page is read.
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await readPages(etcd, read);
    } catch (error) {
      if (attempt === MAX_READ_ATTEMPTS || !isEtcdFailure(error, 'compacted')) throw error;
    }
  }
};

const MAX_READ_ATTEMPTS = 4;

const readPages = async (
  etcd: Pick<EtcdClient, 'range' | 'status'>,
  { prefix, pageSize, serializable, signal }: PrefixRead,
) => {
  const found: KeyValue[] = [];
  const common = { prefix, limit: pageSize, ...(serializable ? { serializable } : {}) };
  let revision: bigint | undefined;
  for (let hasMore = true; hasMore;) {
    const last = found.at(-1)?.key;
    // Appending a zero byte gives the smallest key after `last`.
    const range = {
      ...common,
      ...(last === undefined ? {} : { from: `${last}\0` }),
      ...(revision === undefined ? {} : { revision }),
    };
    const page = await confirmedRead(etcd, () => etcd.range(range, signal ? { signal } : {}));
    revision ??= page.revision;
    for (const kv of page.kvs) found.push(kv);
    hasMore = page.more && page.kvs.length > 0;
  }
  return { kvs: found, revision: revision ?? 0n };
};

const LEASE_SHARING_SECONDS = 3_600;

export type SharedLease = {
  /** Returns the current shared lease, and grants a new one if there is none or it is an hour old. */
  readonly now: (write: CommitOptions) => Promise<bigint>;
  /**
   * Discards the cached lease. Call this after a write with the lease fails, because a restore can remove the lease.
   */
  readonly invalidate: () => void;
};

/**
 * Shares one lease among all keys with the same lifetime that are written within an hour. This saves a commit for each
 * grant, and memory in etcd. A key lives up to an hour longer than requested, but never shorter.
 * @param keepSeconds - The minimum lifetime of the keys that use the lease.
 */
export const createSharedLease = (
  etcd: Parameters<typeof grantLease>[0]['etcd'] & Pick<EtcdClient, 'leaseGrant'>,
  keepSeconds: number,
  clock: { readonly monotonic: () => number } = systemClock,
): SharedLease => {
  let shared: { readonly lease: Promise<bigint>; readonly untilMs: number } | null = null;

  const grant = (write: CommitOptions): Promise<bigint> => {
    const granted = {
      lease: grantLease({ etcd }, keepSeconds + LEASE_SHARING_SECONDS, write),
      untilMs: clock.monotonic() + LEASE_SHARING_SECONDS * 1_000,
    };
    shared = granted;
    // Concurrent callers share a grant. If the grant fails, each waiting caller requests a lease again.
    granted.lease.catch(() => {
      if (shared === granted) shared = null;
    });
    return granted.lease;
  };

  return {
    now: async (write) => {
      if (shared === null || clock.monotonic() >= shared.untilMs) return grant(write);
      const { lease } = shared;
      return lease.catch(() => grant(write));
    },
    invalidate: () => {
      shared = null;
    },
  };
};
