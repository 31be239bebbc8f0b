/**
 * Decides which actions are currently allowed on a member. The CLI, the dashboard and the API share these rules.
 *
 * The decision is based on the cluster status, which may be stale. The replica that performs an action checks again,
 * including etcd's own checks and the lag limit for promotions.
 */

import { compareNatural } from '../text/natural-order';
import { isUp, type Member } from './member';
import { previewRemoval } from './preview-change';
import { reportDependableQuorum, reportQuorum, toQuorumMember } from './quorum';
import { findStandbyBlocker } from './standby';

export const MEMBER_ACTIONS = ['transfer', 'set', 'drain', 'restart', 'promote', 'evict', 'remove', 'demote'] as const;
/**
 * - `transfer`: make the member the leader.
 * - `set`: change its leadership preference, or whether a standby replaces a failed voter.
 * - `drain`: start or end maintenance mode.
 * - `restart`: make its daemon stop etcd and restart.
 * - `promote`: make a learner or a standby a voter now.
 * - `evict`: remove a learner and roll back its join.
 * - `remove`: remove a voter or a standby from the cluster.
 * - `demote`: turn a voter into a standby.
 */
export type MemberAction = (typeof MEMBER_ACTIONS)[number];

export type Permission =
  /** If `needsForce` is true, the action must be forced and `reason` describes the risk. Otherwise `reason` is null. */
  | { readonly allowed: true; readonly needsForce: boolean; readonly reason: string | null }
  /** `instead` suggests another way to achieve the same goal, if there is one. */
  | { readonly allowed: false; readonly reason: string; readonly alternative: string | null };

/** Returns whether each action is allowed on `member`, which must be one of `members`. */
export const memberActions = (
  members: readonly Member[],
  member: Member,
): Readonly<Record<MemberAction, Permission>> => ({
  transfer: evaluateTransfer(members, member),
  set: evaluateSettingChange(members, member),
  drain: evaluateSettingChange(members, member),
  restart: evaluateRestart(members, member),
  promote: evaluatePromotion(members, member),
  evict:
    member.role === 'learner'
      ? evaluateRemoval(members, member)
      : deny(`Only learners can be evicted, and this member is a ${member.role}.`, 'Remove the member instead.'),
  remove:
    member.role !== 'learner'
      ? evaluateRemoval(members, member)
      : deny(
          'This member is a learner.',
          'Evict the learner instead. Eviction uses the same command and API call, and also rolls back the join.',
        ),
  demote: evaluateDemotion(members, member),
});

/**
 * Chooses the next leader among the ready voters, by leadership rank, then lag, then name. Returns null if there is no
 * candidate. A witness can be chosen, because even that is better than an election.
 */
export const chooseSuccessor = (members: readonly Member[]): Member | null => {
  const candidates = members.filter(
    (member) => member.role === 'voter' && member.phase === 'ready' && !member.isLeader,
  );
  return [...candidates].sort((a, b) => leadershipRank(a) - leadershipRank(b) || compareByLag(a, b))[0] ?? null;
};

/**
 * Ranks a member as a leader, where lower is better. The preferred leader has a negative rank. A member with a positive
 * rank leads only while no member with a lower rank can.
 */
export const leadershipRank = ({ leadership, maintenance }: Pick<Member, 'leadership' | 'maintenance'>): number => {
  if (leadership === 'never') return 2;
  if (maintenance !== null) return 1;
  return leadership === 'preferred' ? -1 : 0;
};

/**
 * Returns the reason why a member cannot become the leader, or null if it can. The current leader is not considered.
 */
export const findLeadershipBlocker = (member: Member): string | null => {
  if (member.role !== 'voter') return `Only a voter can become the leader, and this member is a ${member.role}.`;
  if (member.leadership === 'never') return 'This member is a witness, which votes but never becomes the leader.';
  if (member.maintenance !== null) return 'This replica is in maintenance mode.';
  if (member.phase === 'slow')
    return 'This replica is responding slowly, and as the leader it would delay every write.';
  return member.phase === 'ready'
    ? null
    : 'This replica is unreachable. A transfer would leave the cluster without a leader until the next election.';
};

