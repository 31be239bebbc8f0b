/** Creates the disk and the changes that the VM backup benchmarks back up. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFile, mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';

/** A write of the content of `file` to the disk. `offset` and `length` are in bytes. */
export type DiskWrite = { readonly file: string; readonly offset: number; readonly length: number };

const BLOCK_BYTES = 64 * 1_024;
const SAMPLE_BYTES = 256 * 2 ** 20;
const run = promisify(execFile);

const listHostFiles = async (): Promise<{ readonly source: string; readonly sizeBytes: number }[]> => {
  const filter = ['!', '-readable', '-prune', '-o', '-type', 'f', '-links', '1', '-size', '+16k', '-size', '-64M'];
  const { stdout } = await run('find', ['/usr', ...filter, '-printf', '%p\t%s\n'], { maxBuffer: 2 ** 28 });
  const lines = stdout.trim().split('\n').sort();
  return lines.map((line) => line.split('\t')).map(([source = '', size]) => ({ source, sizeBytes: Number(size) }));
};

/**
 * Fills up to 64 GiB of a qcow2 disk that no VM is using with the content of files in /usr. After every 256 MiB, the
 * content repeats with other byte values, so it is unique but equally compressible. `dir` receives a temporary file.
 */
export const fillDisk = async (image: string, range: Omit<DiskWrite, 'file'>, dir: string): Promise<void> => {
  const sample = Buffer.alloc(Math.min(SAMPLE_BYTES, range.length));
  let filledBytes = 0;
  for (const { source } of await listHostFiles())
    if (filledBytes < sample.length) filledBytes += (await readFile(source)).copy(sample, filledBytes);
  if (filledBytes < sample.length) throw new Error('/usr does not contain enough files; use --share');
  const file = path.join(dir, 'sample');
  for (let done = 0, variant = 0; done < range.length; done += sample.length, variant += 1) {
    // This replaces the previous variant with the current one.
    if (variant > 0) xorInPlace(sample, variant ^ (variant - 1));
    await writeFile(file, sample);
    const length = Math.min(sample.length, range.length - done);
    await applyChange(image, 'qcow2', [{ file, offset: range.offset + done, length }]);
    // ext4 would flush a file that is overwritten.
    await rm(file);
  }
};

/** Combines every byte with `value`. The offset and the length of `data` must be multiples of four. */
const xorInPlace = (data: Buffer, value: number): void => {
  const view = new Int32Array(data.buffer, data.byteOffset, data.length / 4);
  const mask = value * 0x01_01_01_01;
  for (let index = 0; index < view.length; index += 1) view[index] = (view[index] ?? 0) ^ mask;
};

/** Creates a raw ext4 disk that is half full, with `dataBytes` of the files in /usr. It boots the tiny guest. */
export const createDisk = async (file: string, dataBytes: number): Promise<void> => {
  const tree = `${file}.files`;
  await mkdir(tree);
  let remainingBytes = dataBytes;
  for (const [index, { source, sizeBytes }] of (await listHostFiles()).entries()) {
    if (sizeBytes > remainingBytes) continue;
    remainingBytes -= sizeBytes;
    await copyFile(source, path.join(tree, String(index)));
  }
  if (remainingBytes > dataBytes / 100) throw new Error('/usr does not contain enough files; use --share');
  await run('/sbin/mke2fs', ['-q', '-t', 'ext4', '-b', '4096', '-d', tree, file, `${(2 * dataBytes) / 1_024}k`]);
  await rm(tree, { recursive: true });
  // ext4 does not use the first sector.
  await writeFile(file, tinyGuestImage().subarray(0, 512), { flag: 'r+' });
};

/**
 * Prepares writes that change 1 % of `dataBytes`: half as one new extent, and half as scattered blocks of 64 KiB in the
 * existing data. The new data is existing data XOR `variant` (1 to 255), so it is unique but equally compressible.
 */
export const createChange = async (disk: string, dataBytes: number, variant: number): Promise<DiskWrite[]> => {
  const dataBlocks = dataBytes / BLOCK_BYTES;
  const count = Math.ceil(dataBlocks / 200);
  const pickOffset = (label: string): number => {
    const random = createHash('sha256').update(`${variant} ${label}`).digest().readUInt32LE();
    return (1 + (random % dataBlocks)) * BLOCK_BYTES;
  };
  const writes: DiskWrite[] = [];
  const handle = await open(disk);
  for (let index = 0; index < 2 * count; index += 1) {
    const { buffer } = await handle.read(Buffer.alloc(BLOCK_BYTES), 0, BLOCK_BYTES, pickOffset(`source ${index}`));
    const file = `${disk}.change-${variant}-${index}`;
    await writeFile(
      file,
      buffer.map((byte) => byte ^ variant),
    );
    const offset = index < count ? 1.5 * dataBytes + index * BLOCK_BYTES : pickOffset(`target ${index}`);
    writes.push({ file, offset, length: BLOCK_BYTES });
  }
  await handle.close();
  return writes;
};

/** Returns the qemu-io command that performs a write. */
export const toQemuIoCommand = ({ file, offset, length }: DiskWrite): string => `write -s ${file} ${offset} ${length}`;

/** Applies writes to a disk image that no VM is using. */
export const applyChange = async (image: string, format: string, writes: readonly DiskWrite[]): Promise<void> => {
  const commands = writes.flatMap((write) => ['-c', toQemuIoCommand(write)]);
  await run('qemu-io', ['-t', 'writeback', '-f', format, ...commands, image]);
};
