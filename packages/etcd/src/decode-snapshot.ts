import { rename, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { syncDirectory } from '@quorate/kit/atomic-file';
import { randomHex } from '@quorate/kit/ids';
import { readSnapshotFormat } from './snapshot-codec';
import type { SnapshotDigest } from './snapshot-hasher';
import { estimatePlainBytes, type SnapshotDecodeDeps, writePlainSnapshot } from './stored-snapshot';

/**
 * Decodes a compressed or encrypted snapshot to a new plain snapshot file with mode 0600. The write is atomic and
 * durable.
 * @throws AppError `INVALID_INPUT` if the file is already plain, `CONFLICT` if `to` exists, `NO_SPACE` before anything
 *   is written, or an error from `writePlainSnapshot`.
 */
export const decodeSnapshotFile = async (
  { keys, freeBytes }: SnapshotDecodeDeps,
  { file, to }: { readonly file: string; readonly to: string },
  signal: AbortSignal,
): Promise<SnapshotDigest> => {
  const format = await readSnapshotFormat(file);
  if (format.kind === 'plain')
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
  const neededBytes = await estimatePlainBytes(file, format);
  const free = await freeBytes(directory);
  if (free < neededBytes)
    throw new AppError('NO_SPACE', {
      message: `${to} requires ${formatBytes(neededBytes)}, but only ${formatBytes(free)} is available on that disk (excluding reserved space)`,
      hint: 'Free up disk space, or write the file to another disk.',
    });
  const partialFile = `${to}.${randomHex(6)}.part`;
  try {
    const plain = await writePlainSnapshot({ file, to: partialFile, form: format, keys }, signal);
    await rename(partialFile, to);
    await syncDirectory(directory);
    return plain;
  } finally {
    await rm(partialFile, { force: true });
  }
};
