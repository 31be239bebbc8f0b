import type { SourceFile } from '@quorate/client/import-sources';
import { AppError } from '@quorate/core/errors/app-error';
import type { ByteRange } from '@quorate/core/ova/tar';

const CHUNK_BYTES = 4 * 2 ** 20;

/** Adapts a file that the user has chosen for an import. Reading it throws `IMPORT_SOURCE_INVALID` after a change. */
export const toSourceFile = (file: File): SourceFile & { readonly name: string } => {
  const read = async ({ offset, length }: ByteRange): Promise<Uint8Array> => {
    const buffer = await file
      .slice(offset, offset + length)
      .arrayBuffer()
      .catch(() => null);
    if (buffer?.byteLength === length) return new Uint8Array(buffer);
    throw new AppError('IMPORT_SOURCE_INVALID', {
      message: `${file.name} cannot be read, or was changed after you chose it`,
      hint: 'Check that the file is complete and that you may read it. Then choose it again.',
    });
  };
  return {
    name: file.name,
    path: file.name,
    sizeBytes: file.size,
    storedBytes: file.size,
    read,
    async *readPart(range, from) {
      for (let offset = from; offset < range.length; offset += CHUNK_BYTES) {
        const length = Math.min(CHUNK_BYTES, range.length - offset);
        yield { offset, data: await read({ offset: range.offset + offset, length }) };
      }
    },
  };
};
