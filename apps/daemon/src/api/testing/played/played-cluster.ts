/** Members as a replica sees them: the picture is drawn by the room `health` from made-up facts, so that its words are those of a real one. */

import { presentCuts } from '@quorate/core/cluster/cuts';
import { previewLeadership } from '@quorate/core/cluster/leadership';
import { reportQuorum, toQuorumMember } from '@quorate/core/cluster/quorum';
import { simulateCluster } from '@quorate/core/cluster/simulate-cluster';
import { AppError } from '@quorate/core/errors/app-error';
import { ACTS } from '@quorate/core/health/outward-words';
import { createFeed } from '@quorate/kit/feed';
import { drawCluster } from '../../../modules/cluster/health/cluster-view';
import type { ClusterFacts } from '../../../modules/cluster/health/facts';
import type { CachedMember } from '../../../modules/cluster/health/member-cache';
import {
  makeEtcdStatus,
  makeFacts,
  makeHeard,
  makeLiveJoin,
} from '../../../modules/cluster/health/testing/made-up-facts';
import { makeJoiner } from '../../../modules/cluster/join/testing/join-fixtures';
import { previewMemberRemoval } from '../../../modules/cluster/membership/removal';
import type { ClusterPort } from '../../../modules/cluster/membership/router';

/** The replica that is played. */
export const SELF = 'quorate-0';
const APPLIED = 48_211n;
const MB = 1_048_576;

export type PlayedCluster = {
  readonly port: Pick<
    ClusterPort,
    | 'status'
    | 'watch'
    | 'members'
    | 'previewRemoval'
    | 'removeMember'
    | 'previewLeadership'
    | 'transferLeadership'
    | 'takeOver'
    | 'simulate'
  >;
  /** From now on these replicas do not answer, and all others do. */
  readonly setAway: (...names: readonly string[]) => void;
  /** From now on these replicas, and no others, respond slowly. */
  readonly setSlow: (...names: readonly string[]) => void;
  /** Changes what the picture is drawn from, beside the members. */
  readonly tell: (part: Partial<ClusterFacts>) => void;
  /** Throws NO_QUORUM while there is none, as every write does. */
  readonly mustWrite: () => void;
};

export type ClusterWishes = {
  readonly voters: number;
  /** With a learner whose join died. */
  readonly hasDiedJoin: boolean;
  readonly publicUrlOf: (name: string) => string;
};

export const playCluster = ({ voters, hasDiedJoin, publicUrlOf }: ClusterWishes): PlayedCluster => {
  const memberOf = (number: number, role: CachedMember['role'] = 'voter'): CachedMember => ({
    id: (0x8e9e05c52164694dn + BigInt(number) * 0x1a2b3c4dn).toString(16),
    name: `quorate-${number}`,
    peerUrls: [`https://10.4.0.${11 + number}:2380`],
    role,
    replicaUrl: `https://10.4.0.${11 + number}:8443`,
    publicUrl: role === 'voter' ? publicUrlOf(`quorate-${number}`) : null,
  });
  const members = [
    ...Array.from({ length: voters }, (_, number) => memberOf(number)),
    ...(hasDiedJoin ? [memberOf(voters, 'learner')] : []),
  ];
  let away: readonly string[] = [];
  let told: Partial<ClusterFacts> = {};
  let leaderId = members[0]?.id ?? '';

  const draw = () => drawCluster(makeFacts({ ...factsOf({ members, away, leaderId }), ...told }));
  const feed = createFeed(draw());
  const present = () => feed.get().members;
  const mustWrite = (): void => {
    if (feed.get().quorum.hasQuorum) return;
    throw new AppError('NO_QUORUM', { message: 'the cluster cannot accept writes: too few voters are reachable' });
  };
  return {
    port: {
      status: feed.get,
      watch: feed.watch,
      members: () => ({ members: present(), quorum: reportQuorum(present().map(toQuorumMember)) }),
      previewRemoval: (id) => previewMemberRemoval(present(), id),
      removeMember: async ({ id, force }) => {
        const { member, before, after, verdict } = previewMemberRemoval(present(), id);
        if (verdict !== 'safe' && !force)
          throw new AppError('MEMBER_REMOVE_UNSAFE', { message: `removing ${member.name} is not safe` });
        members.splice(
          members.findIndex((one) => one.id === id),
          1,
        );
        feed.set(draw());
        return { removedId: id, before, after, revokedCertificates: 3 };
      },
      previewLeadership: (to) => previewLeadership(present(), to),
      transferLeadership: async ({ to }) => {
        const { successor } = previewLeadership(present(), to ?? null);
        if (successor === null)
          throw new AppError('CONFLICT', {
            message: 'cannot transfer leadership, because no other voter is reachable',
          });
        leaderId = successor.id;
        feed.set(draw());
        return { leaderId, name: successor.name, tookMs: 12 };
      },
      takeOver: async () => {
        const before = told.outward ?? ACTS;
        told = { ...told, outward: ACTS };
        feed.set(draw());
        return { wasSuspended: before.hold !== null, before: { hold: before.hold, contested: null } };
      },
      simulate: (input) => {
        const all = present().map(toQuorumMember);
        return simulateCluster({ members: all, cut: presentCuts(all, feed.get().links) }, input);
      },
    },
    setAway: (...names) => {
      away = names;
      feed.set(draw());
    },
    setSlow: (...names) => {
      const slow = new Set(members.filter(({ name }) => names.includes(name)).map(({ id }) => id));
      told = { ...told, slow, recentlySlow: slow };
      feed.set(draw());
    },
    tell: (part) => {
      told = { ...told, ...part };
      feed.set(draw());
    },
    mustWrite,
  };
};

