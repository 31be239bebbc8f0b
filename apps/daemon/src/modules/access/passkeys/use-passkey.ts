/** Whether a passkey has answered: in the place of a password, or of the code behind one. */
import type { PasskeyProof } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { CredentialsRow } from '../users/store';
import { type ChallengeDeps, openChallenge, spendChallenge } from './challenges';

export type PasskeyDeps = ChallengeDeps & {
  readonly publicUrls: () => readonly string[];
  readonly logger: Pick<Logger, 'warn'>;
};
/** `isAlone`: no password goes with it. `by`: the same for all tries within one request. */
type Use = { readonly proof: PasskeyProof; readonly isAlone: boolean; readonly by: string };

export const SIGN_IN = 'sign-in';

/**
 * The credentials after this use; the challenge is spent. `credentials` null: nobody's. Throws SIGN_IN_REFUSED, behind a password TWO_FACTOR_INVALID; only
 * who holds the key is told more than that it is not known.
 */
export const usePasskey = async (
  deps: PasskeyDeps,
  credentials: CredentialsRow | null,
  use: Use & { signal: AbortSignal },
): Promise<CredentialsRow> => {
  const { proof, isAlone } = use;
  const refused = (message: string, hint = 'Try again, or sign in with the password.') =>
    new AppError(isAlone ? 'SIGN_IN_REFUSED' : 'TWO_FACTOR_INVALID', {
      message,
      hint: isAlone ? hint : 'Try again, or enter an authentication code.',
    });
  const ticket = openChallenge(deps, SIGN_IN, proof.ticket);
  if (ticket === null) throw refused('the passkey challenge is invalid or more than 5 minutes old');
  const passkey = credentials?.passkeys?.find(
    ({ credentialId, rpId }) => credentialId === proof.credentialId && rpId === ticket.rpId,
  );
  const signed = passkey && (await (await import('./webauthn')).verifyProof(proof, ticket, passkey.publicKey));
  // After a reset there is none, unless an older replica made it, which does not know of them.
  if (!credentials || credentials.mustChangePassword || !passkey || !signed)
    throw refused(
      'this passkey is not registered for any account in this cluster',
      'The passkey may have been deleted. Sign in with your password.',
    );
  // Any site below the relying party can have it sign, and whoever passes that on names the origin as they like.
  const isOurs =
    ticket.origin === passkey.origin ||
    deps.publicUrls().some((url) => URL.canParse(url) && new URL(url).origin === ticket.origin);
  if (!isOurs)
    throw refused(
      `${ticket.origin} is neither the URL of a replica nor the URL at which this passkey was registered`,
      `Sign in at ${passkey.origin}.`,
    );
  // A finder of a key without a PIN could give it one.
  if (isAlone && !(passkey.isVerifying && signed.isVerified))
    throw refused(
      'this passkey cannot replace a password, because it does not verify the user with a PIN or biometrics',
      'Sign in with your password.',
    );
  if (!(await spendChallenge(deps, ticket, use))) throw refused('this passkey response was already used');
  if (passkey.counter > 0 && signed.counter <= passkey.counter) {
    deps.logger.warn(
      { userId: credentials.id, passkey: passkey.name },
      'the signature counter of a passkey did not increase; the passkey may have been cloned',
    );
    throw refused(
      'the signature counter of this passkey did not increase, so the passkey may have been cloned',
      'Sign in with your password, and delete the passkey.',
    );
  }
  const used = { ...passkey, counter: signed.counter, lastUsedAtMs: deps.clock.now() };
  return { ...credentials, passkeys: credentials.passkeys?.map((one) => (one === passkey ? used : one)) };
};
