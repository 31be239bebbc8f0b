/**
 * Lets users change their own password and two-factor authentication. These changes require the current password, and
 * wrong passwords are throttled like failed sign-ins.
 */

import { normalizePassword } from '@quorate/core/access/password';
import { formatGroups } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import { encodeBase32 } from '@quorate/core/join/base32';
import { advice, step } from '@quorate/core/steps/advice';
import { chunkText } from '@quorate/core/text/strings';
import type { Clock } from '@quorate/kit/clock';
import { Secret, TOTP } from 'otpauth';
import type { ActorMutationContext } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import { type AccessKeyGetter, requireKey } from '../authentication/signed-secrets';
import type { SessionsStore } from '../definitions/session';
import type { CredentialsRecord, StoredUser, UsersStore } from '../definitions/user';
import { saveWithNewEpoch } from '../sessions/revoke-sessions';
import type { Throttle } from '../sessions/throttle';
import { checkTotp, hashRecoveryCode, totpEncryptionContext } from '../sessions/two-factor-codes';
import { requireStrongPassword } from './new-user';
import type { PasswordHasher } from './password-hash';

type AccountDeps = {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly store: SessionsStore;
  readonly hasher: PasswordHasher;
  readonly throttle: Pick<Throttle, 'countAttempt'>;
  /** Returns true if the user has an active session from that IP address. */
  readonly hasSessionFrom: (userName: string, from: string) => boolean;
  readonly key: AccessKeyGetter;
  readonly clock: Pick<Clock, 'now'>;
};
export type PasswordCheckDeps = Pick<AccountDeps, 'hasher' | 'throttle' | 'hasSessionFrom'>;

const TOTP_SECRET_BYTES = 20;
const RECOVERY_CODE_COUNT = 10;
/** A recovery code has 80 random bits, so that it cannot be guessed from its digest. */
const RECOVERY_CODE_BYTES = 10;
/** The time within which the user must confirm a new TOTP secret. */
const CONFIRM_WITHIN_MS = 15 * 60_000;
/** A user without a password counts as reauthenticated for this long after signing in. */
const RECENT_SIGN_IN_MS = 10 * 60_000;

/** Creates the account methods for reauthentication, password changes and two-factor authentication. */
export const createAccount = (deps: AccountDeps) => ({
  ...createPasswordMethods(deps),
  ...createTwoFactorMethods(deps),
});

const createPasswordMethods = (deps: AccountDeps) => ({
  /**
   * Reauthenticates the user before an operation that must not be possible with a stolen session. A user without a
   * password must have signed in within the last 10 minutes. Callers on the admin socket are exempt.
   *
   * @throws AppError `FORBIDDEN` for an API token or an older sign-in, `INVALID_INPUT` if the password is missing,
   *   `SIGN_IN_REFUSED` if it is wrong, or `SIGN_IN_LOCKED`.
   */
  confirm: async (input: { password?: string | undefined }, mutation: ActorMutationContext): Promise<void> => {
    if (mutation.actor.kind === 'admin-socket') return;
    const stored = await loadCallerAccount(deps, mutation);
    const { userName } = stored.user.value;
    if (stored.credentials.value.password === null) return requireRecentSignIn(deps, mutation);
    if (input.password === undefined)
      throw new AppError('INVALID_INPUT', {
        message: `this operation requires the password of user ${userName}`,
        data: { field: 'password' },
      });
    await verifyPassword(deps, { stored, password: input.password }, mutation);
  },

  /**
   * Changes the password and revokes all other sessions. Also deletes all passkeys, because anyone who knew the old
   * password could have registered one.
   *
   * @throws AppError `SIGN_IN_REFUSED` for a wrong current password, `PASSWORD_REFUSED` for an unacceptable new
   *   password, or `SIGN_IN_LOCKED`.
   */
  changePassword: async (
    input: { current: string; next: string },
    mutation: ActorMutationContext,
  ): Promise<{ revoked: number }> => {
    const { signal, idempotency, actor } = mutation;
    return retryOnConflict({ signal }, async () => {
      const stored = await loadCallerAccount(deps, mutation);
      const next = requireStrongPassword(input.next, stored.user.value.userName);
      const { password } = stored.credentials.value;
      if (
        idempotency.isRetry &&
        !stored.credentials.value.mustChangePassword &&
        (await deps.hasher.verify(next, password))
      )
        return { revoked: 0 };
      await verifyPassword(deps, { stored, password: input.current }, mutation);
      if (next === normalizePassword(input.current))
        throw new AppError('PASSWORD_REFUSED', {
          message: 'the new password must be different from the current password',
        });
      const credentials = {
        ...stored.credentials.value,
        password: await deps.hasher.hash(next),
        mustChangePassword: false,
        resetTag: null,
        passkeys: [],
      };
      const result = await saveWithNewEpoch(
        deps,
        { stored: stored.credentials, credentials, keep: actor.sessionId },
        signal,
      );
      return result ?? RETRY;
    });
  },
});

