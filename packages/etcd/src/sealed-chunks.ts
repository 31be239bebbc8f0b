/**
 * A stream in sealed chunks, so that it is encrypted and read back with one chunk in memory, and nothing is given out that was not proven. It is the
 * STREAM construction (Hoang, Reyhanitabar, Rogaway, Vizár: Online Authenticated-Encryption and its Nonce-Reuse Misuse-Resistance, CRYPTO 2015) as the
 * payload of an age file does it (https://c2sp.org/age), with AES-256-GCM: the nonce of a chunk is its number and whether it is the last one. A chunk that
 * was changed, moved, doubled or left out does not open, and a stream that was cut does not end with a last one.
 *
 * A key is for one stream alone: another stream under it would use its nonces again.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';

export const CHUNK_BYTES = 64 * 1024;
export const TAG_BYTES = 16;
const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
const OPTIONS = { authTagLength: TAG_BYTES };

/** Seals a stream with a key of 32 bytes. An empty one is one empty chunk. */
export async function* sealChunks(key: Uint8Array, plain: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let at = 0;
  for await (const { chunk, isLast } of inChunks(plain, CHUNK_BYTES)) {
    const cipher = createCipheriv(CIPHER, key, nonceOf(at, isLast), OPTIONS);
    yield cipher.update(chunk);
    cipher.final();
    yield cipher.getAuthTag();
    at += 1;
  }
}

/** The stream that was sealed with the same key. Throws SNAPSHOT_CORRUPT at the first chunk that is not as it was; what came before it is right. */
export async function* openChunks(key: Uint8Array, sealed: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let at = 0;
  for await (const { chunk, isLast } of inChunks(sealed, CHUNK_BYTES + TAG_BYTES)) {
    const opened = openChunk(key, { chunk, at, isLast });
    if (opened === null) throw brokenAt(key, { chunk, at, isLast });
    if (opened.length > 0) yield opened;
    at += 1;
  }
}

type Chunk = { readonly chunk: Uint8Array; readonly isLast: boolean };
type NumberedChunk = Chunk & { readonly at: number };

/** Null: it does not open. */
const openChunk = (key: Uint8Array, { chunk, at, isLast }: NumberedChunk): Uint8Array | null => {
  if (chunk.length < TAG_BYTES) return null;
  const decipher = createDecipheriv(CIPHER, key, nonceOf(at, isLast), OPTIONS);
  decipher.setAuthTag(chunk.subarray(-TAG_BYTES));
  const opened = decipher.update(chunk.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
    return opened;
  } catch {
    return null;
  }
};

const brokenAt = (key: Uint8Array, numbered: NumberedChunk): AppError => {
  const { chunk, at, isLast } = numbered;
  const isCut = isLast && (chunk.length < TAG_BYTES || openChunk(key, { ...numbered, isLast: false }) !== null);
  const message = isCut
    ? `the encrypted file is truncated after chunk ${at}`
    : `chunk ${at} of the encrypted file was modified, reordered or truncated, or was encrypted with a different key`;
  return new AppError('SNAPSHOT_CORRUPT', { message, data: { chunk: at } });
};

/** Eleven bytes of its number, one of whether it is the last. */
const nonceOf = (at: number, isLast: boolean): Buffer => {
  const nonce = Buffer.alloc(NONCE_BYTES);
  nonce.writeUIntBE(at, NONCE_BYTES - 7, 6);
  nonce[NONCE_BYTES - 1] = isLast ? 1 : 0;
  return nonce;
};

/** The same bytes in pieces of one size; the last may be smaller, and is empty only when all is. */
async function* inChunks(stream: AsyncIterable<Uint8Array>, size: number): AsyncGenerator<Chunk> {
  let parts: Uint8Array[] = [];
  let held = 0;
  for await (let part of stream) {
    // One full chunk is kept back until more comes: it may be the last.
    while (held + part.length > size) {
      const taken = part.subarray(0, size - held);
      yield { chunk: joined([...parts, taken]), isLast: false };
      part = part.subarray(taken.length);
      parts = [];
      held = 0;
    }
    if (part.length === 0) continue;
    parts.push(part);
    held += part.length;
  }
  yield { chunk: joined(parts), isLast: true };
}

const joined = (parts: readonly Uint8Array[]): Uint8Array => {
  const [first] = parts;
  return parts.length === 1 && first !== undefined ? first : Buffer.concat(parts);
};
