/** Reads the records that a review compares, from a running etcd or from a database file. */
import { filterKinds, getRecordKind, type StoredKind } from '@quorate/core/browse/kinds';
import { tryParseJson } from '@quorate/core/text/json';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { readLatestWrites } from '@quorate/etcd/database-file';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { migrateRecord } from '../../../platform/store/migrations';
import { keyToPath, walkRecords } from '../../../platform/store/walk-records';

/** The reviewed records of one state of the cluster, by etcd key. */
export type DataSet = ReadonlyMap<string, KeyValue>;
export type DataAtRevision = { readonly data: DataSet; readonly revision: bigint };
/** The data that a restore or an undo replaces (`current`), and the data that it switches to (`target`). */
export type DataSets = { readonly current: DataSet; readonly target: DataSet };
/** The versions of one record. Undefined means that the data does not have the record. */
export type RecordVersions = {
  readonly key: string;
  /** The part of the key after the kind. It is empty for a kind that is a single record. */
  readonly id: string;
  readonly current: KeyValue | undefined;
  readonly target: KeyValue | undefined;
};

/** The list of changes and the indexes of users are rewritten without being read. */
const UNREAD_KINDS: readonly StoredKind[] = ['restore-review/changes', 'access/user-names', 'access/oidc-subjects'];
const REVIEWED_KINDS: ReadonlySet<string> = new Set<StoredKind>([
  ...filterKinds(({ restored }) => restored === 'newer' || restored === 'ask' || restored === 'merged').filter(
    (kind) => !UNREAD_KINDS.includes(kind),
  ),
  'access/sessions',
  'jobs/fence-offset',
]);

const isReviewedKey = (key: string): boolean =>
  key.startsWith(keys.root) && REVIEWED_KINDS.has(getRecordKind(keyToPath(key)));

/** Reads the records at one revision that includes every acknowledged write. Throws the errors of an etcd read. */
export const readLiveData = async (etcd: Pick<EtcdClient, 'range'>, signal: AbortSignal): Promise<DataSet> =>
  (await readLiveKinds(etcd, [...REVIEWED_KINDS], signal)).data;

/** Like `readLiveData`, but reads only some of the reviewed kinds, and also returns the revision. */
export const readLiveKinds = async (
  etcd: Pick<EtcdClient, 'range'>,
  kinds: readonly string[],
  signal: AbortSignal,
): Promise<DataAtRevision> => {
  const { revision } = await etcd.range({ prefix: keys.reviewState, limit: 1, keysOnly: true }, { signal });
  const records = new Map<string, KeyValue>();
  const read = async (prefix: string): Promise<void> => {
    for await (const page of walkRecords(etcd, { prefix, revision }, signal))
      for (const kv of page) if (isReviewedKey(kv.key)) records.set(kv.key, kv);
  };
  try {
    await Promise.all(kinds.map(read));
    return { data: records, revision };
  } catch (error) {
    if (!isEtcdFailure(error, 'compacted')) throw error;
    return readLiveKinds(etcd, kinds, signal);
  }
};

/**
 * Reads the records from the database file of a stopped member, or from a plain snapshot.
 *
 * @throws AppError `DATA_DIR_CORRUPT`, or a file system error.
 */
export const readFileData = async (file: string): Promise<DataSet> => {
  const writes = await readLatestWrites(file, { matches: isReviewedKey, afterRevision: 0n });
  return new Map([...writes].flatMap(([key, kv]) => (kv === null ? [] : [[key, migrateRecord(kv)] as const])));
};

/** Returns the keys of the reviewed records that a database file has changed or deleted after a revision. */
export const readChangedKeys = async (file: string, afterRevision: bigint): Promise<ReadonlySet<string>> =>
  new Set((await readLatestWrites(file, { matches: isReviewedKey, afterRevision })).keys());

/** Returns every record of a kind that at least one of the data sets has. */
export const pairRecords = ({ current, target }: DataSets, kind: StoredKind): RecordVersions[] => {
  const single = `${keys.root}${kind}`;
  const prefix = `${single}/`;
  const found = new Set<string>();
  for (const data of [current, target])
    for (const key of data.keys()) if (key === single || key.startsWith(prefix)) found.add(key);
  return [...found].map((key) => ({
    key,
    id: key.slice(prefix.length),
    current: current.get(key),
    target: target.get(key),
  }));
};

/** Returns true if both data sets have the record with the same bytes. */
export const isUnchanged = ({ current, target }: RecordVersions): boolean =>
  current !== undefined && target !== undefined && Buffer.compare(current.value, target.value) === 0;

/**
 * Parses the fields of a record that a review needs. The schemas of the resources module are in a higher layer. Returns
 * null if the record is absent or does not match.
 */
export const parseRecord = <S extends z.ZodType>(schema: S, kv: KeyValue | undefined): z.output<S> | null =>
  kv === undefined ? null : (schema.safeParse(tryParseJson(Buffer.from(kv.value).toString())).data ?? null);
