/**
 * Who may do what. A role is a rung of one ladder: each may do all that the rungs below it may. A scope narrows an API token to some
 * nouns; a person's session has no scopes.
 */

import { z } from 'zod';
import { currentScope } from '../versions/legacy-names';

/** From least to most: reads everything but secrets · runs the cluster · also grants access. */
export const ROLES = ['viewer', 'operator', 'admin'] as const;
export const RoleSchema = /*#__PURE__*/ z.enum(ROLES);
export type Role = z.infer<typeof RoleSchema>;

/**
 * What a procedure asks for: nothing at all, a signed-in caller of any role, or a role. `admission`: it lets a host in. Root on a host of the cluster is an
 * administrator, and holds its keys; so only administrators may, unless `membership.admission_role` says otherwise.
 */
export type AccessRule = 'open' | 'self' | 'admission' | Role;

/** The nouns an API token can be narrowed to: those that the API is divided into. */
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
/** Also accepts the legacy scope names, which stored tokens and existing scripts use. */
export const ScopeSchema = /*#__PURE__*/ z.preprocess(currentScope, /*#__PURE__*/ z.enum(SCOPES));
export type Scope = z.infer<typeof ScopeSchema>;

/** Scopes that a token with the role admin can make itself everything with, and how: told wherever scopes are chosen. */
export const scopesLikeAll = {
  'join-tokens': 'can add replicas, and the root user of any replica has administrator access',
  cluster: 'can add replicas, and the root user of any replica has administrator access',
  backups: 'can restore data, including user accounts',
} as const satisfies Partial<Record<Scope, string>>;

/** True when these scopes (null: all) include the noun. */
export const scopeAllows = (scopes: readonly Scope[] | null, scope: Scope): boolean =>
  scopes === null || scopes.includes(scope);

/** What each role is for, one sentence, for forms and help. */
export const roleWords = {
  viewer: 'has read-only access to everything except secrets',
  operator: 'operates the cluster: transfers leadership, removes replicas, and manages VMs, jobs and backups',
  admin: 'has full access: also adds replicas, restores backups, and manages users and permissions',
} as const satisfies Record<Role, string>;
