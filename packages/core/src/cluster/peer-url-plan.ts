/**
 * Plans the update of a member's peer URL after its address has changed. etcd's member list never contains the same URL
 * twice, so an update can take several steps.
 */
import { isLoopbackHost, normalizeUrl, parsePlainUrl } from '../text/address';

type ListedMember = { readonly id: string; readonly name: string; readonly peerUrls: readonly string[] };

export type PeerUrlChange =
  /** The member list is already up to date. */
  | { readonly kind: 'none' }
  /** Apply this update, then plan again. */
  | { readonly kind: 'update'; readonly id: string; readonly peerUrl: string }
  | { readonly kind: 'refused'; readonly reason: string };

/**
 * Returns a temporary peer URL for a member whose address now belongs to another member. It is used until the member
 * reports its new address. Names under ".invalid" never resolve (RFC 2606).
 */
export const placeholderPeerUrl = (id: string): string => `https://moved-${id}.invalid:2380`;

/**
 * Returns the next change that is needed to give a member the requested peer URL.
 *
 * Hosts can swap or reuse addresses, so another member that is listed with the URL first gets a placeholder. If that
 * member is known to run at the address, one of the two is misconfigured and the request is rejected.
 */
export const planPeerUrl = (
  members: readonly ListedMember[],
  request: { readonly id: string; readonly peerUrl: string },
  isRunningAtListedUrl: (id: string) => boolean,
): PeerUrlChange => {
  const member = members.find(({ id }) => id === request.id);
  const others = members.filter(({ id }) => id !== request.id);
  if (member === undefined) return { kind: 'refused', reason: `member ${request.id} does not exist` };
  if (member.peerUrls.length === 1 && member.peerUrls.every((url) => isSameUrl(url, request.peerUrl)))
    return { kind: 'none' };
  if (isOnLoopback(request.peerUrl) && others.some(({ peerUrls }) => !peerUrls.every(isOnLoopback)))
    return { kind: 'refused', reason: `${request.peerUrl} is a loopback URL that other hosts cannot reach` };
  const holder = others.find(({ peerUrls }) => peerUrls.some((url) => isSameUrl(url, request.peerUrl)));
  if (holder === undefined) return { kind: 'update', ...request };
  if (isRunningAtListedUrl(holder.id))
    return {
      kind: 'refused',
      reason: `${request.peerUrl} is already the peer URL of ${holder.name || holder.id}, which is running at that address`,
    };
  return { kind: 'update', id: holder.id, peerUrl: placeholderPeerUrl(holder.id) };
};

const isSameUrl = (a: string, b: string): boolean => normalizeUrl(a) === normalizeUrl(b);
const isOnLoopback = (url: string): boolean => isLoopbackHost(parsePlainUrl(url)?.host ?? '');
