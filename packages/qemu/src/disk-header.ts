/**
 * Whoever can write the header of a disk chooses which files of the host QEMU opens with it: the node that has sent it, any node of a shared pool, a QEMU that
 * was broken into. So it is read here, through no link, before a tool is given the disk.
 */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { baseIn, flawOfHeader, HEAD_BYTES, readQcow2Header } from '@quorate/core/compute/image-header';
import { AppError } from '@quorate/core/errors/app-error';

type Base = ReturnType<typeof baseIn>;
/** `name`: what it is called in an error. */
type Disk = { readonly path: string; readonly name: string; readonly format: 'qcow2' | 'raw' };

/** Null: it is a link, or no plain file. */
const headOf = async (path: string): Promise<Buffer | null> => {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const file = await open(path, flags).catch((error: NodeJS.ErrnoException) =>
    error.code === 'ELOOP' ? null : Promise.reject(error),
  );
  try {
    if (file === null || !(await file.stat()).isFile()) return null;
    const { buffer, bytesRead } = await file.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file?.close();
  }
};

/** What keeps a qcow2 file from standing alone, as far as its header tells; null: nothing. */
export const flawOfAlone = async (path: string): Promise<string | null> => {
  const header = readQcow2Header((await headOf(path)) ?? new Uint8Array());
  return header === null ? 'is not a qcow2 file' : flawOfHeader(header);
};

/** Resolves to the base that it reads from; null: none. Throws IMAGE_INVALID when it, or that base, leads to any other file, and as `open` does. */
export const requireHarmless = async ({ path, name, format }: Disk): Promise<Base> => {
  const invalid = (why: string) =>
    new AppError('IMAGE_INVALID', {
      message: `${name} ${why}`,
      hint: 'Quorate does not create disk files like this one. Check whether the file has been tampered with.',
    });
  const head = await headOf(path);
  if (head === null) throw invalid('is not a regular file');
  if (format === 'raw') return null;
  const header = readQcow2Header(head);
  if (header === null) throw invalid('is not a qcow2 file');
  if (header.hasDataFile) throw invalid('has an external data file');
  if (header.backing === null) return null;
  const base = baseIn(head, header);
  if (base === null) throw invalid('has a backing file that is not an image in its storage pool');
  const there = join(dirname(path), base.name);
  const flaw =
    base.format === 'qcow2'
      ? await flawOfAlone(there)
      : (await headOf(there)) === null
        ? 'is not a regular file'
        : null;
  if (flaw !== null) throw invalid(`has the backing file ${base.name}, which ${flaw}`);
  return base;
};

export const namesDataFile = async (path: string): Promise<boolean> =>
  readQcow2Header((await headOf(path)) ?? new Uint8Array())?.hasDataFile === true;
