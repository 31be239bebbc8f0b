/** Opens the room: what operators do with members and their leader, what the loop does with them, and who may come back. */
import { randomBytes } from 'node:crypto';
import type {
  LeadershipPreview,
  PromoteMemberOutput,
  RemovalPreview,
  TransferLeadershipOutput,
} from '@quorate/core/api/cluster';
import { previewLeadership } from '@quorate/core/cluster/leadership';
import type { BoundWork } from '@quorate/core/jobs/waits-for';
import type { RejoinTicket } from '@quorate/core/join/rejoin';
import { type HandOverRequest, type HandOverResponse, HandOverResponseSchema } from '@quorate/core/join/wire';
import { systemClock } from '@quorate/kit/clock';
import type { PeerIdentity } from '@quorate/pki/api';
import type { Here } from '../../../platform/context';
import type { JoinTokens } from '../join/tokens';
import type { WithClusterStores } from '../stores';
import { handOverForPeer, handOverHere, type LeadershipDeps, transferLeadership } from './leadership';
import { type MembershipDeps, runMembershipRound } from './membership';
import { promoteMember } from './promote';
import { createRejoins, type Rejoins } from './rejoins';
import { previewMemberRemoval, removeMember } from './removal';
import { settleRemovals } from './settle-removals';
import { createStandbys, keepStandby, type StandbysHere } from './standbys';

/** The successor copies what it lacks and wins the vote within milliseconds; the leader itself gives up after three seconds. */
const HAND_OVER_MS = 5_000;

type MembershipHere = StandbysHere &
  Pick<
    Here,
    'client' | 'clock' | 'config' | 'etcd' | 'events' | 'failpoint' | 'logger' | 'observer' | 'replicaUrls' | 'signal'
  > &
  WithClusterStores;

type Given = Pick<MembershipDeps, 'onChange' | 'reportOf' | 'undoJoin'> & {
  /** Work that only one replica may do, as known now. */
  readonly boundWork: () => readonly BoundWork[];
  /** Returns why the etcd process of this replica exited. */
  readonly etcdExit: () => 'member-removed' | 'other-reason' | 'not-exited';
  readonly createToken: JoinTokens['create'];
};

type By = { readonly name: string };

export const openMembershipRoom = (here: MembershipHere, given: Given) => {
  const { clock, etcd, events, observer, stores } = here;
  const { onChange, undoJoin } = given;
  const logger = here.logger.child({ component: 'membership' });
  const members = () => observer.feed.get().members;
  const leadership: LeadershipDeps = {
    etcd,
    clock,
    logger,
    members,
    recordEvent: events.record,
    askLeader: (url, body, signal) =>
      here
        .client()
        .call({
          url,
          method: 'POST',
          path: '/v1/replica/hand-over',
          body,
          schema: HandOverResponseSchema,
          signal,
          timeoutMs: HAND_OVER_MS,
        }),
    onChange,
  };
  const round = roundDeps(here, given);
  const removal = {
    etcd,
    removals: stores.removals,
    clock,
    logger,
    composeEvent: events.compose,
    members,
    undoJoin,
    handOver: (wish: { readonly from: string; readonly reason: string }, signal: AbortSignal) =>
      transferLeadership(leadership, { to: null, ...wish }, signal),
    wasRemoved: (signal: AbortSignal) => wasRemoved(given.etcdExit, signal),
    onChange,
  };
  /** A learner's join is undone with it; a leader hands over first. Throws as `removeMember` in `removal.ts` does. */
  const remove = (input: { readonly id: string; readonly force: boolean }, by: By, signal: AbortSignal) =>
    removeMember(removal, { ...input, by: by.name }, signal);
  const standbys = createStandbys(here, { remove, onChange });
  return {
    demoteMember: standbys.demote,
    tunnelFor: standbys.tunnelFor,
    previewRemoval: (id: string): RemovalPreview => previewMemberRemoval(members(), id, given.boundWork()),
    removeMember: remove,
    /** Who leads and who could; `to` null: the best successor. */
    previewLeadership: (to: string | null): LeadershipPreview => previewLeadership(members(), to),
    transferLeadership: (
      { to }: { readonly to?: string | undefined },
      by: By,
      signal: AbortSignal,
    ): Promise<TransferLeadershipOutput> =>
      transferLeadership(leadership, { to: to ?? null, reason: `requested by ${by.name}` }, signal),
    promoteMember: (input: { readonly id: string }, by: By, signal: AbortSignal): Promise<PromoteMemberOutput> => {
      const standby = members().find(({ id, role }) => id === input.id && role === 'standby');
      return standby ? standbys.promote(standby, by, signal) : promoteMember({ ...round, members }, input, signal);
    },
    /** Replicas that ask to come back. */
    rejoins: openRejoins(here, {
      createToken: given.createToken,
      removeMember: (id, signal) => remove({ id, force: true }, POLICY, signal),
    }),
    /** One turn of the loop; a standby leaves it to the voters. */
    turn: async (signal: AbortSignal): Promise<void> => {
      if (observer.etcdStatus()?.isLearner) return;
      await settleRemovals(removal, signal);
      await runMembershipRound(round, signal);
      await standbys.turn(signal);
    },
    /** From this member, while it leads. */
    handOverHere: (request: HandOverRequest, signal: AbortSignal): Promise<HandOverResponse> =>
      handOverHere(leadership, request, signal),
    /** What other replicas may ask of this one when it leads. Throws FORBIDDEN to whom is no voter. */
    handOver: (request: HandOverRequest, peer: PeerIdentity, signal: AbortSignal): Promise<HandOverResponse> =>
      handOverForPeer(leadership, { peer, request }, signal),
  };
};
export type MembershipRoom = ReturnType<typeof openMembershipRoom>;

