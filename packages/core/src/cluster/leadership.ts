import { AppError } from '../errors/app-error';
import { pluralize } from '../text/format';
import type { Member } from './member';
import { chooseSuccessor, compareByLag, leadershipRank, memberActions } from './member-actions';
import { reportQuorum, toQuorumMember } from './quorum';
import type { LeadershipPreview } from './reports';

/**
 * Previews a leadership transfer: the current leader, the candidates and the consequences.
 *
 * @param to - The ID of the requested leader, or null to choose the best successor.
 * @throws AppError `MEMBER_NOT_FOUND` if no member has the ID `to`.
 */
export const previewLeadership = (members: readonly Member[], to: string | null): LeadershipPreview => {
  const leader = members.find((member) => member.isLeader) ?? null;
  const target = to === null ? chooseSuccessor(members) : findById(members, to);
  const reason = target === null ? explainNoSuccessor(members) : findTransferBlocker(members, target);
  const quorum = reportQuorum(members.map(toQuorumMember));
  const successor = reason === null ? target : null;
  return {
    leader: leader && toMemberRef(leader),
    successor: successor && toMemberRef(successor),
    reason,
    candidates: members
      .filter((member) => !member.isLeader)
      .map((member) => ({ member, reason: findTransferBlocker(members, member) }))
      .sort((a, b) => Number(a.reason !== null) - Number(b.reason !== null) || compareByLag(a.member, b.member))
      .map((candidate) => ({
        ...toMemberRef(candidate.member),
        lagEntries: candidate.member.lagEntries,
        reason: candidate.reason,
      })),
    quorum,
    consequences:
      successor && leader
        ? [...describeTransfer(leader, successor, quorum.summary), ...describePreferredLeader(members, successor)]
        : [],
  };
};

const findById = (members: readonly Member[], id: string): Member => {
  const found = members.find((member) => member.id === id);
  if (!found) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  return found;
};

const findTransferBlocker = (members: readonly Member[], member: Member): string | null => {
  const permission = memberActions(members, member).transfer;
  return permission.allowed ? null : permission.reason;
};

const explainNoSuccessor = (members: readonly Member[]): string => {
  const others = members.filter((member) => member.role === 'voter' && !member.isLeader);
  return others.length === 0 ? 'There is no other voter that could become the leader.' : 'No other voter is reachable.';
};

const describeTransfer = (leader: Member, successor: Member, quorumSummary: string): string[] => {
  const lines = [
    `Leadership is transferred from ${displayName(leader)} to ${displayName(successor)}. Writes pause for a few milliseconds, but do not fail.`,
  ];
  if (successor.lagEntries !== null && successor.lagEntries > 0)
    lines.push(
      `${displayName(successor)} is ${pluralize(successor.lagEntries, 'log entry', 'log entries')} behind and must catch up before the transfer.`,
    );
  lines.push(`Quorum and failure tolerance do not change (${quorumSummary}).`);
  return lines;
};

const describePreferredLeader = (members: readonly Member[], successor: Member): string[] =>
  members.flatMap((member) =>
    leadershipRank(member) < 0 && member !== successor
      ? [
          `${displayName(member)} is the preferred leader. It becomes the leader again after it has been healthy for 10 seconds, unless it is in maintenance mode.`,
        ]
      : [],
  );

const toMemberRef = (member: Member): { id: string; name: string } => ({ id: member.id, name: member.name });
const displayName = (member: Member): string => (member.name === '' ? member.id : member.name);