const createTwoFactorMethods = (deps: AccountDeps) => ({
  /**
   * Generates a TOTP secret, which has no effect until it is confirmed.
   *
   * @throws AppError `SIGN_IN_REFUSED` for a wrong password, or `CONFLICT` if 2FA is already enabled.
   */
  beginSecondFactor: async (
    input: { password: string },
    mutation: ActorMutationContext,
  ): Promise<{ uri: string; secret: string }> => {
    // terminology-ignore: this label is an input of the secret derivation.
    const seed = mutation.idempotency.seed('second factor');
    const base32 = encodeBase32(seed.subarray(0, TOTP_SECRET_BYTES)).toUpperCase();
    const stored = await loadCallerAccount(deps, mutation);
    await verifyPassword(deps, { stored, password: input.password }, mutation);
    const { id, userName } = stored.user.value;
    await updateCallerCredentials(deps, mutation, (credentials) => {
      if (credentials.twoFactor !== null)
        throw new AppError('CONFLICT', {
          message: 'two-factor authentication is already enabled',
          hint: advice`To get new recovery codes, run ${step('edit-two-factor', null, '--recovery-codes')}. To use another authenticator app, run ${step('edit-two-factor', null, '--disable')} first.`,
        });
      return {
        ...credentials,
        pending: {
          ciphertext: requireKey(deps.key).cipher.encrypt(base32, totpEncryptionContext(id)),
          atMs: deps.clock.now(),
        },
      };
    });
    const uri = new TOTP({ issuer: 'Quorate', label: userName, secret: Secret.fromBase32(base32) }).toString();
    return { uri, secret: chunkText(base32, 4).join(' ') };
  },

  /**
   * Enables 2FA with a code for the pending secret, and returns the recovery codes.
   *
   * @throws AppError `TWO_FACTOR_INVALID` for a wrong code, or `CONFLICT` if no setup is pending.
   */
  confirmSecondFactor: async (
    input: { code: string },
    mutation: ActorMutationContext,
  ): Promise<{ recoveryCodes: string[] }> => {
    const recoveryCodes = deriveRecoveryCodes(mutation);
    const recovery = recoveryCodes.map(hashRecoveryCode);
    await updateCallerCredentials(deps, mutation, (credentials) => {
      if (hasRecoveryDigests(credentials, recovery)) return null;
      const { pending, id } = credentials;
      const nowMs = deps.clock.now();
      if (pending === null && credentials.twoFactor !== null)
        throw new AppError('CONFLICT', {
          message: 'two-factor authentication is already enabled, and its recovery codes cannot be shown again',
          hint: advice`Generate new recovery codes with ${step('edit-two-factor', null, '--recovery-codes')}.`,
        });
      if (pending === null || nowMs - pending.atMs > CONFIRM_WITHIN_MS)
        throw new AppError('CONFLICT', {
          message: 'the setup of two-factor authentication was not started or has expired; start the setup again',
        });
      const base32 = requireKey(deps.key)
        .cipher.decrypt(pending.ciphertext, totpEncryptionContext(id))
        .toString('utf8');
      const totpStep = checkTotp(base32, input.code, { nowMs, lastStep: 0 });
      if (totpStep === null)
        throw new AppError('TWO_FACTOR_INVALID', {
          message: 'the authentication code does not match the new TOTP secret',
          hint: 'Wait for the next six-digit code, and check the clock on your phone.',
        });
      return {
        ...credentials,
        pending: null,
        twoFactor: { ciphertext: pending.ciphertext, confirmedAtMs: nowMs, lastStep: totpStep, recovery },
      };
    });
    return { recoveryCodes };
  },

  /**
   * Disables 2FA. Succeeds if it is not enabled.
   *
   * @throws AppError `SIGN_IN_REFUSED` for a wrong password.
   */
  disableTwoFactor: async (input: { password: string }, mutation: ActorMutationContext): Promise<void> => {
    await verifyPassword(deps, { stored: await loadCallerAccount(deps, mutation), password: input.password }, mutation);
    await updateCallerCredentials(deps, mutation, (credentials) =>
      credentials.twoFactor === null && credentials.pending === null
        ? null
        : { ...credentials, twoFactor: null, pending: null },
    );
  },

  /**
   * Replaces all recovery codes.
   *
   * @throws AppError `SIGN_IN_REFUSED` for a wrong password, or `CONFLICT` if 2FA is not enabled.
   */
  newRecoveryCodes: async (
    input: { password: string },
    mutation: ActorMutationContext,
  ): Promise<{ recoveryCodes: string[] }> => {
    await verifyPassword(deps, { stored: await loadCallerAccount(deps, mutation), password: input.password }, mutation);
    const recoveryCodes = deriveRecoveryCodes(mutation);
    const recovery = recoveryCodes.map(hashRecoveryCode);
    await updateCallerCredentials(deps, mutation, (credentials) => {
      if (credentials.twoFactor === null)
        throw new AppError('CONFLICT', { message: 'two-factor authentication is not enabled' });
      return hasRecoveryDigests(credentials, recovery)
        ? null
        : { ...credentials, twoFactor: { ...credentials.twoFactor, recovery } };
    });
    return { recoveryCodes };
  },
});

