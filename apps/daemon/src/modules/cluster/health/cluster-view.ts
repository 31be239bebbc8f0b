import type { ClusterStatus } from '@quorate/core/api/cluster';
import { dutiesOf } from '@quorate/core/cluster/duties';
import { drawLinks } from '@quorate/core/cluster/links';
import type { Member, MemberPhase } from '@quorate/core/cluster/member';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import { describeStall, estimateEtaSeconds, percentOf } from '@quorate/core/cluster/progress';
import { reportLiveQuorum } from '@quorate/core/cluster/quorum';
import { evaluateConditions, type HealthView } from '@quorate/core/health/evaluate';
import type { JoinRecord } from '@quorate/core/join/join-record';
import { isJoinLive, type JoinProgress } from '@quorate/core/join/saga';
import type { ClusterFacts, Heard } from './facts';
import type { CachedMember } from './member-cache';

/** A member stays `ready` for this long after its last timely response. Then it is `slow` or `unreachable`; see `probe.ts`. */
export const UNREACHABLE_MS = 3_000;

/** Draws the picture of the cluster from the facts of one look. Pure. */
export const drawCluster = (facts: ClusterFacts): ClusterStatus => {
  const { leaderId, raftTerm } = leadershipOf(facts);
  const leaderIndex = indexOf(facts, leaderId);
  const live = facts.joins.filter((join, _, all) => isJoinLive(join.phase) && !isRepeated(join, all));
  const joins = live.map((join) =>
    describeJoin(facts, join, { leaderIndex, queuePosition: queuePosition(live, join) }),
  );
  const members = [...facts.members]
    .sort((a, b) => inNaturalOrder(a.name, b.name))
    .map((member) =>
      describeMember(facts, member, {
        leaderId,
        leaderIndex,
        join: joins.find((join) => join.memberId === member.id) ?? null,
      }),
    );
  // A learner never starts an election, so its etcd keeps naming the last leader after that leader is gone.
  const isVoter = facts.etcd?.isLearner === false;
  const quorum = reportLiveQuorum(members, {
    hasLeader: isVoter && leaderId !== null,
    isLeaderOverdue: facts.isLeaderOverdue,
  });
  const self = members.find((member) => member.isSelf);
  return {
    clusterId: facts.clusterId,
    caFingerprint: facts.caFingerprint,
    generation: facts.generation,
    servedBy: { memberId: facts.self.memberId, name: facts.self.name, role: self?.role ?? 'voter' },
    leaderId,
    raftTerm,
    quorum,
    members,
    lastEventId: facts.lastEventId,
    admissionRole: facts.admissionRole,
    // Without a leader nobody renews anything.
    ...(facts.virtual && {
      virtualIp: { addresses: facts.virtual.addresses, active: leaderId === null ? null : facts.virtual.active },
    }),
    links: describeLinks(facts, members),
    joins,
    healthChecks: evaluateConditions({
      quorum,
      hasLeader: leaderId !== null,
      members,
      recentlySlow: [...facts.recentlySlow],
      nowMs: facts.nowMs,
      clocks: facts.clocks,
      latestEventAtMs: facts.latestEventAtMs,
      etcdErrors: facts.etcd?.errors ?? [],
      quotaBytes: facts.quotaBytes,
      fullInMs: facts.fullInMs,
      backups: facts.backups,
      outward: facts.outward,
      caRotation: facts.caRotation,
      upgrade: facts.upgrade,
      restore: facts.restore,
      // One that was removed is no trouble any more.
      corrupt: facts.corrupt.filter(({ name }) => members.some((member) => member.name === name)),
      brokenSnapshots: facts.brokenSnapshots,
      rejoins: facts.rejoins,
      boundWork: facts.boundWork,
      failingChannels: facts.failingChannels,
      lackingFiles: facts.lackingFiles,
      sharedUserNodes: facts.sharedUserNodes,
      silentNodes: facts.silentNodes,
      virtualProblem: facts.virtual?.problem ?? null,
      recovered: facts.recovered,
      rivals: facts.rivals,
      generation: facts.generation,
      undoneJoins: facts.joins
        .filter(
          (join) =>
            join.phase === 'undone' &&
            join.admittedAtMs !== null &&
            !members.some(({ name, role }) => name === join.joiner.name && role !== 'learner'),
        )
        .map((join) => ({ name: join.joiner.name, reason: join.undoneReason ?? '', atMs: join.updatedAtMs })),
      etcdRestarting: facts.etcdRestarting,
      etcdUnfit: facts.etcdUnfit,
      etcdData: members.flatMap(({ id, name, isSelf }) => {
        const data = isSelf ? facts.etcdData : (facts.heard.get(id)?.status.etcdData ?? null);
        return data === null ? [] : [{ name: name || id, data }];
      }),
      troubles: facts.troubles,
      disks: disksOf(facts),
      modeIgnored: facts.modeIgnored,
      ca: facts.ca,
      address: facts.address,
      certificates: facts.certificates.map(({ file, notAfter, isRenewed }) => ({
        file,
        notAfterMs: notAfter.getTime(),
        isRenewed,
      })),
      tlsFilesProblem: facts.tlsFilesProblem,
      permissionProblems: facts.permissionProblems,
      nodeVersion: facts.nodeVersion,
      hasCaKey: facts.hasCaKey,
      hasClusterKey: facts.hasClusterKey,
      unreadableKeys: facts.unreadableKeys,
    }),
    // Voters first: a learner reports to the first that answers, and only a voter can promote it.
    replicaUrls: [
      facts.self.replicaUrl,
      ...members
        .toSorted((one, other) => Number(other.role === 'voter') - Number(one.role === 'voter'))
        .flatMap((member) => (member.isSelf || member.replicaUrl === null ? [] : [member.replicaUrl])),
    ],
    observedAt: new Date(facts.nowMs).toISOString(),
  };
};

