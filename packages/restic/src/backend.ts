/** The interface to the storage that holds a repository's files, and the layout that all backends share. */
import { AppError } from '@quorate/core/errors/app-error';

/** The directories of a repository. restic ignores `quorate`, which holds Quorate's side files. */
export const DIRECTORIES = ['keys', 'locks', 'index', 'snapshots', 'data', 'quorate'] as const;
export type Directory = (typeof DIRECTORIES)[number];

export type FileHandle = { readonly type: Directory | 'config'; readonly name: string };
export type ByteRange = { readonly offset: number; readonly length: number };
export type ListedFile = { readonly name: string; readonly size: number };

/** The storage of one repository. All sizes are in bytes. */
export type Backend = {
  /** The location for messages. It contains no credentials. */
  readonly location: string;
  /** Creates or replaces a file atomically. Afterward, the file is durable and the caller may reuse `content`. */
  readonly save: (file: FileHandle, content: Buffer, signal: AbortSignal) => Promise<void>;
  /** Returns null if the file does not exist. A range is shortened at the end of the file. The caller owns the result. */
  readonly load: (file: FileHandle, signal: AbortSignal, range?: ByteRange) => Promise<Buffer | null>;
  /** Lists a directory in any order. A missing directory is empty. */
  readonly list: (type: Directory, signal: AbortSignal) => Promise<ListedFile[]>;
  /** Removes a file. A missing file is not an error. */
  readonly remove: (file: FileHandle, signal: AbortSignal) => Promise<void>;
};

export const CONFIG_FILE: FileHandle = { type: 'config', name: '' };
/** Files are held in memory, so their size is limited. A root tree needs up to 17 MiB for each disk. */
export const MAX_FILE_BYTES = 384 * 2 ** 20;

/** Returns true if the name is a SHA-256 hash. Any other name in restic's directories is a temporary file. */
export const isId = (name: string): boolean => /^[0-9a-f]{64}$/.test(name);

/** Lists the names of the complete files in one of restic's directories, sorted. */
export const listIds = async (backend: Backend, type: Directory, signal: AbortSignal): Promise<string[]> =>
  (await backend.list(type, signal))
    .map(({ name }) => name)
    .filter(isId)
    .sort();

/** Returns a file's path in restic's default layout, relative to the repository. */
export const toRelativePath = ({ type, name }: FileHandle): string => {
  if (type === 'config') return type;
  return type === 'data' ? `data/${name.slice(0, 2)}/${name}` : `${type}/${name}`;
};

/** Throws `REPOSITORY_UNUSABLE` if a file of this size must not be held in memory. */
export const requireSupportedSize = (sizeBytes: number): void => {
  if (sizeBytes <= MAX_FILE_BYTES) return;
  throw new AppError('REPOSITORY_UNUSABLE', { message: 'a file of the backup repository is larger than 384 MiB' });
};

/** Reads a stream into memory. Throws `REPOSITORY_UNUSABLE` if it is longer than `MAX_FILE_BYTES`. */
export const readAll = async (stream: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const chunks: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of stream) {
    sizeBytes += chunk.length;
    requireSupportedSize(sizeBytes);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
};
