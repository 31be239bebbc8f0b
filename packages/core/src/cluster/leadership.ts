import type { LeadershipPreview } from '../api/cluster';
import { AppError } from '../errors/app-error';
import { pluralize } from '../text/format';
import type { Member } from './member';
import { byLag, chooseSuccessor, memberActions, reluctanceOf } from './member-actions';
import { reportQuorum, toQuorumMember } from './quorum';

/**
 * Who leads, who could, and what handing leadership over would mean. Pure.
 *
 * @param to Id of the wanted leader; null for the best successor.
 * @throws AppError MEMBER_NOT_FOUND when no member has this id.
 */
export const previewLeadership = (members: readonly Member[], to: string | null): LeadershipPreview => {
  const leader = members.find((member) => member.isLeader) ?? null;
  const wanted = to === null ? chooseSuccessor(members) : findById(members, to);
  const reason = wanted === null ? whyNobody(members) : refusalOf(members, wanted);
  const quorum = reportQuorum(members.map(toQuorumMember));
  const successor = reason === null ? wanted : null;
  return {
    leader: leader && named(leader),
    successor: successor && named(successor),
    reason,
    candidates: members
      .filter((member) => !member.isLeader)
      .map((member) => ({ member, reason: refusalOf(members, member) }))
      .sort((a, b) => Number(a.reason !== null) - Number(b.reason !== null) || byLag(a.member, b.member))
      .map((candidate) => ({
        ...named(candidate.member),
        lagEntries: candidate.member.lagEntries,
        reason: candidate.reason,
      })),
    quorum,
    consequences:
      successor && leader ? [...describe(leader, successor, quorum.summary), ...comesBack(members, successor)] : [],
  };
};

const findById = (members: readonly Member[], id: string): Member => {
  const found = members.find((member) => member.id === id);
  if (!found) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  return found;
};

const refusalOf = (members: readonly Member[], member: Member): string | null => {
  const permission = memberActions(members, member).transfer;
  return permission.allowed ? null : permission.reason;
};

const whyNobody = (members: readonly Member[]): string => {
  const others = members.filter((member) => member.role === 'voter' && !member.isLeader);
  return others.length === 0 ? 'There is no other voter that could become the leader.' : 'No other voter is reachable.';
};

const describe = (leader: Member, successor: Member, words: string): string[] => {
  const lines = [
    `Leadership is transferred from ${labelOf(leader)} to ${labelOf(successor)}. Writes pause for a few milliseconds, but do not fail.`,
  ];
  if (successor.lagEntries !== null && successor.lagEntries > 0)
    lines.push(
      `${labelOf(successor)} is ${pluralize(successor.lagEntries, 'log entry', 'log entries')} behind and must catch up before the transfer.`,
    );
  lines.push(`Quorum and failure tolerance do not change (${words}).`);
  return lines;
};

const comesBack = (members: readonly Member[], successor: Member): string[] =>
  members.flatMap((member) =>
    reluctanceOf(member) < 0 && member !== successor
      ? [
          `${labelOf(member)} is the preferred leader. It becomes the leader again after it has been healthy for 10 seconds, unless it is in maintenance mode.`,
        ]
      : [],
  );

const named = (member: Member): { id: string; name: string } => ({ id: member.id, name: member.name });
const labelOf = (member: Member): string => (member.name === '' ? member.id : member.name);
