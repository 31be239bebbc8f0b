/** Codes of a second factor: six digits by time (RFC 6238: SHA-1, 30 s) or a recovery code. Each is good once. */
import { createHash, timingSafeEqual } from 'node:crypto';
import { Secret, TOTP } from 'otpauth';
import type { CredentialsRow } from '../users/store';
import type { AccessKey } from './signed-secrets';

export type SecondFactor = NonNullable<CredentialsRow['secondFactor']>;

export const STEP_MS = 30_000;
/** How many steps the clocks of people's telephones may be off, either way. */
const WINDOW = 1;

/** Under this the shared secret is sealed. */
export const sealContext = (userId: string): string => `totp/${userId}`;

/** The step whose code this is, at most one away from the present and behind `lastStep`; null: it is none. Compared in constant time. */
export const checkTotp = (base32: string, code: string, at: { nowMs: number; lastStep: number }): number | null => {
  const totp = new TOTP({ secret: Secret.fromBase32(base32), period: STEP_MS / 1_000, digits: 6 });
  const delta = totp.validate({ token: code, timestamp: at.nowMs, window: WINDOW });
  if (delta === null) return null;
  const step = Math.floor(at.nowMs / STEP_MS) + delta;
  return step > at.lastStep ? step : null;
};

/** The second factor without the code that was just used; null when the code is not good. Throws DECRYPTION_FAILED. */
export const useCode = (
  key: AccessKey,
  second: SecondFactor,
  use: { code: string; userId: string; nowMs: number },
): SecondFactor | null => {
  const code = use.code.replace(/[\s-]/g, '').toLowerCase();
  if (/^\d{6}$/.test(code)) {
    const base32 = key.sealer.open(second.sealed, sealContext(use.userId)).toString('utf8');
    const step = checkTotp(base32, code, { nowMs: use.nowMs, lastStep: second.lastStep });
    return step === null ? null : { ...second, lastStep: step };
  }
  const digest = recoveryDigest(code);
  const left = second.recovery.filter((each) => !isSame(each, digest));
  return left.length < second.recovery.length ? { ...second, recovery: left } : null;
};

/** The SHA-256 of a recovery code, hex, however it is written: 80 random bits need no slow hash. */
export const recoveryDigest = (code: string): string =>
  createHash('sha256').update(code.replace(/[\s-]/g, '').toLowerCase()).digest('hex');

const isSame = (left: string, right: string): boolean =>
  left.length === right.length && timingSafeEqual(Buffer.from(left), Buffer.from(right));
