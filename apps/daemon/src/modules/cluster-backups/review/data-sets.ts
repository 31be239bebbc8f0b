/** Reads the records that a review compares, from a running etcd or from a database file. */
import { getRecordKind, type StoredKind } from '@quorate/core/browse/kinds';
import { tryParseJson } from '@quorate/core/text/json';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { readLatestWrites } from '@quorate/etcd/database-file';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { keyToPath, walkRecords } from '../../../platform/store/walk-records';

/** The reviewed records of one state of the cluster, by etcd key. */
export type DataSet = ReadonlyMap<string, KeyValue>;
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

const SINGLE_KINDS: readonly StoredKind[] = [
  'access/admins',
  'access/setup',
  'acme/settings',
  'acme/uploaded',
  'backups/policy',
  'restore-review/gap',
  'restore-review/state',
  'settings/cluster',
];
const LIST_KINDS: readonly StoredKind[] = [
  'access/api-tokens',
  'access/credentials',
  'access/groups',
  'access/sessions',
  'access/used-nonces',
  'access/users',
  'alerts/channels',
  'compute/devices',
  'compute/ha-permits',
  'compute/ha-suspension',
  'compute/images',
  'compute/load-balancers',
  'compute/networks',
  'compute/nodes',
  'compute/pools',
  'compute/projects',
  'compute/security-groups',
  'compute/ssh-keys',
  'compute/vm-backup-policies',
  'compute/vms',
  'join-tokens',
  'restore-review/filters',
  'restore-review/withheld',
  'revoked-certificates',
];
const REVIEWED_KINDS: ReadonlySet<string> = new Set([...SINGLE_KINDS, ...LIST_KINDS]);

const isReviewedKey = (key: string): boolean =>
  key.startsWith(keys.root) && REVIEWED_KINDS.has(getRecordKind(keyToPath(key)));

/** A review writes these records, so it must read their latest versions. */
const WRITTEN_COMPUTE_PREFIXES = ['compute/devices/', 'compute/nodes/', 'compute/ssh-keys/'];
const isOnlyDescribed = (prefix: string): boolean =>
  prefix === 'restore-review/state' || (prefix.startsWith('compute/') && !WRITTEN_COMPUTE_PREFIXES.includes(prefix));

/**
 * Reads the records at one revision that includes every acknowledged write. Throws the errors of an etcd read.
 *
 * @param describedAt - An earlier revision at which to read the resources and the previous review, unless it was
 *   compacted. Nodes change the restored resources as soon as they connect.
 */
export const readLiveData = async (
  etcd: Pick<EtcdClient, 'range'>,
  signal: AbortSignal,
  describedAt?: bigint,
): Promise<DataSet> => {
  const { revision } = await etcd.range({ prefix: keys.reviewState, limit: 1, keysOnly: true }, { signal });
  const records = new Map<string, KeyValue>();
  const read = async (prefix: string): Promise<void> => {
    const walk = { prefix, revision: isOnlyDescribed(prefix) ? (describedAt ?? revision) : revision };
    for await (const page of walkRecords(etcd, walk, signal)) for (const kv of page) records.set(kv.key, kv);
  };
  try {
    await Promise.all([...SINGLE_KINDS, ...LIST_KINDS.map((kind) => `${kind}/`)].map(read));
    return records;
  } catch (error) {
    if (!isEtcdFailure(error, 'compacted')) throw error;
    return readLiveData(etcd, signal);
  }
};

/**
 * Reads the records from the database file of a stopped member, or from a plain snapshot.
 *
 * @throws AppError `DATA_DIR_CORRUPT`, or a file system error.
 */
export const readFileData = async (file: string): Promise<DataSet> => {
  const writes = await readLatestWrites(file, { matches: isReviewedKey, afterRevision: 0n });
  return new Map([...writes].flatMap(([key, kv]) => (kv === null ? [] : [[key, kv] as const])));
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
