/**
 * The functions of `node:fs/promises` for paths that may be on a hung file system. An operation in a directory that was
 * passed to `isolateDirectory` runs in that directory's helper process, and throws the directory's error if the file
 * system hangs. Any other operation goes directly to Node.js. Paths must be strings, and options cannot hold a signal,
 * except those of `createReadStream` and `watch`.
 *
 * An open file has no descriptor here. Every new child process would close its copy of the descriptor, which waits for
 * the file server while the main thread waits for the child.
 */
import { createReadStream as createDirectReadStream } from 'node:fs';
import fs from 'node:fs/promises';
import { addAbortSignal, Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import { addAlias, findFileHelper } from './isolated-directories';

/** `end` is the offset of the last byte. `highWaterMark` is the size of a chunk in bytes. */
type ReadOptions = { readonly start?: number; readonly end?: number; readonly highWaterMark?: number };
type Range = [offset?: number, length?: number, position?: number | null];

/** The supported part of the `FileHandle` of Node.js. */
export type FileHandle = Pick<fs.FileHandle, (typeof FORWARDED_METHODS)[number] | 'close'> & {
  read<T extends Uint8Array>(buffer: T, ...range: Range): Promise<{ buffer: T; bytesRead: number }>;
  write(buffer: Uint8Array, ...range: Range): Promise<{ bytesWritten: number }>;
  writeFile(data: string | Uint8Array): Promise<void>;
  /** The stream closes the file. */
  createReadStream(options?: ReadOptions): Readable;
};

const FORWARDED_METHODS = ['chmod', 'chown', 'datasync', 'stat', 'sync', 'truncate'] as const;
const WATCH_INTERVAL_MS = 1_000;
const CHUNK_BYTES = 256 * 1_024;

/** Wraps a function whose first `pathCount` arguments are paths. */
const isolate = <Name extends keyof typeof fs>(name: Name, pathCount = 1) =>
  ((...args: unknown[]) => {
    const helper = args.slice(0, pathCount).map(String).map(findFileHelper).find(Boolean);
    return helper ? helper.call(name, args) : (fs[name] as (...all: unknown[]) => unknown)(...args);
  }) as (typeof fs)[Name];

export const access = isolate('access');
export const chmod = isolate('chmod');
export const copyFile = isolate('copyFile', 2);
export const link = isolate('link', 2);
export const lstat = isolate('lstat');
export const mkdir = isolate('mkdir');
export const readdir = isolate('readdir');
export const readFile = isolate('readFile');
export const rename = isolate('rename', 2);
export const rm = isolate('rm');
export const stat = isolate('stat');
export const statfs = isolate('statfs');
export const truncate = isolate('truncate');
export const unlink = isolate('unlink');
export const utimes = isolate('utimes');

/** An error handler that returns null for a system error. It rethrows a hang, which says nothing about the file. */
export const nullUnlessHung = (error: unknown): null => {
  if (isAppError(error)) throw error;
  return null;
};

/** Resolves symbolic links. The result is isolated if `path` is. */
export const realpath = async (path: string): Promise<string> => {
  const result = await isolate('realpath')(path);
  if (findFileHelper(path) !== null) addAlias(path, result);
  return result;
};

/** Opens a file, which the caller must close. */
export const open = async (path: string, flags?: string | number, mode?: number): Promise<FileHandle> => {
  const helper = findFileHelper(path);
  if (helper === null) return fs.open(path, flags, mode);
  const { call, close } = await helper.open('open', [path, flags, mode]);
  const forwarded = FORWARDED_METHODS.map((name) => [name, (...args: unknown[]) => call(name, args)]);
  const file: FileHandle = {
    ...(Object.fromEntries(forwarded) as Pick<FileHandle, (typeof FORWARDED_METHODS)[number]>),
    close,
    read: async (buffer, ...[offset = 0, length = buffer.length - offset, position = null]) => {
      const data = (await call('read', [length, position])) as Buffer;
      buffer.set(data, offset);
      return { buffer, bytesRead: data.length };
    },
    write: async (buffer, ...[offset = 0, length = buffer.length - offset, position = null]) => ({
      bytesWritten: (await call('write', [buffer.subarray(offset, offset + length), 0, length, position])) as number,
    }),
    writeFile: async (data) => void (await call('writeFile', [data])),
    // The generator does not run if the stream is destroyed before its first read.
    createReadStream: (options = {}) =>
      toStream(readChunks(async () => file, options)).once('close', () => close().catch(() => undefined)),
  };
  return file;
};

/** Writes a file from a string, a buffer or a stream of buffers. */
export const writeFile = async (
  path: string,
  data: string | Uint8Array | AsyncIterable<Uint8Array>,
  options: { readonly flag?: string; readonly mode?: number; readonly flush?: boolean } = {},
): Promise<void> => {
  if (typeof data === 'string' || data instanceof Uint8Array) return isolate('writeFile')(path, data, options);
  const file = await open(path, options.flag ?? 'w', options.mode);
  try {
    for await (const chunk of data) await file.writeFile(chunk);
    if (options.flush === true) await file.sync();
  } finally {
    await file.close();
  }
};

/** Reads a file as a stream of buffers. */
export const createReadStream = (path: string, options: ReadOptions & { signal?: AbortSignal } = {}): Readable => {
  if (findFileHelper(path) === null) return createDirectReadStream(path, options);
  const stream = toStream(readChunks(() => open(path), options));
  return options.signal === undefined ? stream : addAbortSignal(options.signal, stream);
};

/**
 * Reads a whole file into one buffer, block by block. **A block is valid only until the next one is requested.**
 *
 * @param blockBytes - The size of the buffer. Each read takes an event loop iteration, which is slow under load.
 */
export async function* readFileBlocks(path: string, blockBytes = 2 ** 20): AsyncGenerator<Buffer> {
  const buffer = Buffer.allocUnsafe(blockBytes);
  const file = await open(path, 'r');
  try {
    for (;;) {
      const { bytesRead } = await file.read(buffer, 0, blockBytes, null);
      if (bytesRead === 0) return;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await file.close();
  }
}

/** Yields the names of the entries that change in a directory. Throws an `AbortError` when the signal aborts. */
export async function* watch(
  dir: string,
  { signal }: { readonly signal: AbortSignal },
): AsyncGenerator<{ filename: string | null }> {
  const helper = findFileHelper(dir);
  if (helper === null) return yield* fs.watch(dir, { signal });
  const { call, close } = await helper.open('watch', [dir]);
  try {
    for (;;) {
      await delay(WATCH_INTERVAL_MS, null, { signal });
      for (const filename of (await call('takeNames', [])) as (string | null)[]) yield { filename };
    }
  } finally {
    await close();
  }
}

const toStream = (chunks: AsyncIterable<Buffer>): Readable => Readable.from(chunks, { objectMode: false });

async function* readChunks(openFile: () => Promise<FileHandle>, options: ReadOptions): AsyncGenerator<Buffer> {
  const { start = 0, end = Number.POSITIVE_INFINITY, highWaterMark = CHUNK_BYTES } = options;
  const file = await openFile();
  try {
    for (let position = start; position <= end;) {
      const length = Math.min(highWaterMark, end + 1 - position);
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, position);
      if (bytesRead === 0) return;
      position += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await file.close();
  }
}
