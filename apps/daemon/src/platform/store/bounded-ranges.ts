/**
 * Makes paged reads of large logs cheap.
 *
 * etcd scans its index over the whole requested range, regardless of the limit. Reading the first 50 of 200,000 keys
 * costs as much as counting all of them. This wrapper therefore first tries a narrow range, estimated from the previous
 * page of the same size, and widens the range only if it has too few keys.
 */
import { commonPrefixLength, keyAfter, strideRangeEnd } from '@quorate/core/browse/key-order';
import type { CallOptions, EtcdClient, KeyValue, RangeOptions, RangeResult } from '@quorate/etcd/api';
import { isEtcdFailure } from '@quorate/etcd/errors';

type EtcdReader = Pick<EtcdClient, 'range'>;
/**
 * `shared` is the length of the common prefix of the previous page's keys. `front` is the last key of the first page.
 */
type Density = { readonly shared: number; readonly front: string | undefined };
type PagedRange = RangeOptions & { readonly limit: number };

/** etcd counts this many keys faster than it serves a second read, so smaller ranges are not narrowed. */
const MIN_KEYS_TO_NARROW = 1_000;
/** The maximum number of (prefix, page size) pairs whose density is cached. */
const MAX_CACHED_DENSITIES = 256;

/**
 * Wraps a client so that ascending reads with a limit use narrow ranges. The results are the same, except that `count`
 * is then only the number of keys that etcd scanned.
 */
export const withBoundedRanges = <E extends EtcdReader>(etcd: E): E => {
  const densities = new Map<string, Density>();
  const range: EtcdReader['range'] = async (options, call) => {
    const { prefix, limit, from = prefix } = options;
    if (!limit || options.before !== undefined || options.order === 'descending') return etcd.range(options, call);
    const cacheKey = `${limit} ${prefix}`;
    const isFirstPage = from === prefix;
    const density = densities.get(cacheKey);
    const bounds = density === undefined ? [] : estimateBounds(density, { prefix, from });
    const page = await readWithin(etcd, { options: { ...options, limit }, bounds }, call).catch((error: unknown) => {
      if (isEtcdFailure(error, 'compacted')) return etcd.range(options, call);
      throw error;
    });
    const first = page.kvs[0]?.key ?? '';
    const last = page.kvs.at(-1)?.key ?? '';
    if (densities.size >= MAX_CACHED_DENSITIES) densities.clear();
    if (page.kvs.length > limit && (density !== undefined || page.count > MIN_KEYS_TO_NARROW))
      densities.set(cacheKey, { shared: commonPrefixLength(first, last), front: isFirstPage ? last : density?.front });
    else if (isFirstPage) densities.delete(cacheKey);
    return { ...page, kvs: page.kvs.slice(0, limit), more: page.more || page.kvs.length > limit };
  };
  return { ...etcd, range };
};

/** Returns the range ends to try, nearest first. The steps grow, so that a few reads reach the end of the prefix. */
const estimateBounds = (
  { shared, front }: Density,
  { prefix, from }: { readonly prefix: string; readonly from: string },
): readonly string[] => {
  const start = from === prefix ? front : from;
  if (start === undefined) return [];
  const widening = [0, 1, 3, 7].flatMap(
    (wider) => strideRangeEnd({ length: shared - wider }, { from: start, prefix }) ?? [],
  );
  return [...new Set([...(from === prefix ? [keyAfter(start)] : []), ...widening])];
};

/** Reads up to `limit + 1` keys at one revision, extending the range to each bound in turn. */
const readWithin = async (
  etcd: EtcdReader,
  { options, bounds }: { options: PagedRange; bounds: readonly string[] },
  call?: CallOptions,
): Promise<RangeResult> => {
  const kvs: KeyValue[] = [];
  let rest = options;
  let count = 0n;
  for (let step = 0; ; step += 1) {
    const before = bounds[step];
    const read = await etcd.range({ ...rest, before, limit: options.limit + 1 - kvs.length }, call);
    const revision = rest.revision ?? read.revision;
    kvs.push(...read.kvs);
    count += read.count;
    if (before === undefined || kvs.length > options.limit) return { ...read, kvs, count, revision };
    rest = { ...rest, from: before, revision };
  }
};
