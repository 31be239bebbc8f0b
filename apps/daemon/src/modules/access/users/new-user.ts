/** What the makers of users share. */
import { checkPassword } from '@quorate/core/access/password';
import { formatGroups } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import { encodeBase32 } from '@quorate/core/join/base32';
import type { CredentialsRow } from './store';

/** 16 base32 characters of a seed of 32 bytes. */
export const newUserId = (seed: Uint8Array): string => `u${encodeBase32(seed.subarray(0, 10))}`;

/** A password for somebody else to change at once: 100 random bits of a seed, in groups. */
export const madePassword = (seed: Uint8Array): string => formatGroups(seed.subarray(0, 13), 5).slice(0, 23);

/** The normalised password. Throws PASSWORD_REFUSED with the reason. */
export const requireGoodPassword = (text: string, userName: string): string => {
  const verdict = checkPassword(text, { userName });
  if (!verdict.ok) throw new AppError('PASSWORD_REFUSED', { message: `the password ${verdict.reason}` });
  return verdict.password;
};

export const newCredentials = (
  id: string,
  given: { readonly password: string | null; readonly mustChange: boolean },
): CredentialsRow => ({
  v: 1,
  id,
  password: given.password,
  mustChangePassword: given.mustChange,
  epoch: 1,
  lastSignInAtMs: null,
  secondFactor: null,
  pending: null,
  resetTag: null,
});
