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

/** Returns true for the roles to which the request budgets apply. Operators and administrators are trusted. */
export const isProjectMember = ({ role, projectRoles }: Roles): boolean =>
  role === 'member' || (role === 'viewer' && Object.keys(projectRoles).length > 0);

/**
 * Returns the value of `Actor.budgetOwner` for a token: its user if that user is a project member, or else the first
 * token in its chain that is. New tokens therefore never add to a member's budgets, and the tokens that an
 * administrator creates for different teams do not share theirs.
 *
 * @param ancestors - The result of `getAncestorTokens`, with the parent first.
 */
export const findBudgetOwner = (
  view: RolesView,
  record: ApiTokenRecord,
  ancestors: readonly ApiTokenRecord[],
): string | undefined => {
  if (isProjectMember(getOwnerRoles(view, record))) return record.ownerId ?? undefined;
  const chain = [record, ...ancestors];
  return chain.findLast((token, index) => isProjectMember(getTokenRoles(view, token, chain.slice(index + 1))))?.id;
};

/**
 * Returns the value of `Actor.cpuOwner`: the token's user or the first token in its chain that is restricted, either by
 * scopes or by a role below operator. A restricted caller therefore gains no CPU time by creating tokens.
 */
export const findCpuOwner = (
  view: RolesView,
  record: ApiTokenRecord,
  ancestors: readonly ApiTokenRecord[],
): string | undefined => {
  const isBelowOperator = ({ role }: Pick<Roles, 'role'>): boolean => role === 'member' || role === 'viewer';
  if (isBelowOperator(getOwnerRoles(view, record))) return record.ownerId ?? undefined;
  return [record, ...ancestors].findLast((token) => token.scopes !== null || isBelowOperator(token))?.id;
};

const getOwnerRoles = (view: RolesView, { ownerId }: ApiTokenRecord): Roles => {
  if (ownerId === null) return LOCAL_ADMINISTRATOR;
  const owner = view.users().get(ownerId)?.value;
  return owner === undefined ? { role: 'member', projectRoles: {} } : getUserRoles(view, owner);
};
