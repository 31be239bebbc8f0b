/**
 * Quorum arithmetic: the one place that knows what a cluster survives. Server, CLI and page all print what is computed here.
 *
 * Pure: it sees members as (role, up, leader) and nothing else. It never decides on its own to change anything; `membership-plan.ts` does that.
 */
import type { QuorumReport } from '../api/cluster';
import type { Member, MemberRole } from './member';

/** A member as quorum arithmetic sees it. */
export type QuorumMember = {
  readonly id: string;
  readonly name: string;
  readonly role: MemberRole;
  /** True while it is in contact with the observer. */
  readonly up: boolean;
  readonly isLeader: boolean;
};

/** A member of the API as quorum arithmetic sees it. */
export const toQuorumMember = (member: Member): QuorumMember => ({
  id: member.id,
  name: member.name,
  role: member.role,
  up: member.phase === 'ready' || member.phase === 'catching-up',
  isLeader: member.isLeader,
});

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
  return { ...figures, words: describeQuorum(figures) };
};

/** What a cluster with these figures survives, in words. */
export const describeQuorum = (report: Omit<QuorumReport, 'words'>): string => {
  if (report.voters === 0) return 'cannot write: no voter is known';
  if (!report.hasQuorum) return `cannot write: ${report.voters - report.reachable} of ${report.voters} voters are down`;
  if (report.voters === 1) return 'one replica: no redundancy, does not survive a failure';
  if (report.toleranceNow === 0) return 'does not survive another failure';
  return `survives ${report.toleranceNow} more failure${report.toleranceNow === 1 ? '' : 's'}`;
};
