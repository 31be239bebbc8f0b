/** What people do with their own passkeys. They lie in the record of the credentials, so a reset takes them along in its one transaction. */
import { createHash } from 'node:crypto';
import type { AddPasskeyInput, BeginPasskeyOutput, Passkey } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import type { ActorChange } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import { changeOwn, ownOf, type ProofDeps, proveIdentity } from '../users/account';
import type { CredentialsRow, PasskeyRow, UsersStore } from '../users/store';
import { type ChallengeDeps, makeChallenge, openChallenge, spendChallenge } from './challenges';

type OwnDeps = ChallengeDeps & ProofDeps & { readonly users: UsersStore; readonly view: AccessView };

export const PASSKEYS_MAX = 16;
/** ES256, EdDSA, RS256. */
const ALGORITHMS = [-7, -8, -257];

/** All throw FORBIDDEN for callers that are no people. */
export const createOwnPasskeys = (deps: OwnDeps) => ({
  listPasskeys: async (asking: Pick<ActorChange, 'actor' | 'signal'>): Promise<{ passkeys: Passkey[] }> => ({
    passkeys: ((await ownOf(deps, asking)).credentials.value.passkeys ?? []).map(describePasskey),
  }),

  /** Takes a password of one's own: who comes from the identity provider must not outlast it here. Throws SIGN_IN_REFUSED, PASSWORD_CHANGE_REQUIRED, CONFLICT, INVALID_INPUT. */
  beginPasskey: async (
    input: { password: string; pageOrigin: string | undefined },
    change: ActorChange,
  ): Promise<BeginPasskeyOutput> => {
    const stored = await ownOf(deps, change);
    const credentials = stored.credentials.value;
    if (credentials.mustChangePassword)
      throw new AppError('PASSWORD_CHANGE_REQUIRED', {
        message: 'change your temporary password before you add a passkey',
      });
    const challenge = makeChallenge(deps, purposeOf(change, credentials), input.pageOrigin);
    await proveIdentity(deps, { stored, password: input.password }, change);
    const excludeCredentials = requireRoom(credentials).map(({ credentialId }) => credentialId);
    return {
      ...challenge,
      userHandle: Buffer.from(credentials.id).toString('base64url'),
      algorithms: ALGORITHMS,
      excludeCredentials,
    };
  },

  /** Throws INVALID_INPUT for what is no answer to a challenge of this session, CONFLICT. */
  addPasskey: async ({ name, credential }: AddPasskeyInput, change: ActorChange): Promise<Passkey> => {
    const before = (await ownOf(deps, change)).credentials.value;
    const ticket = openChallenge(deps, purposeOf(change, before), credential.ticket);
    if (ticket === null)
      throw beginAgain('passkey registration was started in a different session or more than 5 minutes ago');
    const key = await (await import('./webauthn')).verifyMade(credential, ticket, ALGORITHMS);
    if (key === null) throw beginAgain("the authenticator's response does not match the passkey challenge");
    const by = change.once.seed('passkey').toString('hex');
    if (!(await spendChallenge(deps, ticket, { by, signal: change.signal })))
      throw beginAgain('this passkey challenge was already used');
    const { credentialId } = credential;
    const row: PasskeyRow = {
      ...key,
      credentialId,
      rpId: ticket.rpId,
      origin: ticket.origin,
      name,
      createdAtMs: deps.clock.now(),
      lastUsedAtMs: null,
    };
    await changeOwn(deps, change, (credentials) => {
      if (credentials.epoch !== before.epoch) throw beginAgain('the password was changed during passkey registration');
      const twin = credentials.passkeys?.find((one) => one.credentialId === credentialId);
      if (twin === undefined) return { ...credentials, passkeys: [...requireRoom(credentials), row] };
      if (change.once.isRepeat && twin.publicKey === row.publicKey) return null;
      throw new AppError('CONFLICT', { message: `this passkey is already registered as ${twin.name}` });
    });
    return describePasskey(row);
  },

  /** Throws NOT_FOUND. */
  renamePasskey: async ({ id, name }: { id: string; name: string }, change: ActorChange): Promise<Passkey> => {
    const found = await replace(deps, change, { id, by: (row) => [{ ...row, name }] });
    if (found === undefined) throw unknownPasskey(id);
    return describePasskey({ ...found, name });
  },

  /** As it was; null for a repeated request that finds it gone. Throws SIGN_IN_REFUSED, NOT_FOUND. */
  removePasskey: async (
    { id, password }: { id: string; password: string },
    change: ActorChange,
  ): Promise<Passkey | null> => {
    await proveIdentity(deps, { stored: await ownOf(deps, change), password }, change);
    const found = await replace(deps, change, { id, by: () => [] });
    if (found === undefined && !change.once.isRepeat) throw unknownPasskey(id);
    return found === undefined ? null : describePasskey(found);
  },
});

/** Resolves to what was replaced. */
const replace = async (
  deps: OwnDeps,
  change: ActorChange,
  { id, by }: { id: string; by: (row: PasskeyRow) => PasskeyRow[] },
): Promise<PasskeyRow | undefined> => {
  let found: PasskeyRow | undefined;
  await changeOwn(deps, change, (credentials) => {
    found = credentials.passkeys?.find((row) => idOf(row) === id);
    return found === undefined
      ? null
      : { ...credentials, passkeys: credentials.passkeys?.flatMap((row) => (row === found ? by(row) : [row])) };
  });
  return found;
};

/** Another session cannot finish it, nor this one once the password is another. */
const purposeOf = ({ actor }: ActorChange, { epoch }: CredentialsRow): string => `add/${actor.sessionId}/${epoch}`;

const requireRoom = ({ passkeys = [] }: CredentialsRow): PasskeyRow[] => {
  if (passkeys.length < PASSKEYS_MAX) return passkeys;
  throw new AppError('CONFLICT', {
    message: `an account can have at most ${PASSKEYS_MAX} passkeys`,
    hint: 'Delete an existing passkey before you add another.',
  });
};

const idOf = ({ credentialId }: PasskeyRow): string =>
  createHash('sha256').update(credentialId).digest('hex').slice(0, 12);

const describePasskey = (row: PasskeyRow): Passkey => ({
  id: idOf(row),
  name: row.name,
  rpId: row.rpId,
  isVerifying: row.isVerifying,
  createdAt: new Date(row.createdAtMs).toISOString(),
  lastUsedAt: row.lastUsedAtMs === null ? null : new Date(row.lastUsedAtMs).toISOString(),
});

const beginAgain = (message: string): AppError =>
  new AppError('INVALID_INPUT', { message, hint: 'Try adding the passkey again.' });
const unknownPasskey = (id: string): AppError =>
  new AppError('NOT_FOUND', { message: `your account has no passkey with the ID ${id}`, data: { id } });
