/**
 * Encrypts secrets with the cluster key before they are stored in etcd, using AES-256-GCM with one subkey per context.
 * This file defines the text format of encrypted secrets and all key derivation from the cluster key. It never stores,
 * logs or returns the cluster key itself.
 */
import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';

export type SecretCipher = {
  /**
   * Returns `qs1.<key ID>.<base64url of nonce, ciphertext and tag>`. `context` identifies the purpose and owner of the
   * secret, such as `totp/<user ID>`. Decryption requires the same context.
   */
  readonly encrypt: (plaintext: string | Buffer, context: string) => string;
  /**
   * Returns the plaintext.
   *
   * @throws AppError `DECRYPTION_FAILED` if the key or the context differs, or if the text was modified.
   */
  readonly decrypt: (encrypted: string, context: string) => Buffer;
};

/** The operations of the cluster key, for the modules that store secrets. */
export type ClusterKey = {
  /** The key's identifier: 16 hex digits. It is not secret. */
  readonly keyId: string;
  readonly cipher: SecretCipher;
  /** Derives a 32-byte key for a label, for example for an HMAC. The result is the same on every voter. */
  readonly deriveKey: (label: string) => Buffer;
  /** Keys from before a rotation, which are used only to decrypt and verify older data. */
  readonly former?: readonly ClusterKey[];
};

const PREFIX = 'qs1';
const CIPHER = 'aes-256-gcm';
/** NIST SP 800-38D allows 2^32 messages per key with random 96-bit nonces, and each context has its own key. */
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const SUBKEY_BYTES = 32;

export const isEncryptedSecret = (text: string): boolean => /^qs1\.[0-9a-f]{16}\.[\w-]+$/.test(text);

/** Computes the ID of a cluster key: the first 16 hex digits of a labeled SHA-256 hash. It does not reveal the key. */
export const computeKeyId = (key: Buffer): string =>
  createHash('sha256').update('quorate cluster key id v1').update(key).digest('hex').slice(0, 16);

/** Creates a cipher that uses subkeys of a 32-byte cluster key. */
export const createSecretCipher = (key: Buffer): SecretCipher => {
  const keyId = computeKeyId(key);
  // terminology-ignore: this label is an input of the key derivation.
  const subkey = (context: string): Buffer => deriveSubkey(key, `quorate seal v1\0${context}`);
  return {
    encrypt: (plaintext, context) => {
      const nonce = randomBytes(NONCE_BYTES);
      const cipher = createCipheriv(CIPHER, subkey(context), nonce, { authTagLength: TAG_BYTES }).setAAD(
        Buffer.from(context),
      );
      const body = Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
      return `${PREFIX}.${keyId}.${body.toString('base64url')}`;
    },
    decrypt: (encrypted, context) => {
      const body = parseEncryptedBody(encrypted, keyId);
      const nonce = body.subarray(0, NONCE_BYTES);
      const decipher = createDecipheriv(CIPHER, subkey(context), nonce, { authTagLength: TAG_BYTES }).setAAD(
        Buffer.from(context),
      );
      decipher.setAuthTag(body.subarray(-TAG_BYTES));
      try {
        return Buffer.concat([decipher.update(body.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]);
      } catch (cause) {
        throw new AppError('DECRYPTION_FAILED', {
          message: 'failed to decrypt a secret: it was modified, or was encrypted for a different purpose',
          cause,
          data: { keyId },
        });
      }
    },
  };
};

/** Creates a ClusterKey from raw key bytes. It encrypts with `key`, and also decrypts data from the `former` keys. */
export const clusterKeyFromBytes = (key: Buffer, former: readonly ClusterKey[] = []): ClusterKey => {
  const current = createSecretCipher(key);
  const selectCipher = (encrypted: string): SecretCipher =>
    former.find(({ keyId }) => encrypted.startsWith(`${PREFIX}.${keyId}.`))?.cipher ?? current;
  return {
    keyId: computeKeyId(key),
    cipher: {
      encrypt: current.encrypt,
      decrypt: (encrypted, context) => selectCipher(encrypted).decrypt(encrypted, context),
    },
    deriveKey: (label) => deriveSubkey(key, `quorate derive v1\0${label}`),
    ...(former.length === 0 ? {} : { former }),
  };
};

const deriveSubkey = (key: Buffer, info: string): Buffer =>
  Buffer.from(hkdfSync('sha256', key, Buffer.alloc(0), info, SUBKEY_BYTES));

const parseEncryptedBody = (encrypted: string, keyId: string): Buffer => {
  const [prefix, usedKeyId, text = '', ...rest] = encrypted.split('.');
  const body = Buffer.from(text, 'base64url');
  // Re-encoding rejects non-canonical base64url, so that each ciphertext has exactly one valid text.
  if (
    prefix !== PREFIX ||
    rest.length > 0 ||
    body.length < NONCE_BYTES + TAG_BYTES ||
    body.toString('base64url') !== text
  )
    throw new AppError('DECRYPTION_FAILED', { message: 'an encrypted secret has an invalid format' });
  if (usedKeyId !== keyId)
    throw new AppError('DECRYPTION_FAILED', {
      message: 'a secret was encrypted with a different cluster key',
      data: { keyId, encryptedWith: (usedKeyId ?? '').slice(0, 16) },
    });
  return body;
};
