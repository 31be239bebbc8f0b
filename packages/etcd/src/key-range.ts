/** Converts string keys to bytes, and prefixes to the half-open key ranges that etcd's API uses. */

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** As a range end, a single zero byte means that the range has no upper bound. */
const END_OF_KEYS = new Uint8Array([0]);

/** Encodes a key as UTF-8. */
export const keyBytes = (key: string): Uint8Array => encoder.encode(key);
/** Decodes a UTF-8 key. */
export const keyText = (key: Uint8Array): string => decoder.decode(key);

export type KeyRange = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

/**
 * Returns the range of keys with a prefix, optionally limited by `from` (inclusive) and `before` (exclusive). The empty
 * prefix matches all keys.
 */
export const prefixRange = (
  prefix: string,
  { from, before }: { readonly from?: string | undefined; readonly before?: string | undefined } = {},
): KeyRange => {
  const bytes = keyBytes(prefix);
  const key = from === undefined ? bytes : keyBytes(from);
  // etcd rejects an empty key. The smallest valid key is a zero byte.
  return {
    key: key.length === 0 ? END_OF_KEYS : key,
    rangeEnd: before === undefined ? prefixEnd(bytes) : keyBytes(before),
  };
};

/** Returns the first key after all keys with the prefix, by incrementing the last byte that is below 0xff. */
const prefixEnd = (prefix: Uint8Array): Uint8Array => {
  for (let index = prefix.length - 1; index >= 0; index -= 1) {
    const byte = prefix[index] ?? 0xff;
    if (byte === 0xff) continue;
    const end = prefix.slice(0, index + 1);
    end[index] = byte + 1;
    return end;
  }
  return END_OF_KEYS;
};
