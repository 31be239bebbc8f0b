/** Parses an IPv4 (32 bits) or IPv6 (128 bits) address into an integer. Returns null if it is not of that family. */
const parseAddress = (address: string, bits: 32 | 128): bigint | null => {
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

const formatAddress = (number: bigint, bits: 32 | 128): string => {
  const bitsPerPart = bits === 32 ? 8n : 16n;
  const parts = Array.from(
    { length: bits / Number(bitsPerPart) },
    (_, index) => (number >> (BigInt(bits) - bitsPerPart * BigInt(index + 1))) & ((1n << bitsPerPart) - 1n),
  );
  return parts.map((part) => part.toString(bits === 32 ? 10 : 16)).join(bits === 32 ? '.' : ':');
};

/**
 * Returns the address with the same host part in the subnet of `neighbor`. When a whole cluster moves to another
 * network, its hosts usually keep their host parts. For example, 10.77.0.22 with 10.78.0.21/24 gives 10.78.0.22.
 *
 * @returns Null if `address` is a hostname, belongs to another address family, or is already in that subnet.
 */
export const moveToSubnet = (
  address: string,
  neighbor: { readonly address: string; readonly prefix: number },
): string | null => {
  const bits = neighbor.address.includes(':') ? 128 : 32;
  const host = parseAddress(address, bits);
  const network = parseAddress(neighbor.address, bits);
  if (host === null || network === null) return null;
  const hostMask = (1n << BigInt(bits - neighbor.prefix)) - 1n;
  const moved = (network & ~hostMask) | (host & hostMask);
  return moved === host ? null : formatAddress(moved, bits);
};
