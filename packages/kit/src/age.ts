/**
 * Encrypts and decrypts streams in the age format (https://c2sp.org/age), so that the stock `age` program can open
 * cluster backups. The library is loaded on first use.
 *
 * Files are encrypted to the X25519 recipient of a secret identity. The recipient is never stored or shown, so only a
 * holder of the identity can create a file that decrypts.
 */
import { setImmediate } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { bech32 } from '@scure/base';

/** The size of a header with one X25519 stanza, including the nonce that follows it. */
const HEADER_BYTES = 184;
const CHUNK_BYTES = 64 * 1024;
const TAG_BYTES = 16;
/** The cipher runs on the main thread, so other work gets a turn after this many bytes. */
const SLICE_BYTES = 256 * 1024;

/** Formats a 32-byte secret as an age identity (`AGE-SECRET-KEY-1…`), as `age --identity` reads it. */
export const toAgeIdentity = (secret: Uint8Array): string =>
  bech32.encodeFromBytes('age-secret-key-', secret).toUpperCase();

/** Returns the number of bytes that `encryptStream` produces for `sizeBytes` of content without a label. */
export const getEncryptedSize = (sizeBytes: number): number =>
  HEADER_BYTES + sizeBytes + TAG_BYTES * Math.max(1, Math.ceil(sizeBytes / CHUNK_BYTES));

/**
 * Encrypts a stream. The source may reuse its buffers, and its errors are passed through.
 *
 * @param label - The words of an additional first stanza, which is readable without the identity. age ignores a stanza
 *   of an unknown type, but authenticates it with the rest of the header.
 */
export async function* encryptStream(
  plain: AsyncIterable<Uint8Array>,
  identity: string,
  label: readonly string[] = [],
): AsyncGenerator<Uint8Array> {
  const source = openSource(plain);
  try {
    const { Encrypter, Stanza, identityToRecipient } = await import('age-encryption');
    const encrypter = new Encrypter();
    if (label.length > 0) encrypter.addRecipient({ wrapFileKey: () => [new Stanza([...label], new Uint8Array())] });
    encrypter.addRecipient(await identityToRecipient(identity));
    yield* await encrypter.encrypt(source.stream);
  } finally {
    source.close();
  }
}

/**
 * Decrypts a stream. Errors of the source are passed through.
 *
 * @throws AppError `SNAPSHOT_CORRUPT` at the first invalid chunk. All data yielded before that is authentic.
 */
export async function* decryptStream(
  encrypted: AsyncIterable<Uint8Array>,
  identity: string,
): AsyncGenerator<Uint8Array> {
  const { Decrypter } = await import('age-encryption');
  const decrypter = new Decrypter();
  decrypter.addIdentity(identity);
  const source = openSource(encrypted);
  try {
    yield* await decrypter.decrypt(source.stream);
  } catch (cause) {
    if (source.hasFailed()) throw source.error();
    throw new AppError('SNAPSHOT_CORRUPT', {
      message: 'the encrypted file was modified or truncated, or was encrypted with a different key',
      cause,
    });
  } finally {
    source.close();
  }
}

/** Converts an iterable to the web stream that the library reads, and remembers whether the iterable has failed. */
const openSource = (chunks: AsyncIterable<Uint8Array>) => {
  const errors: unknown[] = [];
  const slices = copySlices(chunks);
  const stream = new ReadableStream<Uint8Array>(
    {
      pull: async (controller) => {
        const next = await slices.next().catch((error: unknown) => {
          errors.push(error);
          throw error;
        });
        if (next.done) controller.close();
        else controller.enqueue(next.value);
      },
    },
    { highWaterMark: 0 },
  );
  return {
    stream,
    hasFailed: () => errors.length > 0,
    error: () => errors[0],
    // The library reads ahead. Waiting here would wait for a read that no one needs.
    close: () => void slices.return(undefined).catch(() => undefined),
  };
};

/** The slices are copies, because the library may still hold one when the source reuses its buffer. */
async function* copySlices(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let bytesSinceTurn = 0;
  for await (const chunk of chunks) {
    for (let offset = 0; offset < chunk.length; offset += SLICE_BYTES) {
      const slice = new Uint8Array(chunk.subarray(offset, offset + SLICE_BYTES));
      yield slice;
      bytesSinceTurn += slice.length;
      if (bytesSinceTurn < SLICE_BYTES) continue;
      bytesSinceTurn = 0;
      await setImmediate();
    }
  }
}
