import { isLoopbackHost, withoutBrackets } from '../text/address';
import type { OidcConfig } from './oidc-schema';
import type { RuleProblem } from './rule-problem';
import type { Config } from './schema';

/** Validates the `access.oidc` settings: the issuer URL, the client secret, the scopes and the role mapping. */
export const checkAccess = ({ access: { oidc } }: Config): RuleProblem[] =>
  oidc === undefined ? [] : [...checkIssuer(oidc), ...checkSecret(oidc), ...checkScopes(oidc), ...checkRoles(oidc)];

const oidcKey = (name: keyof OidcConfig): string => `access.oidc.${name}`;

const checkIssuer = ({ issuer: value, allow_insecure_issuer: allowInsecure }: OidcConfig): RuleProblem[] => {
  const key = oidcKey('issuer');
  const insecureKey = oidcKey('allow_insecure_issuer');
  const problem = (rule: string, related: string[] = []): RuleProblem[] => [{ key, value, rule, related }];
  const url = URL.canParse(value) ? new URL(value) : null;
  if (url === null || !['https:', 'http:'].includes(url.protocol))
    return problem('must be the URL of the OIDC provider, for example https://id.example.com');
  if (url.username !== '' || url.password !== '') return problem('must not contain a username or password');
  if (/[?#]/.test(value)) return problem('must not contain a query string or fragment');
  if (url.protocol === 'https:') {
    if (!allowInsecure) return [];
    return [
      {
        key: insecureKey,
        value: allowInsecure,
        rule: `must be false because ${key} already uses https`,
        related: [key],
      },
    ];
  }
  if (!isLoopbackHost(withoutBrackets(url.hostname)))
    return problem('must use https; otherwise an attacker on the network could sign in as any user');
  return allowInsecure
    ? []
    : problem(`must use https. To allow http for a provider on this host, set ${insecureKey} to true`, [insecureKey]);
};

const checkSecret = ({ client_secret: secret, client_secret_path: path }: OidcConfig): RuleProblem[] => {
  const keys = { secret: oidcKey('client_secret'), path: oidcKey('client_secret_path') };
  if (secret === undefined || path === undefined) return [];
  return [{ key: keys.secret, value: secret, rule: `cannot be set together with ${keys.path}`, related: [keys.path] }];
};

const checkScopes = ({ scopes: value }: OidcConfig): RuleProblem[] => {
  const problem = (rule: string): RuleProblem[] => [{ key: oidcKey('scopes'), value, rule, related: [] }];
  if (!/^[\x21\x23-\x5b\x5d-\x7e]+( [\x21\x23-\x5b\x5d-\x7e]+)*$/.test(value))
    return problem('must be a list of scopes separated by single spaces');
  return value.split(' ').includes('openid')
    ? []
    : problem('must include openid, which the provider requires to identify the user');
};

const checkRoles = ({ role_map: map, default_role: role }: OidcConfig): RuleProblem[] => {
  if (role !== undefined || Object.keys(map ?? {}).length > 0) return [];
  const rule = `must have at least one entry unless ${oidcKey('default_role')} is set; otherwise no user could sign in`;
  return [{ key: oidcKey('role_map'), value: map, rule, related: [oidcKey('default_role')] }];
};
