/** The disk image of a cloud-init seed: its files on a FAT file system with the label `cidata`. */
import { createReadStream } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { SEED_BYTES } from '@quorate/core/compute/network-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import type { SeedFiles } from './seed-files';

/** `img` is the path of qemu-img. `scratch` is a directory that no other user can read. */
type SeedImage = {
  readonly img: string;
  readonly path: string;
  readonly format: Volume['format'];
  readonly scratch: string;
};

/**
 * Writes a seed image of `SEED_BYTES` to `path`.
 *
 * @throws AppError `QEMU_FAILED`.
 */
export const writeSeed = (
  files: SeedFiles,
  { img, path, format, scratch }: SeedImage,
  signal: AbortSignal,
): Promise<void> =>
  inTemporaryDirectory(scratch, async (dir) => {
    await Promise.all(Object.entries(files).map(([name, content]) => writeFile(join(dir, name), content)));
    // QEMU's vvfat driver presents a directory as a disk. In floppy mode, the disk has no partition table.
    const source = { driver: 'raw', file: { driver: 'vvfat', dir, floppy: true, 'fat-type': 12, label: 'cidata' } };
    await convert(img, ['-O', format, `json:${JSON.stringify(source)}`, path], signal);
  });

/**
 * Reads the files of an image that `writeSeed` wrote, in this version or in 0.3.2. This needs no FAT driver: each
 * file is stored contiguously, starts with a known text, and ends at the first "}" in column one.
 *
 * @returns Null if the image is not such a seed.
 * @throws AppError `QEMU_FAILED`.
 */
export const readSeed = async (
  { img, path, format, scratch }: SeedImage,
  signal: AbortSignal,
): Promise<SeedFiles | null> => {
  const read = (file: string) => text(createReadStream(file, { end: SEED_BYTES - 1, signal }));
  const readConverted = async (dir: string) => {
    await convert(img, ['-f', format, '-O', 'raw', path, join(dir, 'raw')], signal);
    return read(join(dir, 'raw'));
  };
  const image = await (format === 'raw' ? read(path) : inTemporaryDirectory(scratch, readConverted));
  const fileStartingWith = (start: string): string | undefined => {
    const from = image.indexOf(start);
    const to = from < 0 ? -1 : image.indexOf('\n}\n', from);
    return to < 0 ? undefined : image.slice(from, to + 3);
  };
  const metaData = fileStartingWith('{\n "instance-id": ');
  const userData = fileStartingWith('#cloud-config\n{\n "hostname": ');
  const network = fileStartingWith('{\n "version": 2,');
  if (metaData === undefined || userData === undefined) return null;
  return { 'meta-data': metaData, 'user-data': userData, ...(network !== undefined && { 'network-config': network }) };
};

const convert = async (img: string, args: readonly string[], signal: AbortSignal): Promise<void> => {
  const { code, stderr } = await exec(img, ['convert', ...args], { signal, timeoutMs: 60_000 });
  if (code !== 0)
    throw new AppError('QEMU_FAILED', { message: `qemu-img could not convert a cloud-init seed: ${stderr.trim()}` });
};

const inTemporaryDirectory = async <T>(parent: string, use: (dir: string) => Promise<T>): Promise<T> => {
  const dir = await mkdtemp(join(parent, 'seed-'));
  try {
    return await use(dir);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};
