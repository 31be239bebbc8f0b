/** Verifies a passkey assertion at sign-in, either instead of a password or as the second factor after a password. */
import type { PasskeyAssertion } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import type { CredentialsRecord } from '../definitions/user';
import { type ChallengeDeps, decryptChallenge, markChallengeUsed } from './challenges';

export type PasskeyDeps = ChallengeDeps & {
  readonly publicUrls: () => readonly string[];
  readonly logger: Pick<Logger, 'warn'>;
};
/**
 * One use of a passkey. `isPasswordless` is false if the passkey is the second factor. `by` identifies the request, and
 * stays the same when the request retries after a conflict.
 */
type PasskeyUse = { readonly assertion: PasskeyAssertion; readonly isPasswordless: boolean; readonly by: string };

/** The purpose of sign-in challenges, which distinguishes them from registration challenges. */
export const SIGN_IN_PURPOSE = 'sign-in';

/**
 * Verifies the assertion, marks its challenge as used, and returns the credentials with the updated signature counter.
 * The caller must save them. `credentials` is null for an unknown user. Only a caller with a valid signature learns
 * more than that the passkey is unknown.
 *
 * @throws AppError `SIGN_IN_REFUSED` for a passwordless sign-in, or `TWO_FACTOR_INVALID` for a second factor.
 */
export const verifyPasskey = async (
  deps: PasskeyDeps,
  credentials: CredentialsRecord | null,
  use: PasskeyUse & { signal: AbortSignal },
): Promise<CredentialsRecord> => {
  const { assertion: proof, isPasswordless } = use;
  const rejection = (message: string, hint = 'Try again, or sign in with the password.') =>
    new AppError(isPasswordless ? 'SIGN_IN_REFUSED' : 'TWO_FACTOR_INVALID', {
      message,
      hint: isPasswordless ? hint : 'Try again, or enter an authentication code.',
    });
  const ticket = decryptChallenge(deps, SIGN_IN_PURPOSE, proof.ticket);
  if (ticket === null) throw rejection('the passkey challenge is invalid or more than 5 minutes old');
  const passkey = credentials?.passkeys?.find(
    ({ credentialId, rpId }) => credentialId === proof.credentialId && rpId === ticket.rpId,
  );
  const assertion = passkey && (await (await import('./webauthn')).verifyAssertion(proof, ticket, passkey.publicKey));
  // A password reset deletes all passkeys. As a second defense, none is accepted while the password is temporary.
  if (!credentials || credentials.mustChangePassword || !passkey || !assertion)
    throw rejection(
      'this passkey is not registered for any account in this cluster',
      'The passkey may have been deleted. Sign in with your password.',
    );
  // Any site under the relying party's domain can request a signature and relay it, and the origin in the ticket is
  // only what the caller claimed. Therefore the origin must be a known one.
  const isKnownOrigin =
    ticket.origin === passkey.origin ||
    deps.publicUrls().some((url) => URL.canParse(url) && new URL(url).origin === ticket.origin);
  if (!isKnownOrigin)
    throw rejection(
      `${ticket.origin} is neither the URL of a host nor the URL at which this passkey was registered`,
      `Sign in at ${passkey.origin}.`,
    );
  // User verification must also have been enabled at registration. Otherwise, someone who finds a security key without
  // a PIN could set a PIN and sign in.
  if (isPasswordless && !(passkey.isVerifying && assertion.isVerified))
    throw rejection(
      'this passkey cannot replace a password, because it does not verify the user with a PIN or biometrics',
      'Sign in with your password.',
    );
  if (!(await markChallengeUsed(deps, ticket, use))) throw rejection('this passkey response was already used');
  if (passkey.counter > 0 && assertion.counter <= passkey.counter) {
    deps.logger.warn(
      { userId: credentials.id, passkey: passkey.name },
      'the signature counter of a passkey did not increase; the passkey may have been cloned',
    );
    throw rejection(
      'the signature counter of this passkey did not increase, so the passkey may have been cloned',
      'Sign in with your password, and delete the passkey.',
    );
  }
  const updated = { ...passkey, counter: assertion.counter, lastUsedAtMs: deps.clock.now() };
  return {
    ...credentials,
    passkeys: credentials.passkeys?.map((candidate) => (candidate === passkey ? updated : candidate)),
  };
};
