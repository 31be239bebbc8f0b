/** Helpers that all ways of creating a user share: the initial setup, the users API and the first OIDC sign-in. */
import { checkPassword } from '@quorate/core/access/password';
import { formatGroups } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import { encodeBase32 } from '@quorate/core/join/base32';
import type { CredentialsRecord } from '../definitions/user';

/** Derives a user ID from a random seed: "u" followed by 16 base32 characters. */
export const newUserId = (seed: Uint8Array): string => `u${encodeBase32(seed.subarray(0, 10))}`;

/** Derives a temporary password with 100 random bits from a seed, as four groups of five base32 characters. */
export const deriveTemporaryPassword = (seed: Uint8Array): string => formatGroups(seed.subarray(0, 13), 5).slice(0, 23);

/**
 * Checks a password against the policy and returns it normalized.
 *
 * @throws AppError `PASSWORD_REFUSED` with the reason.
 */
export const requireStrongPassword = (text: string, userName: string): string => {
  const verdict = checkPassword(text, { userName });
  if (!verdict.ok) throw new AppError('PASSWORD_REFUSED', { message: `the password ${verdict.reason}` });
  return verdict.password;
};

/** Creates the credentials record of a new user. `password` is the hash, or null for an OIDC-only user. */
export const newCredentials = (
  id: string,
  options: { readonly password: string | null; readonly mustChange: boolean },
): CredentialsRecord => ({
  v: 1,
  id,
  password: options.password,
  mustChangePassword: options.mustChange,
  epoch: 1,
  lastSignInAtMs: null,
  twoFactor: null,
  pending: null,
  resetTag: null,
});
