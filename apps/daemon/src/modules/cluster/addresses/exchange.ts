/**
 * Replicas tell each other where they are now, over the replica listener and with their certificates: it works while etcd waits for a quorum, and is what brings
 * the quorum back after addresses changed. What they say of themselves is believed; what they say of others is a place to ask.
 */

import { moveToSubnet } from '@quorate/core/cluster/move-to-subnet';
import { type Whereabouts, type WhereaboutsAnswer, WhereaboutsAnswerSchema } from '@quorate/core/cluster/whereabouts';
import { AppError } from '@quorate/core/errors/app-error';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { PeerIdentity } from '@quorate/pki/api';
import type { AddressBook } from './address-book';

export type ExchangeDeps = {
  readonly client: () => Pick<ReplicaClient, 'call'>;
  readonly self: () => Whereabouts;
  readonly members: () => readonly KnownMember[];
  readonly book: AddressBook;
  /** Replica listeners that others have named. */
  readonly hints: Set<string>;
  /** Present address of this host and the length of its network's; null: it has none. */
  readonly subnet: () => { readonly address: string; readonly prefix: number } | null;
};

/** A replica that is there answers at once: no etcd is asked unless it has a quorum. */
const ASK_MS = 3_000;

/** Tells all others where this replica is, and hears where they are. True: the member list says so by now. */
export const tellWhereabouts = async (deps: ExchangeDeps, signal: AbortSignal): Promise<boolean> => {
  const answers = await Promise.all(placesToAsk(deps).map((url) => askAt(deps, url, signal)));
  signal.throwIfAborted();
  return answers.some((answer) => answer?.isListed === true);
};

/** Null: nobody of this cluster answers there. */
export const askAt = async (
  deps: ExchangeDeps,
  url: string,
  signal: AbortSignal,
): Promise<WhereaboutsAnswer | null> => {
  const call = {
    url,
    method: 'POST',
    path: '/v1/replica/whereabouts',
    body: deps.self(),
    schema: WhereaboutsAnswerSchema,
    signal,
    timeoutMs: ASK_MS,
  } as const;
  const answer = await deps
    .client()
    .call(call)
    .catch(() => null);
  if (answer === null || answer.self.id === deps.self().id) return null;
  deps.book.learn(answer.self);
  for (const other of answer.replicaUrls) deps.hints.add(other);
  return answer;
};

/** What another replica tells. Throws FORBIDDEN when the certificate is not that of the member it tells of. */
export const hearWhereabouts = (
  deps: Pick<ExchangeDeps, 'members' | 'book'>,
  told: Whereabouts,
  peer: PeerIdentity,
): Whereabouts => {
  const member = deps.members().find(({ id, name }) => id === told.id || name === peer.memberName);
  if (member === undefined || told.name !== peer.memberName || (member.name !== '' && member.name !== peer.memberName))
    throw new AppError('FORBIDDEN', { message: `${peer.memberName} is not member ${told.id} of this cluster` });
  const known = { ...told, id: member.id };
  deps.book.learn(known);
  return known;
};

/** Where each of the others was last, where it would be if all had moved to the network of this host, where its name leads, and what was named. */
const placesToAsk = ({ self, members, book, hints, subnet }: ExchangeDeps): string[] => {
  const neighbour = subnet();
  const places = members()
    .filter(({ id }) => id !== self().id)
    .flatMap(({ id, name, replicaUrl }) => {
      const last = book.find(id)?.replicaUrl ?? replicaUrl;
      if (last === null) return [];
      const moved = neighbour && moveToSubnet(new URL(last).hostname.replace(/^\[|\]$/g, ''), neighbour);
      return [last, ...[moved, name].flatMap((host) => (host === null || host === '' ? [] : [withHost(last, host)]))];
    });
  return [...new Set([...places, ...hints])].filter((url) => url !== self().replicaUrl);
};

const withHost = (url: string, host: string): string => {
  const { port } = new URL(url);
  return `https://${host.includes(':') ? `[${host}]` : host}${port === '' ? '' : `:${port}`}`;
};
