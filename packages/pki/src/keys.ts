// Generates key pairs, and checks the type and strength of keys.

import { createPublicKey, generateKeyPair, type KeyObject } from 'node:crypto';
import { promisify } from 'node:util';

const generate = promisify(generateKeyPair);

/**
 * The key type of a certificate. New clusters use `ec` (NIST P-256). Older clusters use `rsa` until their CA is
 * rotated.
 */
export type KeyType = 'ec' | 'rsa';

export type KeyPair = {
  /** The private key as PKCS#8 PEM. */
  readonly keyPem: string;
  /** The public key as SubjectPublicKeyInfo PEM. */
  readonly publicKeyPem: string;
};

/** Generates a key pair off the main thread. P-256 takes about 0.1 ms, and RSA 2048 takes about 200 ms. */
export const generateKey = async (type: KeyType): Promise<KeyPair> => {
  const { privateKey, publicKey } = await (type === 'ec'
    ? generate('ec', { namedCurve: 'P-256' })
    : generate('rsa', { modulusLength: RSA_BITS.min, publicExponent: RSA_EXPONENT }));
  return { keyPem: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(), publicKeyPem: toPem(publicKey) };
};

/**
 * Returns the public key of a public or private PEM key, in a canonical form that can be compared as text. Throws if
 * the text is not a key.
 */
export const toPublicKeyPem = (pem: string): string => toPem(createPublicKey(pem));

const toPem = (publicKey: KeyObject): string => publicKey.export({ type: 'spki', format: 'pem' }).toString();

/** Shorter RSA keys are weak. Longer keys and other exponents only make signature verification more expensive. */
const RSA_BITS = { min: 2_048, max: 4_096 };
const RSA_EXPONENT = 65_537;

/** Returns the type of a PEM key or certificate, or null if the type is unsupported or the text cannot be parsed. */
export const getKeyType = (pem: string): KeyType | null => classifyKey(tryParseKey(pem));

/**
 * Returns true if a PEM key is allowed in a leaf certificate: P-256, or RSA with 2048 to 4096 bits and exponent 65537.
 */
export const isAllowedLeafKey = (pem: string): boolean => {
  const key = tryParseKey(pem);
  const { modulusLength = 0, publicExponent } = key?.asymmetricKeyDetails ?? {};
  if (classifyKey(key) !== 'rsa') return classifyKey(key) === 'ec';
  return publicExponent === BigInt(RSA_EXPONENT) && modulusLength >= RSA_BITS.min && modulusLength <= RSA_BITS.max;
};

const classifyKey = (key: KeyObject | null): KeyType | null => {
  if (key?.asymmetricKeyType === 'rsa') return 'rsa';
  return key?.asymmetricKeyType === 'ec' && key.asymmetricKeyDetails?.namedCurve === 'prime256v1' ? 'ec' : null;
};

const tryParseKey = (pem: string): KeyObject | null => {
  try {
    return createPublicKey(pem);
  } catch {
    return null;
  }
};
