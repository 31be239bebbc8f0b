/**
 * Assembles the membership service of a replica: the operations on members and leadership that the API exposes, the
 * membership loop and the handling of rejoin requests.
 */

import { randomBytes } from 'node:crypto';
import type { PromoteMemberOutput, TransferLeadershipOutput } from '@quorate/core/api/cluster';
import { withWitness } from '@quorate/core/cluster/duties';
import { previewLeadership } from '@quorate/core/cluster/leadership';
import type { LeadershipPreview, RemovalPreview } from '@quorate/core/cluster/reports';
import type { BoundWork } from '@quorate/core/jobs/waits-for';
import type { RejoinTicket } from '@quorate/core/join/rejoin';
import { type HandOverRequest, type HandOverResponse, HandOverResponseSchema } from '@quorate/core/join/wire';
import { systemClock } from '@quorate/kit/clock';
import { nodeSerial } from '@quorate/pki/names';
import type { PeerIdentity } from '@quorate/pki/types';
import type { ServiceContext } from '../../../platform/context';
import type { WithCertificateStores } from '../../certificates/stores';
import type { JoinTokens } from '../join/tokens';
import type { WithClusterStores } from '../stores';
import { finalizeRemovals } from './finalize-removals';
import {
  type LeadershipDeps,
  transferLeadership,
  transferLeadershipForPeer,
  transferLocalLeadership,
} from './leadership';
import { type MembershipDeps, runMembershipRound } from './membership-loop';
import { promoteMember } from './promote';
import { createRejoins, type Rejoins, toRejoinTokenName } from './rejoins';
import { previewMemberRemoval, removeMember } from './removal';
import { createStandbys, registerStandby, type StandbysContext } from './standbys';

/** Longer than the leader's own 3-second timeout. A transfer normally takes only milliseconds. */
const TRANSFER_TIMEOUT_MS = 5_000;

type MembershipContext = StandbysContext &
  Pick<
    ServiceContext,
    | 'client'
    | 'clock'
    | 'config'
    | 'etcd'
    | 'events'
    | 'failpoint'
    | 'gate'
    | 'logger'
    | 'observer'
    | 'replicaUrls'
    | 'signal'
  > &
  WithCertificateStores &
  WithClusterStores;

type MembershipServiceDeps = Pick<MembershipDeps, 'onChange' | 'getJoinReport' | 'undoJoin'> & {
  /** Returns the work that is currently assigned to specific replicas. */
  readonly boundWork: () => readonly BoundWork[];
  /** Returns why the etcd process of this replica exited. */
  readonly etcdExit: () => 'member-removed' | 'other-reason' | 'not-exited';
  readonly createToken: JoinTokens['create'];
};

type Actor = { readonly name: string };