const deriveRecoveryCodes = ({ idempotency }: ActorMutationContext): string[] =>
  Array.from({ length: RECOVERY_CODE_COUNT }, (_, index) =>
    formatGroups(idempotency.seed(`recovery code ${index}`).subarray(0, RECOVERY_CODE_BYTES), 4),
  );

/** Returns true if these digests are already stored, which means that an earlier attempt of the request succeeded. */
const hasRecoveryDigests = (credentials: CredentialsRecord, recovery: readonly string[]): boolean =>
  credentials.twoFactor !== null &&
  recovery.every((digest, index) => credentials.twoFactor?.recovery[index] === digest);

/**
 * Reads the caller's user and credentials from etcd.
 *
 * @throws AppError `FORBIDDEN` unless the caller is a signed-in user.
 */
export const loadCallerAccount = async (
  deps: Pick<AccountDeps, 'users'>,
  { actor, signal }: Pick<ActorMutationContext, 'actor' | 'signal'>,
): Promise<StoredUser> => {
  const stored = actor.kind === 'session' && actor.id !== null ? await deps.users.get(actor.id, signal) : null;
  if (!stored) throw new AppError('FORBIDDEN', { message: 'account settings are available only to signed-in users' });
  return stored;
};

/**
 * Verifies the password of a signed-in user, subject to the sign-in throttle.
 *
 * @throws AppError `SIGN_IN_REFUSED`, `SIGN_IN_LOCKED` or `RATE_LIMITED`.
 */
export const verifyPassword = async (
  deps: PasswordCheckDeps,
  input: { stored: StoredUser; password: string },
  { actor, signal }: ActorMutationContext,
): Promise<void> => {
  const { userName } = input.stored.user.value;
  // Only an address with an active session is trusted. Otherwise, an attacker with a stolen session would get new free
  // guesses from every address.
  const attempt = await deps.throttle.countAttempt(
    { account: userName, from: actor.from, isTrusted: deps.hasSessionFrom(userName, actor.from) },
    signal,
  );
  const isCorrect = await deps.hasher
    .verify(normalizePassword(input.password), input.stored.credentials.value.password)
    .catch(async (error: unknown) => {
      // The password was not checked, so the attempt does not count as a wrong guess.
      await attempt.refund(signal).catch(() => undefined);
      throw error;
    });
  if (!isCorrect)
    throw new AppError('SIGN_IN_REFUSED', {
      message: 'the password is incorrect',
      hint: 'Enter the current password of this account.',
    });
  await attempt.clear(signal);
};

const requireRecentSignIn = async (
  { store, clock }: AccountDeps,
  { actor, signal }: ActorMutationContext,
): Promise<void> => {
  const session = actor.sessionId === null ? null : await store.get(actor.sessionId, signal);
  if (session !== null && clock.now() - session.value.createdAtMs <= RECENT_SIGN_IN_MS) return;
  throw new AppError('FORBIDDEN', {
    message: 'an account without a password can perform this operation only within 10 minutes of signing in',
    hint: 'Sign out, sign in again, and retry.',
  });
};

/** Applies `update` to the caller's credentials, and retries on a conflict. `update` returns null to change nothing. */
export const updateCallerCredentials = (
  deps: Pick<AccountDeps, 'users' | 'view'>,
  mutation: ActorMutationContext,
  update: (credentials: CredentialsRecord) => CredentialsRecord | null,
): Promise<void> =>
  retryOnConflict({ signal: mutation.signal }, async () => {
    const stored = await loadCallerAccount(deps, mutation);
    const credentials = update(stored.credentials.value);
    if (credentials === null) return;
    const result = await deps.users.saveCredentials(stored.credentials, { credentials }, { signal: mutation.signal });
    if (!result.ok) return RETRY;
    await deps.view.waitForRevision(result.revision, mutation.signal);
    return undefined;
  });
