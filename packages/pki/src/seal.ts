/**
 * Seals secrets for storage in etcd with the cluster key: AES-256-GCM, one subkey per context. Owns the text form of what is sealed and the
 * derivation of every key from the cluster key; never stores, logs or returns the cluster key itself.
 */
import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';

export type Sealer = {
  /**
   * `qs1.<key id>.<base64url of nonce, ciphertext and tag>`. `context` says what is sealed and for whom ("totp/<user id>"): it opens under
   * the same context only.
   */
  readonly seal: (plaintext: string | Buffer, context: string) => string;
  /** What was sealed. Throws DECRYPTION_FAILED for another key, another context, or a single changed character. */
  readonly open: (sealed: string, context: string) => Buffer;
};

/** The key of the cluster, as the rooms that keep secrets use it. */
export type ClusterKey = {
  /** 16 hex digits, no secret. */
  readonly keyId: string;
  readonly sealer: Sealer;
  /** 32 bytes that belong to the label alone, the same on every voter: for HMAC and the like. */
  readonly deriveKey: (label: string) => Buffer;
  /** Keys that open and verify what is older, and nothing else. */
  readonly former?: readonly ClusterKey[];
};

const PREFIX = 'qs1';
const CIPHER = 'aes-256-gcm';
/** NIST SP 800-38D: 96 random bits are safe for 2^32 messages under one key, and each context has a key of its own. */
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const SUBKEY_BYTES = 32;

/** Whether a text is what `seal` makes. */
export const isSealed = (text: string): boolean => /^qs1\.[0-9a-f]{16}\.[\w-]+$/.test(text);

/** Tells which cluster key it is, and nothing about it: 16 hex digits of SHA-256 over a label and the key. */
export const keyIdOf = (key: Buffer): string =>
  createHash('sha256').update('quorate cluster key id v1').update(key).digest('hex').slice(0, 16);

/** Seals and opens with subkeys of a cluster key (32 random bytes). */
export const createSealer = (key: Buffer): Sealer => {
  const keyId = keyIdOf(key);
  // terminology-ignore: this label is an input of the key derivation.
  const subkey = (context: string): Buffer => derive(key, `quorate seal v1\0${context}`);
  return {
    seal: (plaintext, context) => {
      const nonce = randomBytes(NONCE_BYTES);
      const cipher = createCipheriv(CIPHER, subkey(context), nonce, { authTagLength: TAG_BYTES }).setAAD(
        Buffer.from(context),
      );
      const body = Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
      return `${PREFIX}.${keyId}.${body.toString('base64url')}`;
    },
    open: (sealed, context) => {
      const body = bodyOf(sealed, keyId);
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

/** The cluster key made ready for use; what was sealed with one of `former` is opened too. */
export const openClusterKey = (key: Buffer, former: readonly ClusterKey[] = []): ClusterKey => {
  const own = createSealer(key);
  const openerOf = (sealed: string): Sealer =>
    former.find(({ keyId }) => sealed.startsWith(`${PREFIX}.${keyId}.`))?.sealer ?? own;
  return {
    keyId: keyIdOf(key),
    sealer: { seal: own.seal, open: (sealed, context) => openerOf(sealed).open(sealed, context) },
    deriveKey: (label) => derive(key, `quorate derive v1\0${label}`),
    ...(former.length === 0 ? {} : { former }),
  };
};

const derive = (key: Buffer, info: string): Buffer =>
  Buffer.from(hkdfSync('sha256', key, Buffer.alloc(0), info, SUBKEY_BYTES));

const bodyOf = (sealed: string, keyId: string): Buffer => {
  const [prefix, sealedWith, text = '', ...rest] = sealed.split('.');
  const body = Buffer.from(text, 'base64url');
  // Compared with its own encoding, so that there is exactly one text for these bytes.
  if (
    prefix !== PREFIX ||
    rest.length > 0 ||
    body.length < NONCE_BYTES + TAG_BYTES ||
    body.toString('base64url') !== text
  )
    throw new AppError('DECRYPTION_FAILED', { message: 'an encrypted secret has an invalid format' });
  if (sealedWith !== keyId)
    throw new AppError('DECRYPTION_FAILED', {
      message: 'a secret was encrypted with a different cluster key',
      data: { keyId, sealedWith: (sealedWith ?? '').slice(0, 16) },
    });
  return body;
};
