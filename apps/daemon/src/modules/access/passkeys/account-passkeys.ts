/**
 * Lets users list, register, rename and delete their own passkeys. Passkeys are stored in the credentials record, so a
 * password reset deletes them in the same transaction.
 */
import { createHash } from 'node:crypto';
import type { AddPasskeyInput, Passkey, StartPasskeyRegistrationOutput } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import type { ActorMutationContext } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import type { CredentialsRecord, PasskeyRecord, UsersStore } from '../definitions/user';
import { loadCallerAccount, type PasswordCheckDeps, updateCallerCredentials, verifyPassword } from '../users/account';
import { type ChallengeDeps, createChallenge, decryptChallenge, markChallengeUsed } from './challenges';

type AccountPasskeysDeps = ChallengeDeps &
  PasswordCheckDeps & { readonly users: UsersStore; readonly view: AccessView };

export const MAX_PASSKEYS = 16;
/** The accepted COSE algorithms: ES256, EdDSA and RS256. */
const ALGORITHMS = [-7, -8, -257];

/** Creates the account methods for passkeys. Every method throws `FORBIDDEN` unless the caller is a signed-in user. */
export const createAccountPasskeys = (deps: AccountPasskeysDeps) => ({
  listPasskeys: async (request: Pick<ActorMutationContext, 'actor' | 'signal'>): Promise<{ passkeys: Passkey[] }> => ({
    passkeys: ((await loadCallerAccount(deps, request)).credentials.value.passkeys ?? []).map(describePasskey),
  }),

  /**
   * Starts a registration. It requires the user's own password, so that an OIDC-only user cannot keep access after
   * being removed from the identity provider.
   *
   * @throws AppError `SIGN_IN_REFUSED`, `PASSWORD_CHANGE_REQUIRED`, `CONFLICT` if the account has the maximum number of
   *   passkeys, or `INVALID_INPUT` if the origin does not support passkeys.
   */
  beginPasskey: async (
    input: { password: string; pageOrigin: string | undefined },
    mutation: ActorMutationContext,
  ): Promise<StartPasskeyRegistrationOutput> => {
    const stored = await loadCallerAccount(deps, mutation);
    const credentials = stored.credentials.value;
    if (credentials.mustChangePassword)
      throw new AppError('PASSWORD_CHANGE_REQUIRED', {
        message: 'change your temporary password before you add a passkey',
      });
    const challenge = createChallenge(deps, registrationPurpose(mutation, credentials), input.pageOrigin);
    await verifyPassword(deps, { stored, password: input.password }, mutation);
    const excludeCredentials = requireBelowLimit(credentials).map(({ credentialId }) => credentialId);
    return {
      ...challenge,
      userHandle: Buffer.from(credentials.id).toString('base64url'),
      algorithms: ALGORITHMS,
      excludeCredentials,
    };
  },

  /**
   * Completes a registration.
   *
   * @throws AppError `INVALID_INPUT` if the credential does not match an unused challenge of this session, or
   *   `CONFLICT` if the passkey is already registered or the limit is reached.
   */
  addPasskey: async ({ name, credential }: AddPasskeyInput, mutation: ActorMutationContext): Promise<Passkey> => {
    const before = (await loadCallerAccount(deps, mutation)).credentials.value;
    const ticket = decryptChallenge(deps, registrationPurpose(mutation, before), credential.ticket);
    if (ticket === null)
      throw registrationError('passkey registration was started in a different session or more than 5 minutes ago');
    const key = await (await import('./webauthn')).verifyRegistration(credential, ticket, ALGORITHMS);
    if (key === null) throw registrationError("the authenticator's response does not match the passkey challenge");
    const requestId = mutation.idempotency.seed('passkey').toString('hex');
    if (!(await markChallengeUsed(deps, ticket, { by: requestId, signal: mutation.signal })))
      throw registrationError('this passkey challenge was already used');
    const { credentialId } = credential;
    const record: PasskeyRecord = {
      ...key,
      credentialId,
      rpId: ticket.rpId,
      origin: ticket.origin,
      name,
      createdAtMs: deps.clock.now(),
      lastUsedAtMs: null,
    };
    await updateCallerCredentials(deps, mutation, (credentials) => {
      if (credentials.epoch !== before.epoch)
        throw registrationError('the password was changed during passkey registration');
      const duplicate = credentials.passkeys?.find((passkey) => passkey.credentialId === credentialId);
      if (duplicate === undefined) return { ...credentials, passkeys: [...requireBelowLimit(credentials), record] };
      if (mutation.idempotency.isRetry && duplicate.publicKey === record.publicKey) return null;
      throw new AppError('CONFLICT', { message: `this passkey is already registered as ${duplicate.name}` });
    });
    return describePasskey(record);
  },

  /**
   * Renames a passkey.
   *
   * @throws AppError `NOT_FOUND` if the user has no such passkey.
   */
  renamePasskey: async (
    { id, name }: { id: string; name: string },
    mutation: ActorMutationContext,
  ): Promise<Passkey> => {
    const found = await replacePasskey(deps, mutation, { id, transform: (record) => [{ ...record, name }] });
    if (found === undefined) throw passkeyNotFoundError(id);
    return describePasskey({ ...found, name });
  },

  /**
   * Deletes a passkey and returns it. Returns null if a retried request finds it already deleted.
   *
   * @throws AppError `SIGN_IN_REFUSED` for a wrong password, or `NOT_FOUND`.
   */
  removePasskey: async (
    { id, password }: { id: string; password: string },
    mutation: ActorMutationContext,
  ): Promise<Passkey | null> => {
    await verifyPassword(deps, { stored: await loadCallerAccount(deps, mutation), password }, mutation);
    const found = await replacePasskey(deps, mutation, { id, transform: () => [] });
    if (found === undefined && !mutation.idempotency.isRetry) throw passkeyNotFoundError(id);
    return found === undefined ? null : describePasskey(found);
  },
});

