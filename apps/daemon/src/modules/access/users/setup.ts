/**
 * Creates the first administrator, either with the setup secret or through the admin socket. If several callers try
 * concurrently, exactly one succeeds.
 */
import { randomBytes } from 'node:crypto';
import { normalizePassword } from '@quorate/core/access/password';
import { parseSetupSecret } from '@quorate/core/access/secret';
import type { SetupInput } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Origin } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { AccessView } from '../authentication/access-view';
import { isDigestOf } from '../authentication/authenticate';
import { type AccessKeyGetter, requireKey } from '../authentication/signed-secrets';
import type { SetupStore } from '../definitions/setup';
import type { UserRecord, UsersStore } from '../definitions/user';
import type { SessionIssuer, SignInResult } from '../sessions/session-issuer';
import type { Throttle } from '../sessions/throttle';
import { newCredentials, newUserId, requireStrongPassword } from './new-user';
import type { PasswordHasher } from './password-hash';

type SetupDeps = {
  readonly view: Pick<AccessView, 'waitForRevision'>;
  readonly users: UsersStore;
  readonly setup: Pick<SetupStore, 'get'>;
  readonly sessionIssuer: Pick<SessionIssuer, 'startSession'>;
  readonly hasher: PasswordHasher;
  readonly throttle: Pick<Throttle, 'countAttempt'>;
  readonly key: AccessKeyGetter;
  readonly clock: Pick<Clock, 'now'>;
};

/**
 * Verifies the setup secret and returns its record. Wrong guesses are throttled by IP address (`from`).
 *
 * @throws AppError `SETUP_DONE`, `SETUP_SECRET_INVALID`, `RATE_LIMITED`, `LEARNER_READ_ONLY` or `NO_QUORUM`.
 */
export const verifySetupSecret = async (
  deps: Pick<SetupDeps, 'key' | 'setup' | 'throttle' | 'users'>,
  text: string,
  { from, signal }: { readonly from: string; readonly signal: AbortSignal },
) => {
  requireKey(deps.key);
  if ((await deps.users.admins(signal)) !== null) throw setupDoneError();
  const attempt = await deps.throttle.countAttempt({ account: null, from, isTrusted: false }, signal);
  const secretRecord = await deps.setup.get({ signal });
  const secret = parseSetupSecret(text);
  // If the secret is missing, a concurrent request may just have used it, so check for an administrator again.
  if (!secretRecord && (await deps.users.admins(signal)) !== null) throw setupDoneError();
  if (!secretRecord || secret === null || !isDigestOf(secretRecord.value.sha256, secret))
    throw new AppError('SETUP_SECRET_INVALID', { message: 'the setup secret is incorrect' });
  await attempt.clear(signal);
  return secretRecord;
};

/** Creates the two methods that complete the initial setup. */
export const createSetup = (deps: SetupDeps) => ({
  /**
   * Creates the first administrator with the setup secret and signs that user in.
   *
   * @throws AppError `SETUP_DONE`, `SETUP_SECRET_INVALID`, `PASSWORD_REFUSED`, `RATE_LIMITED`, `LEARNER_READ_ONLY` or
   *   `NO_QUORUM`.
   */
  setup: async (input: SetupInput, origin: Origin, signal: AbortSignal): Promise<SignInResult> => {
    const secretRecord = await verifySetupSecret(deps, input.secret, { from: origin.from, signal });
    const password = requireStrongPassword(input.password, input.userName);
    const user = buildFirstAdmin(newUserId(randomBytes(32)), {
      ...input,
      createdBy: 'set-up',
      nowMs: deps.clock.now(),
    });
    const credentials = newCredentials(user.id, { password: await deps.hasher.hash(password), mustChange: false });
    const result = await deps.users.create(
      { user, credentials, admins: { stored: null, ids: [user.id] }, setup: secretRecord },
      { signal },
    );
    if (!result.ok) throw await explainFailedSetup(deps, input.userName, signal);
    await deps.view.waitForRevision(result.revision, signal);
    const stored = await deps.users.get(user.id, signal);
    const signedIn =
      stored &&
      (await deps.sessionIssuer.startSession(
        stored,
        { credentials: stored.credentials.value, method: 'setup', origin },
        signal,
      ));
    if (!signedIn)
      throw new AppError('CONFLICT', {
        message: 'the administrator account was created but then modified by another request; sign in to continue',
      });
    return signedIn;
  },

  /**
   * Creates the first administrator without the secret, for a caller on the admin socket, and returns the user ID. A
   * retry with the same seed succeeds again.
   *
   * @throws AppError `SETUP_DONE`, `PASSWORD_REFUSED` or `NO_QUORUM`.
   */
  init: async (
    input: { userName: string; displayName?: string | undefined; password: string; mustChange: boolean; seed: Buffer },
    signal: AbortSignal,
  ): Promise<string> => {
    const password = normalizePassword(input.password);
    if (!input.mustChange) requireStrongPassword(input.password, input.userName);
    const id = newUserId(input.seed);
    const user = buildFirstAdmin(id, { ...input, createdBy: 'local administrator', nowMs: deps.clock.now() });
    return retryOnConflict({ signal }, async () => {
      if ((await deps.users.get(id, signal)) !== null) return id;
      if ((await deps.users.admins(signal)) !== null || (await deps.users.byName(input.userName, signal)) !== null)
        throw await explainFailedSetup(deps, input.userName, signal);
      // A replica that has just started can create the secret between this read and the write.
      const secretRecord = await deps.setup.get({ signal });
      const credentials = newCredentials(id, {
        password: await deps.hasher.hash(password),
        mustChange: input.mustChange,
      });
      const result = await deps.users.create(
        { user, credentials, admins: { stored: null, ids: [id] }, setup: secretRecord },
        { signal },
      );
      if (!result.ok) return RETRY;
      await deps.view.waitForRevision(result.revision, signal);
      return id;
    });
  },
});

const buildFirstAdmin = (
  id: string,
  fields: {
    readonly userName: string;
    readonly displayName?: string | undefined;
    readonly createdBy: string;
    readonly nowMs: number;
  },
): UserRecord => ({
  v: 1,
  id,
  userName: fields.userName,
  displayName: fields.displayName ?? fields.userName,
  role: 'admin',
  isDisabled: false,
  oidcSubject: null,
  createdAtMs: fields.nowMs,
  createdBy: fields.createdBy,
});

/** A restore can leave users but no administrator, so the name can be taken although the setup is open. */
const explainFailedSetup = async ({ users }: SetupDeps, userName: string, signal: AbortSignal): Promise<AppError> =>
  (await users.admins(signal)) === null && (await users.byName(userName, signal)) !== null
    ? new AppError('USER_NAME_TAKEN', {
        message: `user ${userName} already exists, and is not an enabled administrator`,
        hint: 'Choose a different name for the new administrator, who can then change the existing user.',
      })
    : setupDoneError();

const setupDoneError = (): AppError =>
  new AppError('SETUP_DONE', { message: 'this cluster already has an administrator' });
