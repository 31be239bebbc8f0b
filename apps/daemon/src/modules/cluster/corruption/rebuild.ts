/**
 * Rebuilds a member that a majority disowned: the cluster removes it, and its own daemon, which is up with its etcd stopped, sets its data aside and
 * joins again as a learner. By hand, or by policy (`membership.rebuild_corrupt`).
 */
import { randomBytes } from 'node:crypto';
import type { RebuildMemberOutput } from '@quorate/core/api/cluster';
import { AppError } from '@quorate/core/errors/app-error';
import { type RebuildRequest, type RebuildResponse, RebuildResponseSchema } from '@quorate/core/join/wire';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/api';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import type { JoinRoom } from '../join/service';
import type { JoinTokens } from '../join/tokens';
import type { MembershipRoom } from '../membership/service';
import type { KnownCorrupt } from './known-corrupt';
import type { CorruptStore } from './store';

/** The answer to the request that asked has left by then. */
const RESTART_AFTER_MS = 300;
const ASK_MS = 10_000;
const LOOK_EVERY_MS = 5_000;
/** The host restarts, and may have to wait for another join. */
const TOKEN_TTL_MS = 30 * 60_000;

export type CorruptionHere = Pick<
  Here,
  | 'client'
  | 'clock'
  | 'config'
  | 'etcd'
  | 'events'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'replicaUrls'
  | 'restart'
  | 'self'
  | 'signal'
> & { readonly corrupt: KnownCorrupt };

export type RebuildGiven = {
  readonly createToken: JoinTokens['create'];
  readonly removeMember: MembershipRoom['removeMember'];
  /** This replica joins anew from its next start on. */
  readonly joinAnew: JoinRoom['joinAnew'];
};

/** The fenced replica's side: from here on every start of it goes on with the join. */
export const createPeerRebuild =
  ({ corrupt, observer, restart, self }: CorruptionHere, { joinAnew }: Pick<RebuildGiven, 'joinAnew'>) =>
  async ({ ticket }: RebuildRequest, peer: PeerIdentity): Promise<RebuildResponse> => {
    const { name } = self();
    const asking = observer.members().find((member) => member.name === peer.memberName);
    if (asking === undefined || asking.role === 'learner')
      throw new AppError('FORBIDDEN', { message: `${peer.memberName} is not a voter of this cluster` });
    if (corrupt.fence() === null)
      throw new AppError('CONFLICT', {
        message: `replica ${name} was not rebuilt, because it has not been fenced for data corruption`,
        hint: 'To replace the replica anyway, remove it from the cluster first.',
      });
    if (ticket === null) return { name };
    await joinAnew(ticket);
    restart('rebuilt', RESTART_AFTER_MS);
    return { name };
  };

type Rebuilding = Omit<RebuildGiven, 'joinAnew'> & { readonly store: Pick<CorruptStore, 'list'> };

/** The cluster's side, on any replica. */
export const createRebuild = (here: CorruptionHere, { createToken, removeMember, store }: Rebuilding) => {
  const { observer, signal: life } = here;
  const logger = here.logger.child({ component: 'corruption-check' });
  const ask = (url: string, ticket: RebuildRequest['ticket'], signal: AbortSignal) =>
    here
      .client()
      .call({
        url,
        method: 'POST',
        path: '/v1/replica/rebuild',
        body: { ticket },
        schema: RebuildResponseSchema,
        signal,
        timeoutMs: ASK_MS,
      });

  /** Throws MEMBER_NOT_FOUND, and CONFLICT for one that nobody disowned. */
  const rebuild = async ({ id }: { readonly id: string }, change: AuditedChange): Promise<RebuildMemberOutput> => {
    const { actor, signal } = change;
    const member = observer.feed.get().members.find((one) => one.id === id);
    if (member === undefined)
      throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
    if (!here.corrupt.rows().some(({ memberId }) => memberId === id) || member.isSelf || member.replicaUrl === null)
      throw new AppError('CONFLICT', {
        message: member.isSelf
          ? 'a replica cannot rebuild itself'
          : `no data corruption has been detected on ${member.name || id}`,
        hint: member.isSelf
          ? 'Send the request to another replica.'
          : 'Only corrupt members can be rebuilt. To replace a healthy member, remove it from the cluster and then add it again.',
      });
    // Before anything changes: it is there, and its etcd is stopped.
    const { name } = await ask(member.replicaUrl, null, signal);
    const made = await createToken(
      { kind: 'cluster', name: `rebuild of ${name}`.slice(0, 63), ttl: TOKEN_TTL_MS },
      change,
    );
    const cpUrls = here.replicaUrls().filter((url) => url !== member.replicaUrl);
    await removeMember({ id, force: true }, actor, signal);
    await ask(
      member.replicaUrl,
      { token: made.plaintext, tokenId: made.token.id, cpUrls, caFingerprint: made.caFingerprint },
      signal,
    );
    logger.warn(
      { name, removed: id, by: actor.name },
      'removed a corrupt member; it will move its data to the set-aside directory and rejoin',
    );
    return { name, removedId: id, tokenId: made.token.id };
  };

  const turn = async (signal: AbortSignal): Promise<void> => {
    const { members } = observer.feed.get();
    if (!members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
    for (const { memberId } of await store.list({ serializable: true, signal })) {
      if (!members.some(({ id, isSelf }) => id === memberId && !isSelf)) continue;
      const once = { seed: () => randomBytes(32), isRepeat: false };
      await rebuild(
        { id: memberId },
        { actor: { name: 'membership.rebuild_corrupt' }, once, audit: { change: () => undefined }, signal },
      );
    }
  };
  return {
    rebuild,
    follow: (): void => {
      if (here.config.membership.rebuild_corrupt === 'automatic')
        runLoop({ name: 'rebuild', everyMs: LOOK_EVERY_MS, calm: observer.calm, signal: life, logger, run: turn });
    },
  };
};
