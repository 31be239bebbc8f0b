/**
 * Records by kind, counted in etcd without reading them: the first part of the key below our root, the rest as `other`. What is true of one revision
 * stays true, so that a restored snapshot is counted with the same answer.
 */
import { kindOf } from '@quorate/core/browse/kinds';
import type { EtcdClient } from '@quorate/etcd/api';
import { keys } from './keys';
import { pathOf } from './walk-records';

export const OTHER_FAMILY = 'other';

export type FamilyCounts = { readonly revision: bigint; readonly keys: Readonly<Record<string, number>> };

/** Counts at a revision, or as this member has it now. Two small reads for each kind; asks this member alone. Throws as a read does. */
export const countFamilies = async (
  etcd: Pick<EtcdClient, 'range'>,
  { revision, signal }: { readonly revision?: bigint; readonly signal: AbortSignal },
): Promise<FamilyCounts> => {
  // With a limit of one etcd still tells how many keys there are.
  const look = (prefix: string, at?: bigint, from?: string) =>
    etcd.range(
      {
        prefix,
        limit: 1,
        keysOnly: true,
        serializable: true,
        ...(at === undefined ? {} : { revision: at }),
        ...(from === undefined ? {} : { from }),
      },
      { signal },
    );
  const all = await look('', revision);
  const at = revision ?? all.revision;
  const found: { readonly family: string; readonly count: Promise<number> }[] = [];
  let from: string | undefined;
  for (;;) {
    const key = (await look(keys.root, at, from)).kvs[0]?.key;
    if (key === undefined) break;
    const family = familyOf(key);
    // A record that is one key, or those below it.
    const isAlone = key === keys.root + family;
    const prefix = isAlone ? key : `${keys.root}${family}/`;
    const count = isAlone ? Promise.resolve(1) : look(prefix, at).then((seen) => Number(seen.count));
    // It is waited for below, while the next kind is looked for.
    count.catch(() => undefined);
    found.push({ family, count });
    from = isAlone ? `${key}\0` : behind(prefix);
  }
  const counted: Record<string, number> = {};
  let other = Number(all.count);
  for (const { family, count } of found) {
    counted[family] = (counted[family] ?? 0) + (await count);
    other -= await count;
  }
  if (other > 0) counted[OTHER_FAMILY] = (counted[OTHER_FAMILY] ?? 0) + other;
  return { revision: at, keys: counted };
};

/** The kind of a key below our root; `other` for any else. */
export const familyOf = (key: string): string =>
  key.startsWith(keys.root) ? (key.slice(keys.root.length).split('/', 1)[0] ?? '') : OTHER_FAMILY;

/** The first key behind all with this prefix, which ends with "/". */
const behind = (prefix: string): string => `${prefix.slice(0, -1)}0`;

const COUNT_MS = 30_000;

/** How many records of each kind there are, without reading them. As of a revision, from this member alone. Two small reads for each kind: with a limit of one etcd still tells how many keys there are. */
export const countKinds = async (
  etcd: Pick<EtcdClient, 'range'>,
  revision: bigint,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> => {
  const look = (prefix: string, from?: string) =>
    etcd.range(
      { prefix, limit: 1, keysOnly: true, serializable: true, revision, ...(from === undefined ? {} : { from }) },
      { signal, timeoutMs: COUNT_MS },
    );
  const counted = new Map<string, number>();
  const add = (kind: string, count: number): void =>
    void (count > 0 && counted.set(kind, (counted.get(kind) ?? 0) + count));
  const foreign = Number((await look('')).count) - Number((await look(keys.root)).count);
  for (let from: string | undefined; ; ) {
    const key = (await look(keys.root, from)).kvs[0]?.key;
    if (key === undefined) break;
    const kind = kindOf(pathOf(key));
    const below = `${keys.root}${kind}/`;
    const isAlone = !key.startsWith(below);
    add(kind, isAlone ? 1 : Number((await look(below)).count));
    // "0" comes right behind "/".
    from = isAlone ? `${key}\0` : `${below.slice(0, -1)}0`;
  }
  add('other', foreign);
  return counted;
};
