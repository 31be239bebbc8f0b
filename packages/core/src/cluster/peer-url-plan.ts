/** Brings the peer URL of a member up to date in etcd's member list, which never holds one URL twice: one change at a time. */
import { isLoopbackHost, normalizeUrl, parsePlainUrl } from '../config/address';

type Row = { readonly id: string; readonly name: string; readonly peerUrls: readonly string[] };

export type PeerUrlChange =
  /** The list says so already. */
  | { readonly kind: 'none' }
  /** Write this, and look again. */
  | { readonly kind: 'update'; readonly id: string; readonly peerUrl: string }
  | { readonly kind: 'refused'; readonly why: string };

/** Stands for a member whose address somebody else has now, until it tells its own. The name ".invalid" exists nowhere (RFC 2606). */
export const placeholderFor = (id: string): string => `https://moved-${id}.invalid:2380`;

/**
 * The next change that leads to `wish`. A row that has the URL gives way, because addresses are swapped and taken over; unless its member is known to be there
 * (`isThere`), for then one of the two is configured wrongly. Pure.
 */
export const planPeerUrl = (
  members: readonly Row[],
  wish: { readonly id: string; readonly peerUrl: string },
  isThere: (id: string) => boolean,
): PeerUrlChange => {
  const own = members.find(({ id }) => id === wish.id);
  const others = members.filter(({ id }) => id !== wish.id);
  if (own === undefined) return { kind: 'refused', why: `member ${wish.id} does not exist` };
  if (own.peerUrls.length === 1 && own.peerUrls.every((url) => isSame(url, wish.peerUrl))) return { kind: 'none' };
  if (isOnLoopback(wish.peerUrl) && others.some(({ peerUrls }) => !peerUrls.every(isOnLoopback)))
    return { kind: 'refused', why: `${wish.peerUrl} is a loopback URL that other hosts cannot reach` };
  const holder = others.find(({ peerUrls }) => peerUrls.some((url) => isSame(url, wish.peerUrl)));
  if (holder === undefined) return { kind: 'update', ...wish };
  if (isThere(holder.id))
    return {
      kind: 'refused',
      why: `${wish.peerUrl} is already the peer URL of ${holder.name || holder.id}, which is running at that address`,
    };
  return { kind: 'update', id: holder.id, peerUrl: placeholderFor(holder.id) };
};

const isSame = (one: string, other: string): boolean => normalizeUrl(one) === normalizeUrl(other);
const isOnLoopback = (url: string): boolean => isLoopbackHost(parsePlainUrl(url)?.host ?? '');
