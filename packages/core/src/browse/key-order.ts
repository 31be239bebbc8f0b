/**
 * Helpers for scanning many etcd keys: comparing keys in etcd's byte order, and choosing the end of each range request
 * in a paged scan.
 */

const SURROGATE = /[\ud800-\udfff]/;

/**
 * Compares two keys in etcd's order, and returns a negative number if `first` sorts first. UTF-8 bytes sort like code
 * points, whereas JavaScript's `<` compares UTF-16 code units.
 */
export const compareKeys = (first: string, second: string): number => {
  if (first === second) return 0;
  if (!SURROGATE.test(first) && !SURROGATE.test(second)) return first < second ? -1 : 1;
  const left = [...first];
  const right = [...second];
  const diffIndex = left.findIndex((char, index) => char !== right[index]);
  if (diffIndex === -1) return -1;
  const a = left[diffIndex]?.codePointAt(0) ?? 0;
  const b = right[diffIndex]?.codePointAt(0) ?? -1;
  return a - b;
};

/** Returns the smallest key that sorts after this key. */
export const keyAfter = (key: string): string => `${key}\0`;

/**
 * Returns the smallest key that sorts after all keys with this prefix. Returns null if the prefix is empty, or if
 * incrementing its last character would leave ASCII.
 */
export const prefixRangeEnd = (prefix: string): string | null => {
  const last = prefix.charCodeAt(prefix.length - 1);
  return prefix !== '' && last < 0x7f ? prefix.slice(0, -1) + String.fromCharCode(last + 1) : null;
};

/**
 * Limits the range of one request in a paged scan.
 *
 * etcd counts every key in the requested range, even if it returns only one page. Scanning a million keys in pages of a
 * thousand would therefore count the range a thousand times. To avoid this, each request covers only the keys that
 * share their first `length` characters with its start key. Null means no limit.
 */
export type Stride = { readonly length: number | null };

/** The stride for the first request of a scan, when nothing is known about the keys. */
export const FIRST_STRIDE: Stride = { length: null };

/**
 * Returns the stride for resuming a scan after a key. The scan starts with a narrow range and widens it, which is
 * cheaper than counting all remaining keys.
 */
export const strideFrom = (key: string): Stride => ({ length: key.length });

/** Returns the exclusive end of a request that starts at `from`, or null to read to the end of `prefix`. */
export const strideRangeEnd = (
  stride: Stride,
  { from, prefix }: { readonly from: string; readonly prefix: string },
): string | null => {
  if (stride.length === null) return null;
  for (let length = Math.min(stride.length, from.length); length > prefix.length; length -= 1) {
    const bound = prefixRangeEnd(from.slice(0, length));
    if (bound !== null) return bound;
  }
  return null;
};

/** The stride is narrowed if a range contains more than this number of pages. */
const MAX_PAGES_PER_RANGE = 8;

/**
 * Returns the stride for the next request: wider if the last request exhausted its range, and narrower if that range
 * was much larger than a page.
 *
 * @param read - The last response: the returned `keys`, the `count` of keys in the range, and whether there are `more`.
 */
export const nextStride = (
  stride: Stride,
  read: { readonly keys: readonly string[]; readonly count: number; readonly more: boolean },
): Stride => {
  const first = read.keys[0];
  const last = read.keys.at(-1);
  if (!read.more) return stride.length === null ? stride : { length: Math.max(stride.length - 1, 1) };
  if (first === undefined || last === undefined || read.count <= read.keys.length * MAX_PAGES_PER_RANGE) return stride;
  return { length: stride.length === null ? commonPrefixLength(first, last) + 1 : stride.length + 1 };
};

export const commonPrefixLength = (a: string, b: string): number => {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return length;
};