export const createMembershipService = (context: MembershipContext, deps: MembershipServiceDeps) => {
  const { clock, etcd, events, observer, stores } = context;
  const { onChange, undoJoin } = deps;
  const logger = context.logger.child({ component: 'membership' });
  const members = () => observer.feed.get().members;
  const leadership: LeadershipDeps = {
    etcd,
    clock,
    logger,
    members,
    recordEvent: events.record,
    forwardToLeader: (url, body, signal) =>
      context.client().call({
        url,
        method: 'POST',
        path: '/v1/replica/hand-over',
        body,
        schema: HandOverResponseSchema,
        signal,
        timeoutMs: TRANSFER_TIMEOUT_MS,
      }),
    onChange,
  };
  const round = createRoundDeps(context, deps);
  const removal = {
    etcd,
    removals: stores.removals,
    clock,
    logger,
    composeEvent: events.compose,
    members,
    undoJoin,
    handOver: (request: { readonly from: string; readonly reason: string }, signal: AbortSignal) =>
      transferLeadership(leadership, { to: null, ...request }, signal),
    wasRemoved: (signal: AbortSignal) => wasRemoved(deps.etcdExit, signal),
    onChange,
  };
  /** Removes a member. See `removeMember` in `removal.ts` for the behavior and the errors. */
  const remove = (input: { readonly id: string; readonly force: boolean }, actor: Actor, signal: AbortSignal) =>
    removeMember(removal, { ...input, by: actor.name }, signal);
  const standbys = createStandbys(context, { remove, onChange });
  return {
    demoteMember: standbys.demote,
    openStandbyTunnel: standbys.openStandbyTunnel,
    previewRemoval: (id: string): RemovalPreview =>
      previewMemberRemoval(members(), id, { boundWork: deps.boundWork() }),
    removeMember: remove,
    /** Returns the leader and the possible successors. A null `to` previews the best successor. */
    previewLeadership: (to: string | null): LeadershipPreview => previewLeadership(members(), to),
    transferLeadership: (
      { to }: { readonly to?: string | undefined },
      actor: Actor,
      signal: AbortSignal,
    ): Promise<TransferLeadershipOutput> =>
      transferLeadership(leadership, { to: to ?? null, reason: `requested by ${actor.name}` }, signal),
    promoteMember: (
      input: { readonly id: string },
      actor: Actor,
      signal: AbortSignal,
    ): Promise<PromoteMemberOutput> => {
      const standby = members().find(({ id, role }) => id === input.id && role === 'standby');
      return standby ? standbys.promote(standby, actor, signal) : promoteMember({ ...round, members }, input, signal);
    },
    /** Handles the rejoin requests of former replicas. */
    rejoins: createRejoinService(context, {
      createToken: deps.createToken,
      removeMember: (id, signal) => remove({ id, force: true }, REJOIN_POLICY_ACTOR, signal),
    }),
    /** Runs one iteration of the membership loop. Does nothing on a learner or a standby. */
    reconcile: async (signal: AbortSignal): Promise<void> => {
      if (observer.etcdStatus()?.isLearner) return;
      await finalizeRemovals(removal, signal);
      await runMembershipRound(round, signal);
      await standbys.reconcile(signal);
    },
    /** Transfers leadership away from the local member, which must be the leader. */
    transferLocalLeadership: (request: HandOverRequest, signal: AbortSignal): Promise<HandOverResponse> =>
      transferLocalLeadership(leadership, request, signal),
    /** Handles another replica's request to transfer leadership. Throws `FORBIDDEN` if the caller is not a voter. */
    handOver: (request: HandOverRequest, peer: PeerIdentity, signal: AbortSignal): Promise<HandOverResponse> =>
      transferLeadershipForPeer(leadership, { peer, request }, signal),
  };
};
export type MembershipService = ReturnType<typeof createMembershipService>;

/**
 * Calls `onDeparture` whenever a member disappears, until this replica stops. A replica that removed itself depends on
 * the other voters to finalize its removal.
 */
export const watchDepartures = async (
  { observer, signal }: Pick<ServiceContext, 'observer' | 'signal'>,
  onDeparture: () => void,
): Promise<void> => {
  let previousIds: readonly string[] = [];
  for await (const { members } of observer.feed.watch(signal)) {
    const currentIds = members.map(({ id }) => id);
    if (previousIds.some((id) => !currentIds.includes(id))) onDeparture();
    previousIds = currentIds;
  }
};

/** etcd logs the reason for its exit shortly after its connections have closed. */
const EXIT_WAIT_MS = 3_000;
const EXIT_POLL_INTERVAL_MS = 20;

/** Waits briefly for the local etcd to exit, and returns whether it exited because its member was removed. */
const wasRemoved = async (etcdExit: MembershipServiceDeps['etcdExit'], signal: AbortSignal): Promise<boolean> => {
  for (let waitedMs = 0; waitedMs < EXIT_WAIT_MS; waitedMs += EXIT_POLL_INTERVAL_MS) {
    const exit = etcdExit();
    if (exit !== 'not-exited') return exit === 'member-removed';
    await systemClock.sleep(EXIT_POLL_INTERVAL_MS, signal);
  }
  return false;
};

