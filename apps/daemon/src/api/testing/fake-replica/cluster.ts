/**
 * The fake replica's cluster membership. The real health module computes the cluster status from fake facts, so the
 * status and its messages match those of a real replica.
 */

import { previewLeadership } from '@quorate/core/cluster/leadership';
import { findCutLinks } from '@quorate/core/cluster/partitions';
import { reportQuorum, toQuorumMember } from '@quorate/core/cluster/quorum';
import { simulateCluster } from '@quorate/core/cluster/simulate-cluster';
import { AppError } from '@quorate/core/errors/app-error';
import { NOT_SUSPENDED } from '@quorate/core/health/health-view';
import { createFeed } from '@quorate/kit/feed';
import type { ClusterFacts } from '../../../modules/cluster/health/cluster-facts';
import { buildClusterStatus } from '../../../modules/cluster/health/cluster-status';
import type { CachedMember } from '../../../modules/cluster/health/member-cache';
import {
  makeEtcdStatus,
  makeFacts,
  makeLiveJoin,
  makePeerReport,
} from '../../../modules/cluster/health/testing/fake-facts';
import { makeJoiner } from '../../../modules/cluster/join/testing/join-fixtures';
import { previewMemberRemoval } from '../../../modules/cluster/membership/removal';
import type { ClusterApi } from '../../../modules/cluster/router';

/** The name of the fake replica. */
export const SELF = 'quorate-0';
const APPLIED_INDEX = 48_211n;
const MB = 1_048_576;

export type FakeCluster = {
  readonly port: Pick<
    ClusterApi,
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
  /** Makes these replicas unreachable, and all others reachable. */
  readonly setUnreachable: (...names: readonly string[]) => void;
  /** Marks these replicas, and no others, as slow. */
  readonly setSlow: (...names: readonly string[]) => void;
  /** Overrides facts from which the cluster status is computed. */
  readonly setFacts: (overrides: Partial<ClusterFacts>) => void;
  /** Throws `NO_QUORUM` if the cluster has no quorum, as a real write would. */
  readonly requireQuorum: () => void;
};

export type FakeClusterOptions = {
  readonly voters: number;
  /** Whether to add a learner whose join has stalled. */
  readonly hasStalledJoin: boolean;
  readonly getPublicUrl: (name: string) => string;
};

