import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { memberLabel } from '../../components/member-label';
import { MEMBER_PHASE_STYLES } from '../../components/member-phase-label';
import { capitalize } from '../../lib/format';

/** Describes the differences between two cluster statuses for screen readers, with one sentence per change. */
export const describeChanges = (before: ClusterStatus, after: ClusterStatus): string[] => {
  const lines: string[] = [];
  const previousMembers = new Map(before.members.map((member) => [member.id, member]));
  for (const member of after.members) lines.push(...describeMember(previousMembers.get(member.id), member));
  const remainingIds = new Set(after.members.map((member) => member.id));
  for (const member of before.members)
    if (!remainingIds.has(member.id)) lines.push(`${memberLabel(member)} was removed.`);
  if (before.leaderId !== after.leaderId) lines.push(describeLeader(after));
  if (before.quorum.summary !== after.quorum.summary) lines.push(`${capitalize(after.quorum.summary)}.`);
  return lines;
};

const describeMember = (before: Member | undefined, after: Member): string[] => {
  if (!before) return [`${memberLabel(after)} was added as a ${after.role}.`];
  const lines: string[] = [];
  if (before.role !== after.role) lines.push(`${memberLabel(after)} is now a ${after.role}.`);
  if (before.phase !== after.phase)
    lines.push(`${memberLabel(after)} is now ${MEMBER_PHASE_STYLES[after.phase].label.toLowerCase()}.`);
  return lines;
};

const describeLeader = (status: ClusterStatus): string => {
  const leader = status.members.find((member) => member.id === status.leaderId);
  return leader ? `${memberLabel(leader)} is now the leader.` : 'The cluster has no leader.';
};
