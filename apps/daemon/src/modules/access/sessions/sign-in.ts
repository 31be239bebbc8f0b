/** Signing in with a password, or with a passkey. See DESIGN.md for the order of the steps and why it is so. */
import { normalisePassword } from '@quorate/core/access/password';
import type { PasskeyChallenge, PasskeyProof } from '@quorate/core/api/passkeys';
import type { SignInInput } from '@quorate/core/api/session';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { Origin } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { isLive } from '../authentication/authenticate';
import type { LastUsed } from '../authentication/last-used';
import { makeChallenge } from '../passkeys/challenges';
import { type PasskeyDeps, SIGN_IN, usePasskey } from '../passkeys/use-passkey';
import type { PasswordHasher } from '../users/password-hash';
import type { CredentialsRow, StoredUser, UsersStore } from '../users/store';
import { useCode } from './second-factor-check';
import type { SessionMaker, SignedIn } from './session-maker';
import { type AccessKeyPort, requireKey } from './signed-secrets';
import type { Attempt, Throttle } from './throttle';

type SignInDeps = PasskeyDeps & {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly maker: SessionMaker;
  readonly hasher: PasswordHasher;
  readonly throttle: Throttle;
  readonly lastUsed: LastUsed;
  readonly key: AccessKeyPort;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/** Of competing sign-ins of one user. */
const MAX_CONFLICTS = 8;

export const createSignIn = (deps: SignInDeps) => ({
  /**
   * Throws SIGN_IN_REFUSED (unknown name, wrong password, disabled: one text, the same work), SIGN_IN_LOCKED, RATE_LIMITED,
   * TWO_FACTOR_REQUIRED, TWO_FACTOR_INVALID, LEARNER_READ_ONLY, NO_QUORUM.
   */
  signIn: async (input: SignInInput, origin: Origin, signal: AbortSignal): Promise<SignedIn> => {
    const attempt = {
      account: input.userName,
      from: origin.from,
      isTrusted: isAtHome(deps, input.userName, origin.from),
    };
    return charged(deps, { attempt, signal }, () => verify(deps, { input, origin }, signal));
  },

  /** Tells nothing of anybody, and writes nothing. Throws INVALID_INPUT where passkeys cannot work, LEARNER_READ_ONLY. */
  passkeyStart: (pageOrigin: string | undefined): PasskeyChallenge => makeChallenge(deps, SIGN_IN, pageOrigin),

  /** Only the address is charged: a signature cannot be guessed, and guesses at a password shall not keep its owner out. Throws SIGN_IN_REFUSED, RATE_LIMITED. */
  passkeyFinish: (proof: PasskeyProof, origin: Origin, signal: AbortSignal): Promise<SignedIn> =>
    charged(deps, { attempt: { account: null, from: origin.from, isTrusted: false }, signal }, async () => {
      const userId = Buffer.from(proof.userHandle ?? '', 'base64url').toString('utf8');
      const use = { proof, isAlone: true, by: randomHex(16), signal };
      for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts += 1) {
        const stored = await deps.users.get(/^[a-z0-9]{1,64}$/.test(userId) ? userId : 'none', signal);
        const credentials = await usePasskey(
          deps,
          stored === null || stored.user.value.isDisabled ? null : stored.credentials.value,
          use,
        );
        const signedIn = stored && (await deps.maker.begin(stored, { credentials, method: 'passkey', origin }, signal));
        if (signedIn !== null) return signedIn;
      }
      throw changedByOthers();
    }),
});

const charged = async (
  deps: SignInDeps,
  { attempt, signal }: { attempt: Attempt; signal: AbortSignal },
  prove: () => Promise<SignedIn>,
): Promise<SignedIn> => {
  requireKey(deps.key);
  const charge = await deps.throttle.charge(attempt, signal);
  try {
    const signedIn = await prove();
    await charge
      .clear(signal)
      .catch((error: unknown) =>
        deps.logger.warn({ err: error }, 'failed to reset the sign-in attempt counter after a successful sign-in'),
      );
    return signedIn;
  } catch (error) {
    // Whatever else went wrong was no guess. The charge of a right password without a code is taken back, not cleared: whoever knows the
    // password must not get a fresh start for guessing codes.
    if (!isAppError(error, 'SIGN_IN_REFUSED') && !isAppError(error, 'TWO_FACTOR_INVALID'))
      await charge.refund(signal).catch(() => undefined);
    throw error;
  }
};

/** True when the user has a live session from that very address: see throttle.ts. */
export const isAtHome = (
  deps: Pick<SignInDeps, 'view' | 'clock' | 'lastUsed'>,
  userName: string,
  from: string,
): boolean => {
  const id = deps.view.userByName(userName)?.value.id;
  if (id === undefined) return false;
  return [...deps.view.sessions().values()].some(
    ({ value }) => value.userId === id && value.from === from && isLive(deps, value),
  );
};

/** The new session of whoever proves to be this user. */
const verify = async (
  deps: SignInDeps,
  { input, origin }: { input: SignInInput; origin: Origin },
  signal: AbortSignal,
): Promise<SignedIn> => {
  const password = normalisePassword(input.password);
  const byPasskey = input.assertion && { proof: input.assertion, isAlone: false, by: randomHex(16), signal };
  let verified: string | null = null;
  for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts += 1) {
    const stored = await deps.users.byName(input.userName, signal);
    const hash = stored?.credentials.value.password ?? null;
    // Read anew after a conflict: only a changed password is verified again.
    if ((hash === null || hash !== verified) && !(await deps.hasher.verify(password, hash))) throw refused();
    if (stored === null || stored.user.value.isDisabled) throw refused();
    verified = hash;
    const { value: before } = stored.credentials;
    const passed =
      byPasskey && before.secondFactor !== null
        ? await usePasskey(deps, before, byPasskey)
        : passSecondFactor(deps, stored, input.code);
    const credentials = await rehash(deps, passed, password);
    const method = credentials.secondFactor === null ? 'password' : 'password+second-factor';
    const signedIn = await deps.maker.begin(stored, { credentials, method, origin }, signal);
    if (signedIn !== null) return signedIn;
  }
  throw changedByOthers();
};

/** The credentials without the code that was used. Throws TWO_FACTOR_REQUIRED, TWO_FACTOR_INVALID. */
const passSecondFactor = (deps: SignInDeps, stored: StoredUser, code: string | undefined): CredentialsRow => {
  const credentials = stored.credentials.value;
  if (credentials.secondFactor === null) return credentials;
  const passkeys = (credentials.passkeys ?? []).map(({ credentialId }) => credentialId);
  if (code === undefined)
    throw new AppError('TWO_FACTOR_REQUIRED', {
      message: 'a two-factor authentication code is required',
      data: { passkeys },
    });
  const secondFactor = useCode(requireKey(deps.key), credentials.secondFactor, {
    code,
    userId: credentials.id,
    nowMs: deps.clock.now(),
  });
  if (secondFactor === null)
    throw new AppError('TWO_FACTOR_INVALID', { message: 'the authentication code is incorrect or was already used' });
  return { ...credentials, secondFactor };
};

const rehash = async (
  { hasher }: SignInDeps,
  credentials: CredentialsRow,
  password: string,
): Promise<CredentialsRow> =>
  credentials.password !== null && hasher.isWeak(credentials.password)
    ? { ...credentials, password: await hasher.hash(password) }
    : credentials;

const refused = (): AppError => new AppError('SIGN_IN_REFUSED', { message: 'the username or password is incorrect' });
const changedByOthers = (): AppError =>
  new AppError('CONFLICT', { message: 'the account is being modified by another request; try again' });
