/**
 * Quorum arithmetic: the one place that knows what a cluster survives. Server, CLI and page all print what is computed here.
 *
 * Pure: it sees members as (role, up, leader) and nothing else. It never decides on its own to change anything; `membership-plan.ts` does that.
 */
import type { QuorumReport, RemovalPreview } from '../api/cluster';
import { AppError } from '../errors/app-error';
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

export type RemovalVerdict = Pick<RemovalPreview, 'before' | 'after' | 'verdict' | 'consequences'> & {
  /** For the verdict: the first of the consequences. */
  readonly reasons: string[];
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

/**
 * What removing a member would leave. The verdict of a voter:
 * - `refused`: it is the last voter, or there is no quorum to commit any change of membership
 * - `unsafe`: quorum would be gone, tolerance would drop to none, or one voter alone would hold the data
 * - `safe`: everything else; a learner has no vote, so it is safe whenever the change can be committed at all
 *
 * @throws AppError MEMBER_NOT_FOUND when no member has this id.
 */
export const previewRemoval = (members: readonly QuorumMember[], id: string): RemovalVerdict => {
  const member = members.find((candidate) => candidate.id === id);
  if (!member) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the id ${id}`, data: { id } });
  const before = reportQuorum(members);
  const after = reportQuorum(members.filter((candidate) => candidate.id !== id));
  const { verdict, why } = judgeRemoval(member, before, after);
  return { before, after, verdict, reasons: [...why], consequences: [...why, ...describeAftermath(member, { before, after, verdict })] };
};

/**
 * What a vote for a learner would change. The member counts as it is now: a learner that is down raises what is needed and adds nothing.
 *
 * @throws AppError MEMBER_NOT_FOUND when no member has this id.
 */
export const previewPromotion = (members: readonly QuorumMember[], id: string): { before: QuorumReport; after: QuorumReport } => {
  if (!members.some((member) => member.id === id)) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the id ${id}`, data: { id } });
  const voting = members.map((member) => (member.id === id ? { ...member, role: 'voter' as const } : member));
  return { before: reportQuorum(members), after: reportQuorum(voting) };
};

/** What a cluster with these figures survives, in words. */
export const describeQuorum = (report: Omit<QuorumReport, 'words'>): string => {
  if (report.voters === 0) return 'cannot write: no voter is known';
  if (!report.hasQuorum) return `cannot write: ${report.voters - report.reachable} of ${report.voters} voters are down`;
  if (report.voters === 1) return 'one replica: no redundancy, does not survive a failure';
  if (report.toleranceNow === 0) return 'does not survive another failure';
  return `survives ${report.toleranceNow} more failure${report.toleranceNow === 1 ? '' : 's'}`;
};

type Judgement = { readonly verdict: RemovalPreview['verdict']; readonly why: readonly string[] };

const judgeRemoval = (member: QuorumMember, before: QuorumReport, after: QuorumReport): Judgement => {
  if (member.role === 'voter' && before.voters === 1) return { verdict: 'refused', why: ['It is the last voter: without it there is no cluster.'] };
  if (!before.hasQuorum) {
    const why = `etcd cannot commit any change of membership now: it ${before.words.replace('cannot write: ', 'has no quorum, ')}. Bring voters back first.`;
    return { verdict: 'refused', why: [why] };
  }
  if (member.role !== 'voter') return { verdict: 'safe', why: [`It is a ${member.role} and has no vote: quorum and tolerance stay as they are.`] };
  const why: string[] = [];
  if (!after.hasQuorum)
    why.push(
      `Quorum would be lost: ${after.voters} voters would need ${after.needed}, and only ${after.reachable} ${areUp(after.reachable)}. etcd itself is expected to refuse this, even with --force.`,
    );
  if (after.voters === 1) why.push('All data would be on one voter: losing its disk would lose everything.');
  if (after.hasQuorum && before.toleranceNow > 0 && after.toleranceNow === 0)
    why.push(`The cluster survives ${failures(before.toleranceNow)} now and would survive none afterwards.`);
  return { verdict: why.length > 0 ? 'unsafe' : 'safe', why };
};

type Aftermath = { readonly before: QuorumReport; readonly after: QuorumReport; readonly verdict: RemovalPreview['verdict'] };

const describeAftermath = (member: QuorumMember, { before, after, verdict }: Aftermath): string[] => {
  if (verdict === 'refused') return [];
  const lines: string[] = [];
  if (member.isLeader) lines.push(`${labelOf(member)} is the leader: leadership moves to another voter first.`);
  if (member.role === 'voter' && !member.up) lines.push(...describeDeadVoter(member, before, after));
  if (member.role === 'voter') {
    lines.push(`Voters: ${before.voters} now, ${after.voters} afterwards. Now: ${before.words}. Afterwards: ${after.words}.`);
    if (after.voters > 1 && after.voters % 2 === 0)
      lines.push(`${after.voters} voters survive no more failures than ${after.voters - 1}: add a replica to have an odd number again.`);
  }
  lines.push(
    member.role === 'learner'
      ? 'Its certificates end at once.'
      : 'Its certificates end at once. It held the keys of the cluster, as every voter does: if somebody else may read its disk, replace them afterwards ("quorate ca rotate", "quorate cluster-key rotate").',
  );
  lines.push(`${labelOf(member)} must join anew to come back; the data on its disk stay where they are.`);
  return lines;
};

/** A voter that is down counts in what is needed and not in what is there: removing it never costs present tolerance. */
const describeDeadVoter = (member: QuorumMember, before: QuorumReport, after: QuorumReport): string[] => {
  const lines = [`${labelOf(member)} is down: removing it takes no working replica away.`];
  if (after.toleranceNow > before.toleranceNow)
    lines.push(`Tolerance rises from ${before.toleranceNow} to ${after.toleranceNow}, because fewer votes are needed.`);
  if (after.toleranceNominal < before.toleranceNominal)
    lines.push(
      `If it came back instead, the cluster would survive ${failures(before.toleranceNominal)}; without it, ${failures(after.toleranceNominal)} until a replacement has joined.`,
    );
  return lines;
};

const failures = (count: number): string => (count === 0 ? 'no failure' : count === 1 ? '1 failure' : `${count} failures`);
const areUp = (count: number): string => (count === 1 ? 'is up' : 'are up');
const labelOf = (member: QuorumMember): string => (member.name === '' ? member.id : member.name);
