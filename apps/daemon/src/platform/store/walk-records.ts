/**
 * Iterates over all records of the live etcd or an opened snapshot, in key order and at one revision. The page size
 * adapts to the size of the records, so memory use stays small.
 */

import { parseForeignKey, toForeignPath } from '@quorate/core/api/foreign-keys';
import {
  compareKeys,
  FIRST_STRIDE,
  keyAfter,
  nextStride,
  prefixRangeEnd,
  strideFrom,
  strideRangeEnd,
} from '@quorate/core/browse/key-order';
import { getRecordKind, isInternalKind } from '@quorate/core/browse/kinds';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { keys } from './keys';
import { migrateRecord } from './migrations';

/**
 * Converts an etcd key to the path that the API shows: the key without Quorate's root, or "other:" followed by the key
 * if it belongs to another application.
 */
export const keyToPath = (key: string): string =>
  key.startsWith(keys.root) ? key.slice(keys.root.length) : toForeignPath(key);
/** Converts a path back to its etcd key. This is the inverse of `keyToPath`. */
export const pathToKey = (path: string): string => parseForeignKey(path) ?? `${keys.root}${path}`;

/** Selects the records that `walkRecords` visits. */
export type WalkOptions = {
  /** A path prefix, such as "access/" or "other:/registry/". An empty prefix selects everything. */
  readonly prefix: string;
  /** Resumes after this path. */
  readonly after?: string | undefined;
  readonly revision: bigint;
  /** Skips the daemon's internal records. */
  readonly withoutBookkeeping?: boolean;
  /** With an empty prefix, selects only Quorate's keys. Other applications' keys are not read. */
  readonly withoutOthers?: boolean;
};

const PAGE_RECORDS = 1_000;
const PAGE_BYTES = 512 * 1024;
/** The size of the first page, when the size of the records is still unknown. */
const FIRST_PAGE_RECORDS = 50;
/** The timeout of one read. It allows for a page of large records on a slow disk. */
const READ_TIMEOUT_MS = 30_000;

/**
 * Yields pages of records, some of which may be empty. The records are converted to the current format. Reads from the
 * local member only.
 * @throws AppError `CONFLICT` if the revision is no longer available, and the errors of any etcd read.
 */
export async function* walkRecords(
  etcd: Pick<EtcdClient, 'range'>,
  walk: WalkOptions,
  signal: AbortSignal,
): AsyncGenerator<readonly KeyValue[], void, void> {
  const prefix = walk.prefix === '' && !walk.withoutOthers ? '' : pathToKey(walk.prefix);
  const isForeign = parseForeignKey(walk.prefix) !== null;
  const isExcluded = (key: string): boolean =>
    (isForeign && key.startsWith(keys.root)) ||
    (walk.withoutBookkeeping === true && isInternalKind(getRecordKind(keyToPath(key))));
  let from = walk.after === undefined ? prefix : keyAfter(pathToKey(walk.after));
  let stride = walk.after === undefined ? FIRST_STRIDE : strideFrom(from);
  let limit = FIRST_PAGE_RECORDS;
  for (;;) {
    const before = strideRangeEnd(stride, { from, prefix });
    const range = {
      prefix,
      from,
      limit,
      revision: walk.revision,
      serializable: true,
      ...(before === null ? {} : { before }),
    };
    const { kvs, more, count } = await etcd.range(range, { signal, timeoutMs: READ_TIMEOUT_MS });
    yield kvs.filter(({ key }) => !isExcluded(key)).map(migrateRecord);
    if (!more && before === null) return;
    stride = nextStride(stride, { keys: kvs.map(({ key }) => key), count: Number(count), more });
    limit = estimatePageSize(kvs) ?? limit;
    const last = kvs.at(-1)?.key ?? '';
    const next = more ? (isExcluded(last) ? keyAfterKind(last) : keyAfter(last)) : (before ?? '');
    if (!isWithin(next, prefix)) return;
    from = next;
  }
}

/** Returns how many records of this average size fit in a page, or null if `kvs` is empty. */
const estimatePageSize = (kvs: readonly KeyValue[]): number | null => {
  if (kvs.length === 0) return null;
  const bytes = kvs.reduce((sum, { value }) => sum + value.length, 0);
  return Math.max(5, Math.min(PAGE_RECORDS, Math.floor((PAGE_BYTES * kvs.length) / Math.max(bytes, 1))));
};

/** Returns the first key after all records of this key's kind. For a single-key kind, returns the next possible key. */
const keyAfterKind = (key: string): string => {
  if (!key.startsWith(keys.root)) return keyAfter(key);
  const kind = `${keys.root}${getRecordKind(keyToPath(key))}`;
  return key.startsWith(`${kind}/`) ? (prefixRangeEnd(`${kind}/`) ?? keyAfter(key)) : keyAfter(key);
};

const isWithin = (key: string, prefix: string): boolean => key.startsWith(prefix) || compareKeys(key, prefix) < 0;
