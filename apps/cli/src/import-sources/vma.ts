/** Opens a backup of Proxmox VE, from a file or from a stream such as the output of `vzdump --stdout`. */
import type { Readable } from 'node:stream';
import { type DecompressStart, describeVmaStart, openVmaSource, VMA_PART } from '@quorate/client/import-sources';
import type { ReadPart } from '@quorate/client/upload-import';
import { AppError } from '@quorate/core/errors/app-error';
import type { Extent } from '@quorate/core/vm-import/extents';
import { COMPRESSED_START_BYTES } from '@quorate/core/vms/vm-import-calls';
import type { LocalFile } from './local-file';
import type { Source } from './source';

const KEEP_ALIVE_MS = 10_000;

export const openVmaFile = async (file: LocalFile, decompress: DecompressStart): Promise<Source> => ({
  ...(await openVmaSource(file, decompress)),
  version: file.version,
  namedFiles: [],
});

/** Reads only the start of the stream. The rest is read during the upload, which slows the writer down as needed. */
export const openVmaStream = async (input: Readable, decompress: DecompressStart): Promise<Source> => {
  const chunks: AsyncIterator<Buffer> = input[Symbol.asyncIterator]();
  let start = Buffer.alloc(0);
  while (start.length < COMPRESSED_START_BYTES) {
    const next = await chunks.next();
    if (next.done) break;
    start = Buffer.concat([start, next.value]);
  }
  if (start.toString('latin1', 0, 1) === '<')
    throw new AppError('INVALID_INPUT', {
      message: 'only a VMA backup can be imported from a pipe',
      hint: 'Save the XML in a file, and import that file.',
    });
  let wasRead = false;
  const read: ReadPart = (offset) => {
    if (wasRead || offset > 0)
      throw new AppError('CONFLICT', {
        message: 'the node has restarted the import, but standard input cannot be read again',
        hint: 'Run the command again. An import from a file would continue automatically.',
      });
    wasRead = true;
    return readStream(start, chunks);
  };
  const hardware = await describeVmaStart(start.subarray(0, COMPRESSED_START_BYTES), decompress);
  return { hardware, parts: [{ ...VMA_PART, sizeBytes: null, read }], version: null, namedFiles: [] };
};

async function* readStream(start: Buffer, chunks: AsyncIterator<Buffer>): AsyncGenerator<Extent> {
  yield { offset: 0, data: start };
  let offset = start.length;
  let pending = chunks.next();
  for (;;) {
    const next = await orNullAfter(pending, KEEP_ALIVE_MS);
    if (next?.done) return;
    yield { offset, data: next?.value ?? new Uint8Array(0) };
    if (next === null) continue;
    offset += next.value.length;
    pending = chunks.next();
  }
}

const orNullAfter = <T>(promise: Promise<T>, timeoutMs: number): Promise<T | null> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, timeoutMs, null).unref();
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
