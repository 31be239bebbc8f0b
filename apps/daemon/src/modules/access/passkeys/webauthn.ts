/**
 * Verifies WebAuthn responses with SimpleWebAuthn. This file is imported dynamically, so that the library is loaded
 * only when a passkey is first used.
 */
import type { AddPasskeyInput, PasskeyAssertion } from '@quorate/core/api/passkeys';
import { verifyAuthenticationResponse, verifyRegistrationResponse } from '@simplewebauthn/server';
import { decodeAttestationObject } from '@simplewebauthn/server/helpers';

type Expected = { readonly challenge: string; readonly origin: string; readonly rpId: string };

/**
 * Verifies a registration response and returns the new public key, or null if the response is invalid. The manufacturer
 * of the authenticator is not verified.
 */
export const verifyRegistration = async (
  registration: AddPasskeyInput['credential'],
  expected: Expected,
  algorithms: number[],
) => {
  if (!isAttestationWithoutCertificates(registration.attestation)) return null;
  const result = await verifyRegistrationResponse({
    ...toExpectedOptions(expected),
    supportedAlgorithmIDs: algorithms,
    response: {
      ...toCredentialFields(registration.credentialId),
      response: { clientDataJSON: registration.clientData, attestationObject: registration.attestation },
    },
  }).catch(() => null);
  if (result?.verified !== true || result.registrationInfo.credential.id !== registration.credentialId) return null;
  const { credential, userVerified } = result.registrationInfo;
  return {
    publicKey: Buffer.from(credential.publicKey).toString('base64url'),
    counter: credential.counter,
    isVerifying: userVerified,
  };
};

/** Verifies an assertion, and returns null if it is invalid. The caller must check the returned signature counter. */
export const verifyAssertion = async (assertion: PasskeyAssertion, expected: Expected, publicKey: string) => {
  const { credentialId: id, clientData: clientDataJSON, authenticatorData, signature } = assertion;
  const result = await verifyAuthenticationResponse({
    ...toExpectedOptions(expected),
    credential: { id, publicKey: new Uint8Array(Buffer.from(publicKey, 'base64url')), counter: 0 },
    response: { ...toCredentialFields(id), response: { clientDataJSON, authenticatorData, signature } },
  }).catch(() => null);
  return result?.verified === true
    ? { counter: result.authenticationInfo.newCounter, isVerified: result.authenticationInfo.userVerified }
    : null;
};

/**
 * Accepts the two formats that a browser sends when no attestation is requested: "none" and self attestation (WebAuthn
 * Level 2, section 5.1.3). Other formats are rejected, because verifying a certificate chain could download revocation
 * lists from URLs that the caller chose.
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

const toExpectedOptions = ({ challenge, origin, rpId }: Expected) => ({
  expectedChallenge: challenge,
  expectedOrigin: origin,
  expectedRPID: rpId,
  requireUserVerification: false,
});

const toCredentialFields = (id: string) => ({ id, rawId: id, type: 'public-key' as const, clientExtensionResults: {} });
