/** Keys in the order etcd keeps them in (by their bytes), and how far to reach with the next read of many. */

const SURROGATE = /[\ud800-\udfff]/;

/** Negative: `one` comes first. UTF-8 sorts as code points do; JavaScript compares code units. */
export const compareKeys = (one: string, other: string): number => {
  if (one === other) return 0;
  if (!SURROGATE.test(one) && !SURROGATE.test(other)) return one < other ? -1 : 1;
  const left = [...one];
  const right = [...other];
  const at = left.findIndex((char, index) => char !== right[index]);
  if (at === -1) return -1;
  const a = left[at]?.codePointAt(0) ?? 0;
  const b = right[at]?.codePointAt(0) ?? -1;
  return a - b;
};

/** The smallest key behind this one. */
export const keyAfter = (key: string): string => `${key}\0`;

/** Of two texts in ASCII the one that sorts last. */
export const laterOf = (one: string, other: string): string => [one, other].sort()[1] ?? other;

/** The first key behind all that begin with this prefix; null when that is not sure to be text, or there is none. */
export const behindPrefix = (prefix: string): string | null => {
  const last = prefix.charCodeAt(prefix.length - 1);
  return prefix !== '' && last < 0x7f ? prefix.slice(0, -1) + String.fromCharCode(last + 1) : null;
};

/**
 * etcd counts the whole range that it is asked for, also when it returns a page of it: a million keys read in pages of a thousand would be
 * counted a thousand times. So each read ends early: behind all keys that share their first `length` characters with the first one.
 */
export type Stride = { readonly length: number | null };

/** The first read, of which nothing is known. */
export const FIRST_STRIDE: Stride = { length: null };

/** The first read of a walk that goes on behind a key: from close by outwards, one small read after the other, sooner than to count all that is left. */
export const strideFrom = (key: string): Stride => ({ length: key.length });

/** Where a read that begins at `from` shall end; null: where the prefix does. */
export const boundOf = (
  stride: Stride,
  { from, prefix }: { readonly from: string; readonly prefix: string },
): string | null => {
  if (stride.length === null) return null;
  for (let length = Math.min(stride.length, from.length); length > prefix.length; length -= 1) {
    const bound = behindPrefix(from.slice(0, length));
    if (bound !== null) return bound;
  }
  return null;
};

/** A range that holds more than so many pages is counted for nothing. */
const PAGES_AHEAD = 8;

/** How far the next read shall reach, after one whose range held `count` keys and that gave `keys`, the first of them. */
export const nextStride = (
  stride: Stride,
  read: { readonly keys: readonly string[]; readonly count: number; readonly more: boolean },
): Stride => {
  const first = read.keys[0];
  const last = read.keys.at(-1);
  if (!read.more) return stride.length === null ? stride : { length: Math.max(stride.length - 1, 1) };
  if (first === undefined || last === undefined || read.count <= read.keys.length * PAGES_AHEAD) return stride;
  return { length: stride.length === null ? sharedLength(first, last) + 1 : stride.length + 1 };
};

/** How many characters two keys begin with alike. */
export const sharedLength = (one: string, other: string): number => {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length += 1;
  return length;
};
