// Builds the cluster status (members, quorum, joins and health checks) from the facts that the observer collected.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { getMemberDuties } from '@quorate/core/cluster/duties';
import { isJoinLive, type JoinProgress } from '@quorate/core/cluster/join-saga';
import { buildLinks } from '@quorate/core/cluster/links';
import type { Member, MemberPhase } from '@quorate/core/cluster/member';
import { type LinkPair, reportPartitionedQuorum } from '@quorate/core/cluster/partitions';
import { describeStall, estimateEtaSeconds, percentApplied } from '@quorate/core/cluster/progress';
import { describeQuorum, reportLiveQuorum, toQuorumMember } from '@quorate/core/cluster/quorum';
import { evaluateHealthChecks } from '@quorate/core/health/evaluate';
import type { HealthView } from '@quorate/core/health/health-view';
import type { JoinRecord } from '@quorate/core/join/join-record';
import { findFaultyLinks } from '@quorate/core/nodes/network-faults';
import { compareNatural } from '@quorate/core/text/natural-order';
import type { ClusterFacts, PeerReport } from './cluster-facts';
import type { CachedMember } from './member-cache';

/**
 * A member stays `ready` for this long after its last timely response. It then becomes `slow` or `unreachable` (see
 * `probe.ts`).
 */
export const UNREACHABLE_MS = 3_000;

/** Builds the cluster status from the facts of one poll. The function is pure. */
export const buildClusterStatus = (facts: ClusterFacts): ClusterStatus => {
  const { leaderId, raftTerm } = resolveLeader(facts);
  const leaderIndex = getAppliedIndex(facts, leaderId);
  const liveJoins = facts.joins.filter((join, _, all) => isJoinLive(join.phase) && !isSuperseded(join, all));
  const joins = liveJoins.map((join) =>
    describeJoin(facts, join, { leaderIndex, queuePosition: queuePosition(liveJoins, join) }),
  );
  const members = [...facts.members]
    .sort((a, b) => compareNatural(a.name, b.name))
    .map((member) =>
      describeMember(facts, member, {
        leaderId,
        leaderIndex,
        join: joins.find((join) => join.memberId === member.id) ?? null,
      }),
    );
  // A learner never starts an election, so its etcd keeps naming the last leader after that leader is gone.
  const isVoter = facts.etcd?.isLearner === false;
  const leadership = { hasLeader: isVoter && leaderId !== null, isLeaderOverdue: facts.isLeaderOverdue };
  const cut = findFaultyLinks(members, facts.published?.NETWORK_LINK_FAILED ?? []);
  const quorum = withCutLinks(reportLiveQuorum(members, leadership, facts.peerErrors), members, cut);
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
    // Without a leader, no replica can renew the lease on the virtual IP.
    ...(facts.virtual && {
      virtualIp: { addresses: facts.virtual.addresses, active: leaderId === null ? null : facts.virtual.active },
    }),
    links: describeLinks(facts, members).map((link) =>
      cut.some((ends) => ends.includes(link.fromId) && ends.includes(link.toId)) ? { ...link, state: 'cut' } : link,
    ),
    joins,
    incidents: [...(facts.incidents ?? [])],
    healthChecks: evaluateHealthChecks(toHealthView(facts, { quorum, members }), facts.published),
    // Voters are listed first, because a learner reports to the first replica that responds and only a voter can
    // promote it.
    replicaUrls: [
      facts.self.replicaUrl,
      ...members
        .toSorted((a, b) => Number(b.role === 'voter') - Number(a.role === 'voter'))
        .flatMap((member) => (member.isSelf || member.replicaUrl === null ? [] : [member.replicaUrl])),
    ],
    observedAt: new Date(facts.nowMs).toISOString(),
  };
};

/** Lowers the failure tolerance if the cluster depends on a voter that connects two others. */
const withCutLinks = (quorum: ClusterStatus['quorum'], members: readonly Member[], cut: readonly LinkPair[]) => {
  if (cut.length === 0) return quorum;
  const { toleranceNow } = reportPartitionedQuorum({ members: members.map(toQuorumMember), down: [], cut });
  if (toleranceNow >= quorum.toleranceNow) return quorum;
  return { ...quorum, toleranceNow, summary: describeQuorum({ ...quorum, toleranceNow }) };
};