/** Tells when a member has gone: a replica that removed itself leaves it to the others to tell it. Ends with this run. */
export const watchDepartures = async (
  { observer, signal }: Pick<Here, 'observer' | 'signal'>,
  gone: () => void,
): Promise<void> => {
  let before: readonly string[] = [];
  for await (const { members } of observer.feed.watch(signal)) {
    const present = members.map(({ id }) => id);
    if (before.some((id) => !present.includes(id))) gone();
    before = present;
  }
};

/** etcd says why it ends within its last lines, a moment after its connections are gone. */
const LAST_WORDS_MS = 3_000;
const LAST_WORDS_LOOK_MS = 20;

const wasRemoved = async (etcdExit: Given['etcdExit'], signal: AbortSignal): Promise<boolean> => {
  for (let waitedMs = 0; waitedMs < LAST_WORDS_MS; waitedMs += LAST_WORDS_LOOK_MS) {
    const exit = etcdExit();
    if (exit !== 'not-exited') return exit === 'member-removed';
    await systemClock.sleep(LAST_WORDS_LOOK_MS, signal);
  }
  return false;
};

const roundDeps = (here: MembershipHere, { onChange, reportOf, undoJoin }: Given): MembershipDeps => {
  const { clock, config, observer } = here;
  /** When this replica first saw a learner that no join names. */
  const firstSeen = new Map<string, number>();
  return {
    etcd: here.etcd,
    joins: here.stores.joins,
    clock,
    logger: here.logger.child({ component: 'membership' }),
    recordEvent: here.events.record,
    failpoint: here.failpoint,
    policy: { maxLagEntries: config.membership.promote_max_lag, evictAfterMs: config.membership.evict_after },
    undoJoin,
    keep: (standby, signal) => keepStandby(here, standby, signal),
    onChange,
    contactOf: (memberId) => {
      const heard = observer.heard(memberId);
      return heard && { appliedIndex: BigInt(heard.status.raftAppliedIndex), isUp: heard.isFresh };
    },
    reportOf,
    members: () => observer.feed.get().members,
    firstSeenMs: (memberId) => {
      const seen = firstSeen.get(memberId) ?? clock.now();
      firstSeen.set(memberId, seen);
      return seen;
    },
  };
};

/** The host restarts, and may have to wait for another join. */
const TOKEN_TTL_MS = 30 * 60_000;
/** So far back somebody's going is looked for. */
const EVENTS = 200;
/** In whose name tokens are made; who approved stands in the row and in the audit log. */
const POLICY: By = { name: 'membership.rejoin' };

type Rejoining = Pick<Given, 'createToken'> & {
  readonly removeMember: (id: string, signal: AbortSignal) => Promise<unknown>;
};

const openRejoins = (here: MembershipHere, { createToken, removeMember }: Rejoining): Rejoins =>
  createRejoins({
    store: here.stores.rejoins,
    etcd: here.etcd,
    clock: here.clock,
    logger: here.logger.child({ component: 'membership' }),
    policy: here.config.membership.rejoin,
    events: async (subject, signal) =>
      (await here.events.list({ limit: EVENTS, ...(subject === null ? {} : { subject }) }, signal)).events,
    isInContact: (memberId) => here.observer.isResponding(memberId),
    removeMember: async (id, signal) => void (await removeMember(id, signal)),
    standbyOf: async (name, signal) =>
      (await here.stores.duties.known(signal)).duties.standbys?.find((one) => one.name === name) ?? null,
    makeTicket: async ({ name, standby }, signal): Promise<RejoinTicket> => {
      const once = { seed: () => randomBytes(32), isRepeat: false };
      const change = { actor: POLICY, once, audit: { change: () => undefined }, signal };
      const made = await createToken(
        { kind: 'cluster', name: `rejoin of ${name}`.slice(0, 63), ttl: TOKEN_TTL_MS, standby },
        change,
      );
      return {
        token: made.plaintext,
        tokenId: made.token.id,
        cpUrls: [...here.replicaUrls()],
        caFingerprint: made.caFingerprint,
      };
    },
  });
