import type { Member } from '@quorate/core/cluster/member';
import { MEMBER_ACTIONS, type MemberAction, type Permission } from '@quorate/core/cluster/member-actions';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatTable } from './table';

/** Formats the output of `quorate cluster member list --actions`: whether each action is allowed on a member, and why not. */
export const formatMemberActions = (member: Member, actions: Readonly<Record<MemberAction, Permission>>): string => {
  const title = `${member.name === '' ? '(not started)' : member.name} (${member.id}): ${member.role}${member.isLeader ? ', leader' : ''}, ${member.phase}`;
  return `${sanitizeLine(title)}\n\n${formatTable(
    [
      { title: 'ACTION', cell: (action: MemberAction) => action },
      { title: 'ALLOWED', cell: (action: MemberAction) => formatAllowed(actions[action]) },
      { title: 'REASON', cell: (action: MemberAction) => formatReason(actions[action]) },
    ],
    MEMBER_ACTIONS,
  )}`;
};

const formatAllowed = (permission: Permission): string => {
  if (!permission.allowed) return 'no';
  return permission.needsForce ? 'with --force' : 'yes';
};

const formatReason = (permission: Permission): string => {
  if (permission.allowed) return permission.reason ?? '';
  return permission.alternative === null ? permission.reason : `${permission.reason} ${permission.alternative}`;
};
