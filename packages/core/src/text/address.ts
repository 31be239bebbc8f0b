/**
 * Parses, formats and classifies the "host:port" addresses and "scheme://host:port" URLs in the configuration. These
 * functions never resolve hostnames.
 */
import { chunkText } from './strings';

export type Address = {
  /** The host in lowercase, without the brackets of an IPv6 address. */
  readonly host: string;
  /** Port 0 lets the operating system choose a free port. */
  readonly port: number;
};

/** A parsed URL such as https://host:2380. `rest` is everything after the port, and may be empty. */
export type PlainUrl = Address & { readonly scheme: string; readonly rest: string };

const HOST = String.raw`\[[0-9a-fA-F:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9])?`;
const ADDRESS = new RegExp(`^(${HOST}):(\\d{1,5})$`);
const PLAIN_URL = new RegExp(`^([a-z][a-z0-9+.-]*)://(${HOST}):(\\d{1,5})([/?#].*)?$`);
const IPV4 = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/;

/** Parses "host:port". Returns null if the text has another form. */
export const parseAddress = (text: string): Address | null => {
  const match = ADDRESS.exec(text);
  return match ? toAddress(match[1] ?? '', match[2] ?? '') : null;
};

/** Parses "scheme://host:port…". Returns null if the text has another form or has no port. */
export const parsePlainUrl = (text: string): PlainUrl | null => {
  const match = PLAIN_URL.exec(text);
  const address = match && toAddress(match[2] ?? '', match[3] ?? '');
  return match && address ? { ...address, scheme: match[1] ?? '', rest: match[4] ?? '' } : null;
};

/** Formats an address as `host:port`, with an IPv6 host in brackets. */
export const formatAddress = ({ host, port }: Address): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** Removes the brackets that enclose an IPv6 address in a URL: "[::1]" becomes "::1". Other hosts are unchanged. */
export const withoutBrackets = (host: string): string =>
  host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host;

/** Converts an IPv6 address of 32 hexadecimal digits, as Linux lists it in /proc, to the short form of RFC 5952. */
export const ipv6FromHex = (digits: string): string => shortenIpv6(chunkText(digits, 4).join(':'));

/** The URL parser writes every IPv6 address in the short form of RFC 5952. */
const shortenIpv6 = (address: string): string => withoutBrackets(new URL(`http://[${address}]`).hostname);

/**
 * Normalizes a URL for comparisons: the host is in lowercase, and a path of only "/" is removed. Text that cannot be
 * parsed is returned unchanged.
 */
export const normalizeUrl = (text: string): string => {
  const url = parsePlainUrl(text);
  return url ? `${url.scheme}://${formatAddress(url)}${url.rest === '/' ? '' : url.rest}` : text;
};

/**
 * Converts an IP address to one notation, so that equal addresses are equal as text.
 *
 * @param text - An IPv4 address in dotted decimal, or an IPv6 address in any notation, with optional brackets and zone.
 * @returns Dotted decimal for IPv4 and IPv4-mapped addresses, the short form of RFC 5952 for other IPv6 addresses, and
 *   null if the text is not an IP address.
 */
export const canonicalAddress = (text: string): string | null => {
  if (isIpv4(text)) return text;
  const bare = withoutBrackets(text).replace(/%.*/, '');
  if (!/^[0-9a-f:.]+$/i.test(bare) || !URL.canParse(`http://[${bare}]`)) return null;
  const short = shortenIpv6(bare);
  const mapped = /^::ffff:([0-9a-f]+):([0-9a-f]+)$/.exec(short);
  if (mapped === null) return short;
  const groups = mapped.slice(1).map((group) => Number.parseInt(group, 16));
  return groups.flatMap((group) => [group >> 8, group & 255]).join('.');
};

/** True for localhost, and for 127.0.0.0/8 and ::1 in any notation. No other host can reach these addresses. */
export const isLoopbackHost = (host: string): boolean => {
  const address = canonicalAddress(host);
  return address === null ? host.toLowerCase() === 'localhost' : address === '::1' || address.startsWith('127.');
};

/** Returns true for 0.0.0.0 and ::, which are used to listen on all addresses and cannot be used to reach a host. */
export const isWildcardHost = (host: string): boolean => ['0.0.0.0', '::'].includes(canonicalAddress(host) ?? '');

const isIpv4 = (host: string): boolean => {
  const parts = IPV4.exec(host)?.slice(1);
  // Resolvers read a part with a leading zero as octal, or treat the whole text as a name.
  return parts?.every((part) => Number(part) <= 255 && String(Number(part)) === part) ?? false;
};

const toAddress = (host: string, port: string): Address | null => {
  const number = Number(port);
  return number <= 65_535 ? { host: withoutBrackets(host).toLowerCase(), port: number } : null;
};

/** Splits a comma-separated setting, such as `workers.commands`, into trimmed, non-empty items. */
export const splitList = (list: string): readonly string[] =>
  list.split(',').flatMap((item) => (item.trim() === '' ? [] : [item.trim()]));
