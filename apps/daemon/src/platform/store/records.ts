import { isTooDeep, tooDeep } from '@quorate/core/api/depth';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { keepUnknown, withUnknown } from '@quorate/core/versions/unknown-fields';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import type { z } from 'zod';
import { confirmedRead } from './confirmed-read';
import { type CommitOptions, commitOrJoin, grantLease, type JoinableCommitOptions, type WriteOutcome } from './txn';

export type RecordsEtcd = Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get'>;

export type ReadOptions = {
  readonly signal?: AbortSignal | undefined;
  /** From this member alone: works without quorum and on a learner, may be stale. */
  readonly serializable?: boolean;
};

type RecordWrite = CommitOptions & {
  /** What is written with the record, or not at all; the first of it tells a lost answer from a lost race, so it is nobody else's. */
  readonly besides?: readonly Op[];
};

/** The options of a write that may be deferred, so that it is committed in one transaction with other writes. */
export type JoinableRecordWrite = RecordWrite & JoinableCommitOptions;

type Replacement<T> = { readonly value: T; readonly expected: bigint; readonly lease?: bigint };

/** Records that are read at once. */
const PAGE = 1_000;
const UTF_8 = new TextDecoder();

/** Converts a validated record to the form in which it is stored. The schema must accept that form. */
type ToStored<T> = (record: T) => unknown;

/** Renames the legacy keys of a stored record before it is validated, so that they are not kept as fields of a newer version. */
type FromStored = (stored: unknown) => unknown;

type RecordsOptions<S extends z.ZodType> = {
  schema: S;
  prefix: string;
  keyOf: (id: string) => string;
  toStored?: ToStored<z.output<S>>;
};

/**
 * Records of one noun below one prefix. All writes are compare-and-set: `create` wants the key absent, `replace` and `remove` want the
 * revision that was read. They resolve to null / false when somebody else was faster.
 */
export const createRecords = <S extends z.ZodType>(etcd: RecordsEtcd, options: RecordsOptions<S>) => {
  type T = z.output<S>;
  const codec = createCodec(options.schema, options.toStored);
  const call = (read: ReadOptions) => ({
    ...(read.signal ? { signal: read.signal } : {}),
    ...(read.serializable ? { serializable: true } : {}),
  });
  const createOrJoin = (
    id: string,
    value: T,
    { lease, besides = [], ...write }: JoinableRecordWrite & { lease?: bigint },
  ): Promise<WriteOutcome> => {
    const key = options.keyOf(id);
    const then = [...besides, put(key, codec.encode(value), lease)];
    return commitOrJoin({ etcd }, { compares: [{ kind: 'create-revision', key, equals: 0n }], then }, write);
  };
  const replaceOrJoin = (
    id: string,
    change: Replacement<T>,
    { besides = [], ...write }: JoinableRecordWrite,
  ): Promise<WriteOutcome> => {
    const key = options.keyOf(id);
    const then = [...besides, put(key, codec.encode(change.value), change.lease)];
    return commitOrJoin({ etcd }, { compares: [{ kind: 'mod-revision', key, equals: change.expected }], then }, write);
  };
  return {
    codec,
    get: async (id: string, read: ReadOptions = {}): Promise<Stored<T> | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(options.keyOf(id), call(read)));
      return kv ? codec.decode(kv) : null;
    },
    /** Readable records in key order; `unreadable` names the keys of the others, which never stop a list. */
    list: async (read: ReadOptions = {}): Promise<{ records: Stored<T>[]; unreadable: string[] }> => {
      const kvs = await readAll(etcd, { prefix: options.prefix, pageSize: PAGE, ...read });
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
    createOrJoin,
    replaceOrJoin,
    /** Resolves to true if the record was written, and to false if it already exists. */
    create: (id: string, value: T, write: RecordWrite & { lease?: bigint } = {}): Promise<boolean> =>
      createOrJoin(id, value, write).then(isCommitted),
    /** Resolves to true if the record was written, and to false if its revision is no longer `expected`. */
    replace: (id: string, change: Replacement<T>, write: RecordWrite = {}): Promise<boolean> =>
      replaceOrJoin(id, change, write).then(isCommitted),
  };
};

const isCommitted = (outcome: WriteOutcome): boolean => outcome === 'committed';

const put = (key: string, value: Uint8Array, lease: bigint | undefined): Op => ({
  kind: 'put',
  key,
  value,
  ...(lease === undefined ? {} : { lease }),
});

/** A record with the revision that the next write compares. */
export type Stored<T> = {
  readonly value: T;
  readonly modRevision: bigint;
  readonly createRevision: bigint;
  readonly lease: bigint;
};

export type Codec<T> = {
  readonly encode: (value: T) => Uint8Array;
  /** Throws RECORD_UNREADABLE with the key when the value is not JSON or does not fit the schema. */
  readonly decode: (kv: KeyValue) => Stored<T>;
};

/**
 * JSON in UTF-8, checked by the schema in both directions. Records carry `v`; a later version migrates here, on read. What the schema does not know, at any
 * depth, is of a newer version: it stays with a record that is read, copied with changes, and written.
 */
