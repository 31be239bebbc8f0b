/** What can be done with a member, as its buttons tell it. Pure: the rules are core's, the words are the page's. */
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

type ActionLook = { readonly verb: string; readonly icon: LucideIcon; readonly isDestructive: boolean };

export const actionLooks = {
  transfer: { verb: 'Make leader', icon: Crown, isDestructive: false },
  set: { verb: 'Change role', icon: Scale, isDestructive: false },
  drain: { verb: 'Drain', icon: Wrench, isDestructive: false },
  restart: { verb: 'Restart', icon: RotateCw, isDestructive: false },
  promote: { verb: 'Promote', icon: ArrowUpFromLine, isDestructive: false },
  demote: { verb: 'Demote', icon: ArrowDownFromLine, isDestructive: false },
  evict: { verb: 'Evict', icon: UserX, isDestructive: true },
  remove: { verb: 'Remove', icon: Trash2, isDestructive: true },
} as const satisfies Record<MemberAction, ActionLook>;

/** Told what the reader wants to do with which member. */
export type ActOnMember = (action: MemberAction, member: Member) => void;

export type MemberOffer = {
  readonly action: MemberAction;
  /** Why its button cannot be pressed now; null when it can. */
  readonly disabledReason: string | null;
  /** What leads to the same end where this never goes; null elsewhere. */
  readonly instead: string | null;
  /** What it would cost, where it goes only with force; null elsewhere. */
  readonly warning: string | null;
};

const OFFERED: Record<Member['role'], readonly MemberAction[]> = {
  voter: ['transfer', 'drain', 'restart', 'set', 'remove', 'demote'],
  standby: ['promote', 'drain', 'restart', 'set', 'remove'],
  learner: ['promote', 'evict'],
};

/** Every action that makes sense for the role of the member, the allowed ones with their warning, the others with their reason. */
export const offersOf = (members: readonly Member[], member: Member, refusal: string | null): MemberOffer[] => {
  const table = memberActions(members, member);
  return OFFERED[member.role].map((action) => {
    const permission = table[action];
    if (!permission.allowed)
      return { action, disabledReason: permission.reason, instead: permission.instead, warning: null };
    return {
      action,
      disabledReason: refusal,
      instead: null,
      warning: permission.needsForce ? permission.reason : null,
    };
  });
};
