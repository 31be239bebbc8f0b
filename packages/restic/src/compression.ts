/**
 * Provides zstd, which Node.js has since 22.15. An older version writes uncompressed data, and uses fzstd to read the
 * indexes and trees that restic or another node has compressed.
 */
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { Decompress } from 'fzstd';
import { MAX_FILE_BYTES, requireSupportedSize } from './backend';

type ZstdFunction = (input: Uint8Array, options: zlib.ZlibOptions, callback: zlib.CompressCallback) => void;

/** The project compiles against the types of Node.js 20, which do not declare these functions. */
const builtIn: typeof zlib & { zstdCompress?: ZstdFunction; zstdDecompress?: ZstdFunction } = zlib;

/** Compresses in the thread pool. Returns null if zstd is not available or the result would not be smaller. */
export const compress = async (content: Uint8Array): Promise<Buffer | null> => {
  if (builtIn.zstdCompress === undefined) return null;
  // An output buffer that holds the whole result avoids a round trip to the thread pool for every 16 KiB.
  const chunkSize = content.length + Math.ceil(content.length / 128) + 1_024;
  const compressed = await promisify(builtIn.zstdCompress)(content, { chunkSize });
  return compressed.length < content.length ? compressed : null;
};

/** Decompresses at most `MAX_FILE_BYTES`. Throws if the input is invalid or the output is larger. */
export const decompress = async (compressed: Buffer): Promise<Buffer> => {
  if (builtIn.zstdDecompress !== undefined)
    return promisify(builtIn.zstdDecompress)(compressed, { maxOutputLength: MAX_FILE_BYTES, chunkSize: 2 ** 18 });
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  new Decompress((chunk) => {
    sizeBytes += chunk.length;
    requireSupportedSize(sizeBytes);
    chunks.push(Buffer.from(chunk));
  }).push(compressed, true);
  return Buffer.concat(chunks);
};
