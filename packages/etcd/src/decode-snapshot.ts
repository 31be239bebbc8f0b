import { rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { FooterSum } from './footer-sum';
import { readForm } from './snapshot-codec';
import { type PlainDeps, plainBytesOf, writePlain } from './stored-snapshot';

/**
 * Writes the plain snapshot that a compressed or encrypted file holds to a new file, mode 0600: whole and durable, or not at all. Throws INVALID_INPUT for
 * one that is plain, CONFLICT when there is a file already, NO_SPACE before anything is written, and what `writePlain` throws.
 */
export const decodeSnapshotFile = async (
  { keys, freeBytes }: PlainDeps,
  { file, to }: { readonly file: string; readonly to: string },
  signal: AbortSignal,
): Promise<FooterSum> => {
  const form = await readForm(file);
  if (form.kind === 'plain')
    throw new AppError('INVALID_INPUT', {
      message: `${file} is neither compressed nor encrypted by Quorate`,
      hint: 'etcdutl can read a plain etcd snapshot directly. To check the file, run "quorated backup verify FILE".',
    });
  if ((await stat(to).catch(() => null)) !== null)
    throw new AppError('CONFLICT', {
      message: `the file ${to} already exists`,
      hint: 'Delete the file, or choose another path with --to.',
    });
  const directory = dirname(resolve(to));
  const needed = await plainBytesOf(file, form);
  const free = await freeBytes(directory);
  if (free < needed)
    throw new AppError('NO_SPACE', {
      message: `${to} requires ${formatBytes(needed)}, but only ${formatBytes(free)} is free on that disk`,
      hint: 'Free up disk space, or write the file to another disk.',
    });
  const part = `${to}.part`;
  try {
    await rm(part, { force: true });
    const plain = await writePlain({ file, to: part, form, keys }, signal);
    await rename(part, to);
    await syncDirectory(directory);
    return plain;
  } finally {
    await rm(part, { force: true });
  }
};
