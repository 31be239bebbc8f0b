/**
 * What may be done with each member now, and why not: one table for CLI, page and API.
 *
 * Pure. "Allowed" means that the picture of the cluster speaks for it; the replica that carries it out looks again (etcd's own checks and the
 * lag gate of a promotion included). What can never be done is in the table as well, with what to do instead.
 */
import { isUp, type Member } from './member';
import { inNaturalOrder } from './natural-order';
import { previewRemoval } from './preview-change';
import { reportDependableQuorum, reportQuorum, toQuorumMember } from './quorum';
import { whyNoStandby } from './standby';

export const MEMBER_ACTIONS = ['transfer', 'set', 'drain', 'restart', 'promote', 'evict', 'remove', 'demote'] as const;
/**
 * - `transfer`: make it the leader
 * - `set`: say whether it is to lead, or whether a standby takes the place of a voter
 * - `drain`: put it under maintenance, or end that
 * - `restart`: have its daemon stop etcd and begin anew
 * - `promote`: give a learner or a standby its vote now
 * - `evict`: remove a learner, and undo its join
 * - `remove`: take a voter or a standby out of the cluster
 * - `demote`: take the vote of a voter, and keep it as a standby
 */
export type MemberAction = (typeof MEMBER_ACTIONS)[number];

export type Permission =
  /** `needsForce`: it goes only with force; `reason` says what it costs then, and is null otherwise. */
  | { readonly allowed: true; readonly needsForce: boolean; readonly reason: string | null }
  /** `instead` is what leads to the same end, where something does. */
  | { readonly allowed: false; readonly reason: string; readonly instead: string | null };

/** What may be done with this member in this cluster. The member is one of `members`. */
export const memberActions = (
  members: readonly Member[],
  member: Member,
): Readonly<Record<MemberAction, Permission>> => ({
  transfer: judgeTransfer(members, member),
  set: judgeDuty(members, member),
  drain: judgeDuty(members, member),
  restart: judgeRestart(members, member),
  promote: judgePromote(members, member),
  evict:
    member.role === 'learner'
      ? judgeRemoval(members, member)
      : no(`Only learners can be evicted, and this member is a ${member.role}.`, 'Remove the member instead.'),
  remove:
    member.role !== 'learner'
      ? judgeRemoval(members, member)
      : no(
          'This member is a learner.',
          'Evict the learner instead. Eviction uses the same command and API call, and also rolls back the join.',
        ),
  demote: judgeDemote(members, member),
});

/** The voter that should lead next: in contact, least reluctant, least behind, then by name; null when there is none. Even a witness is better than an election. */
export const chooseSuccessor = (members: readonly Member[]): Member | null => {
  const able = members.filter((member) => member.role === 'voter' && member.phase === 'ready' && !member.isLeader);
  return [...able].sort((a, b) => reluctanceOf(a) - reluctanceOf(b) || byLag(a, b))[0] ?? null;
};

/** Below 0: it is to lead. Above 0: it leads only as long as nobody with less can. */
export const reluctanceOf = ({ leadership, maintenance }: Pick<Member, 'leadership' | 'maintenance'>): number => {
  if (leadership === 'never') return 2;
  if (maintenance !== null) return 1;
  return leadership === 'preferred' ? -1 : 0;
};

/** Why this member cannot lead, whoever leads now; null when it can. */
export const whyNotLead = (member: Member): string | null => {
  if (member.role !== 'voter') return `Only a voter can become the leader, and this member is a ${member.role}.`;
  if (member.leadership === 'never') return 'This member is a witness, which votes but never becomes the leader.';
  if (member.maintenance !== null) return 'This replica is in maintenance mode.';
  if (member.phase === 'slow')
    return 'This replica is responding slowly, and as the leader it would delay every write.';
  return member.phase === 'ready'
    ? null
    : 'This replica is unreachable. A transfer would leave the cluster without a leader until the next election.';
};

/** Least behind first; unknown last. */
export const byLag = (a: Member, b: Member): number =>
  (a.lagEntries ?? Number.MAX_SAFE_INTEGER) - (b.lagEntries ?? Number.MAX_SAFE_INTEGER) ||
  inNaturalOrder(a.name, b.name);

const judgeTransfer = (members: readonly Member[], member: Member): Permission => {
  if (member.isLeader) return no('This member is already the leader.', 'Choose another voter.');
  const why = whyNotLead(member) ?? whyNoChange(members);
  return why === null ? yes : no(why);
};

const judgeDuty = (members: readonly Member[], member: Member): Permission => {
  const why = member.role === 'learner' ? 'This action is not available for a learner.' : whyNoChange(members);
  return why === null ? yes : no(why);
};

const judgeRestart = (members: readonly Member[], member: Member): Permission => {
  if (member.role === 'learner') return no('This replica is a learner and is still joining the cluster.');
  if (!isUp(member))
    return no(
      'This replica is unreachable, so it cannot receive the restart request.',
      'Run "systemctl restart quorated" on its host.',
    );
  const why = whyNoChange(members);
  if (why !== null) return no(why);
  if (member.role !== 'voter' || reportDependableQuorum(members).toleranceNow > 0) return yes;
  const isNeeded = reportQuorum(members.map(toQuorumMember)).toleranceNow === 0;
  const reason = isNeeded
    ? 'The cluster will not accept writes while this replica restarts.'
    : 'Some voters are responding slowly, so writes may stop while this replica restarts.';
  return { allowed: true, needsForce: true, reason };
};

const judgePromote = (members: readonly Member[], member: Member): Permission => {
  if (member.role === 'voter') return no('This member is already a voter.');
  const why = whyNoChange(members);
  if (why !== null) return no(why);
  if (member.phase === 'slow')
    return no(
      'This replica is responding slowly, and promoting it would put quorum at risk.',
      'Promote the replica when it is ready.',
    );
  if (member.phase === 'catching-up' || member.phase === 'ready') return yes;
  return no(
    'This replica is unreachable, and promoting it would put quorum at risk.',
    `Start the replica, or ${member.role === 'learner' ? 'evict' : 'remove'} it.`,
  );
};

const judgeRemoval = (members: readonly Member[], member: Member): Permission => {
  const { verdict, consequences } = previewRemoval(members.map(toQuorumMember), member.id);
  const why = consequences[0] ?? '';
  if (verdict === 'refused') return no(why);
  return { allowed: true, needsForce: verdict === 'unsafe', reason: verdict === 'unsafe' ? why : null };
};

const judgeDemote = (members: readonly Member[], member: Member): Permission => {
  if (member.role !== 'voter') return no(`This member is a ${member.role}, so it is already non-voting.`);
  const why = whyNoStandby(members);
  return why === null ? judgeRemoval(members, member) : no(why);
};

/** Why the cluster can commit no change now; null when it can. */
const whyNoChange = (members: readonly Member[]): string | null => {
  const quorum = reportQuorum(members.map(toQuorumMember));
  if (!quorum.hasQuorum) return `The cluster ${quorum.summary}. Restore quorum first.`;
  return members.some((member) => member.isLeader) ? null : 'The cluster has no leader. An election is in progress.';
};

const yes: Permission = { allowed: true, needsForce: false, reason: null };
const no = (reason: string, instead: string | null = null): Permission => ({ allowed: false, reason, instead });
