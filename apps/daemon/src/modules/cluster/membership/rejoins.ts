/**
 * Handles rejoin requests from replicas that were removed, or left behind by a recovery or restore. A request is
 * approved by policy or by a user, and the replica authenticates with its old certificate. An approved replica receives
 * only a join token, and then joins like any other host, with all checks and as a learner.
 */
import type { Rejoin } from '@quorate/core/api/rejoins';
import type { Standby } from '@quorate/core/cluster/duties';
import { AppError } from '@quorate/core/errors/app-error';
import type { QuorateEvent } from '@quorate/core/events/event';
import {
  decideRejoin,
  type RejoinPolicy,
  type RejoinRecord,
  type RejoinRequest,
  type RejoinResponse,
  type RejoinTicket,
} from '@quorate/core/join/rejoin';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { ExternalGate } from '@quorate/kit/external-gate';
import type { Logger } from '@quorate/kit/logger';
import type { PeerIdentity } from '@quorate/pki/types';
import type { RejoinsStore } from './rejoins-store';

export type RejoinsDeps = {
  readonly store: RejoinsStore;
  readonly etcd: Pick<EtcdClient, 'memberList'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info'>;
  readonly policy: RejoinPolicy;
  readonly gate: Pick<ExternalGate, 'isOpen'>;
  /** Returns the newest events about one subject, or about all subjects if `subject` is null. */
  readonly events: (subject: string | null, signal: AbortSignal) => Promise<readonly QuorateEvent[]>;
  /** Returns the standby entry for a replica that is or will become a standby, or null if there is none. */
  readonly findStandby?: (name: string, signal: AbortSignal) => Promise<Standby | null>;
  readonly createTicket: (
    options: { readonly name: string; readonly standby: boolean },
    signal: AbortSignal,
  ) => Promise<RejoinTicket>;
  /** Returns true if the host with this key was replaced. */
  readonly isReplaced?: (publicKeySha256: string, signal: AbortSignal) => Promise<boolean>;
  /** Returns true if the member has registered another key than this one. */
  readonly hasOtherKey?: (memberId: string, publicKeySha256: string, signal: AbortSignal) => Promise<boolean>;
  readonly isInContact: (memberId: string) => boolean;
  readonly removeMember: (memberId: string, signal: AbortSignal) => Promise<void>;
};

/** The minimum interval between renewals of the record of a waiting replica. */
const RENEW_INTERVAL_MS = 60_000;

/** Returns the name of the join tokens that admit a replica after an approved rejoin request. */
export const toRejoinTokenName = (memberName: string): string => `rejoin of ${memberName}`.slice(0, 63);