/** A host that tries again reserves a place anew each time; what it had before ends by itself. */
const isRepeated = (join: JoinRecord, all: readonly JoinRecord[]): boolean =>
  join.admittedAtMs === null &&
  all.some(
    (other) =>
      isJoinLive(other.phase) && other.joiner.name === join.joiner.name && other.updatedAtMs > join.updatedAtMs,
  );

/** Of this member and of all that were heard lately. */
const describeLinks = (facts: ClusterFacts, members: readonly Member[]): ClusterStatus['links'] => {
  const reports = new Map(
    [...facts.heard].flatMap(([id, heard]) => (isResponding(facts, id) ? [[id, heard.status.links] as const] : [])),
  );
  if (facts.etcd) reports.set(facts.self.memberId, [...facts.links]);
  return drawLinks(
    members.map((member) => member.id),
    reports,
  );
};

/** Whether the last report of another replica still describes it. */
const isResponding = ({ heard, slow }: ClusterFacts, memberId: string): boolean =>
  heard.get(memberId)?.isFresh === true || slow.has(memberId);

const disksOf = (facts: ClusterFacts): HealthView['disks'] => [
  ...facts.disks.map((disk) => ({ name: facts.self.name, disk })),
  ...[...facts.heard].flatMap(([id, { status }]) =>
    isResponding(facts, id) ? status.disks.map((disk) => ({ name: status.name, disk })) : [],
  ),
];

/** The leader and its term according to the local etcd. Another voter's report is used while the local etcd is down, or slow and behind. */
const leadershipOf = ({ etcd, heard, self, slow }: ClusterFacts): Pick<ClusterStatus, 'leaderId' | 'raftTerm'> => {
  const reported = [...heard.values()].find(
    ({ isFresh, status }) => isFresh && !status.isLearner && status.leaderId !== null,
  )?.status;
  if (reported && (etcd === null || (slow.has(self.memberId) && BigInt(reported.raftTerm) > etcd.raftTerm)))
    return { leaderId: reported.leaderId, raftTerm: reported.raftTerm };
  return {
    leaderId: etcd === null || etcd.leaderId === 0n ? null : etcd.leaderId.toString(16),
    raftTerm: etcd?.raftTerm.toString() ?? '0',
  };
};

const indexOf = (facts: ClusterFacts, memberId: string | null): bigint | null => {
  if (memberId === null) return null;
  if (memberId === facts.self.memberId) return facts.etcd?.raftAppliedIndex ?? null;
  const told = facts.heard.get(memberId)?.status.raftAppliedIndex;
  return told === undefined ? null : BigInt(told);
};

type MemberContext = {
  readonly leaderId: string | null;
  readonly leaderIndex: bigint | null;
  readonly join: JoinProgress | null;
};