/** Assembles the input of the health checks. */
const toHealthView = (
  facts: ClusterFacts,
  { quorum, members }: Pick<ClusterStatus, 'quorum' | 'members'>,
): HealthView => ({
  ...facts,
  quorum,
  members,
  recentlySlow: [...facts.recentlySlow],
  etcdErrors: facts.etcd?.errors ?? [],
  // A corrupt member is no longer reported after it has been removed.
  corrupt: facts.corrupt.filter(({ name }) => members.some((member) => member.name === name)),
  virtualIpProblem: facts.virtual?.problem ?? null,
  undoneJoins: facts.joins
    .filter(
      (join) =>
        join.phase === 'undone' &&
        join.admittedAtMs !== null &&
        !members.some(({ name, role }) => name === join.joiner.name && role !== 'learner'),
    )
    .map((join) => ({ name: join.joiner.name, reason: join.undoneReason ?? '', atMs: join.updatedAtMs })),
  etcdData: members.flatMap(({ id, name, isSelf }) => {
    const data = isSelf ? facts.etcdData : (facts.peerReports.get(id)?.status.etcdData ?? null);
    return data === null ? [] : [{ name: name || id, data }];
  }),
  disks: collectDisks(facts),
  certificates: facts.certificates.map(({ file, notAfter, isRenewed }) => ({
    file,
    notAfterMs: notAfter.getTime(),
    isRenewed,
  })),
});

/**
 * Returns whether a newer attempt by the same host supersedes this join. Each retry reserves a new place in the queue,
 * and the old reservation expires automatically.
 */
const isSuperseded = (join: JoinRecord, all: readonly JoinRecord[]): boolean =>
  join.admittedAtMs === null &&
  all.some(
    (other) =>
      isJoinLive(other.phase) && other.joiner.name === join.joiner.name && other.updatedAtMs > join.updatedAtMs,
  );

/** Builds the Raft link states from the reports of this member and of all responding members. */
const describeLinks = (facts: ClusterFacts, members: readonly Member[]): ClusterStatus['links'] => {
  const reports = new Map(
    [...facts.peerReports].flatMap(([id, report]) =>
      isResponding(facts, id) ? [[id, report.status.links] as const] : [],
    ),
  );
  if (facts.etcd) reports.set(facts.self.memberId, [...facts.links]);
  return buildLinks(
    members.map((member) => member.id),
    reports,
  );
};

/** Whether the last report of another replica still describes it. */
const isResponding = ({ peerReports, slow }: ClusterFacts, memberId: string): boolean =>
  peerReports.get(memberId)?.isFresh === true || slow.has(memberId);

const collectDisks = (facts: ClusterFacts): HealthView['disks'] => [
  ...facts.disks.map((disk) => ({ name: facts.self.name, disk })),
  ...[...facts.peerReports].flatMap(([id, { status }]) =>
    isResponding(facts, id) ? status.disks.map((disk) => ({ name: status.name, disk })) : [],
  ),
  ...facts.members.flatMap(({ id, name }) => {
    const disk = facts.peerErrors.get(id)?.faultyDisk;
    return disk === undefined ? [] : { name, disk };
  }),
];

/**
 * Returns the leader and its term according to the local etcd. Another voter's report is used while the local etcd is
 * down, or slow and behind.
 */
const resolveLeader = ({
  etcd,
  peerReports,
  self,
  slow,
}: ClusterFacts): Pick<ClusterStatus, 'leaderId' | 'raftTerm'> => {
  const reported = [...peerReports.values()].find(
    ({ isFresh, status }) => isFresh && !status.isLearner && status.leaderId !== null,
  )?.status;
  if (reported && (etcd === null || (slow.has(self.memberId) && BigInt(reported.raftTerm) > etcd.raftTerm)))
    return { leaderId: reported.leaderId, raftTerm: reported.raftTerm };
  return {
    leaderId: etcd === null || etcd.leaderId === 0n ? null : etcd.leaderId.toString(16),
    raftTerm: etcd?.raftTerm.toString() ?? '0',
  };
};

const getAppliedIndex = (facts: ClusterFacts, memberId: string | null): bigint | null => {
  if (memberId === null) return null;
  if (memberId === facts.self.memberId) return facts.etcd?.raftAppliedIndex ?? null;
  const reportedIndex = facts.peerReports.get(memberId)?.status.raftAppliedIndex;
  return reportedIndex === undefined ? null : BigInt(reportedIndex);
};

type MemberContext = {
  readonly leaderId: string | null;
  readonly leaderIndex: bigint | null;
  readonly join: JoinProgress | null;
};

