import type { Member } from '@quorate/core/cluster/member';
import { MEMBER_ACTIONS, type MemberAction, type Permission } from '@quorate/core/cluster/member-actions';
import { oneLine, table } from './table';

/** What may be done with a member, one line per action. */
export const actionsView = (member: Member, actions: Readonly<Record<MemberAction, Permission>>): string => {
  const title = `${member.name === '' ? '(not started)' : member.name} (${member.id}): ${member.role}${member.isLeader ? ', leader' : ''}, ${member.phase}`;
  return `${oneLine(title)}\n\n${table(
    [
      { title: 'ACTION', cell: (action: MemberAction) => action },
      { title: 'ALLOWED', cell: (action: MemberAction) => stateOf(actions[action]) },
      { title: 'REASON', cell: (action: MemberAction) => whyOf(actions[action]) },
    ],
    MEMBER_ACTIONS,
  )}`;
};

const stateOf = (permission: Permission): string => {
  if (!permission.allowed) return 'no';
  return permission.needsForce ? 'with --force' : 'yes';
};

const whyOf = (permission: Permission): string => {
  if (permission.allowed) return permission.reason ?? '';
  return permission.instead === null ? permission.reason : `${permission.reason} ${permission.instead}`;
};
