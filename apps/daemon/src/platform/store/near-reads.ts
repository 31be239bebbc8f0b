/**
 * etcd walks its index over the whole range that it is asked for, however few keys it is to give: the first 50 of 200,000 cost as much as counting them all. So
 * a page is looked for close to where it begins, as close as the last page of its size lay together, and farther out only when that is not enough.
 */
import { boundOf, keyAfter, sharedLength } from '@quorate/core/browse/key-order';
import type { CallOptions, EtcdClient, KeyValue, RangeOptions, RangeResult } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';

type Reading = Pick<EtcdClient, 'range'>;
/** `shared`: characters that the keys of the last page had in common. `front`: the last key of the first page. */
type Density = { readonly shared: number; readonly front: string | undefined };
type Paged = RangeOptions & { readonly limit: number };

/** So many keys are counted in less time than a second read takes. */
const CROWD = 1_000;
/** Prefixes and sizes of pages that are remembered. */
const REMEMBERED = 256;

/** The same client, with the same answers but for `count`: of a read with a limit that tells only how many keys etcd has walked. */
export const readingNear = <E extends Reading>(etcd: E): E => {
  const crowded = new Map<string, Density>();
  const range: Reading['range'] = async (options, call) => {
    const { prefix, limit, from = prefix } = options;
    if (!limit || options.before !== undefined || options.order === 'descending') return etcd.range(options, call);
    const name = `${limit} ${prefix}`;
    const isFront = from === prefix;
    const known = crowded.get(name);
    const bounds = known === undefined ? [] : boundsOf(known, { prefix, from });
    const page = await readWithin(etcd, { options: { ...options, limit }, bounds }, call).catch((error: unknown) => {
      if (isEtcdFailure(error, 'compacted')) return etcd.range(options, call);
      throw error;
    });
    const first = page.kvs[0]?.key ?? '';
    const last = page.kvs.at(-1)?.key ?? '';
    if (crowded.size >= REMEMBERED) crowded.clear();
    if (page.kvs.length > limit && (known !== undefined || page.count > CROWD))
      crowded.set(name, { shared: sharedLength(first, last), front: isFront ? last : known?.front });
    else if (isFront) crowded.delete(name);
    return { ...page, kvs: page.kvs.slice(0, limit), more: page.more || page.kvs.length > limit };
  };
  return { ...etcd, range };
};

/** Where to end, the nearest first; ever larger steps, so that the end of all keys is reached in a few. */
const boundsOf = (
  { shared, front }: Density,
  { prefix, from }: { readonly prefix: string; readonly from: string },
): readonly string[] => {
  const near = from === prefix ? front : from;
  if (near === undefined) return [];
  const around = [0, 1, 3, 7].flatMap((wider) => boundOf({ length: shared - wider }, { from: near, prefix }) ?? []);
  return [...new Set([...(from === prefix ? [keyAfter(near)] : []), ...around])];
};

/** One key more than the limit, where there is one, all as of one revision. */
const readWithin = async (
  etcd: Reading,
  { options, bounds }: { options: Paged; bounds: readonly string[] },
  call?: CallOptions,
): Promise<RangeResult> => {
  const kvs: KeyValue[] = [];
  let rest = options;
  let count = 0n;
  for (let at = 0; ; at += 1) {
    const before = bounds[at];
    const read = await etcd.range({ ...rest, before, limit: options.limit + 1 - kvs.length }, call);
    const revision = rest.revision ?? read.revision;
    kvs.push(...read.kvs);
    count += read.count;
    if (before === undefined || kvs.length > options.limit) return { ...read, kvs, count, revision };
    rest = { ...rest, from: before, revision };
  }
};