const describeMember = (facts: ClusterFacts, member: CachedMember, context: MemberContext): Member => {
  const isSelf = member.id === facts.self.memberId;
  const heard = facts.heard.get(member.id) ?? null;
  const applied = indexOf(facts, member.id);
  const behind = applied === null || context.leaderIndex === null ? null : Number(context.leaderIndex - applied);
  return {
    ...member,
    isLeader: member.id === context.leaderId,
    peerUrls: [...member.peerUrls],
    ...dutiesOf(facts.duties, member.name, facts.nowMs),
    isSelf,
    phase: phaseOf(facts, member, { heard, isSelf, join: context.join, hasLeader: context.leaderId !== null }),
    etcdVersion: isSelf ? (facts.etcd?.version ?? null) : (heard?.status.versions.etcd ?? null),
    quorateVersion: isSelf ? facts.self.quorateVersion : (heard?.status.versions.quorate ?? null),
    raftAppliedIndex: applied?.toString() ?? null,
    lagEntries: behind === null ? null : Math.max(0, behind),
    dbSizeBytes: isSelf
      ? facts.etcd === null
        ? null
        : Number(facts.etcd.dbSizeBytes)
      : (heard?.status.dbSizeBytes ?? null),
    lastContactAt: isSelf ? new Date(facts.nowMs).toISOString() : heard ? new Date(heard.atMs).toISOString() : null,
    rttMs: isSelf ? 0 : (heard?.rttMs ?? null),
    join: context.join,
  };
};

type PhaseContext = {
  readonly heard: Heard | null;
  readonly isSelf: boolean;
  readonly join: JoinProgress | null;
  readonly hasLeader: boolean;
};

const phaseOf = (facts: ClusterFacts, member: CachedMember, context: PhaseContext): MemberPhase => {
  const { heard, isSelf, join, hasLeader } = context;
  const inContact = isSelf
    ? facts.etcd !== null
    : heard !== null && (heard.isFresh || facts.nowMs - heard.atMs < UNREACHABLE_MS);
  const hasResponded = isSelf || heard !== null;
  const isSlow = facts.slow.has(member.id);
  // A voter whose first response is outstanding must not make up a quorum that etcd does not have.
  if (member.role !== 'learner' && isSlow && (hasResponded || hasLeader)) return 'slow';
  if (member.role !== 'learner') return inContact ? 'ready' : 'unreachable';
  if (join?.stallReason) return 'stalled';
  if (inContact || (isSlow && hasResponded)) return 'catching-up';
  return heard === null ? 'unstarted' : 'stalled';
};

const describeJoin = (
  facts: ClusterFacts,
  join: JoinRecord,
  context: { leaderIndex: bigint | null; queuePosition: number | null },
): JoinProgress => {
  const points = facts.history.get(join.id) ?? [];
  const applied = points.at(-1)?.appliedIndex ?? null;
  const { queuePosition } = context;
  const lagEntries = applied === null || context.leaderIndex === null ? null : maxOf(0n, context.leaderIndex - applied);
  const lastGrowth =
    points.findLast((point, at) => at === 0 || point.appliedIndex > (points[at - 1]?.appliedIndex ?? 0n))?.atMs ?? 0;
  return {
    joinId: join.id,
    name: join.joiner.name,
    peerUrl: join.joiner.peerUrl,
    phase: join.phase,
    memberId: join.memberId,
    queuePosition,
    percent: percentOf(applied, context.leaderIndex),
    etaSeconds: join.memberId === null ? null : estimateEtaSeconds(points, context.leaderIndex),
    stallReason: describeStall({
      phase: join.phase,
      queuePosition,
      idleMs: Math.max(0, facts.nowMs - Math.max(join.progressedAtMs, points.length > 1 ? lastGrowth : 0)),
      isUp: join.memberId !== null && facts.heard.has(join.memberId) && isResponding(facts, join.memberId),
      lagEntries,
      maxLagEntries: facts.maxLagEntries,
      evictAfterMs: facts.evictAfterMs,
    }),
    tokenId: join.tokenId,
    ...(join.standby ? { standby: true } : {}),
    ...(join.checks === undefined ? {} : { checks: join.checks }),
    startedAt: new Date(join.startedAtMs).toISOString(),
    updatedAt: new Date(join.updatedAtMs).toISOString(),
  };
};

/** 1 for the next to be admitted; null for a join that does not wait: it is admitted, still being checked, or nobody is in its way. */
const queuePosition = (live: readonly JoinRecord[], join: JoinRecord): number | null => {
  if (join.admittedAtMs !== null || join.phase !== 'checked') return null;
  const position = live.filter((other) => other.admittedAtMs === null && other.phase === 'checked').indexOf(join) + 1;
  return position === 1 && !live.some((other) => other.admittedAtMs !== null) ? null : position;
};

const maxOf = (a: bigint, b: bigint): bigint => (a > b ? a : b);
