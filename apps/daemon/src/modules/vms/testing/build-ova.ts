/** Builds OVA files from disk images for tests and drills, with `qemu-img` and `tar`. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { OvaChecksum } from '@quorate/core/ova/ova';
import { buildOvf, type OvfFixture } from '@quorate/core/ova/testing/ovf-fixtures';
import { exec } from '@quorate/kit/exec';

type OvaDisk = { readonly image: string; readonly isGzip?: boolean } | { readonly emptyBytes: number };
export type OvaOptions = Omit<OvfFixture, 'disks'> & {
  /** `image` is the path of a disk image in any format that `qemu-img` reads. */
  readonly disks: readonly OvaDisk[];
  /** The algorithm of the manifest. Default: `sha256`. */
  readonly algorithm?: OvaChecksum['algorithm'];
};

const TIMEOUT_MS = 20 * 60_000;

const run = async (command: string, args: readonly string[], cwd: string): Promise<string> => {
  const { code, stdout, stderr } = await exec(command, args, { cwd, timeoutMs: TIMEOUT_MS });
  if (code !== 0) throw new Error(`${command} failed: ${stderr}`);
  return stdout;
};

const exportDisk = async (disk: OvaDisk, file: string, dir: string): Promise<Required<OvfFixture>['disks'][number]> => {
  if ('emptyBytes' in disk) return { capacityBytes: disk.emptyBytes };
  await run('qemu-img', ['convert', '-O', 'vmdk', '-o', 'subformat=streamOptimized', resolve(disk.image), file], dir);
  const capacityBytes: number = JSON.parse(await run('qemu-img', ['info', '--output=json', file], dir))['virtual-size'];
  if (!disk.isGzip) return { file, capacityBytes };
  await run('gzip', ['-1', file], dir);
  return { file: `${file}.gz`, capacityBytes, isGzip: true };
};

/**
 * Writes an OVA file like those that VMware exports: a descriptor, a manifest and stream-optimized VMDK disks.
 *
 * @example await buildOva('/tmp/debian.ova', { disks: [{ image: 'debian.qcow2' }], memoryMib: 512, firmware: 'uefi' })
 */
export const buildOva = async (path: string, { algorithm = 'sha256', ...options }: OvaOptions): Promise<void> => {
  const dir = await mkdtemp(`${path}.parts-`);
  try {
    const disks = await Promise.all(options.disks.map((disk, index) => exportDisk(disk, `disk${index}.vmdk`, dir)));
    await writeFile(join(dir, 'vm.ovf'), buildOvf({ ...options, disks }));
    const diskFiles = disks.flatMap(({ file }) => file ?? []);
    let manifest = '';
    for (const file of ['vm.ovf', ...diskFiles]) {
      const hash = createHash(algorithm);
      for await (const chunk of createReadStream(join(dir, file))) hash.update(chunk);
      manifest += `${algorithm.toUpperCase()}(${file})= ${hash.digest('hex')}\n`;
    }
    await writeFile(join(dir, 'vm.mf'), manifest);
    await run('tar', ['-cf', resolve(path), 'vm.ovf', 'vm.mf', ...diskFiles], dir);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};
