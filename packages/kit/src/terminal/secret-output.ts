/**
 * Delivers secrets that are shown only once, to a file or to standard output. The destination is checked before the
 * secret is created. If the write still fails, the error says what happened to the secret and how to get a new one.
 */
import { randomBytes } from 'node:crypto';
import { fstatSync } from 'node:fs';
import { type FileHandle, lstat, open, rename, rm, statfs } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { syncDirectory } from '../atomic-file';

/** A destination for a secret. */
export type SecretOutput = {
  /** Names the destination in messages. */
  readonly name: string;
  /** Runs before the secret is created. Rejects if the destination is known to be unwritable. */
  readonly prepare: () => Promise<void>;
  /** Resolves only when the operating system has accepted all of the text. */
  readonly write: (text: string) => Promise<void>;
  /** Releases what `prepare` reserved. Runs last, also after a failure. */
  readonly release: () => Promise<void>;
};

/** Describes how to create and format a secret, and what to do if it cannot be written. */
export type Delivery<T> = {
  readonly create: () => Promise<T>;
  /** The text to write. */
  readonly format: (created: T) => string;
  /** Runs if the write fails. It revokes the secret if that is possible, and returns the advice for the user. */
  readonly recover: (created: T) => Promise<string> | string;
};

/** Larger than any token or recovery kit. Reserving the space detects a full disk or an exhausted quota. */
const RESERVED_BYTES = 64 * 1024;

/**
 * Checks the output, creates the secret and writes it.
 *
 * @returns The result of `create`.
 * @throws AppError `INVALID_INPUT` if the output is unusable and nothing was created, `SECRET_NOT_DELIVERED` if the
 *   write failed afterward, and any error of `create`.
 */
export const deliverSecret = async <T>(output: SecretOutput, { create, format, recover }: Delivery<T>): Promise<T> => {
  try {
    await prepareOutput(output);
    const created = await create();
    await output.write(format(created)).catch(async (cause: unknown) => {
      throw new AppError('SECRET_NOT_DELIVERED', {
        message: `cannot write to ${output.name}`,
        hint: await recover(created),
        cause,
      });
    });
    return created;
  } finally {
    await output.release();
  }
};

const prepareOutput = (output: SecretOutput): Promise<void> =>
  output.prepare().catch((cause: unknown) => {
    if (cause instanceof AppError) throw cause;
    const hint = 'Check that the destination exists, is writable and has free space, then run the command again.';
    throw new AppError('INVALID_INPUT', {
      message: `cannot write to ${output.name}, so nothing was created`,
      hint,
      cause,
    });
  });

/**
 * Returns an output that writes a file with mode 0600. The file gets its name only when it is complete and on disk.
 *
 * @param ifExists - Whether an existing regular file is replaced. Directories, links and devices are never replaced.
 */
export const secretFile = (path: string, ifExists: 'reject' | 'replace'): SecretOutput => {
  const temporary = join(dirname(path), `.quorate-${randomBytes(6).toString('hex')}.tmp`);
  let handle: FileHandle | null = null;
  const checkPath = async (): Promise<void> => {
    const stats = await lstat(path).catch((error: NodeJS.ErrnoException) =>
      error.code === 'ENOENT' ? null : Promise.reject(error),
    );
    const isFile = stats === null ? basename(path) !== '' && !path.endsWith('/') : stats.isFile();
    if (!isFile)
      throw new AppError('INVALID_INPUT', {
        message: `"${path}" is not a regular file`,
        hint: 'Specify a regular file, not a directory, link or device.',
      });
    if (stats !== null && ifExists === 'reject')
      throw new AppError('INVALID_INPUT', {
        message: `${path} already exists`,
        hint: 'Specify a new file. Existing files are never overwritten.',
      });
  };
  return {
    name: path,
    prepare: async () => {
      await checkPath();
      handle = await open(temporary, 'wx', 0o600).catch((error: NodeJS.ErrnoException) => {
        throw error.code === 'ENOENT' ? new Error(`directory ${dirname(path)} does not exist`) : error;
      });
      await handle.writeFile(Buffer.alloc(RESERVED_BYTES));
      await handle.sync();
    },
    write: async (text) => {
      if (handle === null) throw new Error('the output file was not opened before writing');
      const bytes = Buffer.from(text);
      for (let offset = 0; offset < bytes.length;)
        offset += (await handle.write(bytes, offset, bytes.length - offset, offset)).bytesWritten;
      await handle.truncate(bytes.length);
      await handle.sync();
      await checkPath();
      await rename(temporary, path);
      // Some file systems cannot sync a directory. The secret is delivered by now, so that is not a failure.
      await syncDirectory(dirname(path)).catch(() => undefined);
    },
    release: async () => {
      if (handle === null) return;
      await handle.close().catch(() => undefined);
      await rm(temporary, { force: true }).catch(() => undefined);
    },
  };
};

/**
 * The standard output of this process. A closed pipe cannot be detected without writing to it, so that failure is found
 * only by `write`.
 */
export const SECRET_STDOUT: SecretOutput = {
  name: 'standard output',
  prepare: async () => {
    await writeStdout('');
    if (!isStdoutFile()) return;
    const space = await statfs('/dev/stdout').catch(() => null);
    const freeBlocks = process.getuid?.() === 0 ? space?.bfree : space?.bavail;
    if (freeBlocks === 0 && space?.blocks !== 0) throw new Error('the file system is full');
  },
  write: async (text) => {
    if (!isStdoutFile()) return writeStdout(text);
    // Node.js does not report a partial write to a file. A second write fails if the first one filled the disk.
    await writeStdout(text.slice(0, -1));
    return writeStdout(text.slice(-1));
  },
  release: async () => undefined,
};

const isStdoutFile = (): boolean => fstatSync(1).isFile();

const writeStdout = (text: string): Promise<void> =>
  new Promise((resolve, reject) => {
    process.stdout.write(text, (error) => {
      if (!error) return resolve();
      // The stream emits the same error next. The usual handler would exit before the failure is reported.
      process.stdout.removeAllListeners('error').on('error', () => undefined);
      return reject(error);
    });
  });
