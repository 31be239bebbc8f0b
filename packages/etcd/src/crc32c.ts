/** CRC-32C (Castagnoli), as etcd's write-ahead log carries it. Node's zlib has only the other polynomial. */

const POLYNOMIAL = 0x82f63b78;

const TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let value = byte;
  for (let bit = 0; bit < 8; bit += 1) value = value & 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
  return value;
});

/** The checksum of what was summed up in `before` (0: nothing yet) followed by these bytes. */
export const crc32c = (before: number, bytes: Uint8Array): number => {
  let crc = ~before;
  for (let at = 0; at < bytes.length; at += 1) crc = (TABLE[(crc ^ (bytes[at] ?? 0)) & 0xff] ?? 0) ^ (crc >>> 8);
  return ~crc >>> 0;
};
