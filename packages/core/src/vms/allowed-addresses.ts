/**
 * The additional IPv4 addresses that a NIC may use, like the allowed address pairs of OpenStack. An entry inside the
 * network's subnet consists of *floating addresses*, which are reserved, and which the NICs of one project can share.
 * Any other entry is a *routed range*: the sources of the packets that a router VM forwards. All functions are pure.
 */
import ipaddr from 'ipaddr.js';
import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { isNetworkCidr } from '../text/ip-ranges';

const MAX_ENTRIES = 16;
/** Each floating address is an element of the address index, and of several nftables sets. */
const MAX_FLOATING_ADDRESSES = 256;
/** Routers do not forward packets from these blocks. Security groups trust 198.18.0.0/15 as the peer `proxy`. */
const UNROUTABLE_BLOCKS = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '198.18.0.0/15', '224.0.0.0/3'];

/** Addresses as numbers. Both ends are included. */
type Range = { readonly first: number; readonly last: number };
type Subnet = { readonly cidr?: string | null | undefined };
type Nic = { readonly network: Subnet; readonly allowedAddresses?: readonly string[] | undefined };

const toNumber = (address: string): number =>
  ipaddr.IPv4.parse(address).octets.reduce((sum, octet) => sum * 256 + octet, 0);
const toAddress = (number: number): string => [24, 16, 8, 0].map((shift) => (number >>> shift) & 255).join('.');

const toRange = (entry: string): Range => {
  const [addresses = '', prefix] = entry.split('/');
  const [first = 0, last = first] = addresses.split('-').map(toNumber);
  return { first, last: prefix === undefined ? last : first + 2 ** (32 - Number(prefix)) - 1 };
};

const isValidEntry = (entry: string): boolean => {
  if (entry.includes('/')) return z.cidrv4().safeParse(entry).success && isNetworkCidr(entry);
  const ends = entry.split('-');
  if (ends.length > 2 || !ends.every((end) => z.ipv4().safeParse(end).success)) return false;
  return toRange(entry).first <= toRange(entry).last;
};

export const AllowedAddressesSchema = z
  .array(
    z
      .string()
      .max(31)
      .refine(
        isValidEntry,
        'must be an IPv4 address, an ascending range such as 10.0.0.10-10.0.0.19, or a network such as 10.1.0.0/24',
      ),
  )
  .max(MAX_ENTRIES);

const contains = (outer: Range, inner: Range): boolean => outer.first <= inner.first && inner.last <= outer.last;
const overlaps = (a: Range, b: Range): boolean => a.first <= b.last && b.first <= a.last;
const getSize = ({ first, last }: Range): number => last - first + 1;

/** Returns true if an entry is inside the network's subnet. */
export const isFloating = (entry: string, { cidr }: Subnet): boolean =>
  typeof cidr === 'string' && contains(toRange(cidr), toRange(entry));

/** Returns the distinct floating addresses of a NIC. A spec from a node is untrusted, so the number is bounded here. */
export const listFloatingAddresses = ({ network, allowedAddresses = [] }: Nic): string[] => {
  const addresses = allowedAddresses
    .filter((entry) => isFloating(entry, network))
    .map(toRange)
    .flatMap((range) =>
      Array.from({ length: Math.min(getSize(range), MAX_FLOATING_ADDRESSES) }, (_, offset) => range.first + offset),
    );
  return [...new Set(addresses)].slice(0, MAX_FLOATING_ADDRESSES).map(toAddress);
};

/** Counts the floating addresses and the routed entries of a NIC. */
export const countAllowedAddresses = ({ network, allowedAddresses = [] }: Nic): number =>
  allowedAddresses.reduce((sum, entry) => sum + (isFloating(entry, network) ? getSize(toRange(entry)) : 1), 0);

/** Returns sorted ranges without overlaps. They never contain the NIC's own subnet, even for the entry 0.0.0.0/0. */
const listRoutedRanges = ({ network, allowedAddresses = [] }: Nic): { first: string; last: string }[] => {
  let ranges: Range[] = [];
  for (const range of allowedAddresses.map(toRange).sort((a, b) => a.first - b.first)) {
    const first = Math.max(range.first, (ranges.at(-1)?.last ?? -1) + 1);
    if (first <= range.last) ranges.push({ first, last: range.last });
  }
  for (const excluded of [...UNROUTABLE_BLOCKS, network.cidr ?? '0.0.0.0/0'].map(toRange))
    ranges = ranges
      .flatMap(({ first, last }) => [
        { first, last: Math.min(last, excluded.first - 1) },
        { first: Math.max(first, excluded.last + 1), last },
      ])
      .filter(({ first, last }) => first <= last);
  return ranges.map(({ first, last }) => ({ first: toAddress(first), last: toAddress(last) }));
};

/**
 * Returns the allowed addresses in the form that nodes enforce. An empty list is left out. An isolated VM has none,
 * because the guest of a copy would take over the floating addresses of its original.
 */
export const resolveAllowedAddresses = (nic: Nic, { isolated }: { readonly isolated?: boolean | undefined }) => {
  const isActive = !isolated && nic.allowedAddresses !== undefined;
  const floatingAddresses = isActive ? listFloatingAddresses(nic) : [];
  const routedRanges = isActive ? listRoutedRanges(nic) : [];
  return {
    ...(floatingAddresses.length > 0 && { floatingAddresses }),
    ...(routedRanges.length > 0 && { routedRanges }),
  };
};

/** Returns true if all addresses of an entry are in a range, such as the one from which a bridge network assigns. */
export const isWithinRange = (entry: string, { first, last }: Readonly<Record<'first' | 'last', string>>): boolean =>
  contains(toRange(`${first}-${last}`), toRange(entry));

/**
 * Checks what does not depend on the other VMs. `planNics` checks that the floating addresses are available.
 *
 * @throws AppError `INVALID_INPUT`.
 */
export const validateAllowedAddresses = (
  allowedAddresses: readonly string[],
  network: { readonly name: string; readonly cidr: string | null },
): void => {
  const { name, cidr } = network;
  if (allowedAddresses.length === 0) return;
  if (cidr === null)
    throw new AppError('INVALID_INPUT', {
      message: `cannot set allowed addresses, because Quorate does not manage the addresses of network ${name}`,
      hint: 'Omit the option. A NIC in this network can use any IP address, even with anti-spoofing.',
    });
  for (const entry of allowedAddresses.filter((candidate) => !isFloating(candidate, network))) {
    if (overlaps(toRange(entry), toRange(cidr)) && !contains(toRange(entry), toRange(cidr)))
      throw new AppError('INVALID_INPUT', {
        message: `the allowed range ${entry} is only partly inside network ${name} (${cidr})`,
        hint: 'Split it into one range inside the subnet and one range outside.',
      });
    if (listRoutedRanges({ network, allowedAddresses: [entry] }).length === 0)
      throw new AppError('INVALID_INPUT', {
        message: `${entry} cannot be an allowed address, because it is reserved`,
        hint: `Choose addresses outside ${UNROUTABLE_BLOCKS.join(', ')}.`,
      });
  }
  const floating = allowedAddresses.filter((entry) => isFloating(entry, network));
  const count = countAllowedAddresses({ network, allowedAddresses: floating });
  if (count > MAX_FLOATING_ADDRESSES)
    throw new AppError('INVALID_INPUT', {
      message: `a NIC can have ${MAX_FLOATING_ADDRESSES} allowed addresses inside network ${name} (${cidr}), but ${count} were requested`,
      hint: 'Choose a smaller range. Quorate reserves each of these addresses.',
    });
};
