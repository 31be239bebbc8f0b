/** The options and values of the "Create API token" form, and their conversion to API input. */
import type { ProjectRoles, Role, Scope } from '@quorate/core/access/role';

export const scopeLabels = {
  cluster: 'Cluster and hosts',
  'join-tokens': 'Join tokens',
  events: 'Events',
  jobs: 'Jobs',
  backups: 'Cluster backups',
  kv: 'Key-value store',
  files: 'Files',
  vms: 'VMs, hosts, storage, images, networks',
  certificates: 'Certificates',
  settings: 'Settings',
  access: 'Users, API tokens, sessions',
  audit: 'Audit log',
} as const satisfies Record<Scope, string>;

export const lifetimes = [
  { value: '1d', label: '1 day' },
  { value: '30d', label: '30 days' },
  { value: '90d', label: '90 days' },
  { value: '366d', label: '1 year' },
  { value: 'never', label: 'Never' },
] as const;
export type Lifetime = (typeof lifetimes)[number]['value'];

/**
 * The values of the form. `scopes` is null for all scopes. `password` is the current user's password, which the form
 * asks for if the token never expires.
 */
export type NewApiToken = {
  readonly name: string;
  readonly role: Role;
  readonly projectRoles?: ProjectRoles;
  readonly scopes: readonly Scope[] | null;
  readonly lifetime: Lifetime;
  readonly password?: string;
};
type CreateInput = {
  name: string;
  role: Role;
  projectRoles?: ProjectRoles;
  scopes?: Scope[];
  ttl: string | null;
  password?: string;
};

/**
 * Converts the form values to the input of `access.tokens.create`. The password is sent only for a token that never
 * expires.
 */
export const toCreateTokenInput = ({
  name,
  role,
  projectRoles = {},
  scopes,
  lifetime,
  password = '',
}: NewApiToken): CreateInput => ({
  name: name.trim(),
  role,
  ...(Object.keys(projectRoles).length > 0 && { projectRoles }),
  ...(scopes === null ? {} : { scopes: [...scopes] }),
  ttl: lifetime === 'never' ? null : lifetime,
  ...(lifetime !== 'never' || password === '' ? {} : { password }),
});

/** Formats a token's scopes, for example "Events, Jobs". Null means "All scopes". */
export const describeScopes = (scopes: readonly Scope[] | null): string =>
  scopes === null ? 'All scopes' : scopes.map((scope) => scopeLabels[scope]).join(', ');
