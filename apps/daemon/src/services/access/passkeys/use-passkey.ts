/** Whether a passkey has answered: in the place of a password, or of the code behind one. */
import type { PasskeyProof } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '../../../kit/logger';
import type { CredentialsRow } from '../../../store/users-store';
import { type ChallengeDeps, openChallenge, spendChallenge } from './challenges';

export type PasskeyDeps = ChallengeDeps & { readonly publicUrls: () => readonly string[]; readonly logger: Pick<Logger, 'warn'> };
/** `isAlone`: no password goes with it. `by`: the same for all tries within one request. */
type Use = { readonly proof: PasskeyProof; readonly isAlone: boolean; readonly by: string };

export const SIGN_IN = 'sign-in';

/**
 * The credentials after this use; the challenge is spent. `credentials` null: nobody's. Throws SIGN_IN_REFUSED, behind a password SECOND_FACTOR_REFUSED; only
 * who holds the key is told more than that it is not known.
 */
export const usePasskey = async (deps: PasskeyDeps, credentials: CredentialsRow | null, use: Use & { signal: AbortSignal }): Promise<CredentialsRow> => {
  const { proof, isAlone } = use;
  const refused = (message: string, hint = 'Try again, or sign in with the password.') =>
    new AppError(isAlone ? 'SIGN_IN_REFUSED' : 'SECOND_FACTOR_REFUSED', { message, hint: isAlone ? hint : 'Try again, or type a code.' });
  const ticket = openChallenge(deps, SIGN_IN, proof.ticket);
  if (ticket === null) throw refused('this sign-in was not begun here, or more than five minutes ago');
  const passkey = credentials?.passkeys?.find(({ credentialId, rpId }) => credentialId === proof.credentialId && rpId === ticket.rpId);
  const signed = passkey && (await (await import('./webauthn')).verifyProof(proof, ticket, passkey.publicKey));
  // After a reset there is none, unless an older replica made it, which does not know of them.
  if (!credentials || credentials.mustChangePassword || !passkey || !signed)
    throw refused('this passkey opens no account here', 'It may have been removed. Sign in with the password.');
  // Any site below the relying party can have it sign, and whoever passes that on names the origin as they like.
  const isOurs = ticket.origin === passkey.origin || deps.publicUrls().some((url) => URL.canParse(url) && new URL(url).origin === ticket.origin);
  if (!isOurs) throw refused(`${ticket.origin} is neither the address of a replica nor where this passkey was made`, `Sign in at ${passkey.origin}.`);
  // A finder of a key without a PIN could give it one.
  if (isAlone && !(passkey.isVerifying && signed.isVerified)) throw refused('this passkey does not ask who holds it', 'Sign in with the password.');
  if (!(await spendChallenge(deps, ticket, use))) throw refused('this answer of the passkey was used before');
  if (passkey.counter > 0 && signed.counter <= passkey.counter) {
    deps.logger.warn({ userId: credentials.id, passkey: passkey.name }, 'a passkey counts backwards: there may be a copy of it');
    throw refused('this passkey counts fewer uses than it has had: there may be a copy of it', 'Sign in with the password, and remove it.');
  }
  const used = { ...passkey, counter: signed.counter, lastUsedAtMs: deps.clock.now() };
  return { ...credentials, passkeys: credentials.passkeys?.map((one) => (one === passkey ? used : one)) };
};