export const createRejoins = (deps: RejoinsDeps) => {
  const { store, clock, logger } = deps;
  return {
    /** Handles a rejoin request. The replica repeats the request while the verdict is `waiting`. */
    handleRequest: async (
      { reason, standby }: RejoinRequest,
      peer: PeerIdentity,
      signal: AbortSignal,
    ): Promise<RejoinResponse> => {
      const { memberName: name, generation, publicKeySha256 } = peer;
      if (await deps.isReplaced?.(publicKeySha256, signal))
        return { verdict: 'refused', reason: `an administrator has replaced ${name} with another host` };
      const record = await store.get(name, { signal });
      const existing = (await deps.etcd.memberList({ signal })).find((member) => member.name === name);
      const memberId = existing?.id.toString(16) ?? null;
      // A former host of the same name must not displace the current member.
      if (reason === 'corrupt' && memberId !== null && (await deps.hasOtherKey?.(memberId, publicKeySha256, signal)))
        return { verdict: 'refused', reason: `another host is now the member ${name}` };
      const leftAtMs =
        reason === 'corrupt' && memberId !== null
          ? clock.now()
          : await findDepartureTime(deps, { name, reason }, signal);
      const member = classifyMember(deps, existing);
      const { demotedAtMs, isStandby } = await readStandbyStatus(
        deps,
        { name, reason, standby, publicKeySha256 },
        signal,
      );
      const decision = decideRejoin({
        // A suspended cluster may be a test copy, so it must not admit the original cluster's replicas automatically.
        policy: deps.policy === 'automatic' && !deps.gate.isOpen() ? 'approval' : deps.policy,
        reason,
        nowMs: clock.now(),
        leftAtMs,
        demotedAtMs,
        member,
        row: record,
        publicKeySha256,
      });
      if (decision.kind === 'refuse') return { verdict: 'refused', reason: decision.reason };
      if (decision.kind === 'wait') {
        const waitingRecord: RejoinRecord = {
          v: 1,
          name,
          reason,
          generation,
          publicKeySha256,
          state: 'waiting',
          requestedAtMs: clock.now(),
          by: null,
        };
        // The member responded recently. Store no request for users to review, and decide at the next poll.
        if (member !== 'in-contact')
          await store.change(
            name,
            (existing) =>
              existing?.publicKeySha256 === publicKeySha256 && clock.now() - existing.requestedAtMs < RENEW_INTERVAL_MS
                ? null
                : waitingRecord,
            {
              signal,
            },
          );
        return { verdict: 'waiting' };
      }
      if (memberId !== null) await deps.removeMember(memberId, signal);
      const ticket = await deps.createTicket({ name, standby: isStandby }, signal);
      logger.info({ name, reason, by: record?.by ?? 'membership.rejoin' }, 'approved the rejoin request of a replica');
      return { verdict: 'admitted', ticket };
    },

    /** Lists the rejoin requests, except for approved replicas that have already rejoined. */
    list: async (signal: AbortSignal): Promise<readonly Rejoin[]> => {
      const records = await store.list({ signal });
      const members = await deps.etcd.memberList({ signal });
      const hasRejoined = (name: string) =>
        members.some((member) => member.name === name && deps.isInContact(member.id.toString(16)));
      return records.filter(({ name, state }) => state !== 'approved' || !hasRejoined(name)).map(toRejoin);
    },

    /**
     * Approves or denies a request.
     *
     * @throws AppError `NOT_FOUND` if no replica with this name has made a request.
     */
    decide: async (
      name: string,
      options: { readonly state: 'approved' | 'refused'; readonly by: string },
      signal: AbortSignal,
    ): Promise<Rejoin> => {
      const record = await store.change(name, (existing) => (existing === null ? null : { ...existing, ...options }), {
        signal,
      });
      if (record === null)
        throw new AppError('NOT_FOUND', { message: `there is no rejoin request from replica ${name}`, data: { name } });
      return toRejoin(record);
    },
  };
};
export type Rejoins = ReturnType<typeof createRejoins>;

/** Classifies the etcd member that has the name of the requesting replica, if there is one. */
const classifyMember = ({ isInContact }: RejoinsDeps, member: EtcdMember | undefined) => {
  if (member === undefined) return 'none';
  if (isInContact(member.id.toString(16))) return 'in-contact';
  return member.isLearner && !member.isStandby ? 'learner' : 'away';
};

/** Returns whether the replica rejoins as a standby, and the time of its demotion if that is why it was removed. */
const readStandbyStatus = async (
  { findStandby }: RejoinsDeps,
  { name, reason, standby, publicKeySha256 }: RejoinRequest & Pick<RejoinRecord, 'name' | 'publicKeySha256'>,
  signal: AbortSignal,
) => {
  const standbyEntry = (await findStandby?.(name, signal)) ?? null;
  return {
    demotedAtMs:
      reason === 'removed' && standbyEntry?.publicKeySha256 === publicKeySha256 ? standbyEntry.demotedAtMs : null,
    isStandby: standby === true || standbyEntry !== null,
  };
};

const toRejoin = ({ name, reason, generation, state, requestedAtMs, by }: RejoinRecord): Rejoin => ({
  name,
  reason,
  generation,
  state,
  requestedAt: new Date(requestedAtMs).toISOString(),
  by,
});

/**
 * Returns the time at which the replica was removed or left behind, in Unix milliseconds, or null if no recent event
 * records it.
 */
const findDepartureTime = async (
  deps: Pick<RejoinsDeps, 'events'>,
  replica: { readonly name: string; readonly reason: RejoinRequest['reason'] },
  signal: AbortSignal,
) => {
  const isFenced = replica.reason === 'fenced';
  const types: readonly string[] = isFenced ? ['cluster.recovered', 'cluster.restored'] : ['member.removed'];
  const events = await deps.events(isFenced ? null : replica.name, signal);
  const event = events.find(({ type }) => types.includes(type));
  return event === undefined ? null : Date.parse(event.at);
};
