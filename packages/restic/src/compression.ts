/**
 * Provides zstd, which Node.js has since 22.15. An older version writes uncompressed data, and uses fzstd to read the
 * data that restic or another node has compressed.
 */
import type { Transform } from 'node:stream';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { Decompress } from 'fzstd';
import { MAX_FILE_BYTES } from './backend';

type ZstdApi = {
  createZstdCompress: (options: zlib.ZlibOptions & { params: Record<number, number> }) => Transform;
  zstdDecompress: (input: Uint8Array, options: zlib.ZlibOptions, callback: zlib.CompressCallback) => void;
};

/** The project compiles against the types of Node.js 20, which do not declare these functions. */
const builtIn: typeof zlib & Partial<ZstdApi> = zlib;

/** The value of `ZSTD_c_compressionLevel`. */
const LEVEL_PARAMETER = 100;
/** Backups share the CPU with guests. This level needs about 20 % less CPU time than level 3, and stores 3 % more. */
const LEVEL = 2;

/** The value of `ZSTD_e_end`, which makes each write a complete frame. */
const END_FRAME = 2;

/**
 * Creates a compressor that reuses one zstd context, because creating a context for each blob is expensive. The caller
 * must await each result before the next call. `close` frees the context immediately.
 */
export const createCompressor = () => {
  const stream = builtIn.createZstdCompress?.({
    flush: END_FRAME,
    chunkSize: 2 ** 18,
    params: { [LEVEL_PARAMETER]: LEVEL },
  });
  const output: Buffer[] = [];
  stream?.on('data', (part: Buffer) => output.push(part));
  return {
    /** Compresses in the thread pool. Returns null if zstd is not available or the result would not be smaller. */
    compress: async (content: Uint8Array): Promise<Buffer[] | null> => {
      if (stream === undefined) return null;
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
    close: (): void => void stream?.destroy(),
  };
};

/** Returns false if `decompress` has to use fzstd. */
export const hasBuiltInZstd = (): boolean => builtIn.zstdDecompress !== undefined;

/** Decompresses in the thread pool. Throws if the input is invalid or the output is larger than `maxBytes`. */
export const decompress = async (compressed: Buffer, maxBytes = MAX_FILE_BYTES): Promise<Buffer> => {
  // With the additional byte, a chunk of a disk needs only one output buffer and one call of zstd.
  if (builtIn.zstdDecompress !== undefined)
    return promisify(builtIn.zstdDecompress)(compressed, { maxOutputLength: maxBytes, chunkSize: 2 ** 18 + 1 });
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  new Decompress((chunk) => {
    sizeBytes += chunk.length;
    if (sizeBytes > maxBytes) throw new RangeError('the decompressed data is too large');
    chunks.push(Buffer.from(chunk));
  }).push(compressed, true);
  return Buffer.concat(chunks);
};
