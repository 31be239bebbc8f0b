/** What an API token is to be, and as the daemon takes it. Pure. */
import { type Role, type Scope, scopesLikeAll } from '@quorate/core/access/role';

/** The nouns of the API, in the words of an operator. */
export const scopeWords = {
  cluster: 'Cluster and replicas',
  'join-tokens': 'Join tokens',
  events: 'Events',
  jobs: 'Jobs',
  backups: 'Cluster backups',
  kv: 'Key-value store',
  files: 'Files',
  vms: 'VMs, nodes, storage, images, networks',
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

/** `scopes`: null means all. `password`: of the reader, who is asked for it where the token does not expire. */
export type NewApiToken = {
  readonly name: string;
  readonly role: Role;
  readonly scopes: readonly Scope[] | null;
  readonly lifetime: Lifetime;
  readonly password?: string;
};
type CreateInput = { name: string; role: Role; scopes?: Scope[]; ttl: string | null; password?: string };

export const toCreateInput = ({ name, role, scopes, lifetime, password = '' }: NewApiToken): CreateInput => ({
  name: name.trim(),
  role,
  ...(scopes === null ? {} : { scopes: [...scopes] }),
  ttl: lifetime === 'never' ? null : lifetime,
  ...(lifetime !== 'never' || password === '' ? {} : { password }),
});

/** What of these scopes makes an administrator's token as good as one without any, a sentence each. */
export const widenings = (role: Role, scopes: readonly Scope[]): readonly string[] =>
  role !== 'admin'
    ? []
    : scopes.flatMap((scope) =>
        scope in scopesLikeAll
          ? [`The “${scopeWords[scope]}” scope ${scopesLikeAll[scope as keyof typeof scopesLikeAll]}.`]
          : [],
      );

/** "all that an operator may", "Events, Jobs". */
export const describeScopes = (scopes: readonly Scope[] | null): string =>
  scopes === null ? 'All scopes' : scopes.map((scope) => scopeWords[scope]).join(', ');
