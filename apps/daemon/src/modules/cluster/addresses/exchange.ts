/**
 * Exchanges current addresses with the other replicas over the replica listener, authenticated by client certificates.
 * The exchange works without a quorum, so it can restore the quorum after IP addresses have changed. A replica's
 * statement about its own address is trusted. Its statements about other replicas are only hints of where to ask.
 */

import { moveToSubnet } from '@quorate/core/cluster/move-to-subnet';
import {
  type AddressExchangeResponse,
  AddressExchangeResponseSchema,
  type ReplicaAddresses,
} from '@quorate/core/cluster/replica-addresses';
import { AppError } from '@quorate/core/errors/app-error';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { PeerIdentity } from '@quorate/pki/types';
import type { AddressBook } from './address-book';

export type ExchangeDeps = {
  readonly client: () => Pick<ReplicaClient, 'call'>;
  readonly self: () => ReplicaAddresses;
  readonly members: () => readonly KnownMember[];
  readonly addressBook: AddressBook;
  /** Replica listener URLs that other replicas have reported. */
  readonly hints: Set<string>;
  /** Returns this host's current IP address and prefix length, or null if the host has no address. */
  readonly subnet: () => { readonly address: string; readonly prefix: number } | null;
};

/** A running replica responds immediately, because it calls etcd only if it has a quorum. */
const REQUEST_TIMEOUT_MS = 3_000;

/**
 * Announces this replica's addresses to all other replicas, and records theirs.
 * @returns True if a replica confirmed that the etcd member list now contains the announced peer URL.
 */
export const announceAddresses = async (deps: ExchangeDeps, signal: AbortSignal): Promise<boolean> => {
  const responses = await Promise.all(listCandidateUrls(deps).map((url) => exchangeAddresses(deps, url, signal)));
  signal.throwIfAborted();
  return responses.some((response) => response?.isListed === true);
};

/** Exchanges addresses with the replica at `url`. Returns null if no other replica of this cluster responds there. */
export const exchangeAddresses = async (
  deps: ExchangeDeps,
  url: string,
  signal: AbortSignal,
): Promise<AddressExchangeResponse | null> => {
  const request = {
    url,
    method: 'POST',
    path: '/v1/replica/addresses',
    body: deps.self(),
    schema: AddressExchangeResponseSchema,
    signal,
    timeoutMs: REQUEST_TIMEOUT_MS,
  } as const;
  const response = await deps
    .client()
    .call(request)
    .catch(() => null);
  if (response === null || response.self.id === deps.self().id) return null;
  deps.addressBook.learn(response.self);
  for (const other of response.replicaUrls) deps.hints.add(other);
  return response;
};

/**
 * Records another replica's announcement, and returns it with the member ID from the local member list.
 * @throws AppError `FORBIDDEN` if the client certificate does not belong to the announced member.
 */
export const recordAnnouncement = (
  deps: Pick<ExchangeDeps, 'members' | 'addressBook'>,
  announced: ReplicaAddresses,
  peer: PeerIdentity,
): ReplicaAddresses => {
  const member = deps.members().find(({ id, name }) => id === announced.id || name === peer.memberName);
  if (
    member === undefined ||
    announced.name !== peer.memberName ||
    (member.name !== '' && member.name !== peer.memberName)
  )
    throw new AppError('FORBIDDEN', { message: `${peer.memberName} is not member ${announced.id} of this cluster` });
  const announcement = { ...announced, id: member.id };
  deps.addressBook.learn(announcement);
  return announcement;
};

/**
 * Returns the URLs at which the other replicas might be: each replica's last known URL, the corresponding address in
 * this host's current subnet, the replica's name as a host name, and the hints.
 */
const listCandidateUrls = ({ self, members, addressBook, hints, subnet }: ExchangeDeps): string[] => {
  const localSubnet = subnet();
  const urls = members()
    .filter(({ id }) => id !== self().id)
    .flatMap(({ id, name, replicaUrl }) => {
      const last = addressBook.find(id)?.replicaUrl ?? replicaUrl;
      if (last === null) return [];
      const moved = localSubnet && moveToSubnet(new URL(last).hostname.replace(/^\[|\]$/g, ''), localSubnet);
      return [last, ...[moved, name].flatMap((host) => (host === null || host === '' ? [] : [withHost(last, host)]))];
    });
  return [...new Set([...urls, ...hints])].filter((url) => url !== self().replicaUrl);
};

const withHost = (url: string, host: string): string => {
  const { port } = new URL(url);
  return `https://${host.includes(':') ? `[${host}]` : host}${port === '' ? '' : `:${port}`}`;
};