const createRoundDeps = (
  context: MembershipContext,
  { onChange, getJoinReport: reportOf, undoJoin }: MembershipServiceDeps,
): MembershipDeps => {
  const { clock, config, observer } = context;
  /** The time at which this replica first saw each learner that has no join record, by member ID. */
  const firstSeen = new Map<string, number>();
  return {
    etcd: context.etcd,
    joins: context.stores.joins,
    clock,
    logger: context.logger.child({ component: 'membership' }),
    recordEvent: context.events.record,
    failpoint: context.failpoint,
    policy: { maxLagEntries: config.membership.promote_max_lag, evictAfterMs: config.membership.evict_after },
    undoJoin,
    registerStandby: (standby, signal) => registerStandby(context, standby, signal),
    registerWitness: (name, signal) =>
      context.stores.duties.change(async (duties) => ({ duties: withWitness(duties, name) }), signal),
    onChange,
    getContact: (memberId) => {
      const contact = observer.getPeerReport(memberId);
      return contact && { appliedIndex: BigInt(contact.status.raftAppliedIndex), isUp: contact.isFresh };
    },
    getJoinReport: reportOf,
    members: () => observer.feed.get().members,
    firstSeenMs: (memberId) => {
      const firstSeenAtMs = firstSeen.get(memberId) ?? clock.now();
      firstSeen.set(memberId, firstSeenAtMs);
      return firstSeenAtMs;
    },
  };
};

/** Long enough for the host to restart and to wait for another join. */
const TOKEN_TTL_MS = 30 * 60_000;
/** The number of recent events that are searched for a replica's removal. */
const EVENT_SEARCH_LIMIT = 200;
/** The actor that creates rejoin tokens. The user who approved is stored in the rejoin record and the audit log. */
const REJOIN_POLICY_ACTOR: Actor = { name: 'membership.rejoin' };

type RejoinServiceDeps = Pick<MembershipServiceDeps, 'createToken'> & {
  readonly removeMember: (id: string, signal: AbortSignal) => Promise<unknown>;
};

const createRejoinService = (context: MembershipContext, { createToken, removeMember }: RejoinServiceDeps): Rejoins =>
  createRejoins({
    store: context.stores.rejoins,
    etcd: context.etcd,
    clock: context.clock,
    logger: context.logger.child({ component: 'membership' }),
    policy: context.config.membership.rejoin,
    gate: context.gate,
    events: async (subject, signal) =>
      (await context.events.list({ limit: EVENT_SEARCH_LIMIT, ...(subject === null ? {} : { subject }) }, signal))
        .events,
    isReplaced: async (publicKeySha256, signal) =>
      (await context.stores.revocations.list({ signal })).some(({ serial }) => serial === nodeSerial(publicKeySha256)),
    hasOtherKey: async (memberId, key, signal) =>
      (await context.stores.replicas.list({ signal })).some(
        (replica) => replica.memberId === memberId && (replica.publicKeySha256 ?? key) !== key,
      ),
    isInContact: (memberId) => context.observer.isResponding(memberId),
    removeMember: async (id, signal) => void (await removeMember(id, signal)),
    findStandby: async (name, signal) =>
      (await context.stores.duties.readLocal(signal)).duties.standbys?.find((standby) => standby.name === name) ?? null,
    createTicket: async ({ name, standby }, signal): Promise<RejoinTicket> => {
      const idempotency = { seed: () => randomBytes(32), isRetry: false };
      const mutation = { actor: REJOIN_POLICY_ACTOR, idempotency, audit: { change: () => undefined }, signal };
      const created = await createToken(
        { kind: 'cluster', name: toRejoinTokenName(name), ttl: TOKEN_TTL_MS, standby },
        mutation,
      );
      return {
        token: created.plaintext,
        tokenId: created.token.id,
        cpUrls: [...context.replicaUrls()],
        caFingerprint: created.caFingerprint,
      };
    },
  });
