/**
 * Stores a stream as one encrypted object. The object is a random 32-byte salt followed by the output of
 * `encryptChunks`. As in age (https://c2sp.org/age), the stream's key is derived from the caller's key and the salt with
 * HKDF-SHA-256, so the caller can use the same key when it repeats an upload.
 */
import { hkdfSync, randomBytes } from 'node:crypto';
import { CHUNK_BYTES, decryptChunks, encryptChunks, TAG_BYTES } from '@quorate/kit/chunk-encryption';
import type { ObjectStore } from './object-store';
import type { UploadOptions, UploadStream } from './object-upload';

/** `key` is the object's name in the bucket, and `secret` is its 32-byte encryption key. */
export type EncryptedObject = { readonly key: string; readonly secret: Uint8Array };

const SALT_BYTES = 32;

/** Returns the size in bytes of the object that stores `sizeBytes` of content. */
export const getEncryptedSize = (sizeBytes: number): number =>
  SALT_BYTES + sizeBytes + TAG_BYTES * Math.max(1, Math.ceil(sizeBytes / CHUNK_BYTES));

/** Encrypts and uploads a stream. If the stream fails, no object is created. Throws the errors of `putStream`. */
export const putEncrypted = (
  store: Pick<ObjectStore, 'putStream'>,
  { key, secret, content, sizeBytes }: EncryptedObject & UploadStream,
  options: UploadOptions,
): Promise<void> => {
  const salt = randomBytes(SALT_BYTES);
  const encrypt = async function* () {
    yield salt;
    yield* encryptChunks(deriveStreamKey(secret, salt), content);
  };
  return store.putStream(key, { content: encrypt(), sizeBytes: getEncryptedSize(sizeBytes) }, options);
};

/**
 * Downloads and decrypts an object.
 *
 * @throws AppError `NOT_FOUND`, or `SNAPSHOT_CORRUPT` if the object was modified or has another key.
 */
export async function* getEncrypted(
  store: Pick<ObjectStore, 'get'>,
  { key, secret }: EncryptedObject,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const parts = store.get(key, signal);
  try {
    let start = Buffer.alloc(0);
    while (start.length < SALT_BYTES) {
      const next = await parts.next();
      if (next.done) break;
      start = Buffer.concat([start, next.value]);
    }
    const readAfterSalt = async function* () {
      yield start.subarray(SALT_BYTES);
      yield* parts;
    };
    yield* decryptChunks(deriveStreamKey(secret, start.subarray(0, SALT_BYTES)), readAfterSalt());
  } finally {
    await parts.return(undefined);
  }
}

const deriveStreamKey = (secret: Uint8Array, salt: Uint8Array): Uint8Array =>
  new Uint8Array(hkdfSync('sha256', secret, salt, 'quorate encrypted object v1', 32));
