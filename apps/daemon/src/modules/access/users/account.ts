/** What people change of their own account: the password and the second factor. Each step asks for the password again, and wrong ones are charged like a sign-in. */
import { normalisePassword } from '@quorate/core/access/password';
import { formatGroups } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import { encodeBase32 } from '@quorate/core/join/base32';
import { chunkText } from '@quorate/core/text/strings';
import type { Clock } from '@quorate/kit/clock';
import { Secret, TOTP } from 'otpauth';
import type { ActorChange } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { saveWithNewEpoch } from '../sessions/end-sessions';
import { checkTotp, recoveryDigest, sealContext } from '../sessions/second-factor-check';
import { type AccessKeyPort, requireKey } from '../sessions/signed-secrets';
import type { SessionsStore } from '../sessions/store';
import type { Throttle } from '../sessions/throttle';
import { requireGoodPassword } from './new-user';
import type { PasswordHasher } from './password-hash';
import type { CredentialsRow, StoredUser, UsersStore } from './store';

type AccountDeps = {
  readonly view: AccessView;
  readonly users: UsersStore;
  readonly store: SessionsStore;
  readonly hasher: PasswordHasher;
  readonly throttle: Pick<Throttle, 'charge'>;
  /** True when the user has a live session from that address. */
  readonly isAtHome: (userName: string, from: string) => boolean;
  readonly key: AccessKeyPort;
  readonly clock: Pick<Clock, 'now'>;
};
export type ProofDeps = Pick<AccountDeps, 'hasher' | 'throttle' | 'isAtHome'>;

const SECRET_BYTES = 20;
const RECOVERY_CODES = 10;
/** 80 bits, so that their digests withstand guessing. */
const RECOVERY_BYTES = 10;
/** Between beginning and confirming. */
const CONFIRM_WITHIN_MS = 15 * 60_000;
/** An account without a password proves itself by having signed in so lately. */
const RECENT_SIGN_IN_MS = 10 * 60_000;

export const createAccount = (deps: AccountDeps) => ({
  /**
   * That the very person asks, for what a stolen session must not get: by the password, without one by a sign-in of the last ten minutes. Root on the
   * admin socket needs no proof. Throws FORBIDDEN for API tokens and too old a sign-in, INVALID_INPUT without the password, SIGN_IN_REFUSED, SIGN_IN_LOCKED.
   */
  confirm: async (input: { password?: string | undefined }, change: ActorChange): Promise<void> => {
    if (change.actor.kind === 'admin-socket') return;
    const stored = await ownOf(deps, change);
    const { userName } = stored.user.value;
    if (stored.credentials.value.password === null) return requireRecentSignIn(deps, change);
    if (input.password === undefined)
      throw new AppError('INVALID_INPUT', {
        message: `this operation requires the password of user ${userName}`,
        data: { field: 'password' },
      });
    await proveIdentity(deps, { stored, password: input.password }, change);
  },

  /** Ends all other sessions, and removes all passkeys: whoever knew the password may have added one. Throws SIGN_IN_REFUSED for a wrong present password, PASSWORD_REFUSED for a bad new one, SIGN_IN_LOCKED. */
  changePassword: async (
    input: { current: string; next: string },
    change: ActorChange,
  ): Promise<{ revoked: number }> => {
    const { signal, once, actor } = change;
    for (;;) {
      const stored = await ownOf(deps, change);
      const next = requireGoodPassword(input.next, stored.user.value.userName);
      const { password } = stored.credentials.value;
      if (once.isRepeat && !stored.credentials.value.mustChangePassword && (await deps.hasher.verify(next, password)))
        return { revoked: 0 };
      await proveIdentity(deps, { stored, password: input.current }, change);
      if (next === normalisePassword(input.current))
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
      const done = await saveWithNewEpoch(
        deps,
        { stored: stored.credentials, credentials, keep: actor.sessionId },
        signal,
      );
      if (done !== null) return done;
    }
  },

  /** Nothing holds until it is confirmed. Throws SIGN_IN_REFUSED, CONFLICT when there is a second factor already. */
  beginSecondFactor: async (
    input: { password: string },
    change: ActorChange,
  ): Promise<{ uri: string; secret: string }> => {
    // terminology-ignore: this label is an input of the secret derivation.
    const base32 = encodeBase32(change.once.seed('second factor').subarray(0, SECRET_BYTES)).toUpperCase();
    const stored = await ownOf(deps, change);
    await proveIdentity(deps, { stored, password: input.password }, change);
    const { id, userName } = stored.user.value;
    await changeOwn(deps, change, (credentials) => {
      if (credentials.secondFactor !== null)
        throw new AppError('CONFLICT', {
          message: 'two-factor authentication is already enabled',
          hint: 'To get new recovery codes, run "quorate account 2fa recovery-codes". To use another authenticator app, run "quorate account 2fa disable" first.',
        });
      return {
        ...credentials,
        pending: { sealed: requireKey(deps.key).sealer.seal(base32, sealContext(id)), atMs: deps.clock.now() },
      };
    });
    const uri = new TOTP({ issuer: 'Quorate', label: userName, secret: Secret.fromBase32(base32) }).toString();
    return { uri, secret: chunkText(base32, 4).join(' ') };
  },

  /** Throws TWO_FACTOR_INVALID for a wrong code, CONFLICT when nothing was begun. */
  confirmSecondFactor: async (input: { code: string }, change: ActorChange): Promise<{ recoveryCodes: string[] }> => {
    const recoveryCodes = makeRecoveryCodes(change);
    const recovery = recoveryCodes.map(recoveryDigest);
    await changeOwn(deps, change, (credentials) => {
      if (isTheSame(credentials, recovery)) return null;
      const { pending, id } = credentials;
      const nowMs = deps.clock.now();
      if (pending === null && credentials.secondFactor !== null)
        throw new AppError('CONFLICT', {
          message: 'two-factor authentication is already enabled, and its recovery codes cannot be shown again',
          hint: 'Generate new recovery codes on the Account page, or with "quorate account 2fa recovery-codes".',
        });
      if (pending === null || nowMs - pending.atMs > CONFIRM_WITHIN_MS)
        throw new AppError('CONFLICT', {
          message: 'the setup of two-factor authentication was not started or has expired; start the setup again',
        });
      const base32 = requireKey(deps.key).sealer.open(pending.sealed, sealContext(id)).toString('utf8');
      const step = checkTotp(base32, input.code, { nowMs, lastStep: 0 });
      if (step === null)
        throw new AppError('TWO_FACTOR_INVALID', {
          message: 'the authentication code does not match the new TOTP secret',
        });
      return {
        ...credentials,
        pending: null,
        secondFactor: { sealed: pending.sealed, confirmedAtMs: nowMs, lastStep: step, recovery },
      };
    });
    return { recoveryCodes };
  },

  /** No second factor is no error. Throws SIGN_IN_REFUSED. */
  disableTwoFactor: async (input: { password: string }, change: ActorChange): Promise<void> => {
    await proveIdentity(deps, { stored: await ownOf(deps, change), password: input.password }, change);
    await changeOwn(deps, change, (credentials) =>
      credentials.secondFactor === null && credentials.pending === null
        ? null
        : { ...credentials, secondFactor: null, pending: null },
    );
  },

  /** The old ones are void. Throws SIGN_IN_REFUSED, CONFLICT without a second factor. */
  newRecoveryCodes: async (input: { password: string }, change: ActorChange): Promise<{ recoveryCodes: string[] }> => {
    await proveIdentity(deps, { stored: await ownOf(deps, change), password: input.password }, change);
    const recoveryCodes = makeRecoveryCodes(change);
    const recovery = recoveryCodes.map(recoveryDigest);
    await changeOwn(deps, change, (credentials) => {
      if (credentials.secondFactor === null)
        throw new AppError('CONFLICT', { message: 'two-factor authentication is not enabled' });
      return isTheSame(credentials, recovery)
        ? null
        : { ...credentials, secondFactor: { ...credentials.secondFactor, recovery } };
    });
    return { recoveryCodes };
  },
});

