/** What a cluster would survive after a member is removed or promoted, and whether it may be. Pure. */
import type { QuorumReport, RemovalPreview } from '../api/cluster';
import { AppError } from '../errors/app-error';
import { outageCause } from './outage-summary';
import { type QuorumMember, reportQuorum, withSlowAsDown } from './quorum';

export type RemovalVerdict = Pick<RemovalPreview, 'before' | 'after' | 'verdict' | 'consequences'> & {
  /** For the verdict: the first of the consequences. */
  readonly reasons: string[];
};

/**
 * What removing a member would leave. The verdict of a voter:
 * - `refused`: it is the last voter, or there is no quorum to commit any change of membership
 * - `unsafe`: quorum would be gone, tolerance would drop to none, or one voter alone would hold the data
 * - `safe`: everything else; a learner has no vote, so it is safe whenever the change can be committed at all
 *
 * While voters are slow, the stricter of two verdicts applies: the one with them up, and the one with them down.
 *
 * @throws AppError MEMBER_NOT_FOUND when no member has this id.
 */
export const previewRemoval = (members: readonly QuorumMember[], id: string): RemovalVerdict => {
  const member = members.find((candidate) => candidate.id === id);
  if (!member) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  const before = reportQuorum(members);
  const after = reportQuorum(members.filter((candidate) => candidate.id !== id));
  const { verdict, why } = allowForSlowVoters(judgeRemoval(member, before, after), members, member);
  return {
    before,
    after,
    verdict,
    reasons: [...why],
    consequences: [...why, ...describeAftermath(member, { before, after, verdict })],
  };
};

/**
 * What a vote for a learner would change. The member counts as it is now: a learner that is down raises what is needed and adds nothing.
 *
 * @throws AppError MEMBER_NOT_FOUND when no member has this id.
 */
export const previewPromotion = (
  members: readonly QuorumMember[],
  id: string,
): { before: QuorumReport; after: QuorumReport } => {
  if (!members.some((member) => member.id === id))
    throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  const voting = members.map((member) => (member.id === id ? { ...member, role: 'voter' as const } : member));
  return { before: reportQuorum(members), after: reportQuorum(voting) };
};

type Judgement = { readonly verdict: RemovalPreview['verdict']; readonly why: readonly string[] };

const STRICTNESS = { safe: 0, unsafe: 1, refused: 2 } as const;

const allowForSlowVoters = (
  judgement: Judgement,
  members: readonly QuorumMember[],
  member: QuorumMember,
): Judgement => {
  const slow = members.filter(({ role, isSlow }) => role === 'voter' && isSlow).map(labelOf);
  if (slow.length === 0 || member.role !== 'voter') return judgement;
  const dependable = withSlowAsDown(members);
  const { verdict } = judgeRemoval(
    member,
    reportQuorum(dependable),
    reportQuorum(dependable.filter(({ id }) => id !== member.id)),
  );
  if (STRICTNESS[verdict] <= STRICTNESS[judgement.verdict]) return judgement;
  const why = `Quorate cannot verify that enough working voters would remain, because these voters are responding slowly: ${slow.join(', ')}. Try again when they are ready.`;
  return { verdict, why: [why, ...judgement.why] };
};

const judgeRemoval = (member: QuorumMember, before: QuorumReport, after: QuorumReport): Judgement => {
  if (member.role === 'voter' && before.voters === 1)
    return { verdict: 'refused', why: ['This member is the last voter, and a cluster needs at least one.'] };
  if (!before.hasQuorum) {
    const why = `Membership cannot be changed without quorum (${outageCause(before.summary)}). Restore quorum first.`;
    return { verdict: 'refused', why: [why] };
  }
  if (member.role !== 'voter')
    return {
      verdict: 'safe',
      why: [`This member is a ${member.role} and does not vote, so quorum and failure tolerance do not change.`],
    };
  const why: string[] = [];
  if (!after.hasQuorum)
    why.push(
      `Quorum would be lost: ${after.needed} of the remaining ${after.voters} voters would be required, and only ${after.reachable} ${areUp(after.reachable)}. etcd is expected to reject the removal, even with --force.`,
    );
  if (after.voters === 1) why.push('Only one voter would remain. If its disk fails, all cluster data will be lost.');
  if (after.hasQuorum && before.toleranceNow > 0 && after.toleranceNow === 0)
    why.push(`The cluster currently tolerates ${failures(before.toleranceNow)}, and would tolerate none afterward.`);
  return { verdict: why.length > 0 ? 'unsafe' : 'safe', why };
};

type Aftermath = {
  readonly before: QuorumReport;
  readonly after: QuorumReport;
  readonly verdict: RemovalPreview['verdict'];
};

const describeAftermath = (member: QuorumMember, { before, after, verdict }: Aftermath): string[] => {
  if (verdict === 'refused') return [];
  const lines: string[] = [];
  if (member.isLeader)
    lines.push(`${labelOf(member)} is the leader, so leadership is first transferred to another voter.`);
  if (member.role === 'voter' && !member.up) lines.push(...describeDeadVoter(member, before, after));
  if (member.role === 'voter') {
    lines.push(
      `The number of voters changes from ${before.voters} to ${after.voters}. Before: ${before.summary}. After: ${after.summary}.`,
    );
    if (after.voters > 1 && after.voters % 2 === 0)
      lines.push(
        `${after.voters} voters tolerate no more failures than ${after.voters - 1}. Add a replica to return to an odd number of voters.`,
      );
  }
  lines.push(
    member.role === 'learner'
      ? "The replica's certificates are revoked immediately."
      : 'The replica\'s certificates are revoked immediately. Like every voter, it stores the CA key and the cluster key. If untrusted people could read its disk, run "quorate ca rotate start" and "quorate cluster-key rotate" afterward.',
  );
  lines.push(`To return to the cluster, ${labelOf(member)} must join again. The data on its disk is not deleted.`);
  return lines;
};

/** A voter that is down counts in what is needed and not in what is there: removing it never costs present tolerance. */
const describeDeadVoter = (member: QuorumMember, before: QuorumReport, after: QuorumReport): string[] => {
  const lines = [`${labelOf(member)} is down, so removing it does not reduce the number of working replicas.`];
  if (after.toleranceNow > before.toleranceNow)
    lines.push(
      `Failure tolerance increases from ${before.toleranceNow} to ${after.toleranceNow}, because quorum requires fewer votes.`,
    );
  if (after.toleranceNominal < before.toleranceNominal)
    lines.push(
      `If this replica were repaired instead, the cluster would tolerate ${failures(before.toleranceNominal)}. After the removal, the cluster will tolerate ${failures(after.toleranceNominal)} until a replacement joins.`,
    );
  return lines;
};

const failures = (count: number): string =>
  count === 0 ? 'no failures' : count === 1 ? '1 failure' : `${count} failures`;
const areUp = (count: number): string => (count === 1 ? 'is up' : 'are up');
const labelOf = (member: QuorumMember): string => (member.name === '' ? member.id : member.name);
