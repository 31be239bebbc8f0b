/** What the claims of the identity provider mean here: a role, a name to sign in by, a name to call somebody by. Pure. */
import { ROLES, type Role } from '@quorate/core/access/role';
import { DisplayNameSchema } from '@quorate/core/access/user-name';
import type { OidcConfig } from '@quorate/core/config/oidc-schema';

export type Claims = Readonly<Record<string, unknown>>;

/** A claim by its name as it is, else by the path that its dots make; undefined when there is none. */
export const claimAt = (claims: Claims, name: string): unknown => {
  if (Object.hasOwn(claims, name)) return claims[name];
  let at: unknown = claims;
  for (const part of name.split('.')) {
    if (typeof at !== 'object' || at === null || !Object.hasOwn(at, part)) return undefined;
    at = (at as Claims)[part];
  }
  return at;
};

/** The highest role that the claim is mapped to, else the default role; null: nobody said that this person may come in. */
export const roleOf = (
  claims: Claims,
  config: Pick<OidcConfig, 'role_claim' | 'role_map' | 'default_role'>,
): Role | null => {
  const claim = claimAt(claims, config.role_claim);
  const values = new Set(Array.isArray(claim) ? claim : [claim]);
  const mapped = Object.entries(config.role_map ?? {}).flatMap(([value, role]) => (values.has(value) ? [role] : []));
  return ROLES.findLast((role) => mapped.includes(role)) ?? config.default_role ?? null;
};

/** Room for what is put behind a name that somebody has already. */
const NAME_LENGTH = 56;

/** A user name made of what the provider calls the person. Never decides who somebody is: only the subject does. */
export const userNameOf = (claims: Claims): string => {
  for (const name of ['preferred_username', 'email', 'nickname', 'name']) {
    const text = claims[name];
    if (typeof text !== 'string') continue;
    const plain = text
      .normalize('NFKD')
      .replaceAll(/\p{M}/gu, '')
      .toLowerCase()
      .replaceAll(/[^a-z0-9._@-]+/g, '-')
      .replace(/^[^a-z0-9]+/, '')
      .slice(0, NAME_LENGTH)
      .replace(/[^a-z0-9]+$/, '');
    if (plain !== '') return plain;
  }
  return 'user';
};

/** Null when the provider tells none that can be shown. */
export const displayNameOf = (claims: Claims): string | null =>
  DisplayNameSchema.safeParse(claims['name']).data ?? null;
