/** What the browser is asked about passkeys, in the words of the API. */
import { whyNoPasskeys } from '@quorate/core/access/passkey-site';
import type { AddPasskeyInput, BeginPasskeyOutput, PasskeyChallenge, PasskeyProof } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import { beginSentence } from '../../lib/format';

/** Less than a ticket lives. */
const WAIT_MS = 240_000;

/** Why this page cannot use passkeys, as a sentence; null: nothing is known to stand in the way. */
export const whyNotHere = (): string | null => {
  const why =
    whyNoPasskeys(location.origin) ??
    ('PublicKeyCredential' in window ? null : 'this browser does not support passkeys');
  return why && `${beginSentence(why)}.`;
};

/** Has the browser make one. Throws CANCELLED. */
export const makePasskey = async (
  begun: BeginPasskeyOutput,
  user: { userName: string; displayName: string },
  signal: AbortSignal,
): Promise<AddPasskeyInput['credential']> => {
  const publicKey: PublicKeyCredentialCreationOptions = {
    challenge: bytesOf(begun.challenge),
    rp: { id: begun.rpId, name: 'Quorate' },
    user: { id: bytesOf(begun.userHandle), name: user.userName, displayName: user.displayName },
    pubKeyCredParams: begun.algorithms.map((alg) => ({ type: 'public-key', alg })),
    excludeCredentials: begun.excludeCredentials.map(descriptorOf),
    authenticatorSelection: { residentKey: 'preferred', userVerification: 'preferred' },
    attestation: 'none',
    timeout: WAIT_MS,
  };
  const { id, response } = await answerOf(navigator.credentials.create({ publicKey, signal }));
  const { clientDataJSON, attestationObject } = response as AuthenticatorAttestationResponse;
  return {
    ticket: begun.ticket,
    credentialId: id,
    clientData: textOf(clientDataJSON),
    attestation: textOf(attestationObject),
  };
};

/** Has one sign. `among`: those of the user whose password is given; none: any, which then has to ask who holds it. Throws CANCELLED. */
export const provePasskey = async (
  { ticket, challenge, rpId }: PasskeyChallenge,
  among: readonly string[],
): Promise<PasskeyProof> => {
  const userVerification = among.length === 0 ? 'required' : 'discouraged';
  const publicKey = {
    challenge: bytesOf(challenge),
    rpId,
    allowCredentials: among.map(descriptorOf),
    userVerification,
    timeout: WAIT_MS,
  } as const;
  const { id, response } = await answerOf(navigator.credentials.get({ publicKey }));
  const { clientDataJSON, authenticatorData, signature, userHandle } = response as AuthenticatorAssertionResponse;
  return {
    ...{
      ticket,
      credentialId: id,
      clientData: textOf(clientDataJSON),
      authenticatorData: textOf(authenticatorData),
      signature: textOf(signature),
    },
    ...(userHandle?.byteLength ? { userHandle: textOf(userHandle) } : {}),
  };
};

/** Browsers do not tell a page whether somebody declined, had no passkey, or had clicked past a warning. */
const answerOf = async (asked: Promise<Credential | null>): Promise<PublicKeyCredential> => {
  const answer = await asked.catch((error: unknown) => error);
  if (answer instanceof PublicKeyCredential) return answer;
  if (answer instanceof DOMException && answer.name === 'InvalidStateError')
    throw new AppError('CANCELLED', {
      message: 'this authenticator already has a passkey for your account',
      hint: 'Use a different authenticator, or delete the existing passkey first.',
    });
  throw new AppError('CANCELLED', {
    message: 'the browser did not provide a passkey',
    hint: `The request was canceled, or you have no passkey for ${location.hostname}. Browsers also block passkeys on sites with an untrusted TLS certificate.`,
  });
};

const descriptorOf = (id: string) => ({ type: 'public-key' as const, id: bytesOf(id) });
const bytesOf = (text: string) =>
  Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (letter) => letter.charCodeAt(0));
const textOf = (bytes: ArrayBuffer): string =>
  btoa(String.fromCharCode(...new Uint8Array(bytes)))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '');
