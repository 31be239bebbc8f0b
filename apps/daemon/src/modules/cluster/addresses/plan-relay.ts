import { formatAddress } from '@quorate/core/config/address';
import type { KnownMember } from '@quorate/core/join/known-member';
import { type Endpoint, parsePeerUrl } from '@quorate/host/addresses';
import type { AddressBook } from './address-book';

export type RelayPlan = {
  /** Where etcd looks for members, as `host:port`, and where they are. */
  readonly routes: ReadonlyMap<string, Endpoint>;
  /** Hosts that etcd reaches by itself. */
  readonly direct: readonly string[];
};

/** What a relay would do for an etcd whose member list is out of date. `routes` without one that leads elsewhere: it needs none. Pure. */
export const planRelay = (
  others: readonly Pick<KnownMember, 'id' | 'peerUrls'>[],
  book: Pick<AddressBook, 'find'>,
): RelayPlan => {
  const routes = new Map<string, Endpoint>();
  const present = others.map(({ id, peerUrls }) => ({
    listed: peerUrls.map(parsePeerUrl),
    told: book.find(id)?.peerUrl ?? null,
  }));
  // Where one member is goes before where another one was: once the list is right, it is asked for there.
  for (const { listed, told } of present)
    for (const at of listed) routes.set(formatAddress(at), told === null ? at : parsePeerUrl(told));
  const moved = [...routes].filter(([from, to]) => from !== formatAddress(to));
  for (const { told } of present) {
    const at = told === null ? null : parsePeerUrl(told);
    if (at !== null && !routes.has(formatAddress(at))) routes.set(formatAddress(at), at);
  }
  const isMoved = (host: string) => moved.some(([from]) => parsePeerUrl(`https://${from}`).host === host);
  return {
    routes,
    direct: [...new Set([...routes.values()].map(({ host }) => host))].filter((host) => !isMoved(host)),
  };
};

/** Whether a member is elsewhere than the list says, and an etcd with this relay would not find it. */
export const needsRelay = ({ routes }: RelayPlan, present: { readonly direct: readonly string[] } | null): boolean =>
  [...routes].some(
    ([from, to]) =>
      from !== formatAddress(to) && (present === null || present.direct.includes(parsePeerUrl(`https://${from}`).host)),
  );
