/** Previews how removing or promoting a member would change quorum and failure tolerance, and whether that is safe. */

import { AppError } from '../errors/app-error';
import { REVOKE_EXPORT_NOTICE } from '../text/pool-access';
import { outageCause } from './outage-summary';
import { type QuorumMember, reportQuorum, withSlowAsDown } from './quorum';
import type { QuorumReport, RemovalPreview } from './reports';

export type RemovalVerdict = Pick<RemovalPreview, 'before' | 'after' | 'verdict' | 'consequences'> & {
  /** The reasons for the verdict. `consequences` starts with the same messages. */
  readonly reasons: string[];
};

/**
 * Previews the removal of a member. The verdict is one of:
 * - `refused`: the member is the last voter, or there is no quorum to commit a membership change.
 * - `unsafe`: quorum would be lost, failure tolerance would drop to zero, or only one voter would remain.
 * - `safe`: any other case. A learner does not vote, so removing it is safe whenever the cluster has quorum.
 *
 * If some voters are slow, the removal is evaluated with them up and with them down, and the stricter verdict applies.
 *
 * @throws AppError `MEMBER_NOT_FOUND` if no member has this ID.
 */
export const previewRemoval = (members: readonly QuorumMember[], id: string): RemovalVerdict => {
  const member = members.find((candidate) => candidate.id === id);
  if (!member) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  const before = reportQuorum(members);
  const after = reportQuorum(members.filter((candidate) => candidate.id !== id));
  const { verdict, reasons } = allowForSlowVoters(evaluateRemoval(member, before, after), members, member);
  return {
    before,
    after,
    verdict,
    reasons: [...reasons],
    consequences: [...reasons, ...describeConsequences(member, { before, after, verdict })],
  };
};

/**
 * Returns the quorum before and after a learner's promotion. A learner that is down can increase the number of required
 * votes without adding an available vote.
 *
 * @throws AppError `MEMBER_NOT_FOUND` if no member has this ID.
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

type Evaluation = { readonly verdict: RemovalPreview['verdict']; readonly reasons: readonly string[] };

const STRICTNESS = { safe: 0, unsafe: 1, refused: 2 } as const;

const allowForSlowVoters = (
  evaluation: Evaluation,
  members: readonly QuorumMember[],
  member: QuorumMember,
): Evaluation => {
  const slow = members.filter(({ role, isSlow }) => role === 'voter' && isSlow).map(displayName);
  if (slow.length === 0 || member.role !== 'voter') return evaluation;
  const dependable = withSlowAsDown(members);
  const { verdict } = evaluateRemoval(
    member,
    reportQuorum(dependable),
    reportQuorum(dependable.filter(({ id }) => id !== member.id)),
  );
  if (STRICTNESS[verdict] <= STRICTNESS[evaluation.verdict]) return evaluation;
  const reason = `Quorate cannot verify that enough working voters would remain, because these voters are responding slowly: ${slow.join(', ')}. Try again when they are ready.`;
  return { verdict, reasons: [reason, ...evaluation.reasons] };
};

const evaluateRemoval = (member: QuorumMember, before: QuorumReport, after: QuorumReport): Evaluation => {
  if (member.role === 'voter' && before.voters === 1)
    return { verdict: 'refused', reasons: ['This member is the last voter, and a cluster needs at least one.'] };
  if (!before.hasQuorum) {
    const reasons = `Membership cannot be changed without quorum (${outageCause(before.summary)}). Restore quorum first.`;
    return { verdict: 'refused', reasons: [reasons] };
  }
  if (member.role !== 'voter')
    return {
      verdict: 'safe',
      reasons: [`This member is a ${member.role} and does not vote, so quorum and failure tolerance do not change.`],
    };
  const reasons: string[] = [];
  if (!after.hasQuorum)
    reasons.push(
      `Quorum would be lost: ${after.needed} of the remaining ${after.voters} voters would be required, and only ${after.reachable} ${areUp(after.reachable)}. etcd is expected to reject the removal, even with --force.`,
    );
  if (after.voters === 1)
    reasons.push('Only one voter would remain. If its disk fails, all cluster data will be lost.');
  if (after.hasQuorum && before.toleranceNow > 0 && after.toleranceNow === 0)
    reasons.push(
      `The cluster currently tolerates ${formatFailures(before.toleranceNow)}, and would tolerate none afterward.`,
    );
  return { verdict: reasons.length > 0 ? 'unsafe' : 'safe', reasons };
};

type RemovalOutcome = {
  readonly before: QuorumReport;
  readonly after: QuorumReport;
  readonly verdict: RemovalPreview['verdict'];
};

const describeConsequences = (member: QuorumMember, { before, after, verdict }: RemovalOutcome): string[] => {
  if (verdict === 'refused') return [];
  const lines: string[] = [];
  if (member.isLeader)
    lines.push(`${displayName(member)} is the leader, so leadership is first transferred to another voter.`);
  if (member.role === 'voter' && !member.up) lines.push(...describeDeadVoter(member, before, after));
  if (member.role === 'voter') {
    lines.push(
      `The number of voters changes from ${before.voters} to ${after.voters}. Before: ${before.summary}. After: ${after.summary}.`,
    );
    if (after.voters > 1 && after.voters % 2 === 0)
      lines.push(
        `${after.voters} voters tolerate no more failures than ${after.voters - 1}. Add a host to return to an odd number of voters.`,
      );
  }
  if (member.role === 'learner')
    lines.push('An unfinished join is rolled back. Its join token then works again, until it expires or is revoked.');
  lines.push(
    member.role === 'learner'
      ? "The host's certificates are revoked immediately."
      : "The host's certificates are revoked immediately. Like every voter, it stores the CA key and the cluster key. If untrusted people could read its disk, rotate the CA and the cluster key afterward.",
  );
  lines.push(REVOKE_EXPORT_NOTICE);
  lines.push(`To return to the cluster, ${displayName(member)} must join again. The data on its disk is not deleted.`);
  return lines;
};

/** A voter that is down provides no vote, so removing it never reduces the current failure tolerance. */
const describeDeadVoter = (member: QuorumMember, before: QuorumReport, after: QuorumReport): string[] => {
  const lines = [`${displayName(member)} is down, so removing it does not reduce the number of working hosts.`];
  if (after.toleranceNow > before.toleranceNow)
    lines.push(
      `Failure tolerance increases from ${before.toleranceNow} to ${after.toleranceNow}, because quorum requires fewer votes.`,
    );
  if (after.toleranceNominal < before.toleranceNominal)
    lines.push(
      `If this host were repaired instead, the cluster would tolerate ${formatFailures(before.toleranceNominal)}. After the removal, the cluster will tolerate ${formatFailures(after.toleranceNominal)} until a replacement joins.`,
    );
  return lines;
};

const formatFailures = (count: number): string =>
  count === 0 ? 'no failures' : count === 1 ? '1 failure' : `${count} failures`;
const areUp = (count: number): string => (count === 1 ? 'is up' : 'are up');
const displayName = (member: QuorumMember): string => (member.name === '' ? member.id : member.name);
