/**
 * Authenticated stream encryption for backup files. Only one chunk is in memory at a time, and plaintext is released
 * only after its chunk is authenticated.
 *
 * This is the STREAM construction (Hoang, Reyhanitabar, Rogaway, Vizár: Online Authenticated-Encryption and its
 * Nonce-Reuse Misuse-Resistance, CRYPTO 2015) as used for the payload of age files (https://c2sp.org/age), with
 * AES-256-GCM. A chunk's nonce is its index plus a last-chunk flag, so modified, reordered, duplicated and missing
 * chunks and truncation are all detected.
 *
 * Never use a key for more than one stream, because that would reuse nonces.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';

export const CHUNK_BYTES = 64 * 1024;
export const TAG_BYTES = 16;
const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
const OPTIONS = { authTagLength: TAG_BYTES };

/** Encrypts a stream with a 32-byte key. An empty stream produces one empty chunk. */
export async function* encryptChunks(key: Uint8Array, plain: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let index = 0;
  for await (const { chunk, isLast } of splitIntoChunks(plain, CHUNK_BYTES)) {
    const cipher = createCipheriv(CIPHER, key, buildNonce(index, isLast), OPTIONS);
    yield cipher.update(chunk);
    cipher.final();
    yield cipher.getAuthTag();
    index += 1;
  }
}

/**
 * Decrypts the output of `encryptChunks`.
 * @throws AppError `SNAPSHOT_CORRUPT` at the first invalid chunk. All data yielded before that is authentic.
 */
export async function* decryptChunks(
  key: Uint8Array,
  encrypted: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let index = 0;
  for await (const { chunk, isLast } of splitIntoChunks(encrypted, CHUNK_BYTES + TAG_BYTES)) {
    const decrypted = decryptChunk(key, { chunk, index, isLast });
    if (decrypted === null) throw invalidChunkError(key, { chunk, index, isLast });
    if (decrypted.length > 0) yield decrypted;
    index += 1;
  }
}

type Chunk = { readonly chunk: Uint8Array; readonly isLast: boolean };
type NumberedChunk = Chunk & { readonly index: number };

/** Returns null if authentication fails. */
const decryptChunk = (key: Uint8Array, { chunk, index, isLast }: NumberedChunk): Uint8Array | null => {
  if (chunk.length < TAG_BYTES) return null;
  const decipher = createDecipheriv(CIPHER, key, buildNonce(index, isLast), OPTIONS);
  decipher.setAuthTag(chunk.subarray(-TAG_BYTES));
  const decrypted = decipher.update(chunk.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
    return decrypted;
  } catch {
    return null;
  }
};

const invalidChunkError = (key: Uint8Array, numbered: NumberedChunk): AppError => {
  const { chunk, index, isLast } = numbered;
  const isTruncated =
    isLast && (chunk.length < TAG_BYTES || decryptChunk(key, { ...numbered, isLast: false }) !== null);
  const message = isTruncated
    ? `the encrypted file is truncated after chunk ${index}`
    : `chunk ${index} of the encrypted file was modified, reordered or truncated, or was encrypted with a different key`;
  return new AppError('SNAPSHOT_CORRUPT', { message, data: { chunk: index } });
};

/** The nonce is an 11-byte big-endian chunk index followed by a 1-byte last-chunk flag. */
const buildNonce = (index: number, isLast: boolean): Buffer => {
  const nonce = Buffer.alloc(NONCE_BYTES);
  nonce.writeUIntBE(index, NONCE_BYTES - 7, 6);
  nonce[NONCE_BYTES - 1] = isLast ? 1 : 0;
  return nonce;
};

/**
 * Splits a stream into chunks of `size` bytes. The last chunk may be smaller, and is empty only for an empty stream.
 */
async function* splitIntoChunks(stream: AsyncIterable<Uint8Array>, size: number): AsyncGenerator<Chunk> {
  let parts: Uint8Array[] = [];
  let bufferedBytes = 0;
  for await (let part of stream) {
    // A full chunk is held back until more data arrives, because it may be the last one.
    while (bufferedBytes + part.length > size) {
      const slice = part.subarray(0, size - bufferedBytes);
      yield { chunk: concatParts([...parts, slice]), isLast: false };
      part = part.subarray(slice.length);
      parts = [];
      bufferedBytes = 0;
    }
    if (part.length === 0) continue;
    parts.push(part);
    bufferedBytes += part.length;
  }
  yield { chunk: concatParts(parts), isLast: true };
}

const concatParts = (parts: readonly Uint8Array[]): Uint8Array => {
  const [first] = parts;
  return parts.length === 1 && first !== undefined ? first : Buffer.concat(parts);
};
