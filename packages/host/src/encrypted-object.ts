/** Stores a stream as one object in the age format. The same secret can be used again when an upload is repeated. */
import { decryptStream, encryptStream, getEncryptedSize, toAgeIdentity } from '@quorate/kit/age';
import type { ObjectStore } from './object-store';
import type { UploadOptions, UploadStream } from './object-upload';

/** `key` is the object's name in the bucket, and `secret` is its 32-byte encryption key. */
export type EncryptedObject = { readonly key: string; readonly secret: Uint8Array };

/** Encrypts and uploads a stream. If the stream fails, no object is created. Throws the errors of `putStream`. */
export const putEncrypted = (
  store: Pick<ObjectStore, 'putStream'>,
  { key, secret, content, sizeBytes }: EncryptedObject & UploadStream,
  options: UploadOptions,
): Promise<void> => {
  const encrypted = encryptStream(content, toAgeIdentity(secret));
  return store.putStream(key, { content: encrypted, sizeBytes: getEncryptedSize(sizeBytes) }, options);
};

/**
 * Downloads and decrypts an object.
 *
 * @throws AppError `NOT_FOUND`, or `SNAPSHOT_CORRUPT` if the object was modified or has another key.
 */
export const getEncrypted = (
  store: Pick<ObjectStore, 'get'>,
  { key, secret }: EncryptedObject,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> => decryptStream(store.get(key, signal), toAgeIdentity(secret));