type Scene = { readonly members: readonly CachedMember[]; readonly away: readonly string[]; readonly leaderId: string };

const factsOf = ({ members, away, leaderId }: Scene): Partial<ClusterFacts> => {
  const nowMs = Date.now();
  const [self] = members;
  if (self === undefined) throw new Error('a cluster has a member');
  const voters = members.filter(({ role }) => role === 'voter');
  const isUp = ({ name }: CachedMember): boolean => !away.includes(name);
  const hasQuorum = voters.filter(isUp).length > voters.length / 2;
  const linksOf = (id: string) =>
    voters.filter((one) => one.id !== id).map((one) => ({ toId: one.id, isUp: isUp(one), rttMs: 0.4 }));
  const told = { raftAppliedIndex: String(APPLIED), dbSizeBytes: 3 * MB, leaderId: hasQuorum ? leaderId : null };
  return {
    nowMs,
    self: {
      memberId: self.id,
      name: self.name,
      replicaUrl: self.replicaUrl ?? '',
      publicUrl: self.publicUrl,
      quorateVersion: '0.1.0',
    },
    etcd: makeEtcdStatus({
      memberId: BigInt(`0x${self.id}`),
      leaderId: hasQuorum ? BigInt(`0x${leaderId}`) : 0n,
      raftAppliedIndex: APPLIED,
      dbSizeBytes: BigInt(3 * MB),
      errors: hasQuorum ? [] : ['etcdserver: no leader'],
    }),
    members: [...members],
    heard: new Map(
      voters
        .slice(1)
        .map((member) =>
          makeHeard(
            member.id,
            { atMs: isUp(member) ? nowMs : nowMs - 60_000, isFresh: isUp(member) },
            { ...told, name: member.name, links: linksOf(member.id) },
          ),
        ),
    ),
    links: linksOf(self.id),
    joins: members.filter(({ role }) => role === 'learner').map((learner) => diedJoinOf(learner, nowMs)),
  };
};

/** Admitted a minute and a half ago, and never heard of since. */
const diedJoinOf = (learner: CachedMember, nowMs: number): ClusterFacts['joins'][number] =>
  makeLiveJoin(3, {
    phase: 'learner-added',
    memberId: learner.id,
    joiner: makeJoiner(3, { name: learner.name, peerUrl: learner.peerUrls[0] ?? '' }),
    startedAtMs: nowMs - 95_000,
    updatedAtMs: nowMs - 90_000,
    progressedAtMs: nowMs - 90_000,
  });
