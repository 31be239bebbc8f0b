/** Computes the changes that the user form sends, and compares an edit with concurrent changes. */

import { formatProjectRoles } from '@quorate/core/access/project-access';
import { type ProjectRoles, type Role, roleDescriptions } from '@quorate/core/access/role';
import type { User } from '@quorate/core/api/access';

export type UserEdit = { readonly displayName: string; readonly role: Role; readonly projectRoles?: ProjectRoles };
type UserFields = Pick<User, 'displayName' | 'role' | 'projectRoles' | 'state'>;

/** Extracts the editable fields of a user. */
export const toUserEdit = ({ displayName, role, projectRoles = {} }: UserFields): UserEdit => ({
  displayName,
  role,
  projectRoles,
});

/** Returns only the fields that differ from `base`, so that the request does not overwrite other fields. */
export const getChangedFields = (base: UserFields, edit: UserEdit): Partial<UserEdit> => ({
  ...(edit.displayName.trim() === base.displayName ? {} : { displayName: edit.displayName.trim() }),
  ...(edit.role === base.role ? {} : { role: edit.role }),
  ...(describeProjectRoles(edit) === describeProjectRoles(base) ? {} : { projectRoles: edit.projectRoles ?? {} }),
});

/** Returns true if the edit changes at least one field of `base`. */
export const isEdited = (base: UserFields, edit: UserEdit): boolean =>
  Object.keys(getChangedFields(base, edit)).length > 0;

/** One row of the conflict table: a field with its original, current and edited values. */
export type FieldComparison = {
  readonly label: string;
  readonly original: string;
  readonly current: string;
  readonly edited: string;
};

/** Lists the fields that were changed concurrently since the form was opened, or that the edit would change. */
export const compareUserVersions = (original: UserFields, current: UserFields, edited: UserEdit): FieldComparison[] =>
  [
    {
      label: 'Display name',
      original: original.displayName,
      current: current.displayName,
      edited: edited.displayName.trim(),
    },
    { label: 'Role', original: original.role, current: current.role, edited: edited.role },
    {
      label: 'Project roles',
      original: describeProjectRoles(original),
      current: describeProjectRoles(current),
      edited: describeProjectRoles(edited),
    },
    {
      label: 'Sign-in',
      original: formatSignInState(original),
      current: formatSignInState(current),
      edited: formatSignInState(original),
    },
  ].filter((row) => row.original !== row.current || row.edited !== row.current);

const describeProjectRoles = ({ projectRoles }: UserEdit): string => formatProjectRoles(projectRoles) || 'None';

const formatSignInState = ({ state }: UserFields): string => (state === 'disabled' ? 'Disabled' : 'Enabled');

/** Lists the roles from the lowest up to `limit`, with their descriptions. */
export const rolesUpTo = (limit: Role): readonly { readonly role: Role; readonly description: string }[] => {
  const roles = Object.keys(roleDescriptions) as Role[];
  return roles.slice(0, roles.indexOf(limit) + 1).map((role) => ({ role, description: roleDescriptions[role] }));
};
