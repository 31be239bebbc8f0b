/**
 * Roles and scopes, which determine what a caller may do. Each role includes the permissions of all lower roles. Scopes
 * restrict an API token to some areas of the API. User sessions have no scopes.
 */

import * as z from 'zod';
import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';

/**
 * All cluster roles, from lowest to highest. A member has only project roles. A viewer reads everything except secrets,
 * an operator also operates the cluster, and an admin also grants access.
 */
export const ROLES = ['member', 'viewer', 'operator', 'admin'] as const;
export const RoleSchema = /*#__PURE__*/ z.enum(ROLES);
export type Role = z.infer<typeof RoleSchema>;

/** The roles in a project, from lowest to highest. A project role adds to the permissions of the cluster role. */
export const PROJECT_ROLES = ['viewer', 'developer'] as const;
export const ProjectRoleSchema = /*#__PURE__*/ z.enum(PROJECT_ROLES);
export type ProjectRole = z.infer<typeof ProjectRoleSchema>;
/** Project roles by project name. To check access, use the functions in `project-access.ts`. */
export const ProjectRolesSchema = /*#__PURE__*/ z.record(/*#__PURE__*/ z.string(), ProjectRoleSchema);
export type ProjectRoles = z.infer<typeof ProjectRolesSchema>;

/**
 * What an API procedure requires of its caller: nothing (`open`), authentication with any role (`self`), or a minimum
 * role.
 *
 * `admission` marks procedures that add a host to the cluster. The root user of a cluster host has administrator access
 * and holds the cluster's keys, so these procedures require the admin role unless `membership.admission_role` specifies
 * another role.
 */
export type AccessRule = 'open' | 'self' | 'admission' | Role;

/** The areas of the API to which an API token can be restricted. */
export const SCOPES = [
  'cluster',
  'join-tokens',
  'events',
  'access',
  'audit',
  'certificates',
  'settings',
  'jobs',
  'backups',
  'kv',
  'files',
  'vms',
] as const;
export const ScopeSchema = /*#__PURE__*/ z.enum(SCOPES);
export type Scope = z.infer<typeof ScopeSchema>;

/** What an action requires of an API token. Only a token without scopes has `unscoped`. */
export type RequiredScope = Scope | 'unscoped';

/** The scope of every route that adds a host. It is the only scope that is equivalent to full access. */
export const ADMISSION_SCOPE = 'join-tokens' satisfies Scope;

/** Returns the warning for a new token whose scopes do not limit it, or null. */
export const findScopeWarning = (role: Role, scopes: readonly Scope[] | null): string | null => {
  if (!scopes?.includes(ADMISSION_SCOPE) || (role !== 'admin' && role !== 'operator')) return null;
  const condition = role === 'admin' ? '' : ' if membership.admission_role is operator';
  return `The scope ${ADMISSION_SCOPE} is equivalent to full access${condition}. It can add a host, and root on a control plane host is an administrator.`;
};

/** Returns true if `scopes` includes `scope`. Null means that the caller is not restricted by scopes. */
export const scopeAllows = (scopes: readonly Scope[] | null, scope: RequiredScope): boolean =>
  scopes === null || (scope !== 'unscoped' && scopes.includes(scope));

/** Creates the `FORBIDDEN` error for a token that fails `scopeAllows`. `subject` is, for example, "the queue vms". */
export const missingScopeError = (
  { name, scopes }: { readonly name: string; readonly scopes: readonly Scope[] | null },
  scope: RequiredScope,
  subject: string,
): AppError =>
  new AppError('FORBIDDEN', {
    ...(scope === 'unscoped'
      ? {
          message: `${subject} could give the API token ${name} access beyond its scopes`,
          hint: 'Sign in as a user, or use an API token without scopes.',
        }
      : {
          message: `${subject} requires the scope ${scope}, which the API token ${name} does not have`,
          hint: advice`Use an API token whose scopes include ${scope}. See ${step('create-token')}.`,
        }),
    data: { neededScope: scope, scopes },
  });

/** A short description of each role, for forms and help text. */
export const roleDescriptions = {
  member: 'has access only through roles in projects',
  viewer: 'has read-only access to everything except secrets',
  operator: 'operates the cluster: transfers leadership, removes hosts, and manages VMs, jobs and backups',
  admin: 'has full access: also adds hosts, restores backups, and manages users and permissions',
} as const satisfies Record<Role, string>;

/** A short description of each project role, for forms and help text. */
export const projectRoleDescriptions = {
  viewer: 'has read-only access to the project',
  developer: 'manages the VMs, images, networks and backups of the project',
} as const satisfies Record<ProjectRole, string>;
