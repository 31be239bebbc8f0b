/**
 * Quorum arithmetic: whether a cluster has quorum and how many failures it tolerates. The daemon, the CLI and the
 * dashboard all show these results. Membership changes are decided in `membership-plan.ts`.
 */

import { isUp, type Member, type MemberRole } from './member';
import { outageSummary } from './outage-summary';
import type { QuorumReport } from './reports';

export type QuorumMember = {
  readonly id: string;
  readonly name: string;
  readonly role: MemberRole;
  /** Whether the observing replica can reach the member. */
  readonly up: boolean;
  /** True if the member is up, but responds too slowly for a safety check to rely on it. */
  readonly isSlow?: boolean;
  readonly isLeader: boolean;
};

export const toQuorumMember = (member: Member): QuorumMember => ({
  id: member.id,
  name: member.name,
  role: member.role,
  up: isUp(member) || member.phase === 'catching-up',
  ...(member.phase === 'slow' ? { isSlow: true } : {}),
  isLeader: member.isLeader,
});

/** Returns the members with the slow ones counted as down, because a member that looks slow may have just failed. */
export const withSlowAsDown = (members: readonly QuorumMember[]): QuorumMember[] =>
  members.map((member) => (member.isSlow ? { ...member, up: false } : member));

/** Returns the quorum that a safety check may rely on, which counts only voters that respond in time. */
export const reportDependableQuorum = (members: readonly Member[]): QuorumReport =>
  reportQuorum(withSlowAsDown(members.map(toQuorumMember)));

/** Returns the size of a majority of the voters. */
export const votesNeeded = (voters: number): number => Math.floor(voters / 2) + 1;

/** Computes the quorum, the failure tolerance and a summary. Learners do not vote and are ignored. */
export const reportQuorum = (members: readonly QuorumMember[]): QuorumReport => {
  const votingMembers = members.filter((member) => member.role === 'voter');
  const voters = votingMembers.length;
  const needed = votesNeeded(voters);
  const reachable = votingMembers.filter((member) => member.up).length;
  const counts = {
    voters,
    needed,
    reachable,
    hasQuorum: reachable >= needed,
    toleranceNominal: Math.max(0, voters - needed),
    toleranceNow: Math.max(0, reachable - needed),
  };
  return { ...counts, summary: describeQuorum(counts) };
};

/**
 * Returns the quorum that a replica reports in its status. etcd decides whether there is a quorum, and the status polls
 * only supply the counts.
 *
 * A leader steps down when it has not heard from a majority for an election timeout (Raft's CheckQuorum: Ongaro,
 * "Consensus: Bridging Theory and Practice", 6.2). So a voter that has a leader is part of a quorum, regardless of the
 * polls.
 *
 * @param etcd - The state of the local member. `hasLeader` must be false for a learner. `isLeaderOverdue` means that
 *   the member has had no leader for longer than an election takes.
 * @param peerErrors - Has the IDs of the members whose daemon responds although its etcd does not.
 */
export const reportLiveQuorum = (
  members: readonly Member[],
  etcd: { readonly hasLeader: boolean; readonly isLeaderOverdue: boolean },
  peerErrors: ReadonlyMap<string, unknown>,
): QuorumReport => {
  const counted = reportQuorum(members.map(toQuorumMember));
  const { voters, needed, reachable } = counted;
  if (voters === 0) return counted;
  if (etcd.hasLeader && !counted.hasQuorum) {
    const summary = `etcd has quorum, but ${voters - reachable} of ${voters} voters do not respond to status requests`;
    return { ...counted, reachable: needed, hasQuorum: true, summary };
  }
  if (!etcd.hasLeader && etcd.isLeaderOverdue && counted.hasQuorum)
    return { ...counted, hasQuorum: false, toleranceNow: 0, summary: outageSummary('etcd has no leader') };
  if (voters === 1 && !counted.hasQuorum && members.some(({ isSelf, role }) => isSelf && role === 'voter'))
    return { ...counted, summary: outageSummary('the etcd process of this host is not responding') };
  const others = members.filter(({ role, isSelf }) => role === 'voter' && !isSelf);
  if (others.length >= needed && !others.some((member) => isUp(member) || peerErrors.has(member.id)))
    return { ...counted, isIsolated: true, summary: outageSummary('this host cannot reach the other voters') };
  return counted;
};

/** Summarizes a quorum for users, such as "survives 1 more failure". */
export const describeQuorum = (report: Omit<QuorumReport, 'summary'>): string => {
  if (report.voters === 0) return outageSummary('the list of voters is unknown');
  if (!report.hasQuorum)
    return outageSummary(`${report.voters - report.reachable} of ${report.voters} voters are down`);
  if (report.voters === 1) return 'one voter: no redundancy, does not survive a failure';
  if (report.toleranceNow === 0) return 'does not survive another failure';
  return `survives ${report.toleranceNow} more failure${report.toleranceNow === 1 ? '' : 's'}`;
};
