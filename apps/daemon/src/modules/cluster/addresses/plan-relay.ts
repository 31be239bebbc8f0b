import type { KnownMember } from '@quorate/core/join/known-member';
import { formatAddress } from '@quorate/core/text/address';
import { type Endpoint, parsePeerUrl } from '@quorate/host/addresses';
import type { AddressBook } from './address-book';

export type RelayPlan = {
  /** Maps each `host:port` that etcd may connect to to the member's actual endpoint. */
  readonly routes: ReadonlyMap<string, Endpoint>;
  /** The hosts that etcd can reach without the relay. */
  readonly direct: readonly string[];
};

/**
 * Computes the routes of a TCP relay for an etcd whose member list is out of date, from the addresses that the other
 * members have announced. If every route leads to its own address, no relay is needed.
 */
export const planRelay = (
  others: readonly Pick<KnownMember, 'id' | 'peerUrls'>[],
  book: Pick<AddressBook, 'find'>,
): RelayPlan => {
  const routes = new Map<string, Endpoint>();
  const peers = others.map(({ id, peerUrls }) => ({
    listed: peerUrls.map(parsePeerUrl),
    announced: book.find(id)?.peerUrl ?? null,
  }));
  // Route each listed address to its member's current address. Announced addresses are added afterwards, because etcd
  // connects to them once the member list has been corrected.
  for (const { listed, announced } of peers)
    for (const endpoint of listed)
      routes.set(formatAddress(endpoint), announced === null ? endpoint : parsePeerUrl(announced));
  const moved = [...routes].filter(([from, to]) => from !== formatAddress(to));
  for (const { announced } of peers) {
    const endpoint = announced === null ? null : parsePeerUrl(announced);
    if (endpoint !== null && !routes.has(formatAddress(endpoint))) routes.set(formatAddress(endpoint), endpoint);
  }
  const isMoved = (host: string) => moved.some(([from]) => parsePeerUrl(`https://${from}`).host === host);
  return {
    routes,
    direct: [...new Set([...routes.values()].map(({ host }) => host))].filter((host) => !isMoved(host)),
  };
};

/**
 * Returns whether a member has changed its address and etcd cannot reach it with the current relay settings (null if
 * etcd runs without a relay).
 */
export const needsRelay = (
  { routes }: RelayPlan,
  currentRelay: { readonly direct: readonly string[] } | null,
): boolean =>
  [...routes].some(
    ([from, to]) =>
      from !== formatAddress(to) &&
      (currentRelay === null || currentRelay.direct.includes(parsePeerUrl(`https://${from}`).host)),
  );