const makeRecoveryCodes = ({ once }: ActorChange): string[] =>
  Array.from({ length: RECOVERY_CODES }, (_, at) =>
    formatGroups(once.seed(`recovery code ${at}`).subarray(0, RECOVERY_BYTES), 4),
  );

/** These very codes are in place already: an earlier try of the same request did it. */
const isTheSame = (credentials: CredentialsRow, recovery: readonly string[]): boolean =>
  credentials.secondFactor !== null &&
  recovery.every((digest, at) => credentials.secondFactor?.recovery[at] === digest);

/** Throws FORBIDDEN for callers that are no people. */
export const ownOf = async (
  deps: Pick<AccountDeps, 'users'>,
  { actor, signal }: Pick<ActorChange, 'actor' | 'signal'>,
): Promise<StoredUser> => {
  const stored = actor.kind === 'session' && actor.id !== null ? await deps.users.get(actor.id, signal) : null;
  if (!stored) throw new AppError('FORBIDDEN', { message: 'account settings are available only to signed-in users' });
  return stored;
};

/** Throws SIGN_IN_REFUSED, SIGN_IN_LOCKED, RATE_LIMITED. */
export const proveIdentity = async (
  deps: ProofDeps,
  proof: { stored: StoredUser; password: string },
  { actor, signal }: ActorChange,
): Promise<void> => {
  const { userName } = proof.stored.user.value;
  // A stolen session that is used from many addresses must not get free guesses at each of them.
  const charge = await deps.throttle.charge(
    { account: userName, from: actor.from, isTrusted: deps.isAtHome(userName, actor.from) },
    signal,
  );
  if (!(await deps.hasher.verify(normalisePassword(proof.password), proof.stored.credentials.value.password)))
    throw new AppError('SIGN_IN_REFUSED', {
      message: 'the password is incorrect',
      hint: 'Enter the current password of this account.',
    });
  await charge.clear(signal);
};

const requireRecentSignIn = async ({ store, clock }: AccountDeps, { actor, signal }: ActorChange): Promise<void> => {
  const session = actor.sessionId === null ? null : await store.get(actor.sessionId, signal);
  if (session !== null && clock.now() - session.value.createdAtMs <= RECENT_SIGN_IN_MS) return;
  throw new AppError('FORBIDDEN', {
    message: 'an account without a password can perform this operation only within 10 minutes of signing in',
    hint: 'Sign out, sign in again, and retry.',
  });
};

/** Changes the own credentials until nobody was faster; null: there is nothing to change. */
export const changeOwn = async (
  deps: Pick<AccountDeps, 'users' | 'view'>,
  change: ActorChange,
  decide: (credentials: CredentialsRow) => CredentialsRow | null,
): Promise<void> => {
  for (;;) {
    const stored = await ownOf(deps, change);
    const credentials = decide(stored.credentials.value);
    if (credentials === null) return;
    const result = await deps.users.saveCredentials(stored.credentials, { credentials }, { signal: change.signal });
    if (!result.ok) continue;
    await deps.view.settle(result.revision, change.signal);
    return;
  }
};