const describeMember = (facts: ClusterFacts, member: CachedMember, context: MemberContext): Member => {
  const isSelf = member.id === facts.self.memberId;
  const report = facts.peerReports.get(member.id) ?? null;
  const applied = getAppliedIndex(facts, member.id);
  const behind = applied === null || context.leaderIndex === null ? null : Number(context.leaderIndex - applied);
  const localDbSizeBytes = facts.etcd === null ? null : Number(facts.etcd.dbSizeBytes);
  const lastContactMs = isSelf ? facts.nowMs : (report?.atMs ?? null);
  return {
    ...member,
    isLeader: member.id === context.leaderId,
    peerUrls: [...member.peerUrls],
    ...getMemberDuties(facts.duties, member.name, facts.nowMs),
    isSelf,
    phase: computeMemberPhase(facts, member, {
      report,
      isSelf,
      join: context.join,
      hasLeader: context.leaderId !== null,
    }),
    etcdVersion: isSelf ? (facts.etcd?.version ?? null) : (report?.status.versions.etcd ?? null),
    quorateVersion: isSelf ? facts.self.quorateVersion : (report?.status.versions.quorate ?? null),
    raftAppliedIndex: applied?.toString() ?? null,
    lagEntries: behind === null ? null : Math.max(0, behind),
    dbSizeBytes: isSelf ? localDbSizeBytes : (report?.status.dbSizeBytes ?? null),
    lastContactAt: lastContactMs === null ? null : new Date(lastContactMs).toISOString(),
    rttMs: isSelf ? 0 : (report?.rttMs ?? null),
    join: context.join,
  };
};

type PhaseContext = {
  readonly report: PeerReport | null;
  readonly isSelf: boolean;
  readonly join: JoinProgress | null;
  readonly hasLeader: boolean;
};

const computeMemberPhase = (facts: ClusterFacts, member: CachedMember, context: PhaseContext): MemberPhase => {
  const { report, isSelf, join, hasLeader } = context;
  const inContact = isSelf
    ? facts.etcd !== null
    : report !== null && (report.isFresh || facts.nowMs - report.atMs < UNREACHABLE_MS);
  const hasResponded = isSelf || report !== null;
  const isSlow = facts.slow.has(member.id);
  // A voter whose first response is still outstanding must not count toward a quorum that etcd does not have.
  if (member.role !== 'learner' && isSlow && (hasResponded || hasLeader)) return 'slow';
  if (member.role !== 'learner') return inContact ? 'ready' : 'unreachable';
  if (join?.stallReason) return 'stalled';
  if (inContact || (isSlow && hasResponded)) return 'catching-up';
  return report === null ? 'unstarted' : 'stalled';
};

const describeJoin = (
  facts: ClusterFacts,
  join: JoinRecord,
  context: { leaderIndex: bigint | null; queuePosition: number | null },
): JoinProgress => {
  const points = facts.history.get(join.id) ?? [];
  const applied = points.at(-1)?.appliedIndex ?? null;
  const { queuePosition } = context;
  const lagEntries =
    applied === null || context.leaderIndex === null ? null : maxBigInt(0n, context.leaderIndex - applied);
  const lastProgressMs =
    points.findLast((point, index) => index === 0 || point.appliedIndex > (points[index - 1]?.appliedIndex ?? 0n))
      ?.atMs ?? 0;
  return {
    joinId: join.id,
    name: join.joiner.name,
    peerUrl: join.joiner.peerUrl,
    phase: join.phase,
    memberId: join.memberId,
    queuePosition,
    percent: percentApplied(applied, context.leaderIndex),
    etaSeconds: join.memberId === null ? null : estimateEtaSeconds(points, context.leaderIndex),
    stallReason: describeStall({
      phase: join.phase,
      queuePosition,
      idleMs: Math.max(0, facts.nowMs - Math.max(join.progressedAtMs, points.length > 1 ? lastProgressMs : 0)),
      isUp: join.memberId !== null && facts.peerReports.has(join.memberId) && isResponding(facts, join.memberId),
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

/**
 * Returns the position of a join in the admission queue, where 1 is next. Returns null if the join is not waiting,
 * because it is already admitted, is still being checked, or has no other join ahead of it.
 */
const queuePosition = (liveJoins: readonly JoinRecord[], join: JoinRecord): number | null => {
  if (join.admittedAtMs !== null || join.phase !== 'checked') return null;
  const position =
    liveJoins.filter((other) => other.admittedAtMs === null && other.phase === 'checked').indexOf(join) + 1;
  return position === 1 && !liveJoins.some((other) => other.admittedAtMs !== null) ? null : position;
};

const maxBigInt = (a: bigint, b: bigint): bigint => (a > b ? a : b);
