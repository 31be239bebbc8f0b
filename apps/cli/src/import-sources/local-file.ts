/** Reads a file or a block device for an import. The file is only opened for reading. */
import { type FileHandle, open, realpath, stat } from 'node:fs/promises';
import type { SourceExtent } from '@quorate/client/upload-import';
import { AppError } from '@quorate/core/errors/app-error';
import type { ByteRange } from '@quorate/core/ova/tar';
import { tryParseJson } from '@quorate/core/text/json';
import { MAX_PART_BYTES } from '@quorate/core/vms/vm-import-calls';
import { exec } from '@quorate/kit/exec';
import * as z from 'zod';

export type LocalFile = Awaited<ReturnType<typeof openLocalFile>>;

const CHUNK_BYTES = 2 ** 20;
const STAT_BLOCK_BYTES = 512;
/** Reading fewer holes than this is faster than starting a program that finds them. */
const MIN_HOLE_BYTES = 256 * 2 ** 20;
const MapSchema = z.array(z.object({ start: z.number(), length: z.number(), zero: z.boolean() }));

/**
 * Checks that a file is readable, and returns its properties and functions that read it.
 *
 * @param hint - What the user can do if the file cannot be read.
 * @throws AppError `INVALID_INPUT`. The functions also throw `IMPORT_SOURCE_INVALID` if the file has changed.
 */
export const openLocalFile = async (name: string, hint: string) => {
  const toError = (cause: unknown): AppError => {
    if (cause instanceof AppError) return cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'the file does not exist' : message;
    return new AppError('INVALID_INPUT', { message: `cannot read ${name}: ${reason}`, hint });
  };
  const { path, stats, sizeBytes } = await inspect(name).catch((cause: unknown) => Promise.reject(toError(cause)));
  const readAt = async (
    file: FileHandle,
    { offset, length }: ByteRange,
    buffer: Buffer = Buffer.allocUnsafe(length),
  ): Promise<Buffer> => {
    const { bytesRead } = await file.read(buffer, 0, length, offset);
    if (bytesRead < length) throw changedError(name);
    return buffer;
  };
  const requireUnchanged = async (file: FileHandle): Promise<void> => {
    const { mtimeMs, size, ino } = await file.stat();
    if (stats.isFile() && (mtimeMs !== stats.mtimeMs || size !== stats.size || ino !== stats.ino))
      throw changedError(name);
  };
  const storedBytes = stats.isFile() ? Math.min(sizeBytes, stats.blocks * STAT_BLOCK_BYTES) : 0;
  return {
    path,
    sizeBytes,
    isDevice: stats.isBlockDevice(),
    /** The size without holes, or 0 if it is unknown. */
    storedBytes,
    version: stats.isFile() ? `${path} ${stats.ino} ${stats.size} ${stats.mtimeMs}` : null,
    read: (range: ByteRange): Promise<Buffer> =>
      withFile(path, (file) => readAt(file, range)).catch((cause: unknown) => Promise.reject(toError(cause))),
    /** Reads the part that is stored in `range`, from its position `from`. Offsets are relative to the range. */
    async *readPart(range: ByteRange, from: number): AsyncGenerator<SourceExtent> {
      const end = range.offset + range.length;
      const hasHoles = stats.isFile() && sizeBytes - storedBytes >= MIN_HOLE_BYTES;
      const dataRanges = (hasHoles ? await findData(path) : null) ?? [range];
      const released: Buffer[] = [];
      let file: FileHandle | undefined;
      try {
        file = await open(path);
        let chunks = 0;
        for (const data of dataRanges) {
          const dataEnd = Math.min(end, data.offset + data.length);
          for (let offset = Math.max(range.offset + from, data.offset); offset < dataEnd; offset += CHUNK_BYTES) {
            if (chunks++ % 64 === 0) await requireUnchanged(file);
            const length = Math.min(CHUNK_BYTES, dataEnd - offset);
            // The upload limits its memory by the length of the data, so a short range must not hold a whole chunk.
            const buffer = length === CHUNK_BYTES ? (released.pop() ?? Buffer.allocUnsafe(length)) : undefined;
            const release = () => void (buffer && released.push(buffer));
            yield { offset: offset - range.offset, data: await readAt(file, { offset, length }, buffer), release };
          }
        }
        await requireUnchanged(file);
        yield { offset: range.length, data: new Uint8Array(0) };
      } catch (cause) {
        throw toError(cause);
      } finally {
        await file?.close();
      }
    },
  };
};

const changedError = (name: string): AppError =>
  new AppError('IMPORT_SOURCE_INVALID', {
    message: `${name} was changed during the import, so its copy would be inconsistent`,
    hint: 'Shut down the source VM, or wait until the file is complete. Then import it again.',
  });

const withFile = async <T>(path: string, use: (file: FileHandle) => Promise<T>): Promise<T> => {
  const file = await open(path);
  return use(file).finally(() => file.close());
};

const inspect = async (name: string) => {
  const path = await realpath(name);
  const stats = await stat(path);
  if (!stats.isFile() && !stats.isBlockDevice()) throw new Error('it is neither a file nor a block device');
  return {
    path,
    stats,
    sizeBytes: await withFile(path, async (file) => (stats.isFile() ? stats.size : findEnd(file))),
  };
};

/** Finds the size of a block device by bisection, because Node.js can neither seek nor query the device. */
const findEnd = async (device: FileHandle): Promise<number> => {
  let low = 0;
  for (let high = MAX_PART_BYTES; low < high;) {
    const middle = Math.floor((low + high) / 2);
    if ((await device.read(Buffer.alloc(1), 0, 1, middle)).bytesRead === 1) low = middle + 1;
    else high = middle;
  }
  return low;
};

/**
 * Lists the ranges of a sparse file that are not holes, or returns null if qemu-img cannot tell. Node.js has no
 * `SEEK_DATA`. The file is opened as raw, so qemu-img does not parse it.
 */
const findData = async (path: string): Promise<ByteRange[] | null> => {
  const image = `json:${JSON.stringify({ driver: 'raw', file: { driver: 'file', filename: path } })}`;
  const options = { timeoutMs: 120_000, maxBytes: 32 * 2 ** 20 };
  const result = await exec('qemu-img', ['map', '--force-share', '--output=json', image], options).catch(() => null);
  const map = result?.code === 0 ? MapSchema.safeParse(tryParseJson(result.stdout)).data : undefined;
  return map?.flatMap(({ start, length, zero }) => (zero ? [] : { offset: start, length })) ?? null;
};