/** Replaces a passkey with the result of `transform`. Returns the previous record, or undefined if there is none. */
const replacePasskey = async (
  deps: AccountPasskeysDeps,
  mutation: ActorMutationContext,
  { id, transform }: { id: string; transform: (record: PasskeyRecord) => PasskeyRecord[] },
): Promise<PasskeyRecord | undefined> => {
  let found: PasskeyRecord | undefined;
  await updateCallerCredentials(deps, mutation, (credentials) => {
    found = credentials.passkeys?.find((record) => getPasskeyId(record) === id);
    return found === undefined
      ? null
      : {
          ...credentials,
          passkeys: credentials.passkeys?.flatMap((record) => (record === found ? transform(record) : [record])),
        };
  });
  return found;
};

/**
 * Binds a registration challenge to the session and to the credentials epoch, so that a password change invalidates it.
 */
const registrationPurpose = ({ actor }: ActorMutationContext, { epoch }: CredentialsRecord): string =>
  `add/${actor.sessionId}/${epoch}`;

const requireBelowLimit = ({ passkeys = [] }: CredentialsRecord): PasskeyRecord[] => {
  if (passkeys.length < MAX_PASSKEYS) return passkeys;
  throw new AppError('CONFLICT', {
    message: `an account can have at most ${MAX_PASSKEYS} passkeys`,
    hint: 'Delete an existing passkey before you add another.',
  });
};

const getPasskeyId = ({ credentialId }: PasskeyRecord): string =>
  createHash('sha256').update(credentialId).digest('hex').slice(0, 12);

const describePasskey = (record: PasskeyRecord): Passkey => ({
  id: getPasskeyId(record),
  name: record.name,
  rpId: record.rpId,
  isVerifying: record.isVerifying,
  createdAt: new Date(record.createdAtMs).toISOString(),
  lastUsedAt: record.lastUsedAtMs === null ? null : new Date(record.lastUsedAtMs).toISOString(),
});

const registrationError = (message: string): AppError =>
  new AppError('INVALID_INPUT', { message, hint: 'Try adding the passkey again.' });
const passkeyNotFoundError = (id: string): AppError =>
  new AppError('NOT_FOUND', { message: `your account has no passkey with the ID ${id}`, data: { id } });
