/** An address as a number; null: it is none of this length. */
const numberOf = (address: string, bits: 32 | 128): bigint | null => {
  const isIpv6 = address.includes(':');
  if (isIpv6 !== (bits === 128)) return null;
  const [head = '', tail] = address.split('::');
  const split = (text: string): string[] => (text === '' ? [] : text.split(isIpv6 ? ':' : '.'));
  const missing = tail === undefined ? 0 : 8 - split(head).length - split(tail).length;
  const parts = [...split(head), ...Array.from({ length: Math.max(0, missing) }, () => '0'), ...split(tail ?? '')];
  if (
    parts.length !== (isIpv6 ? 8 : 4) ||
    !parts.every((part) => (isIpv6 ? /^[0-9a-f]{1,4}$/i : /^\d{1,3}$/).test(part))
  )
    return null;
  return parts.reduce((number, part) => number * (isIpv6 ? 65_536n : 256n) + BigInt(isIpv6 ? `0x${part}` : part), 0n);
};

const textOf = (number: bigint, bits: 32 | 128): string => {
  const size = bits === 32 ? 8n : 16n;
  const parts = Array.from(
    { length: bits / Number(size) },
    (_, at) => (number >> (BigInt(bits) - size * BigInt(at + 1))) & ((1n << size) - 1n),
  );
  return parts.map((part) => part.toString(bits === 32 ? 10 : 16)).join(bits === 32 ? '.' : ':');
};

/**
 * The same host in the network of `neighbour`: whole clusters move with the last part of their addresses unchanged. 10.77.0.22 beside 10.78.0.21/24 is
 * 10.78.0.22. Null: of another family, a name, or nothing would change.
 */
export const moveToSubnet = (
  address: string,
  neighbour: { readonly address: string; readonly prefix: number },
): string | null => {
  const bits = neighbour.address.includes(':') ? 128 : 32;
  const host = numberOf(address, bits);
  const network = numberOf(neighbour.address, bits);
  if (host === null || network === null) return null;
  const rest = (1n << BigInt(bits - neighbour.prefix)) - 1n;
  const moved = (network & ~rest) | (host & rest);
  return moved === host ? null : textOf(moved, bits);
};
