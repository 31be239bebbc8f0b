/** Lists the disks that the installer can use, and plans their partitions. See DESIGN.md. */
import { readFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { formatBytes } from '@quorate/core/text/format';
import { pathExists } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import {
  type BlockDisk,
  describeContents,
  findListedUse,
  flatten,
  getDevicePaths,
  listBlockDisks,
} from '../service/disks/block-devices';
import { readFingerprint, readSignatures } from '../service/disks/inspect';
import { run } from '../service/disks/programs';

export type TargetDisk = {
  readonly device: BlockDisk;
  readonly sectorBytes: number;
  /** Noun phrases for what the disk holds. Empty for a blank disk. */
  readonly contents: readonly string[];
  /** The text with which the user agrees to erase the disk. Null if the disk has nothing to lose. */
  readonly confirmation: string | null;
  readonly hasInstallation: boolean;
  /** Why the disk cannot be used, as a phrase that follows its name, or null. */
  readonly problem: string | null;
  /** Changes with the disk's content. Empty if the disk has a problem. */
  readonly fingerprint: string;
};

export type Partition = { readonly name: string; readonly type: string; readonly sizeMiB: number };

/** The label of the file system with the answer file. FAT allows eleven characters. */
export const SETTINGS_LABEL = 'QUORATE_CFG';
export const ROOT_PARTITION = { number: 3, name: 'quorate-root', incompleteName: 'quorate-incomplete' };
/** A disk that is sold as 32 GB. */
const MIN_DISK_BYTES = 32e9;
/** This much of the smaller disk stays unused, because disks of the same nominal size differ slightly. */
const SLACK_MIB = 128;
const BIOS_BOOT_TYPE = '21686148-6449-6E6F-744E-656564454649';

const PartitionTableSchema = z.object({
  partitiontable: z.object({
    id: z.string().default(''),
    partitions: z.array(z.object({ name: z.string().default('') })).default([]),
  }),
});

/** Returns true if the host was booted with UEFI. */
export const isUefi = (): Promise<boolean> => pathExists('/sys/firmware/efi');

/** Lists all disks of the host. It only reads them. */
export const listTargetDisks = async (): Promise<TargetDisk[]> => {
  const disks: TargetDisk[] = [];
  for (const device of await listBlockDisks()) {
    const unusable = { device, sectorBytes: 0, contents: [], confirmation: null, hasInstallation: false };
    const problem = findProblem(device);
    const withProblem = (text: string): TargetDisk => ({ ...unusable, problem: text, fingerprint: '' });
    if (problem !== null) disks.push(withProblem(problem));
    else
      disks.push(await inspectDisk(device).catch((error: Error) => withProblem(`cannot be read (${error.message})`)));
  }
  return disks;
};

const findProblem = (device: BlockDisk): string | null => {
  const devices = flatten(device);
  if (devices.some(({ mountpoints }) => mountpoints.some((path) => path?.startsWith('/run/live/'))))
    return 'is the installation medium';
  if (devices.some(({ label }) => label === SETTINGS_LABEL)) return 'has the answer file';
  if ((device.size ?? 0) < MIN_DISK_BYTES) return `is smaller than 32 GB (${formatBytes(MIN_DISK_BYTES)})`;
  return findListedUse(device)?.message ?? null;
};

const inspectDisk = async (device: BlockDisk): Promise<TargetDisk> => {
  const signatures = await readSignatures(getDevicePaths(device));
  // sfdisk fails for a disk without a partition table. A table that it cannot read still counts as content.
  const output = await run('sfdisk', ['--json', device.kname]).catch(() => null);
  const table = output === null ? null : PartitionTableSchema.parse(JSON.parse(output.slice(output.indexOf('{'))));
  const rootName = table?.partitiontable.partitions[ROOT_PARTITION.number - 1]?.name;
  const sectorBytes = Number(await readFile(`/sys/block/${basename(device.kname)}/queue/logical_block_size`, 'utf8'));
  const isBootable = sectorBytes === 512 || (await isUefi());
  const disk = {
    device,
    sectorBytes,
    hasInstallation: rootName === ROOT_PARTITION.name,
    problem: isBootable ? null : `has sectors of ${sectorBytes} bytes, from which only UEFI can boot`,
    fingerprint: await readFingerprint(device, signatures),
  };
  if (rootName === ROOT_PARTITION.incompleteName)
    return { ...disk, contents: ['an interrupted installation of Quorate'], confirmation: null };
  if (disk.hasInstallation) {
    const confirmation = `quorate-${table?.partitiontable.id.slice(0, 8).toLowerCase()}`;
    return { ...disk, contents: ['an installation of Quorate with its cluster data and VM disks'], confirmation };
  }
  // lsblk shows labels, but reports nothing for a device with conflicting signatures.
  const listed = describeContents(device);
  const contents = listed.length > 0 ? listed : [...new Set(signatures.map(({ type }) => type))];
  return { ...disk, contents, confirmation: contents.length > 0 ? device.id : null };
};

/** Returns why these one or two disks cannot hold the system, as a sentence, or null. */
export const findSystemDiskProblem = (disks: readonly TargetDisk[]): string | null => {
  const [first, second] = disks;
  const unusable = disks.find(({ problem }) => problem !== null);
  if (unusable !== undefined) return `disk ${unusable.device.id} ${unusable.problem}`;
  if (first === undefined || disks.length > 2) return 'the system requires one disk, or two disks for a mirror';
  if (first === second) return 'a mirror requires two different disks';
  if (second !== undefined && first.sectorBytes !== second.sectorBytes)
    return `the disks of a mirror must have the same sector size, but have ${first.sectorBytes} and ${second.sectorBytes} bytes`;
  return null;
};

/** Plans the five partitions, which are the same on each disk. The types are sfdisk's names or GUIDs. */
export const planPartitions = (disks: readonly TargetDisk[]): Partition[] => {
  const diskMiB = Math.floor(Math.min(...disks.map(({ device }) => device.size ?? 0)) / 2 ** 20);
  const share = (minGiB: number, maxGiB: number) =>
    Math.min(Math.max(Math.floor(diskMiB / 8 / 1024), minGiB), maxGiB) * 1024;
  const type = disks.length > 1 ? 'raid' : 'linux';
  const fixed = [
    { name: 'quorate-bios', type: BIOS_BOOT_TYPE, sizeMiB: 1 },
    { name: 'quorate-efi', type: 'uefi', sizeMiB: 512 },
    { name: ROOT_PARTITION.incompleteName, type, sizeMiB: share(10, 32) },
    { name: 'quorate-state', type, sizeMiB: share(10, 256) },
  ];
  // The first partition starts at 1 MiB.
  const usedMiB = fixed.reduce((sum, { sizeMiB }) => sum + sizeMiB, 1);
  return [...fixed, { name: 'quorate-vms', type, sizeMiB: diskMiB - usedMiB - SLACK_MIB }];
};

/** Returns the kernel's path of a partition, such as /dev/sda3 or /dev/nvme0n1p3. */
export const getPartitionPath = (disk: string, number: number): string =>
  `${disk}${/\d$/.test(disk) ? 'p' : ''}${number}`;
