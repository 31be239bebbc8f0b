/**
 * Decides which scope a route requires of an API token. A change that requires the admin role is closed to tokens with
 * scopes unless this file lists it, so that a new route cannot let a token obtain more than it has.
 */
import { ADMISSION_SCOPE, type RequiredScope } from '@quorate/core/access/role';
import { type ProcedureMeta, restTags } from './init';

/**
 * The administrators' changes that a token with scopes may make. Never list a route that creates or reveals a credential
 * or a key, grants a role, reads or replaces the cluster's data, sends data to a destination that the caller chooses, or
 * gives access to a host's files, devices or configuration.
 */
export const SCOPED_ADMIN_ROUTES: ReadonlySet<string> = new Set([
  'POST /v1/project-members/{project}/revoke',
  'DELETE /v1/backups/{name}',
  'POST /v1/backups/{name}/undelete',
  'POST /v1/acme/renew',
  // `SCOPED_SETTING_KEYS` limits this route.
  'PATCH /v1/settings/cluster',
  'POST /v1/host-update-checks',
  'POST /v1/host-operation',
  'POST /v1/cluster-shutdown',
  'POST /v1/ha/suspend',
  'POST /v1/ha/resume',
  'POST /v1/ha/nodes/{name}/confirm-off',
  'POST /v1/projects',
  'PUT /v1/projects/{name}',
  'PATCH /v1/projects/{name}/metadata',
  'DELETE /v1/projects/{name}',
  'POST /v1/network-plans',
  'POST /v1/networks',
  'PATCH /v1/networks/{name}',
  'PATCH /v1/networks/{name}/metadata',
  'DELETE /v1/networks/{name}',
  'POST /v1/vms/{name}/move/plan',
  'POST /v1/vms/{name}/move',
]);

/** Returns what a procedure requires of an API token, or null if it accepts any scopes. */
export const getRequiredScope = ({ access = 'admin', scope, rest }: ProcedureMeta): RequiredScope | null => {
  if (access === 'open' || access === 'self') return null;
  if (access === 'admission') return ADMISSION_SCOPE;
  if (access === 'admin' && rest?.method !== 'GET' && !SCOPED_ADMIN_ROUTES.has(`${rest?.method} ${rest?.path}`))
    return 'unscoped';
  return scope ?? (rest === undefined ? null : restTags[rest.tag]);
};