/** Creates a fake cluster whose first voter is the fake replica and the initial leader. */
export const createFakeCluster = ({ voters, hasStalledJoin, getPublicUrl }: FakeClusterOptions): FakeCluster => {
  const buildMember = (number: number, role: CachedMember['role'] = 'voter'): CachedMember => ({
    id: (0x8e9e05c52164694dn + BigInt(number) * 0x1a2b3c4dn).toString(16),
    name: `quorate-${number}`,
    peerUrls: [`https://10.4.0.${11 + number}:2380`],
    role,
    replicaUrl: `https://10.4.0.${11 + number}:8443`,
    publicUrl: role === 'voter' ? getPublicUrl(`quorate-${number}`) : null,
  });
  const members = [
    ...Array.from({ length: voters }, (_, number) => buildMember(number)),
    ...(hasStalledJoin ? [buildMember(voters, 'learner')] : []),
  ];
  let unreachable: readonly string[] = [];
  let factOverrides: Partial<ClusterFacts> = {};
  let leaderId = members[0]?.id ?? '';

  const computeStatus = () =>
    buildClusterStatus(makeFacts({ ...buildFacts({ members, unreachable, leaderId }), ...factOverrides }));
  const feed = createFeed(computeStatus());
  const currentMembers = () => feed.get().members;
  const requireQuorum = (): void => {
    if (feed.get().quorum.hasQuorum) return;
    throw new AppError('NO_QUORUM', { message: 'the cluster cannot accept writes: too few voters are reachable' });
  };
  return {
    port: {
      status: feed.get,
      watch: feed.watch,
      members: () => ({ members: currentMembers(), quorum: reportQuorum(currentMembers().map(toQuorumMember)) }),
      previewRemoval: (id) => previewMemberRemoval(currentMembers(), id),
      removeMember: async ({ id, force }) => {
        const { member, before, after, verdict } = previewMemberRemoval(currentMembers(), id);
        if (verdict !== 'safe' && !force)
          throw new AppError('MEMBER_REMOVE_UNSAFE', { message: `removing ${member.name} is not safe` });
        members.splice(
          members.findIndex((candidate) => candidate.id === id),
          1,
        );
        feed.set(computeStatus());
        return { removedId: id, before, after, revokedCertificates: 3 };
      },
      previewLeadership: (to) => previewLeadership(currentMembers(), to),
      transferLeadership: async ({ to }) => {
        const { successor } = previewLeadership(currentMembers(), to ?? null);
        if (successor === null)
          throw new AppError('CONFLICT', {
            message: 'cannot transfer leadership, because no other voter is reachable',
          });
        leaderId = successor.id;
        feed.set(computeStatus());
        return { leaderId, name: successor.name, tookMs: 12 };
      },
      takeOver: async () => {
        const before = factOverrides.suspension ?? NOT_SUSPENDED;
        factOverrides = { ...factOverrides, suspension: NOT_SUSPENDED };
        feed.set(computeStatus());
        return { wasSuspended: before.hold !== null, before: { hold: before.hold, contested: null } };
      },
      simulate: (input) => {
        const all = currentMembers().map(toQuorumMember);
        return simulateCluster({ members: all, cut: findCutLinks(all, feed.get().links) }, input);
      },
    },
    setUnreachable: (...names) => {
      unreachable = names;
      feed.set(computeStatus());
    },
    setSlow: (...names) => {
      const slow = new Set(members.filter(({ name }) => names.includes(name)).map(({ id }) => id));
      factOverrides = { ...factOverrides, slow, recentlySlow: slow };
      feed.set(computeStatus());
    },
    setFacts: (overrides) => {
      factOverrides = { ...factOverrides, ...overrides };
      feed.set(computeStatus());
    },
    requireQuorum,
  };
};

type ClusterState = {
  readonly members: readonly CachedMember[];
  readonly unreachable: readonly string[];
  readonly leaderId: string;
};

const buildFacts = ({ members, unreachable, leaderId }: ClusterState): Partial<ClusterFacts> => {
  const nowMs = Date.now();
  const [self] = members;
  if (self === undefined) throw new Error('the fake cluster must have at least one member');
  const voters = members.filter(({ role }) => role === 'voter');
  const isUp = ({ name }: CachedMember): boolean => !unreachable.includes(name);
  const hasQuorum = voters.filter(isUp).length > voters.length / 2;
  const buildLinks = (id: string) =>
    voters
      .filter((candidate) => candidate.id !== id)
      .map((candidate) => ({ toId: candidate.id, isUp: isUp(candidate), rttMs: 0.4 }));
  const peerStatus = {
    raftAppliedIndex: String(APPLIED_INDEX),
    dbSizeBytes: 3 * MB,
    leaderId: hasQuorum ? leaderId : null,
  };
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
      raftAppliedIndex: APPLIED_INDEX,
      dbSizeBytes: BigInt(3 * MB),
      errors: hasQuorum ? [] : ['etcdserver: no leader'],
    }),
    members: [...members],
    peerReports: new Map(
      voters
        .slice(1)
        .map((member) =>
          makePeerReport(
            member.id,
            { atMs: isUp(member) ? nowMs : nowMs - 60_000, isFresh: isUp(member) },
            { ...peerStatus, name: member.name, links: buildLinks(member.id) },
          ),
        ),
    ),
    links: buildLinks(self.id),
    joins: members.filter(({ role }) => role === 'learner').map((learner) => buildStalledJoin(learner, nowMs)),
  };
};

/** Builds a join that was admitted 90 seconds ago and has made no progress since. */
const buildStalledJoin = (learner: CachedMember, nowMs: number): ClusterFacts['joins'][number] =>
  makeLiveJoin(3, {
    phase: 'learner-added',
    memberId: learner.id,
    joiner: makeJoiner(3, { name: learner.name, peerUrl: learner.peerUrls[0] ?? '' }),
    startedAtMs: nowMs - 95_000,
    updatedAtMs: nowMs - 90_000,
    progressedAtMs: nowMs - 90_000,
  });
