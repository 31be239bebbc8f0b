/**
 * Lists the actions that the dashboard offers for a cluster member. The rules for what is allowed come from
 * `@quorate/core`. This file adds the labels, the icons and the order.
 */
import type { Member } from '@quorate/core/cluster/member';
import { type MemberAction, memberActions } from '@quorate/core/cluster/member-actions';
import {
  ArrowDownFromLine,
  ArrowUpFromLine,
  Crown,
  type LucideIcon,
  RotateCw,
  Scale,
  Trash2,
  UserX,
  Wrench,
} from 'lucide-react';

type ActionDisplay = { readonly verb: string; readonly icon: LucideIcon; readonly isDestructive: boolean };

export const MEMBER_ACTION_DISPLAY = {
  transfer: { verb: 'Make leader', icon: Crown, isDestructive: false },
  set: { verb: 'Change role', icon: Scale, isDestructive: false },
  drain: { verb: 'Drain', icon: Wrench, isDestructive: false },
  restart: { verb: 'Restart', icon: RotateCw, isDestructive: false },
  promote: { verb: 'Promote', icon: ArrowUpFromLine, isDestructive: false },
  demote: { verb: 'Demote', icon: ArrowDownFromLine, isDestructive: false },
  evict: { verb: 'Evict', icon: UserX, isDestructive: true },
  remove: { verb: 'Remove', icon: Trash2, isDestructive: true },
} as const satisfies Record<MemberAction, ActionDisplay>;

/** Called when the user selects an action for a member. */
export type MemberActionHandler = (action: MemberAction, member: Member) => void;

/** An action as it is offered for one member. */
export type MemberActionOption = {
  readonly action: MemberAction;
  /** The reason why the action is unavailable, or null if it is available. */
  readonly disabledReason: string | null;
  /** An alternative to suggest if the action is never possible for this member, otherwise null. */
  readonly alternative: string | null;
  /** The risk of an action that must be forced, otherwise null. */
  readonly warning: string | null;
};

const ACTIONS_BY_ROLE: Record<Member['role'], readonly MemberAction[]> = {
  voter: ['transfer', 'drain', 'restart', 'set', 'remove', 'demote'],
  standby: ['promote', 'drain', 'restart', 'set', 'remove'],
  learner: ['promote', 'evict'],
};

/**
 * Lists the actions that apply to the member's role, each with its warning or the reason why it is unavailable.
 * @param disabledReason - The reason why the user cannot make any change now, or null.
 */
export const listMemberActions = (
  members: readonly Member[],
  member: Member,
  disabledReason: string | null,
): MemberActionOption[] => {
  const permissions = memberActions(members, member);
  return ACTIONS_BY_ROLE[member.role].map((action) => {
    const permission = permissions[action];
    if (!permission.allowed)
      return { action, disabledReason: permission.reason, alternative: permission.alternative, warning: null };
    return {
      action,
      disabledReason,
      alternative: null,
      warning: permission.needsForce ? permission.reason : null,
    };
  });
};
