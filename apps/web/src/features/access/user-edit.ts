/** What an edit of a user would change, and what somebody else has changed meanwhile. Pure. */
import { type Role, roleWords } from '@quorate/core/access/role';
import type { User } from '@quorate/core/api/access';

export type UserEdit = { readonly displayName: string; readonly role: Role };
type Facts = Pick<User, 'displayName' | 'role' | 'state'>;

export const editOf = ({ displayName, role }: Facts): UserEdit => ({ displayName, role });

/** Only what is different goes over the wire. */
export const changesOf = (base: Facts, edit: UserEdit): Partial<UserEdit> => ({
  ...(edit.displayName.trim() === base.displayName ? {} : { displayName: edit.displayName.trim() }),
  ...(edit.role === base.role ? {} : { role: edit.role }),
});

export const isEdited = (base: Facts, edit: UserEdit): boolean => Object.keys(changesOf(base, edit)).length > 0;

export type Divergence = { readonly what: string; readonly was: string; readonly now: string; readonly mine: string };

/** What somebody else has changed since the form was opened, or what the form would change: as it was, as it is, as the form has it. */
export const divergencesOf = (was: Facts, now: Facts, mine: UserEdit): Divergence[] =>
  [
    { what: 'Display name', was: was.displayName, now: now.displayName, mine: mine.displayName.trim() },
    { what: 'Role', was: was.role, now: now.role, mine: mine.role },
    { what: 'Sign-in', was: signInWord(was), now: signInWord(now), mine: signInWord(was) },
  ].filter((row) => row.was !== row.now || row.mine !== row.now);

const signInWord = ({ state }: Facts): string => (state === 'disabled' ? 'Disabled' : 'Enabled');

/** Why this user must stay an administrator who may sign in; null when somebody else would be left. `isComplete`: all users are known. */
export const lastAdminReason = (user: User, users: readonly User[], isComplete: boolean): string | null => {
  const isActing = (one: User): boolean => one.role === 'admin' && one.state !== 'disabled';
  if (!isComplete || !isActing(user) || users.some((other) => other.id !== user.id && isActing(other))) return null;
  return `${user.userName} is the only enabled administrator. Give another user the admin role first.`;
};

/** The roles as a choice, with what each is for; those above `limit` are left out. */
export const rolesUpTo = (limit: Role): readonly { readonly role: Role; readonly words: string }[] => {
  const ladder = Object.keys(roleWords) as Role[];
  return ladder.slice(0, ladder.indexOf(limit) + 1).map((role) => ({ role, words: roleWords[role] }));
};
