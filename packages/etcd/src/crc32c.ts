/** CRC-32C (Castagnoli), which etcd's write-ahead log uses. Node's zlib provides only the IEEE polynomial. */

const POLYNOMIAL = 0x82f63b78;

const TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let value = byte;
  for (let bit = 0; bit < 8; bit += 1) value = value & 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
  return value;
});

/** Extends the checksum `previous` with `bytes`. Pass 0 to start a new checksum. */
export const crc32c = (previous: number, bytes: Uint8Array): number => {
  let crc = ~previous;
  for (let index = 0; index < bytes.length; index += 1)
    crc = (TABLE[(crc ^ (bytes[index] ?? 0)) & 0xff] ?? 0) ^ (crc >>> 8);
  return ~crc >>> 0;
};
