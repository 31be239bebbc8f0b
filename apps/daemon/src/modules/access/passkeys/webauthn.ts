/** The checks of the protocol, which are those of SimpleWebAuthn. Loaded when the first passkey is shown, not before. */
import type { AddPasskeyInput, PasskeyProof } from '@quorate/core/api/passkeys';
import { verifyAuthenticationResponse, verifyRegistrationResponse } from '@simplewebauthn/server';
import { decodeAttestationObject } from '@simplewebauthn/server/helpers';

type Expected = { readonly challenge: string; readonly origin: string; readonly rpId: string };

/** Null: it is no answer to this challenge. Nobody is asked who built the authenticator. */
export const verifyMade = async (made: AddPasskeyInput['credential'], expected: Expected, algorithms: number[]) => {
  if (!isAttestationWithoutCertificates(made.attestation)) return null;
  const answer = await verifyRegistrationResponse({
    ...expecting(expected),
    supportedAlgorithmIDs: algorithms,
    response: {
      ...envelope(made.credentialId),
      response: { clientDataJSON: made.clientData, attestationObject: made.attestation },
    },
  }).catch(() => null);
  if (answer?.verified !== true || answer.registrationInfo.credential.id !== made.credentialId) return null;
  const { credential, userVerified } = answer.registrationInfo;
  return {
    publicKey: Buffer.from(credential.publicKey).toString('base64url'),
    counter: credential.counter,
    isVerifying: userVerified,
  };
};

/** Null: this key has not signed this challenge. The counter is for the caller to judge, once it is known to be signed. */
export const verifyProof = async (proof: PasskeyProof, expected: Expected, publicKey: string) => {
  const { credentialId: id, clientData: clientDataJSON, authenticatorData, signature } = proof;
  const answer = await verifyAuthenticationResponse({
    ...expecting(expected),
    credential: { id, publicKey: new Uint8Array(Buffer.from(publicKey, 'base64url')), counter: 0 },
    response: { ...envelope(id), response: { clientDataJSON, authenticatorData, signature } },
  }).catch(() => null);
  return answer?.verified === true
    ? { counter: answer.authenticationInfo.newCounter, isVerified: answer.authenticationInfo.userVerified }
    : null;
};

/**
 * Accepts the two forms that a browser sends when no attestation is requested: "none" and self attestation (WebAuthn
 * Level 2, section 5.1.3). Verifying a certificate chain could download revocation lists from URLs that the caller chose.
 */
export const isAttestationWithoutCertificates = (attestationBase64Url: string): boolean => {
  try {
    const attestation = decodeAttestationObject(new Uint8Array(Buffer.from(attestationBase64Url, 'base64url')));
    const format = attestation.get('fmt');
    return format === 'none' || (format === 'packed' && attestation.get('attStmt').get('x5c') === undefined);
  } catch {
    return false;
  }
};

const expecting = ({ challenge, origin, rpId }: Expected) => ({
  expectedChallenge: challenge,
  expectedOrigin: origin,
  expectedRPID: rpId,
  requireUserVerification: false,
});

const envelope = (id: string) => ({ id, rawId: id, type: 'public-key' as const, clientExtensionResults: {} });
