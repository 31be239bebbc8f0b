// Generates key pairs, and checks the type and strength of keys.

import { createPublicKey, generateKeyPair, type KeyObject } from 'node:crypto';
import { promisify } from 'node:util';

const generate = promisify(generateKeyPair);

export type KeyPair = {
  /** The private key as PKCS#8 PEM. */
  readonly keyPem: string;
  /** The public key as SubjectPublicKeyInfo PEM. */
  readonly publicKeyPem: string;
};

/** Generates a NIST P-256 key pair off the main thread. */
export const generateKey = async (): Promise<KeyPair> => {
  const { privateKey, publicKey } = await generate('ec', { namedCurve: 'P-256' });
  return { keyPem: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(), publicKeyPem: toPem(publicKey) };
};

/**
 * Returns the public key of a public or private PEM key, in a canonical form that can be compared as text. Throws if
 * the text is not a key.
 */
export const toPublicKeyPem = (pem: string): string => toPem(createPublicKey(pem));

const toPem = (publicKey: KeyObject): string => publicKey.export({ type: 'spki', format: 'pem' }).toString();

/** Returns true if a PEM key or certificate has a P-256 key, which is the only type that the cluster's CAs use. */
export const isP256Key = (pem: string): boolean => {
  try {
    return createPublicKey(pem).asymmetricKeyDetails?.namedCurve === 'prime256v1';
  } catch {
    return false;
  }
};
