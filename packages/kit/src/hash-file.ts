/** Computes SHA-256 checksums, in hexadecimal, with memory that does not depend on the size of the content. */
import { createHash } from 'node:crypto';
import { readFileBlocks } from './isolated-fs';

/** Hashes a stream. Rejects with the signal's reason if the signal aborts. */
export const hashStream = async (
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  signal?: AbortSignal,
): Promise<string> => {
  const hash = createHash('sha256');
  for await (const chunk of content) {
    signal?.throwIfAborted();
    hash.update(chunk);
  }
  return hash.digest('hex');
};

/** Hashes a file, which may be in a storage pool. File system errors are passed through. */
export const hashFile = (path: string, signal?: AbortSignal): Promise<string> =>
  hashStream(readFileBlocks(path), signal);
