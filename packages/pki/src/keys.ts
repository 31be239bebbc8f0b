import { createPublicKey, generateKeyPair, type KeyObject } from 'node:crypto';
import { promisify } from 'node:util';

const generate = promisify(generateKeyPair);

/** What kind of key a certificate has. `ec`: NIST P-256. New clusters begin with it; `rsa` are those of before, until their CA is replaced. */
export type KeyType = 'ec' | 'rsa';

export type KeyPair = {
  /** PKCS#8. */
  readonly keyPem: string;
  /** SubjectPublicKeyInfo. */
  readonly publicKeyPem: string;
};

/** A new key pair, made off the main thread: P-256 takes a tenth of a millisecond, RSA 2048 some 200. */
export const generateKey = async (type: KeyType): Promise<KeyPair> => {
  const { privateKey, publicKey } = await (type === 'ec'
    ? generate('ec', { namedCurve: 'P-256' })
    : generate('rsa', { modulusLength: RSA_BITS.least, publicExponent: RSA_EXPONENT }));
  return { keyPem: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(), publicKeyPem: toPem(publicKey) };
};

/** The public half of a key, given as PEM of either half, in the one spelling that can be compared. Throws when it is no key. */
export const publicKeyOf = (pem: string): string => toPem(createPublicKey(pem));

const toPem = (publicKey: KeyObject): string => publicKey.export({ type: 'spki', format: 'pem' }).toString();

/** Shorter RSA keys are weak; longer ones, and other exponents, only cost whoever compares signatures. */
const RSA_BITS = { least: 2_048, most: 4_096 };
const RSA_EXPONENT = 65_537;

/** The type of a key, given as PEM of either half or of its certificate; null when it is none of ours, or no key at all. */
export const keyTypeOf = (pem: string): KeyType | null => typeOf(readKey(pem));

/** Whether a leaf may have this key (PEM of either half): P-256, or RSA of 2,048 to 4,096 bits. */
export const isFitForLeaf = (pem: string): boolean => {
  const key = readKey(pem);
  const { modulusLength = 0, publicExponent } = key?.asymmetricKeyDetails ?? {};
  if (typeOf(key) !== 'rsa') return typeOf(key) === 'ec';
  return publicExponent === BigInt(RSA_EXPONENT) && modulusLength >= RSA_BITS.least && modulusLength <= RSA_BITS.most;
};

const typeOf = (key: KeyObject | null): KeyType | null => {
  if (key?.asymmetricKeyType === 'rsa') return 'rsa';
  return key?.asymmetricKeyType === 'ec' && key.asymmetricKeyDetails?.namedCurve === 'prime256v1' ? 'ec' : null;
};

const readKey = (pem: string): KeyObject | null => {
  try {
    return createPublicKey(pem);
  } catch {
    return null;
  }
};
