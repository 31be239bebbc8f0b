/** Reading of "host:port" and of URLs that are nothing but scheme, host and port. Names are not resolved here. */
import { chunkText } from '../text/strings';

export type Address = {
  /** Without the brackets of an IPv6 address; lower case. */
  readonly host: string;
  /** 0 asks the system for a free one. */
  readonly port: number;
};

/** A URL such as https://host:2380. `rest` is what follows the port: a path, or nothing. */
export type PlainUrl = Address & { readonly scheme: string; readonly rest: string };

const HOST = String.raw`\[[0-9a-fA-F:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9])?`;
const ADDRESS = new RegExp(`^(${HOST}):(\\d{1,5})$`);
const PLAIN_URL = new RegExp(`^([a-z][a-z0-9+.-]*)://(${HOST}):(\\d{1,5})([/?#].*)?$`);
const IPV4 = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/;

/** Reads "host:port"; null when it is not one. */
export const parseAddress = (text: string): Address | null => {
  const match = ADDRESS.exec(text);
  return match ? toAddress(match[1] ?? '', match[2] ?? '') : null;
};

/** Reads "scheme://host:port…"; null when it is not one, also when the port is missing. */
export const parsePlainUrl = (text: string): PlainUrl | null => {
  const match = PLAIN_URL.exec(text);
  const address = match && toAddress(match[2] ?? '', match[3] ?? '');
  return match && address ? { ...address, scheme: match[1] ?? '', rest: match[4] ?? '' } : null;
};

/** `host:port`, IPv6 in brackets. */
export const formatAddress = ({ host, port }: Address): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** Removes the brackets that enclose an IPv6 address in a URL: "[::1]" becomes "::1". Other hosts are unchanged. */
export const withoutBrackets = (host: string): string =>
  host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host;

/** Converts an IPv6 address of 32 hexadecimal digits, as Linux lists it in /proc, to the short form of RFC 5952. */
export const ipv6FromHex = (digits: string): string => shortenIpv6(chunkText(digits, 4).join(':'));

/** The URL parser writes every IPv6 address in the short form of RFC 5952. */
const shortenIpv6 = (address: string): string => withoutBrackets(new URL(`http://[${address}]`).hostname);

/** The same text for the same address, for comparisons: lower case, no trailing slash. Anything unreadable comes back as it is. */
export const normalizeUrl = (text: string): string => {
  const url = parsePlainUrl(text);
  return url ? `${url.scheme}://${formatAddress(url)}${url.rest === '/' ? '' : url.rest}` : text;
};

/**
 * Converts an IP address to one notation, so that equal addresses are equal as text.
 *
 * @param text - An IPv4 address in dotted decimal, or an IPv6 address in any notation, with or without brackets and zone.
 * @returns Dotted decimal for IPv4 and IPv4-mapped addresses, the short form of RFC 5952 for other IPv6 addresses, and
 *   null if the text is not an IP address.
 */
export const canonicalAddress = (text: string): string | null => {
  if (isIpv4(text)) return text;
  const bare = withoutBrackets(text).replace(/%.*$/, '');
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

/** True for 0.0.0.0 and ::, which mean "every address of this host" and are no address to reach it under. */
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

/** What stands between commas, as in workers.commands, workers.pools and listeners.public.proxies. */
export const itemsIn = (list: string): readonly string[] =>
  list.split(',').flatMap((item) => (item.trim() === '' ? [] : [item.trim()]));
