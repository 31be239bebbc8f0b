/**
 * Wraps the browser's WebAuthn API for passkey registration and sign-in. Converts between the base64url strings of the
 * Quorate API and the binary values of WebAuthn.
 */
import { getPasskeyUnsupportedReason } from '@quorate/core/access/passkey-site';
import type {
  AddPasskeyInput,
  PasskeyAssertion,
  PasskeyChallenge,
  StartPasskeyRegistrationOutput,
} from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import { capitalizeSentence } from '../../lib/format';

/** The WebAuthn timeout. It is shorter than the lifetime of the server's challenge ticket. */
const TIMEOUT_MS = 240_000;

/**
 * Returns a sentence that explains why passkeys cannot be used on this origin or in this browser, or null if no
 * obstacle is known.
 */
export const getPasskeyUnavailableReason = (): string | null => {
  const reason =
    getPasskeyUnsupportedReason(location.origin) ??
    ('PublicKeyCredential' in window ? null : 'this browser does not support passkeys');
  return reason && `${capitalizeSentence(reason)}.`;
};

/**
 * Asks the browser to create a passkey, and returns the credential to register with the server.
 *
 * @throws AppError `CANCELLED` if the browser does not create a passkey.
 */
export const createPasskey = async (
  registration: StartPasskeyRegistrationOutput,
  user: { userName: string; displayName: string },
  signal: AbortSignal,
): Promise<AddPasskeyInput['credential']> => {
  const publicKey: PublicKeyCredentialCreationOptions = {
    challenge: fromBase64Url(registration.challenge),
    rp: { id: registration.rpId, name: 'Quorate' },
    user: { id: fromBase64Url(registration.userHandle), name: user.userName, displayName: user.displayName },
    pubKeyCredParams: registration.algorithms.map((alg) => ({ type: 'public-key', alg })),
    excludeCredentials: registration.excludeCredentials.map(toCredentialDescriptor),
    authenticatorSelection: { residentKey: 'preferred', userVerification: 'preferred' },
    attestation: 'none',
    timeout: TIMEOUT_MS,
  };
  const { id, response } = await awaitCredential(navigator.credentials.create({ publicKey, signal }));
  const { clientDataJSON, attestationObject } = response as AuthenticatorAttestationResponse;
  return {
    ticket: registration.ticket,
    credentialId: id,
    clientData: toBase64Url(clientDataJSON),
    attestation: toBase64Url(attestationObject),
  };
};

/**
 * Asks the browser to sign a challenge with a passkey.
 *
 * @param allowedCredentialIds - The passkeys of a user who has already entered the password. If the list is empty, any
 *   passkey is allowed, and the authenticator must verify the user.
 * @throws AppError `CANCELLED` if the browser does not provide a passkey.
 */
export const getPasskeyAssertion = async (
  { ticket, challenge, rpId }: PasskeyChallenge,
  allowedCredentialIds: readonly string[],
): Promise<PasskeyAssertion> => {
  const userVerification = allowedCredentialIds.length === 0 ? 'required' : 'discouraged';
  const publicKey = {
    challenge: fromBase64Url(challenge),
    rpId,
    allowCredentials: allowedCredentialIds.map(toCredentialDescriptor),
    userVerification,
    timeout: TIMEOUT_MS,
  } as const;
  const { id, response } = await awaitCredential(navigator.credentials.get({ publicKey }));
  const { clientDataJSON, authenticatorData, signature, userHandle } = response as AuthenticatorAssertionResponse;
  return {
    ...{
      ticket,
      credentialId: id,
      clientData: toBase64Url(clientDataJSON),
      authenticatorData: toBase64Url(authenticatorData),
      signature: toBase64Url(signature),
    },
    ...(userHandle?.byteLength ? { userHandle: toBase64Url(userHandle) } : {}),
  };
};

/**
 * Waits for a WebAuthn request and converts any failure to a `CANCELLED` error. Browsers do not reveal whether the user
 * declined, had no passkey or bypassed a certificate warning, so the hint lists all three causes.
 */
const awaitCredential = async (request: Promise<Credential | null>): Promise<PublicKeyCredential> => {
  const result = await request.catch((error: unknown) => error);
  if (result instanceof PublicKeyCredential) return result;
  if (result instanceof DOMException && result.name === 'InvalidStateError')
    throw new AppError('CANCELLED', {
      message: 'this authenticator already has a passkey for your account',
      hint: 'Use a different authenticator, or delete the existing passkey first.',
    });
  throw new AppError('CANCELLED', {
    message: 'the browser did not provide a passkey',
    hint: `The request was canceled, or you have no passkey for ${location.hostname}. Browsers also block passkeys on sites with an untrusted TLS certificate.`,
  });
};

const toCredentialDescriptor = (id: string) => ({ type: 'public-key' as const, id: fromBase64Url(id) });
const fromBase64Url = (text: string) =>
  Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (char) => char.charCodeAt(0));
const toBase64Url = (bytes: ArrayBuffer): string =>
  btoa(String.fromCharCode(...new Uint8Array(bytes)))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '');
