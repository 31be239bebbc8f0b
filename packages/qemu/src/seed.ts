/** The disk image of a cloud-init seed: its files on a FAT file system with the label `cidata`. */

import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { toQemuError } from '@quorate/core/vms/qemu-error';
import { SEED_BYTES } from '@quorate/core/vms/seed-calls';
import type { Volume } from '@quorate/core/vms/vm';
import { exec } from '@quorate/kit/exec';
import { createReadStream, rm, writeFile } from '@quorate/kit/isolated-fs';
import { renderSeedFiles, STATE_FILE } from './seed-files';
import { type SeedState, SeedStateSchema } from './seed-state';

/** `img` is the path of qemu-img. `scratch` is a directory that no other user can read. */
type SeedImage = {
  readonly img: string;
  readonly path: string;
  readonly format: Volume['format'];
  readonly scratch: string;
  /** True if only QEMU can open `path`. */
  readonly requiresQemu?: boolean;
};

const FAT_ENTRY_BYTES = 32;

/**
 * Writes a seed image of `SEED_BYTES` to `path`.
 *
 * @throws AppError `QEMU_FAILED`.
 */
export const writeSeed = (
  state: SeedState,
  { img, path, format, scratch }: SeedImage,
  signal: AbortSignal,
): Promise<void> =>
  inTemporaryDirectory(scratch, async (dir) => {
    await Promise.all(
      Object.entries(renderSeedFiles(state)).map(([name, content]) => writeFile(join(dir, name), content)),
    );
    // QEMU's vvfat driver presents a directory as a disk. In floppy mode, the disk has no partition table.
    const source = { driver: 'raw', file: { driver: 'vvfat', dir, floppy: true, 'fat-type': 12, label: 'cidata' } };
    await convert(img, ['-O', format, `json:${JSON.stringify(source)}`, path], signal);
  });

/** Returns the bytes of a raw seed image. Throws `QEMU_FAILED`. */
export const renderSeed = (state: SeedState, tools: Pick<SeedImage, 'img' | 'scratch'>, signal: AbortSignal) =>
  inTemporaryDirectory(tools.scratch, async (dir) => {
    const path = join(dir, 'raw');
    await writeSeed(state, { ...tools, path, format: 'raw' }, signal);
    return buffer(createReadStream(path, { signal }));
  });

/**
 * Reads the state of a seed.
 *
 * @returns Null if Quorate did not write the image.
 * @throws AppError `QEMU_FAILED`.
 */
export const readSeed = async (
  { img, path, format, scratch, requiresQemu = false }: SeedImage,
  signal: AbortSignal,
): Promise<SeedState | null> => {
  const read = (file: string) => buffer(createReadStream(file, { end: SEED_BYTES - 1, signal }));
  const readConverted = async (dir: string) => {
    await convert(img, ['-f', format, '-O', 'raw', path, join(dir, 'raw')], signal);
    return read(join(dir, 'raw'));
  };
  const image = await (format === 'raw' && !requiresQemu ? read(path) : inTemporaryDirectory(scratch, readConverted));
  const stateFile = readFatFile(image, STATE_FILE);
  if (stateFile === null) return null;
  return tryOrNull(() => SeedStateSchema.parse(JSON.parse(stateFile.toString())));
};

/**
 * Returns a file with a name of at most 8 characters from the root directory of a FAT12 image, or null. vvfat stores
 * each file contiguously. Source of the offsets: Microsoft's FAT specification, sections 3.1 and 6.
 */
const readFatFile = (image: Buffer, name: string): Buffer | null => {
  if (image.length < SEED_BYTES) return null;
  const sectorBytes = image.readUInt16LE(11);
  const rootStart = (image.readUInt16LE(14) + image.readUInt8(16) * image.readUInt16LE(22)) * sectorBytes;
  const dataStart = rootStart + image.readUInt16LE(17) * FAT_ENTRY_BYTES;
  if (dataStart > image.length) return null;
  for (let entry = rootStart; entry < dataStart; entry += FAT_ENTRY_BYTES) {
    if (image.toString('latin1', entry, entry + 11) !== name.toUpperCase().padEnd(11)) continue;
    const start = dataStart + (image.readUInt16LE(entry + 26) - 2) * image.readUInt8(13) * sectorBytes;
    return image.subarray(start, start + image.readUInt32LE(entry + 28));
  }
  return null;
};

const convert = async (img: string, args: readonly string[], signal: AbortSignal): Promise<void> => {
  const { code, stderr } = await exec(img, ['convert', ...args], { signal, timeoutMs: 60_000 });
  if (code !== 0) throw toQemuError(`qemu-img could not convert a cloud-init seed: ${stderr.trim()}`);
};

const inTemporaryDirectory = async <T>(parent: string, use: (dir: string) => Promise<T>): Promise<T> => {
  const dir = await mkdtemp(join(parent, 'seed-'));
  try {
    return await use(dir);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};