export const createCodec = <S extends z.ZodType>(
  schema: S,
  toStored: ToStored<z.output<S>> = (record) => record,
  fromStored: FromStored = (stored) => stored,
): Codec<z.output<S>> => {
  return {
    encode: (value) => {
      return Buffer.from(JSON.stringify(toStored(withUnknown(value, schema.parse(value)) as z.output<S>)));
    },
    decode: (kv) => {
      const raw = fromStored(readJson(kv));
      if (isTooDeep(raw)) throw unreadable(kv.key, tooDeep());
      const parsed = schema.safeParse(raw);
      if (!parsed.success) throw unreadable(kv.key, parsed.error);
      keepUnknown(raw, parsed.data);
      return { value: parsed.data, modRevision: kv.modRevision, createRevision: kv.createRevision, lease: kv.lease };
    },
  };
};

/** Null: it cannot be read. */
export const readable = <T>(codec: Codec<T>, kv: KeyValue): T | null => {
  try {
    return codec.decode(kv).value;
  } catch (error) {
    if (isAppError(error, 'RECORD_UNREADABLE')) return null;
    throw error;
  }
};

/** Of a word, what JSON writes as it is. */
const AS_WRITTEN = /[!#-[\]-~]+/g;

/** What a record holds, as `textIn` gives it, that holds each word of these texts. */
export const wordsAsWritten = (texts: readonly (string | undefined)[]): readonly string[] =>
  texts.join(' ').toLowerCase().match(AS_WRITTEN) ?? [];
export const textIn = ({ value }: KeyValue): string => UTF_8.decode(value).toLowerCase();

/**
 * Tells from its bytes that a record cannot fit a search, without decoding it. True: each word of these texts may occur in it, in
 * capitals or not.
 */
export const sieveOf = (texts: readonly (string | undefined)[], textOf = textIn): ((kv: KeyValue) => boolean) => {
  const words = wordsAsWritten(texts);
  if (words.length === 0) return () => true;
  return (kv) => {
    const text = textOf(kv);
    return words.every((word) => text.includes(word));
  };
};

const readJson = (kv: KeyValue): unknown => {
  try {
    return JSON.parse(UTF_8.decode(kv.value));
  } catch (error) {
    throw unreadable(kv.key, error);
  }
};

const unreadable = (key: string, cause: unknown): AppError =>
  new AppError('RECORD_UNREADABLE', { message: `the record ${key} has an invalid format`, cause, data: { key } });

type Below = {
  readonly prefix: string;
  /** Keys that are read at once: no answer may grow beyond what etcd sends. */
  readonly pageSize: number;
  /** From this member alone. */
  readonly serializable?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
};

/** All below a prefix as of one revision, in the order of the keys, however many there are. Throws as `confirmedRead` does. */
export const readAll = async (etcd: Pick<EtcdClient, 'range' | 'status'>, below: Below): Promise<KeyValue[]> =>
  (await readAllAt(etcd, below)).kvs;

/** The same, with that revision. */
export const readAllAt = async (
  etcd: Pick<EtcdClient, 'range' | 'status'>,
  { prefix, pageSize, serializable, signal }: Below,
) => {
  const found: KeyValue[] = [];
  const common = { prefix, limit: pageSize, ...(serializable ? { serializable } : {}) };
  let revision: bigint | undefined;
  for (let more = true; more; ) {
    const last = found.at(-1)?.key;
    // The zero byte makes it the first key behind the one before.
    const range = {
      ...common,
      ...(last === undefined ? {} : { from: `${last}\0` }),
      ...(revision === undefined ? {} : { revision }),
    };
    const page = await confirmedRead(etcd, () => etcd.range(range, signal ? { signal } : {}));
    revision ??= page.revision;
    for (const kv of page.kvs) found.push(kv);
    more = page.more && page.kvs.length > 0;
  }
  return { kvs: found, revision: revision ?? 0n };
};

const SHARED_SECONDS = 3_600;

type SharedLease = {
  /** The lease of this hour, granted when it is the first time. */
  readonly now: (write: CommitOptions) => Promise<bigint>;
  /** A write with it failed: it can vanish with a restored database, so the next call asks for another. */
  readonly forget: () => void;
};

/**
 * One lease for everything that is written within the same hour and lives equally long: a grant is a write of its own, with a commit of its own, and etcd
 * keeps each lease in memory. What hangs on a shared one lives up to an hour longer than asked for, never shorter.
 *
 * @param keepSeconds how long what hangs on it lives at least
 */
export const createSharedLease = (
  etcd: Parameters<typeof grantLease>[0]['etcd'] & Pick<EtcdClient, 'leaseGrant'>,
  keepSeconds: number,
  clock: { readonly monotonic: () => number } = systemClock,
): SharedLease => {
  let shared: { readonly lease: Promise<bigint>; readonly untilMs: number } | null = null;

  const grant = (write: CommitOptions): Promise<bigint> => {
    const mine = {
      lease: grantLease({ etcd }, keepSeconds + SHARED_SECONDS, write),
      untilMs: clock.monotonic() + SHARED_SECONDS * 1_000,
    };
    shared = mine;
    // Callers of the same moment share the grant, but not the failure of the one who asked: each asks again.
    mine.lease.catch(() => {
      if (shared === mine) shared = null;
    });
    return mine.lease;
  };

  return {
    now: async (write) => {
      if (shared === null || clock.monotonic() >= shared.untilMs) return grant(write);
      const { lease } = shared;
      return lease.catch(() => grant(write));
    },
    forget: () => {
      shared = null;
    },
  };
};