/** Compares members by ascending lag, then by name. Members with unknown lag sort last. */
export const compareByLag = (a: Member, b: Member): number =>
  (a.lagEntries ?? Number.MAX_SAFE_INTEGER) - (b.lagEntries ?? Number.MAX_SAFE_INTEGER) ||
  compareNatural(a.name, b.name);

const evaluateTransfer = (members: readonly Member[], member: Member): Permission => {
  if (member.isLeader) return deny('This member is already the leader.', 'Choose another voter.');
  const blocker = findLeadershipBlocker(member) ?? findWriteBlocker(members);
  return blocker === null ? ALLOWED : deny(blocker);
};

const evaluateSettingChange = (members: readonly Member[], member: Member): Permission => {
  const blocker = member.role === 'learner' ? 'This action is not available for a learner.' : findWriteBlocker(members);
  return blocker === null ? ALLOWED : deny(blocker);
};

const evaluateRestart = (members: readonly Member[], member: Member): Permission => {
  if (member.role === 'learner') return deny('This replica is a learner and is still joining the cluster.');
  if (!isUp(member))
    return deny(
      'This replica is unreachable, so it cannot receive the restart request.',
      'Run "systemctl restart quorated" on its host.',
    );
  const blocker = findWriteBlocker(members);
  if (blocker !== null) return deny(blocker);
  if (member.role !== 'voter' || reportDependableQuorum(members).toleranceNow > 0) return ALLOWED;
  const isNeededForQuorum = reportQuorum(members.map(toQuorumMember)).toleranceNow === 0;
  const reason = isNeededForQuorum
    ? 'The cluster will not accept writes while this replica restarts.'
    : 'Some voters are responding slowly, so writes may stop while this replica restarts.';
  return { allowed: true, needsForce: true, reason };
};

const evaluatePromotion = (members: readonly Member[], member: Member): Permission => {
  if (member.role === 'voter') return deny('This member is already a voter.');
  const blocker = findWriteBlocker(members);
  if (blocker !== null) return deny(blocker);
  if (member.phase === 'slow')
    return deny(
      'This replica is responding slowly, and promoting it would put quorum at risk.',
      'Promote the replica when it is ready.',
    );
  if (member.phase === 'catching-up' || member.phase === 'ready') return ALLOWED;
  return deny(
    'This replica is unreachable, and promoting it would put quorum at risk.',
    `Start the replica, or ${member.role === 'learner' ? 'evict' : 'remove'} it.`,
  );
};

const evaluateRemoval = (members: readonly Member[], member: Member): Permission => {
  const { verdict, consequences } = previewRemoval(members.map(toQuorumMember), member.id);
  const blocker = consequences[0] ?? '';
  if (verdict === 'refused') return deny(blocker);
  return { allowed: true, needsForce: verdict === 'unsafe', reason: verdict === 'unsafe' ? blocker : null };
};

const evaluateDemotion = (members: readonly Member[], member: Member): Permission => {
  if (member.role !== 'voter') return deny(`This member is a ${member.role}, so it is already non-voting.`);
  const blocker = findStandbyBlocker(members);
  return blocker === null ? evaluateRemoval(members, member) : deny(blocker);
};

/** Returns the reason why the cluster cannot commit a change now, or null if it can. */
const findWriteBlocker = (members: readonly Member[]): string | null => {
  const quorum = reportQuorum(members.map(toQuorumMember));
  if (!quorum.hasQuorum) return `The cluster ${quorum.summary}. Restore quorum first.`;
  return members.some((member) => member.isLeader) ? null : 'The cluster has no leader. An election is in progress.';
};

const ALLOWED: Permission = { allowed: true, needsForce: false, reason: null };
const deny = (reason: string, alternative: string | null = null): Permission => ({
  allowed: false,
  reason,
  alternative,
});
