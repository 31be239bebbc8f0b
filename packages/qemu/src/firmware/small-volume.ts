/** Reads and writes small volumes as a whole: UEFI variable stores and TPM state. */

import { mkdtemp } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { IMAGE_HEADER_BYTES, readQcow2Header } from '@quorate/core/vms/image-header';
import type { Volume } from '@quorate/core/vms/vm';
import { exec } from '@quorate/kit/exec';
import { open, readFile, rm, writeFile } from '@quorate/kit/isolated-fs';
import { locateVolume } from '../block-drivers/volumes';
import { findStandaloneQcow2Problem } from '../disk-header';
import type { DiskLocation } from '../disk-location';
import { openOfflineDisk, toDiskError } from '../disks';

/** The largest such volume is the variable store of aarch64 firmware. */
const MAX_BYTES = 64 * 2 ** 20;

/** `img` is the path of qemu-img. `scratch` is a private directory for temporary files, which may hold secrets. */
export type SmallVolumeTools = { readonly img: string; readonly scratch: string; readonly signal: AbortSignal };

/** Returns the location of a small volume. As a file, such a volume is always in qcow2 format. */
export const locateSmallVolume = (volume: Volume, getPath: (volume: Volume) => string): DiskLocation =>
  locateVolume({ ...volume, format: 'qcow2' }, getPath);

/**
 * Validates the header of a small volume, and returns the size of its content in bytes.
 *
 * @throws AppError `IMAGE_INVALID`, or `POOL_UNUSABLE` if the file is missing or unreadable.
 */
export const inspectSmallVolume = async (tools: SmallVolumeTools, { path, format }: DiskLocation): Promise<number> => {
  const invalid = (problem: string) =>
    new AppError('IMAGE_INVALID', { message: `volume ${basename(path)} ${problem}` });
  const readSize = async () => {
    if (format === 'raw') return (await openOfflineDisk({ path, format }, tools).query())['virtual-size'];
    const problem = await findStandaloneQcow2Problem(path);
    if (problem !== null) throw invalid(problem);
    const file = await open(path);
    const { buffer } = await file.read(Buffer.alloc(IMAGE_HEADER_BYTES)).finally(() => file.close());
    return readQcow2Header(buffer)?.virtualBytes;
  };
  try {
    const bytes = (await readSize()) ?? Number.POSITIVE_INFINITY;
    if (bytes > MAX_BYTES) throw invalid('is too large for firmware variables or TPM state');
    return bytes;
  } catch (cause) {
    if (isAppError(cause)) throw cause;
    throw new AppError('POOL_UNUSABLE', {
      message: `cannot read volume ${basename(path)}: ${(cause as Error).message}`,
      hint: 'Check that the storage pool is mounted. If the volume is lost, restore the VM from a backup.',
      cause,
    });
  }
};

const convert = async ({ img, signal }: SmallVolumeTools, args: readonly string[]): Promise<void> => {
  const { code, stderr } = await exec(img, ['convert', ...args], { signal, timeoutMs: 60_000 });
  if (code !== 0) throw toDiskError(stderr.trim().replaceAll('\n', ' ') || 'qemu-img convert failed');
};

const withRawFile = async <T>({ scratch }: SmallVolumeTools, use: (path: string) => Promise<T>): Promise<T> => {
  const dir = await mkdtemp(join(scratch, 'firmware-'));
  try {
    return await use(join(dir, 'content'));
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};

/** Returns a volume's content, even if a VM has it open. Throws the errors of `inspectSmallVolume`, or `QEMU_FAILED`. */
export const readSmallVolume = async (tools: SmallVolumeTools, volume: DiskLocation): Promise<Buffer> => {
  await inspectSmallVolume(tools, volume);
  return withRawFile(tools, async (raw) => {
    await convert(tools, ['--force-share', '-f', volume.format, '-O', 'raw', volume.path, raw]);
    return readFile(raw);
  });
};

/** Overwrites `path` with a qcow2 file that holds `content`, padded with zeros. Throws `POOL_FULL` or `QEMU_FAILED`. */
export const writeSmallVolume = (tools: SmallVolumeTools, path: string, content: Buffer): Promise<void> =>
  withRawFile(tools, async (raw) => {
    await writeFile(raw, content);
    await convert(tools, ['-f', 'raw', '-O', 'qcow2', raw, path]);
  });

/** Changes the content of an existing volume, and keeps its snapshots. Throws `POOL_FULL` or `QEMU_FAILED`. */
export const updateSmallVolume = (tools: SmallVolumeTools, volume: DiskLocation, content: Buffer): Promise<void> =>
  withRawFile(tools, async (raw) => {
    await writeFile(raw, content);
    // Without `-t`, qemu-img does not flush its output.
    await convert(tools, ['-n', '-t', 'writeback', '-f', 'raw', '-O', volume.format, raw, volume.path]);
  });
