/**
 * Decides what a caller may do in a project. A cluster viewer is a viewer of every project, and operators and admins are
 * developers of every project. Project roles add to that. This file does not load zod, so every page can import it.
 */
import type { ProjectRole, ProjectRoles, Role } from './role';
import { roleAllows } from './role-allows';

/** The roles of a user, an API token or an authenticated caller. */
export type RoleHolder = { readonly role: Role; readonly projectRoles?: ProjectRoles | undefined };

/** Returns the role that was granted in a project, or null. A project can have a name such as `constructor`. */
export const getGrantedRole = (roles: ProjectRoles | undefined, project: string): ProjectRole | null =>
  roles !== undefined && Object.hasOwn(roles, project) ? (roles[project] ?? null) : null;

/** Returns true if the caller may read the resources of every project, and those of the cluster. */
export const canViewAllProjects = ({ role }: RoleHolder): boolean => roleAllows(role, 'viewer');

/** Returns true if the caller may read the resources of the project. */
export const canViewProject = (holder: RoleHolder, project: string): boolean =>
  canViewAllProjects(holder) || getGrantedRole(holder.projectRoles, project) !== null;

/** Returns true if the caller may create, change and delete the resources of the project. */
export const canManageProject = ({ role, projectRoles }: RoleHolder, project: string): boolean =>
  roleAllows(role, 'operator') || getGrantedRole(projectRoles, project) === 'developer';

/** Returns true if the caller has at least `role` in the project. */
export const hasProjectRole = (holder: RoleHolder, project: string, role: ProjectRole): boolean =>
  role === 'developer' ? canManageProject(holder, project) : canViewProject(holder, project);

/** Returns the project of a member who has a role in exactly one project, and null for every other caller. */
export const getOnlyProject = (holder: RoleHolder): string | null => {
  const projects = Object.keys(holder.projectRoles ?? {});
  return !canViewAllProjects(holder) && projects.length === 1 ? (projects[0] ?? null) : null;
};

/** Combines several sets of project roles. The highest role in each project applies. */
export const mergeProjectRoles = (sets: readonly (ProjectRoles | undefined)[]): ProjectRoles => {
  const merged: ProjectRoles = {};
  for (const [project, role] of sets.flatMap((roles) => Object.entries(roles ?? {})))
    if (getGrantedRole(merged, project) !== 'developer') merged[project] = role;
  return merged;
};

/** Returns the roles that allow only what both holders may do. This limits an API token to the roles of its creator. */
export const intersectRoles = (a: RoleHolder, b: RoleHolder): { role: Role; projectRoles: ProjectRoles } => {
  const projectRoles: ProjectRoles = {};
  for (const project of Object.keys({ ...a.projectRoles, ...b.projectRoles })) {
    if (!canViewProject(a, project) || !canViewProject(b, project)) continue;
    projectRoles[project] = canManageProject(a, project) && canManageProject(b, project) ? 'developer' : 'viewer';
  }
  return { role: roleAllows(a.role, b.role) ? b.role : a.role, projectRoles };
};

/** Returns true if `holder` may do everything that `other` may do. */
export const includesRoles = (holder: RoleHolder, other: RoleHolder): boolean =>
  roleAllows(holder.role, other.role) &&
  Object.entries(other.projectRoles ?? {}).every(([project, role]) => hasProjectRole(holder, project, role));

/** Formats project roles in the order of the project names, such as "blog=viewer, shop=developer". */
export const formatProjectRoles = (roles: ProjectRoles | undefined): string =>
  Object.entries(roles ?? {})
    .map(([project, role]) => `${project}=${role}`)
    .sort()
    .join(', ');
