/** Signs users in with a password or a passkey. DESIGN.md explains the order of the steps. */
import { normalizePassword } from '@quorate/core/access/password';
import type { PasskeyAssertion, PasskeyChallenge } from '@quorate/core/api/passkeys';
import type { SignInInput } from '@quorate/core/api/session';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { Origin } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import { isSessionActive } from '../authentication/authenticate';
import type { LastUsedTracker } from '../authentication/last-used';
import { type AccessKeyGetter, requireKey } from '../authentication/signed-secrets';
import type { CredentialsRecord, StoredUser, UsersStore } from '../definitions/user';
import { createChallenge } from '../passkeys/challenges';
import { type PasskeyDeps, SIGN_IN_PURPOSE, verifyPasskey } from '../passkeys/verify-passkey';
import type { SessionIssuer, SignInResult } from '../sessions/session-issuer';
import type { Attempt, Throttle } from '../sessions/throttle';
import { consumeCode } from '../sessions/two-factor-codes';
import type { PasswordHasher } from '../users/password-hash';

type SignInDeps = PasskeyDeps & {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly sessionIssuer: SessionIssuer;
  readonly hasher: PasswordHasher;
  readonly throttle: Throttle;
  readonly lastUsed: LastUsedTracker;
  readonly key: AccessKeyGetter;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/** The maximum number of attempts when concurrent sign-ins modify the same user's credentials. */
const MAX_CONFLICTS = 8;

/** Creates the session methods for password and passkey sign-in. */
export const createSignIn = (deps: SignInDeps) => ({
  /**
   * Signs in with a password and, if 2FA is enabled, a code or a passkey.
   *
   * @throws AppError `SIGN_IN_REFUSED` for an unknown user, a wrong password or a disabled user, with the same message
   *   and after the same amount of work. Also `SIGN_IN_LOCKED`, `RATE_LIMITED`, `TWO_FACTOR_REQUIRED`,
   *   `TWO_FACTOR_INVALID`, `LEARNER_READ_ONLY` and `NO_QUORUM`.
   */
  signIn: async (input: SignInInput, origin: Origin, signal: AbortSignal): Promise<SignInResult> => {
    const attempt = {
      account: input.userName,
      from: origin.from,
      isTrusted: hasSessionFrom(deps, input.userName, origin.from),
    };
    return withThrottle(deps, { attempt, signal }, () => signInWithPassword(deps, { input, origin }, signal));
  },

  /**
   * Returns a sign-in challenge. It reveals nothing about users and does not write to etcd.
   *
   * @throws AppError `INVALID_INPUT` if passkeys do not work at the origin, or `LEARNER_READ_ONLY`.
   */
  passkeyStart: (pageOrigin: string | undefined): PasskeyChallenge =>
    createChallenge(deps, SIGN_IN_PURPOSE, pageOrigin),

  /**
   * Signs in with a passkey alone. Only the IP address is throttled, because a signature cannot be guessed, and
   * password guesses by others must not lock out the passkey's owner.
   *
   * @throws AppError `SIGN_IN_REFUSED` or `RATE_LIMITED`.
   */
  passkeyFinish: (assertion: PasskeyAssertion, origin: Origin, signal: AbortSignal): Promise<SignInResult> =>
    withThrottle(deps, { attempt: { account: null, from: origin.from, isTrusted: false }, signal }, async () => {
      const userId = Buffer.from(assertion.userHandle ?? '', 'base64url').toString('utf8');
      const passkeyUse = { assertion, isPasswordless: true, by: randomHex(16), signal };
      return retryOnConflict({ signal, maxAttempts: MAX_CONFLICTS }, async () => {
        const stored = await deps.users.get(/^[a-z0-9]{1,64}$/.test(userId) ? userId : 'none', signal);
        const credentials = await verifyPasskey(
          deps,
          stored === null || stored.user.value.isDisabled ? null : stored.credentials.value,
          passkeyUse,
        );
        const signedIn =
          stored && (await deps.sessionIssuer.startSession(stored, { credentials, method: 'passkey', origin }, signal));
        return signedIn ?? RETRY;
      });
    }),
});

/** Counts the attempt before running `signIn`. Success resets the counter, and a wrong guess stays counted. */
const withThrottle = async (
  deps: SignInDeps,
  { attempt, signal }: { attempt: Attempt; signal: AbortSignal },
  signIn: () => Promise<SignInResult>,
): Promise<SignInResult> => {
  requireKey(deps.key);
  const countedAttempt = await deps.throttle.countAttempt(attempt, signal);
  try {
    const signedIn = await signIn();
    await countedAttempt
      .clear(signal)
      .catch((error: unknown) =>
        deps.logger.warn({ err: error }, 'failed to reset the sign-in attempt counter after a successful sign-in'),
      );
    return signedIn;
  } catch (error) {
    // Other errors are not wrong guesses, so the attempt is refunded. This includes a correct password without a code.
    // The counter is not reset in that case, because an attacker who knows the password could otherwise guess codes
    // without limit.
    if (!isAppError(error, 'SIGN_IN_REFUSED') && !isAppError(error, 'TWO_FACTOR_INVALID'))
      await countedAttempt.refund(signal).catch(() => undefined);
    throw error;
  }
};

/**
 * Returns true if the user has an active session from this IP address. The throttle counts such attempts separately.
 */
export const hasSessionFrom = (
  deps: Pick<SignInDeps, 'view' | 'clock' | 'lastUsed'>,
  userName: string,
  from: string,
): boolean => {
  const id = deps.view.userByName(userName)?.value.id;
  if (id === undefined) return false;
  return [...deps.view.sessions().values()].some(
    ({ value }) => value.userId === id && value.from === from && isSessionActive(deps, value),
  );
};

/** Verifies the password and the second factor, and starts a session. */
const signInWithPassword = async (
  deps: SignInDeps,
  { input, origin }: { input: SignInInput; origin: Origin },
  signal: AbortSignal,
): Promise<SignInResult> => {
  const password = normalizePassword(input.password);
  const passkeyUse = input.assertion && {
    assertion: input.assertion,
    isPasswordless: false,
    by: randomHex(16),
    signal,
  };
  let verifiedHash: string | null = null;
  return retryOnConflict({ signal, maxAttempts: MAX_CONFLICTS }, async () => {
    const stored = await deps.users.byName(input.userName, signal);
    const hash = stored?.credentials.value.password ?? null;
    // After a conflict, the expensive verification is repeated only if the password hash has changed.
    if ((hash === null || hash !== verifiedHash) && !(await deps.hasher.verify(password, hash)))
      throw invalidCredentialsError();
    if (stored === null || stored.user.value.isDisabled) throw invalidCredentialsError();
    verifiedHash = hash;
    const { value: before } = stored.credentials;
    const afterSecondFactor =
      passkeyUse && before.twoFactor !== null
        ? await verifyPasskey(deps, before, passkeyUse)
        : verifySecondFactor(deps, stored, input.code);
    const credentials = await rehashIfWeak(deps, afterSecondFactor, password);
    const method = credentials.twoFactor === null ? 'password' : 'password+two-factor';
    const signedIn = await deps.sessionIssuer.startSession(stored, { credentials, method, origin }, signal);
    return signedIn ?? RETRY;
  });
};

/**
 * Verifies the 2FA code if the user needs one, and returns the credentials with the code marked as used.
 *
 * @throws AppError `TWO_FACTOR_REQUIRED` or `TWO_FACTOR_INVALID`.
 */
const verifySecondFactor = (deps: SignInDeps, stored: StoredUser, code: string | undefined): CredentialsRecord => {
  const credentials = stored.credentials.value;
  if (credentials.twoFactor === null) return credentials;
  const passkeys = (credentials.passkeys ?? []).map(({ credentialId }) => credentialId);
  if (code === undefined)
    throw new AppError('TWO_FACTOR_REQUIRED', {
      message: 'a two-factor authentication code is required',
      data: { passkeys },
    });
  const twoFactor = consumeCode(requireKey(deps.key), credentials.twoFactor, {
    code,
    userId: credentials.id,
    nowMs: deps.clock.now(),
  });
  if (twoFactor === null)
    throw new AppError('TWO_FACTOR_INVALID', { message: 'the authentication code is incorrect or was already used' });
  return { ...credentials, twoFactor };
};

const rehashIfWeak = async (
  { hasher }: SignInDeps,
  credentials: CredentialsRecord,
  password: string,
): Promise<CredentialsRecord> =>
  credentials.password !== null && hasher.isWeak(credentials.password)
    ? { ...credentials, password: await hasher.hash(password) }
    : credentials;

const invalidCredentialsError = (): AppError =>
  new AppError('SIGN_IN_REFUSED', { message: 'the username or password is incorrect' });
