/**
 * Every record there is, in the order of the keys and as of one revision: of the store as it lives, or of a snapshot that was opened. Read in pages
 * that stay small whatever the records hold; only the pages are in memory.
 */

import {
  behindPrefix,
  boundOf,
  compareKeys,
  FIRST_STRIDE,
  keyAfter,
  nextStride,
  strideFrom,
} from '@quorate/core/browse/key-order';
import { isInternal, kindOf, otherKeyIn, otherPath } from '@quorate/core/browse/kinds';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { keys } from './keys';

/** What a record is called outside of this room: its key below the root, or "other:" and the key of one that is not ours. */
export const pathOf = (key: string): string =>
  key.startsWith(keys.root) ? key.slice(keys.root.length) : otherPath(key);
export const keyOfPath = (path: string): string => otherKeyIn(path) ?? `${keys.root}${path}`;

export type Walk = {
  /** Of paths: "access/", "other:/registry/"; "" is everything. */
  readonly prefix: string;
  /** Go on behind this path. */
  readonly after?: string | undefined;
  readonly revision: bigint;
  /** Leave out what the daemon keeps for itself. */
  readonly withoutBookkeeping?: boolean;
  /** Of everything only what is Quorate's: what others keep in the same etcd is not even read. */
  readonly withoutOthers?: boolean;
};

const PAGE_RECORDS = 1_000;
const PAGE_BYTES = 512 * 1024;
/** Before it is known how large records are here. */
const FIRST_PAGE = 50;
/** A page of large records on a slow disk. */
const READ_MS = 30_000;

/** Pages, some of them empty. Asks this member alone. Throws as a read does; CONFLICT when the revision is no longer known. */
export async function* walkRecords(
  etcd: Pick<EtcdClient, 'range'>,
  walk: Walk,
  signal: AbortSignal,
): AsyncGenerator<readonly KeyValue[], void, void> {
  const prefix = walk.prefix === '' && !walk.withoutOthers ? '' : keyOfPath(walk.prefix);
  const isForeign = otherKeyIn(walk.prefix) !== null;
  const isLeftOut = (key: string): boolean =>
    (isForeign && key.startsWith(keys.root)) || (walk.withoutBookkeeping === true && isInternal(kindOf(pathOf(key))));
  let from = walk.after === undefined ? prefix : keyAfter(keyOfPath(walk.after));
  let stride = walk.after === undefined ? FIRST_STRIDE : strideFrom(from);
  let limit = FIRST_PAGE;
  for (;;) {
    const before = boundOf(stride, { from, prefix });
    const range = {
      prefix,
      from,
      limit,
      revision: walk.revision,
      serializable: true,
      ...(before === null ? {} : { before }),
    };
    const { kvs, more, count } = await etcd.range(range, { signal, timeoutMs: READ_MS });
    yield kvs.filter(({ key }) => !isLeftOut(key));
    if (!more && before === null) return;
    stride = nextStride(stride, { keys: kvs.map(({ key }) => key), count: Number(count), more });
    limit = limitFor(kvs) ?? limit;
    const last = kvs.at(-1)?.key ?? '';
    const next = more ? (isLeftOut(last) ? behindKind(last) : keyAfter(last)) : (before ?? '');
    if (!isWithin(next, prefix)) return;
    from = next;
  }
}

/** As many as fit; null: nothing is known. */
const limitFor = (kvs: readonly KeyValue[]): number | null => {
  if (kvs.length === 0) return null;
  const bytes = kvs.reduce((sum, { value }) => sum + value.length, 0);
  return Math.max(5, Math.min(PAGE_RECORDS, Math.floor((PAGE_BYTES * kvs.length) / Math.max(bytes, 1))));
};

/** The first key behind all of the kind; of one that is a single record, behind that. */
const behindKind = (key: string): string => {
  if (!key.startsWith(keys.root)) return keyAfter(key);
  const kind = `${keys.root}${kindOf(pathOf(key))}`;
  return key.startsWith(`${kind}/`) ? (behindPrefix(`${kind}/`) ?? keyAfter(key)) : keyAfter(key);
};

const isWithin = (key: string, prefix: string): boolean => key.startsWith(prefix) || compareKeys(key, prefix) < 0;
