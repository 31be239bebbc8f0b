/**
 * Verifies two-factor authentication codes: six-digit TOTP codes (RFC 6238, with SHA-1 and 30-second steps) and
 * recovery codes. Each code can be used only once.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { Secret, TOTP } from 'otpauth';
import type { AccessKey } from '../authentication/signed-secrets';
import type { CredentialsRecord } from '../definitions/user';

export type SecondFactor = NonNullable<CredentialsRecord['twoFactor']>;

export const STEP_MS = 30_000;
/** The tolerated clock skew of an authenticator app, in time steps in either direction. */
const WINDOW_STEPS = 1;

/** Returns the context with which a user's TOTP secret is encrypted. */
export const totpEncryptionContext = (userId: string): string => `totp/${userId}`;

/**
 * Verifies a TOTP code in constant time. Returns the code's time step, or null unless that step is within one step of
 * the current time and later than `lastStep`.
 */
export const checkTotp = (
  base32: string,
  code: string,
  options: { nowMs: number; lastStep: number },
): number | null => {
  const totp = new TOTP({ secret: Secret.fromBase32(base32), period: STEP_MS / 1_000, digits: 6 });
  const delta = totp.validate({ token: code, timestamp: options.nowMs, window: WINDOW_STEPS });
  if (delta === null) return null;
  const step = Math.floor(options.nowMs / STEP_MS) + delta;
  return step > options.lastStep ? step : null;
};

/**
 * Verifies a TOTP or recovery code. Returns the 2FA state with the code marked as used, or null if the code is invalid.
 * The caller must save the returned state.
 *
 * @throws AppError `DECRYPTION_FAILED` if the TOTP secret cannot be decrypted.
 */
export const consumeCode = (
  key: AccessKey,
  twoFactor: SecondFactor,
  input: { code: string; userId: string; nowMs: number },
): SecondFactor | null => {
  const code = input.code.replace(/[\s-]/g, '').toLowerCase();
  if (/^\d{6}$/.test(code)) {
    const base32 = key.cipher.decrypt(twoFactor.ciphertext, totpEncryptionContext(input.userId)).toString('utf8');
    const step = checkTotp(base32, code, { nowMs: input.nowMs, lastStep: twoFactor.lastStep });
    return step === null ? null : { ...twoFactor, lastStep: step };
  }
  const digest = hashRecoveryCode(code);
  const remaining = twoFactor.recovery.filter((storedDigest) => !constantTimeEquals(storedDigest, digest));
  return remaining.length < twoFactor.recovery.length ? { ...twoFactor, recovery: remaining } : null;
};

/**
 * Returns the hex SHA-256 digest of a recovery code, ignoring case, whitespace and hyphens. A code has 80 random bits,
 * so it does not need a slow hash.
 */
export const hashRecoveryCode = (code: string): string =>
  createHash('sha256').update(code.replace(/[\s-]/g, '').toLowerCase()).digest('hex');

const constantTimeEquals = (left: string, right: string): boolean =>
  left.length === right.length && timingSafeEqual(Buffer.from(left), Buffer.from(right));
