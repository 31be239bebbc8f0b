// Computes the roles that currently apply to a user or an API token, from the in-memory access view.

import { intersectRoles, mergeProjectRoles } from '@quorate/core/access/project-access';
import { type Actor, LOCAL_ADMINISTRATOR } from '../../../platform/rpc/actor';
import type { ApiTokenRecord } from '../definitions/api-token';
import { getGroupId } from '../definitions/group';
import type { UserRecord } from '../definitions/user';
import type { AccessView } from './access-view';

type Roles = Pick<Actor, 'role' | 'projectRoles'>;
type RolesView = Pick<AccessView, 'users' | 'groups'>;

/** Returns the roles of a user, including the current project roles of the user's OIDC groups. */
export const getUserRoles = (view: Pick<AccessView, 'groups'>, user: UserRecord): Roles => {
  const groupRoles = (user.groups ?? []).map((name) => view.groups().get(getGroupId(name))?.projectRoles);
  return { role: user.role, projectRoles: mergeProjectRoles([user.projectRoles, ...groupRoles]) };
};

/**
 * Returns the roles of a token, limited to the current roles of its ancestor tokens and its owner.
 *
 * @param ancestors - The result of `getAncestorTokens`, with the parent first.
 */
export const getTokenRoles = (view: RolesView, record: ApiTokenRecord, ancestors: readonly ApiTokenRecord[]): Roles => {
  let roles = getOwnerRoles(view, record);
  for (const token of [record, ...ancestors].reverse()) {
    const projectRoles = mergeProjectRoles([token.projectRoles, token.inheritsProjectRoles ? roles.projectRoles : {}]);
    roles = intersectRoles(roles, { role: token.role, projectRoles });
  }
  return roles;
};

const getOwnerRoles = (view: RolesView, { ownerId }: ApiTokenRecord): Roles => {
  if (ownerId === null) return LOCAL_ADMINISTRATOR;
  const owner = view.users().get(ownerId)?.value;
  return owner === undefined ? { role: 'member', projectRoles: {} } : getUserRoles(view, owner);
};
