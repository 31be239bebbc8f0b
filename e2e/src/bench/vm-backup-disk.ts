/** Creates the disk and the changes that the "vm-backups" benchmark backs up. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFile, mkdir, open, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';

/** A write of the content of `file` to the disk. `offset` and `length` are in bytes. */
export type DiskWrite = { readonly file: string; readonly offset: number; readonly length: number };

const BLOCK_BYTES = 64 * 1_024;
const run = promisify(execFile);

/** Creates a raw ext4 disk that is half full, with `dataBytes` of the files in /usr. Its boot sector halts the CPU. */
export const createDisk = async (file: string, dataBytes: number): Promise<void> => {
  const tree = `${file}.files`;
  await mkdir(tree);
  const filter = ['!', '-readable', '-prune', '-o', '-type', 'f', '-links', '1', '-size', '+16k', '-size', '-64M'];
  const { stdout } = await run('find', ['/usr', ...filter, '-printf', '%p\t%s\n'], { maxBuffer: 2 ** 28 });
  let remainingBytes = dataBytes;
  for (const [index, line] of stdout.trim().split('\n').sort().entries()) {
    const [source = '', size] = line.split('\t');
    if (Number(size) > remainingBytes) continue;
    remainingBytes -= Number(size);
    await copyFile(source, path.join(tree, String(index)));
  }
  if (remainingBytes > dataBytes / 100) throw new Error('/usr does not contain enough files; use --share');
  await run('/sbin/mke2fs', ['-q', '-t', 'ext4', '-b', '4096', '-d', tree, file, `${(2 * dataBytes) / 1_024}k`]);
  await rm(tree, { recursive: true });
  const bootSector = Buffer.alloc(512);
  // These bytes are the instructions "cli" and "hlt".
  bootSector.set([0xfa, 0xf4]);
  bootSector.writeUInt16LE(0xaa55, 510);
  await writeFile(file, bootSector, { flag: 'r+' });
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
