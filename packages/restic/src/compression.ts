/** Compresses and decompresses blobs with zstd. */
import { promisify } from 'node:util';
import { constants, createZstdCompress, zstdDecompress } from 'node:zlib';
import { MAX_FILE_BYTES } from './backend';

/** Backups share the CPU with guests. This level needs about 20 % less CPU time than level 3, and stores 3 % more. */
const LEVEL = 2;

/**
 * Creates a compressor that reuses one zstd context, because creating a context for each blob is expensive. The caller
 * must await each result before the next call. `close` frees the context immediately.
 */
export const createCompressor = () => {
  const stream = createZstdCompress({
    // Each write is a complete frame.
    flush: constants.ZSTD_e_end,
    chunkSize: 2 ** 18,
    params: { [constants.ZSTD_c_compressionLevel]: LEVEL },
  });
  const output: Buffer[] = [];
  stream.on('data', (part: Buffer) => output.push(part));
  return {
    /** Compresses in the thread pool. Returns null if the result would not be smaller. */
    compress: async (content: Uint8Array): Promise<Buffer[] | null> => {
      await new Promise<void>((resolve, reject) => {
        stream.once('error', reject);
        stream.write(content, (error) => {
          if (error) return reject(error);
          stream.off('error', reject);
          resolve();
        });
      });
      // This loop emits any output that the stream has buffered.
      while (stream.readableLength > 0) stream.read();
      const parts = output.splice(0);
      return parts.reduce((sum, part) => sum + part.length, 0) < content.length ? parts : null;
    },
    close: (): void => void stream.destroy(),
  };
};

/** Decompresses in the thread pool. Throws if the input is invalid or the output is larger than `maxBytes`. */
export const decompress = (compressed: Buffer, maxBytes = MAX_FILE_BYTES): Promise<Buffer> =>
  // With the additional byte, a chunk of a disk needs only one output buffer and one call of zstd.
  promisify(zstdDecompress)(compressed, { maxOutputLength: maxBytes, chunkSize: 2 ** 18 + 1 });
