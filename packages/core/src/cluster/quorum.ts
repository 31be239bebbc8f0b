/**
 * Quorum arithmetic: the one place that knows what a cluster survives. Server, CLI and page all print what is computed here.
 *
 * Pure: it sees members as (role, up, leader) and nothing else. It never decides on its own to change anything; `membership-plan.ts` does that.
 */
import type { QuorumReport } from '../api/cluster';
import { isUp, type Member, type MemberRole } from './member';
import { outageSummary } from './outage-summary';

/** A member as quorum arithmetic sees it. */
export type QuorumMember = {
  readonly id: string;
  readonly name: string;
  readonly role: MemberRole;
  /** True while it is in contact with the observer. */
  readonly up: boolean;
  /** It is up, but responds too slowly for a safety check to rely on it. */
  readonly isSlow?: boolean;
  readonly isLeader: boolean;
};

/** A member of the API as quorum arithmetic sees it. */
export const toQuorumMember = (member: Member): QuorumMember => ({
  id: member.id,
  name: member.name,
  role: member.role,
  up: isUp(member) || member.phase === 'catching-up',
  ...(member.phase === 'slow' ? { isSlow: true } : {}),
  isLeader: member.isLeader,
});

/** The same members with the slow ones counted as down, because a member that looks slow may have just failed. */
export const withSlowAsDown = (members: readonly QuorumMember[]): QuorumMember[] =>
  members.map((member) => (member.isSlow ? { ...member, up: false } : member));

/** The quorum that a safety check may rely on: only voters that respond in time are counted. */
export const reportDependableQuorum = (members: readonly Member[]): QuorumReport =>
  reportQuorum(withSlowAsDown(members.map(toQuorumMember)));

/** Votes needed to commit with so many voters: floor(voters / 2) + 1. */
export const votesNeeded = (voters: number): number => Math.floor(voters / 2) + 1;

/** Quorum of the members in figures and words. Learners have no vote and do not count. */
export const reportQuorum = (members: readonly QuorumMember[]): QuorumReport => {
  const all = members.filter((member) => member.role === 'voter');
  const voters = all.length;
  const needed = votesNeeded(voters);
  const reachable = all.filter((member) => member.up).length;
  const figures = {
    voters,
    needed,
    reachable,
    hasQuorum: reachable >= needed,
    toleranceNominal: Math.max(0, voters - needed),
    toleranceNow: Math.max(0, reachable - needed),
  };
  return { ...figures, summary: describeQuorum(figures) };
};

/**
 * The quorum that a replica reports in its status. etcd decides whether there is one; the status polls only supply the count.
 *
 * A leader steps down when it has not heard from a majority for an election timeout (Raft's CheckQuorum: Ongaro, "Consensus:
 * Bridging Theory and Practice", 6.2). So a voter that has a leader is part of a quorum, whatever the polls say.
 *
 * @param etcd - Of the local member. `hasLeader` must be false for a learner. `isLeaderOverdue`: it has been without a leader for longer than an election takes.
 */
export const reportLiveQuorum = (
  members: readonly Member[],
  etcd: { readonly hasLeader: boolean; readonly isLeaderOverdue: boolean },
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
    return { ...counted, summary: outageSummary('the etcd process of this replica is not responding') };
  return counted;
};

/** What a cluster with these figures survives, in words. */
export const describeQuorum = (report: Omit<QuorumReport, 'summary'>): string => {
  if (report.voters === 0) return outageSummary('the list of voters is unknown');
  if (!report.hasQuorum)
    return outageSummary(`${report.voters - report.reachable} of ${report.voters} voters are down`);
  if (report.voters === 1) return 'one replica: no redundancy, does not survive a failure';
  if (report.toleranceNow === 0) return 'does not survive another failure';
  return `survives ${report.toleranceNow} more failure${report.toleranceNow === 1 ? '' : 's'}`;
};
