/**
 * Lets replicas in again that the cluster removed or went on without: by policy, or when somebody says so. Who asks shows the certificate that it had. It
 * gets a join token, nothing else: the join itself, with its checks and as a learner, is that of any host.
 */
import type { Rejoin } from '@quorate/core/api/rejoins';
import type { Standby } from '@quorate/core/cluster/duties';
import { AppError } from '@quorate/core/errors/app-error';
import type { QuorateEvent } from '@quorate/core/events/event';
import {
  decideRejoin,
  type RejoinAnswer,
  type RejoinPolicy,
  type RejoinRequest,
  type RejoinRow,
  type RejoinTicket,
} from '@quorate/core/join/rejoin';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { PeerIdentity } from '@quorate/pki/api';
import type { RejoinsStore } from './rejoins-store';

export type RejoinsDeps = {
  readonly store: RejoinsStore;
  readonly etcd: Pick<EtcdClient, 'memberList'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info'>;
  readonly policy: RejoinPolicy;
  /** The newest events, about one subject or all. */
  readonly events: (subject: string | null, signal: AbortSignal) => Promise<readonly QuorateEvent[]>;
  /** What the duties say of one that stands by, or is to; null: nothing. */
  readonly standbyOf?: (name: string, signal: AbortSignal) => Promise<Standby | null>;
  readonly makeTicket: (
    wish: { readonly name: string; readonly standby: boolean },
    signal: AbortSignal,
  ) => Promise<RejoinTicket>;
  readonly isInContact: (memberId: string) => boolean;
  readonly removeMember: (memberId: string, signal: AbortSignal) => Promise<void>;
};

/** How often it is noted that somebody still asks. */
const NOTED_EVERY_MS = 60_000;

export const createRejoins = (deps: RejoinsDeps) => {
  const { store, clock, logger } = deps;
  return {
    /** Asked by the replica itself, again and again while it waits. Throws what etcd refuses with. */
    ask: async ({ reason, standby }: RejoinRequest, peer: PeerIdentity, signal: AbortSignal): Promise<RejoinAnswer> => {
      const { memberName: name, generation, publicKeySha256 } = peer;
      const row = await store.get(name, { signal });
      const found = (await deps.etcd.memberList({ signal })).find((member) => member.name === name);
      const memberId = found?.id.toString(16) ?? null;
      const leftAtMs =
        reason === 'damaged' && memberId !== null ? clock.now() : await leftAt(deps, { name, reason }, signal);
      const member =
        memberId === null
          ? 'none'
          : deps.isInContact(memberId)
            ? 'in-contact'
            : found?.isLearner && !found.isStandby
              ? 'learner'
              : 'away';
      const { demotedAtMs, standsBy } = await standingOf(deps, { name, reason, standby, publicKeySha256 }, signal);
      const decision = decideRejoin({
        policy: deps.policy,
        reason,
        nowMs: clock.now(),
        leftAtMs,
        demotedAtMs,
        member,
        row,
        publicKeySha256,
      });
      if (decision.kind === 'refuse') return { verdict: 'refused', why: decision.why };
      if (decision.kind === 'wait') {
        const asked: RejoinRow = {
          v: 1,
          name,
          reason,
          generation,
          publicKeySha256,
          state: 'waiting',
          askedAtMs: clock.now(),
          by: null,
        };
        // Heard of a moment ago: decided at its next question, and nobody is bothered until then.
        if (member !== 'in-contact')
          await store.change(
            name,
            (found) =>
              found?.publicKeySha256 === publicKeySha256 && clock.now() - found.askedAtMs < NOTED_EVERY_MS
                ? null
                : asked,
            {
              signal,
            },
          );
        return { verdict: 'waiting' };
      }
      if (memberId !== null) await deps.removeMember(memberId, signal);
      const ticket = await deps.makeTicket({ name, standby: standsBy }, signal);
      logger.info({ name, reason, by: row?.by ?? 'membership.rejoin' }, 'approved the rejoin request of a replica');
      return { verdict: 'admitted', ticket };
    },

    /** Without those that were let in and are back. */
    list: async (signal: AbortSignal): Promise<readonly Rejoin[]> => {
      const rows = await store.list({ signal });
      const members = await deps.etcd.memberList({ signal });
      const isBack = (name: string) =>
        members.some((member) => member.name === name && deps.isInContact(member.id.toString(16)));
      return rows.filter(({ name, state }) => state !== 'approved' || !isBack(name)).map(describe);
    },

    /** Throws NOT_FOUND when nobody of that name has asked. */
    decide: async (
      name: string,
      wish: { readonly state: 'approved' | 'refused'; readonly by: string },
      signal: AbortSignal,
    ): Promise<Rejoin> => {
      const row = await store.change(name, (found) => (found === null ? null : { ...found, ...wish }), { signal });
      if (row === null)
        throw new AppError('NOT_FOUND', { message: `there is no rejoin request from replica ${name}`, data: { name } });
      return describe(row);
    },
  };
};
export type Rejoins = ReturnType<typeof createRejoins>;

const standingOf = async (
  { standbyOf }: RejoinsDeps,
  { name, reason, standby, publicKeySha256 }: RejoinRequest & Pick<RejoinRow, 'name' | 'publicKeySha256'>,
  signal: AbortSignal,
) => {
  const noted = (await standbyOf?.(name, signal)) ?? null;
  return {
    demotedAtMs: reason === 'removed' && noted?.publicKeySha256 === publicKeySha256 ? noted.demotedAtMs : null,
    standsBy: standby === true || noted !== null,
  };
};

const describe = ({ name, reason, generation, state, askedAtMs, by }: RejoinRow): Rejoin => ({
  name,
  reason,
  generation,
  state,
  askedAt: new Date(askedAtMs).toISOString(),
  by,
});

/** When the cluster went on without it, as far as its events tell. */
const leftAt = async (
  deps: Pick<RejoinsDeps, 'events'>,
  who: { readonly name: string; readonly reason: RejoinRequest['reason'] },
  signal: AbortSignal,
) => {
  const isFenced = who.reason === 'fenced';
  const types: readonly string[] = isFenced ? ['cluster.recovered', 'cluster.restored'] : ['member.removed'];
  const events = await deps.events(isFenced ? null : who.name, signal);
  const found = events.find(({ type }) => types.includes(type));
  return found === undefined ? null : Date.parse(found.at);
};
