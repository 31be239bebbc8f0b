/**
 * Validates disk headers before a QEMU tool opens the disk. A qcow2 header can make QEMU open any file on the host, and
 * it may have been written by another node or by a compromised QEMU. Symbolic links are never followed.
 */

import { constants } from 'node:fs';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { findHeaderProblem, IMAGE_HEADER_BYTES, parseBaseImage, readQcow2Header } from '@quorate/core/vms/image-header';
import { open } from '@quorate/kit/isolated-fs';

type Base = ReturnType<typeof parseBaseImage>;
/** `name` identifies the disk in error messages. */
type Disk = { readonly path: string; readonly name: string; readonly format: 'qcow2' | 'raw' };

/**
 * The backing file of a disk whose instant restore has not finished. No volume can have this name, so a tool that
 * follows the header fails instead of reading zeros.
 */
export const RESTORE_BACKING = { name: '.quorate-incomplete-restore', format: 'raw' } as const;

/** Reads the start of a file. Returns null for a symbolic link or any other non-regular file. */
const readFileHead = async (path: string): Promise<Buffer | null> => {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const file = await open(path, flags).catch((error: NodeJS.ErrnoException) =>
    error.code === 'ELOOP' ? null : Promise.reject(error),
  );
  try {
    if (file === null || !(await file.stat()).isFile()) return null;
    const { buffer, bytesRead } = await file.read(Buffer.alloc(IMAGE_HEADER_BYTES), 0, IMAGE_HEADER_BYTES, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file?.close();
  }
};

/**
 * Checks from its header that a file is a self-contained qcow2 image. Returns the problem, or null if there is none.
 */
export const findStandaloneQcow2Problem = async (path: string): Promise<string | null> => {
  const header = readQcow2Header((await readFileHead(path)) ?? new Uint8Array());
  return header === null ? 'is not a qcow2 file' : findHeaderProblem(header);
};

const namesRestoreBacking = (head: Buffer): boolean => {
  const header = readQcow2Header(head);
  if (!header?.backing || header.hasDataFile) return false;
  const { offset, bytes } = header.backing;
  return head.toString('latin1', offset, offset + bytes) === RESTORE_BACKING.name;
};

/** Returns true for a qcow2 file that refers to `RESTORE_BACKING` and to nothing else. Throws the errors of `open`. */
export const hasRestoreBacking = async (path: string): Promise<boolean> =>
  namesRestoreBacking((await readFileHead(path)) ?? Buffer.alloc(0));

const findRawFileFlaw = async (path: string): Promise<string | null> =>
  (await readFileHead(path)) === null ? 'is not a regular file' : null;

/**
 * Validates a disk file and returns its backing file, or null if it has none. For a volume in a pool of any type, use
 * `BlockDriver.validate`.
 * @throws AppError `IMAGE_INVALID` if the disk or its backing file refers to any file other than an image in the same
 *   pool, or `VM_BUSY` if its instant restore has not finished. Errors from `open` are passed through.
 */
export const validateDiskHeader = async ({ path, name, format }: Disk): Promise<Base> => {
  const invalid = (reason: string) =>
    new AppError('IMAGE_INVALID', {
      message: `${name} ${reason}`,
      hint: 'Quorate does not create disk files like this one. Check whether the file has been tampered with.',
    });
  const head = await readFileHead(path);
  if (head === null) throw invalid('is not a regular file');
  if (format === 'raw') return null;
  const header = readQcow2Header(head);
  if (header === null) throw invalid('is not a qcow2 file');
  if (header.hasDataFile) throw invalid('has an external data file');
  if (header.backing === null) return null;
  if (namesRestoreBacking(head))
    throw new AppError('VM_BUSY', {
      message: `${name} is incomplete, because it has not been fully copied from its backup`,
      hint: 'Wait until the restore of its VM has finished, or restore the backup again.',
    });
  const base = parseBaseImage(head, header);
  if (base === null) throw invalid('has a backing file that is not an image in its storage pool');
  const basePath = join(dirname(path), base.name);
  const flaw = base.format === 'qcow2' ? await findStandaloneQcow2Problem(basePath) : await findRawFileFlaw(basePath);
  if (flaw !== null) throw invalid(`has the backing file ${base.name}, which ${flaw}`);
  return base;
};

/** Returns true if the file has a qcow2 header that refers to an external data file. */
export const hasExternalDataFile = async (path: string): Promise<boolean> =>
  readQcow2Header((await readFileHead(path)) ?? new Uint8Array())?.hasDataFile === true;
