/**
 * Rebuilds a corrupt member. The cluster removes the member. Its daemon, which keeps running with etcd stopped, then
 * moves its data aside and rejoins as a learner. A rebuild is started by a user, or automatically if
 * `membership.rebuild_corrupt` is `automatic`.
 */
import { randomBytes } from 'node:crypto';
import type { RebuildMemberOutput } from '@quorate/core/api/cluster';
import { AppError } from '@quorate/core/errors/app-error';
import { type RebuildRequest, type RebuildResponse, RebuildResponseSchema } from '@quorate/core/join/wire';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/types';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JoinService } from '../join/service';
import type { JoinTokens } from '../join/tokens';
import type { MembershipService } from '../membership/service';
import type { CorruptMembers } from './corrupt-members';
import type { CorruptStore } from './store';

/** Gives the response time to be sent before the replica restarts. */
const RESTART_AFTER_MS = 300;
const REQUEST_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 5_000;
/** The token must outlast the replica's restart and a possible wait for another join. */
const TOKEN_TTL_MS = 30 * 60_000;

export type CorruptionContext = Pick<
  ServiceContext,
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
> & { readonly corrupt: CorruptMembers };

export type RebuildDeps = {
  readonly createToken: JoinTokens['create'];
  readonly removeMember: MembershipService['removeMember'];
  /** Makes this replica rejoin the cluster at its next start. */
  readonly scheduleRejoin: JoinService['scheduleRejoin'];
};

/**
 * Creates the handler that a fenced replica runs when another replica asks it to rebuild. A request without a ticket
 * only checks that a rebuild is possible. After a request with a ticket, every start of the replica continues the join.
 */
export const createRebuildHandler =
  ({ corrupt, observer, restart, self }: CorruptionContext, { scheduleRejoin }: Pick<RebuildDeps, 'scheduleRejoin'>) =>
  async ({ ticket }: RebuildRequest, peer: PeerIdentity): Promise<RebuildResponse> => {
    const { name } = self();
    const caller = observer.members().find((member) => member.name === peer.memberName);
    if (caller === undefined || caller.role === 'learner')
      throw new AppError('FORBIDDEN', { message: `${peer.memberName} is not a voter of this cluster` });
    if (corrupt.fence() === null)
      throw new AppError('CONFLICT', {
        message: `replica ${name} was not rebuilt, because it has not been fenced for data corruption`,
        hint: 'To replace the replica anyway, remove it from the cluster first.',
      });
    if (ticket === null) return { name };
    await scheduleRejoin(ticket);
    restart('rebuilt', RESTART_AFTER_MS);
    return { name };
  };

type RebuilderDeps = Omit<RebuildDeps, 'scheduleRejoin'> & { readonly store: Pick<CorruptStore, 'list'> };

/** Creates the coordinating side of a rebuild, which can run on any healthy replica. */
export const createRebuilder = (context: CorruptionContext, { createToken, removeMember, store }: RebuilderDeps) => {
  const { observer, signal: lifetime } = context;
  const logger = context.logger.child({ component: 'corruption-check' });
  const requestRebuild = (url: string, ticket: RebuildRequest['ticket'], signal: AbortSignal) =>
    context.client().call({
      url,
      method: 'POST',
      path: '/v1/replica/rebuild',
      body: { ticket },
      schema: RebuildResponseSchema,
      signal,
      timeoutMs: REQUEST_TIMEOUT_MS,
    });

  /**
   * Removes a corrupt member and tells its replica to rejoin.
   * @throws AppError `MEMBER_NOT_FOUND`, or `CONFLICT` if the member is not marked as corrupt or is this replica.
   */
  const rebuild = async (
    { id }: { readonly id: string },
    mutation: AuditedMutationContext,
  ): Promise<RebuildMemberOutput> => {
    const { actor, signal } = mutation;
    const member = observer.feed.get().members.find((candidate) => candidate.id === id);
    if (member === undefined)
      throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
    if (
      !context.corrupt.records().some(({ memberId }) => memberId === id) ||
      member.isSelf ||
      member.replicaUrl === null
    )
      throw new AppError('CONFLICT', {
        message: member.isSelf
          ? 'a replica cannot rebuild itself'
          : `no data corruption has been detected on ${member.name || id}`,
        hint: member.isSelf
          ? 'Send the request to another replica.'
          : 'Only corrupt members can be rebuilt. To replace a healthy member, remove it from the cluster and then add it again.',
      });
    // Before changing anything, check that the replica responds and is fenced.
    const { name } = await requestRebuild(member.replicaUrl, null, signal);
    const created = await createToken(
      { kind: 'cluster', name: `rebuild of ${name}`.slice(0, 63), ttl: TOKEN_TTL_MS },
      mutation,
    );
    const cpUrls = context.replicaUrls().filter((url) => url !== member.replicaUrl);
    await removeMember({ id, force: true }, actor, signal);
    await requestRebuild(
      member.replicaUrl,
      { token: created.plaintext, tokenId: created.token.id, cpUrls, caFingerprint: created.caFingerprint },
      signal,
    );
    logger.warn(
      { name, removed: id, by: actor.name },
      'removed a corrupt member; it will move its data to the set-aside directory and rejoin',
    );
    return { name, removedId: id, tokenId: created.token.id };
  };

  const rebuildMarkedMembers = async (guardedRebuild: typeof rebuild, signal: AbortSignal): Promise<void> => {
    const { members } = observer.feed.get();
    if (!members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
    for (const { memberId } of await store.list({ serializable: true, signal })) {
      if (!members.some(({ id, isSelf }) => id === memberId && !isSelf)) continue;
      const idempotency = { seed: () => randomBytes(32), isRetry: false };
      await guardedRebuild(
        { id: memberId },
        { actor: { name: 'membership.rebuild_corrupt' }, idempotency, audit: { change: () => undefined }, signal },
      );
    }
  };
  return {
    rebuild,
    /** `guardedRebuild` wraps `rebuild` with the checks of higher modules. */
    startAutoRebuild: (guardedRebuild: typeof rebuild): void => {
      if (context.config.membership.rebuild_corrupt === 'automatic')
        runLoop({
          name: 'rebuild',
          everyMs: POLL_INTERVAL_MS,
          pause: { until: observer.changes },
          signal: lifetime,
          logger,
          run: (signal) => rebuildMarkedMembers(guardedRebuild, signal),
        });
    },
  };
};
