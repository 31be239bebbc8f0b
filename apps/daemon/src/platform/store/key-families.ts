/**
 * Counts the keys in etcd by family or by kind, without reading their values. A key's family is its first path segment
 * under Quorate's root. Counts are taken at one revision, so a restored snapshot gives the same counts as its source.
 */
import { getRecordKind } from '@quorate/core/browse/kinds';
import type { EtcdClient } from '@quorate/etcd/api';
import { keys } from './keys';
import { keyToPath } from './walk-records';

/** The family of all keys outside Quorate's root. */
export const OTHER_FAMILY = 'other';

/** The number of keys in each family at a revision. */
export type FamilyCounts = { readonly revision: bigint; readonly keys: Readonly<Record<string, number>> };

/**
 * Counts the keys of each family at `revision`, or at the local member's current revision. Makes two small reads per
 * family, from the local member only.
 */
export const countFamilies = async (
  etcd: Pick<EtcdClient, 'range'>,
  { revision, signal }: { readonly revision?: bigint; readonly signal: AbortSignal },
): Promise<FamilyCounts> => {
  // Even with a limit of 1, etcd returns the total number of keys in the range.
  const peek = (prefix: string, atRevision?: bigint, from?: string) =>
    etcd.range(
      {
        prefix,
        limit: 1,
        keysOnly: true,
        serializable: true,
        ...(atRevision === undefined ? {} : { revision: atRevision }),
        ...(from === undefined ? {} : { from }),
      },
      { signal },
    );
  const all = await peek('', revision);
  const atRevision = revision ?? all.revision;
  const found: { readonly family: string; readonly count: Promise<number> }[] = [];
  let from: string | undefined;
  for (;;) {
    const key = (await peek(keys.root, atRevision, from)).kvs[0]?.key;
    if (key === undefined) break;
    const family = getKeyFamily(key);
    // A family can be a single key, or a prefix with keys under it.
    const isSingleKey = key === keys.root + family;
    const prefix = isSingleKey ? key : `${keys.root}${family}/`;
    const count = isSingleKey
      ? Promise.resolve(1)
      : peek(prefix, atRevision).then((response) => Number(response.count));
    // The count runs while the loop finds the next family. It is awaited below, which reports any error.
    count.catch(() => undefined);
    found.push({ family, count });
    from = isSingleKey ? `${key}\0` : prefixEnd(prefix);
  }
  const counts: Record<string, number> = {};
  let otherCount = Number(all.count);
  for (const { family, count } of found) {
    counts[family] = (counts[family] ?? 0) + (await count);
    otherCount -= await count;
  }
  if (otherCount > 0) counts[OTHER_FAMILY] = (counts[OTHER_FAMILY] ?? 0) + otherCount;
  return { revision: atRevision, keys: counts };
};

/** Returns the first path segment of a key under Quorate's root, or `other` for any other key. */
export const getKeyFamily = (key: string): string =>
  key.startsWith(keys.root) ? (key.slice(keys.root.length).split('/', 1)[0] ?? '') : OTHER_FAMILY;

/**
 * Returns the first key after all keys with this prefix. The prefix must end with "/", which sorts directly before "0".
 */
const prefixEnd = (prefix: string): string => `${prefix.slice(0, -1)}0`;

const COUNT_TIMEOUT_MS = 30_000;

/**
 * Counts the records of each kind at `revision`. Kinds are more specific than families, such as `access/users`. Makes
 * two small reads per kind, from the local member only.
 */
export const countKinds = async (
  etcd: Pick<EtcdClient, 'range'>,
  revision: bigint,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> => {
  const peek = (prefix: string, from?: string) =>
    etcd.range(
      { prefix, limit: 1, keysOnly: true, serializable: true, revision, ...(from === undefined ? {} : { from }) },
      { signal, timeoutMs: COUNT_TIMEOUT_MS },
    );
  const counts = new Map<string, number>();
  const add = (kind: string, count: number): void =>
    void (count > 0 && counts.set(kind, (counts.get(kind) ?? 0) + count));
  const foreignCount = Number((await peek('')).count) - Number((await peek(keys.root)).count);
  for (let from: string | undefined; ;) {
    const key = (await peek(keys.root, from)).kvs[0]?.key;
    if (key === undefined) break;
    const kind = getRecordKind(keyToPath(key));
    const kindPrefix = `${keys.root}${kind}/`;
    const isSingleKey = !key.startsWith(kindPrefix);
    add(kind, isSingleKey ? 1 : Number((await peek(kindPrefix)).count));
    // "0" sorts directly after "/".
    from = isSingleKey ? `${key}\0` : `${kindPrefix.slice(0, -1)}0`;
  }
  add('other', foreignCount);
  return counts;
};
