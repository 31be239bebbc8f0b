/** Adds a new disk, or one that has dropped out, to the system mirror that the installer has created. See DESIGN.md. */
import { createHash } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import type { Disk, DiskCallInput, DiskSelection, DiskUse } from '@quorate/core/hosts/disks';
import { formatBytes } from '@quorate/core/text/format';
import * as z from 'zod';
import type { BlockDisk, Device } from './block-devices';
import { changedError, findDisk, inUseError } from './erase';
import { hasSeenCompleteMirror, READ_TIMEOUT_MS, type Signature, toUnreadableUse } from './inspect';
import { type MdArray, requireReplaceable } from './mirrors';
import type { run } from './programs';
import {
  belongsTo,
  describeSystemMirror,
  EFI_PARTITION,
  findInstallerArrays,
  findMember,
  type HostStorage,
  MIRRORED_PARTITIONS,
  type SystemArray,
} from './system-mirror';

type ReplaceInput = Omit<DiskCallInput<'replaceMirrorDisk'>, 'pool' | 'reserved'>;
export type EraseSteps = Record<'beforeErase' | 'use', (disk: BlockDisk) => Promise<void>>;
type DiskReader = {
  readonly run: typeof run;
  readonly readSignatures: (paths: readonly string[]) => Promise<readonly Signature[]>;
  /** See `findOtherUses`. */
  readonly otherUses: ReadonlyMap<string, DiskUse>;
};
export type SystemDiskHost = DiskReader & {
  readonly readStorage: () => Promise<HostStorage>;
  /** See `withErasedDisks`. */
  readonly erase: (selection: DiskSelection, steps: EraseSteps) => Promise<void>;
};
type Replacement = { readonly disk: BlockDisk; readonly old: BlockDisk | undefined };
/** A disk of the system mirror that some arrays lack. `isBlank` means that none of those arrays has data on it. */
type StaleDisk = {
  readonly systemCopy: NonNullable<Disk['systemCopy']>;
  readonly fingerprint: string;
  readonly isBlank: boolean;
};

/** Installs GRUB on all disks of the root file system. The package quorate-appliance provides it. */
export const INSTALL_BOOTLOADER = '/usr/lib/quorate-appliance/install-bootloader';
const BOOTLOADER_TIMEOUT_MS = 300_000;
/** The backup copy of the partition table follows the last partition. */
const BACKUP_TABLE_BYTES = 2 ** 20;
const PartitionTableSchema = z.object({
  firstlba: z.number(),
  sectorsize: z.number(),
  partitions: z.array(
    z.object({
      start: z.number(),
      size: z.number(),
      type: z.string(),
      name: z.string().optional(),
      attrs: z.string().optional(),
    }),
  ),
});
type PartitionTable = z.infer<typeof PartitionTableSchema>;

/** Returns the fields of a disk that can rejoin the system mirror, or null for any other disk. */
export const describeStaleDisk = async (
  host: DiskReader,
  disk: BlockDisk,
  storage: HostStorage,
): Promise<Pick<Disk, 'use' | 'fingerprint' | 'systemCopy'> | null> => {
  const arrays = findInstallerArrays(storage) ?? [];
  if (!arrays.some((array) => belongsTo(array, disk)) || listLacking(arrays, disk).length === 0) return null;
  const stale = await inspectStaleDisk(host, disk, arrays);
  if ('kind' in stale) return { use: stale, fingerprint: null };
  const { systemCopy, fingerprint } = stale;
  const message = {
    outdated: 'has an outdated copy of the system mirror',
    diverged: 'has run without the other system disk, and may have newer data',
  }[systemCopy];
  return { use: { kind: 'system', message }, fingerprint, systemCopy };
};

/**
 * Implements `replaceMirrorDisk` for the system mirror. The copy continues in the background.
 *
 * @throws AppError `UNSUPPORTED`, `CONFLICT`, `INVALID_INPUT`, `CONFIRMATION_REQUIRED`, and the errors of
 *   `withErasedDisks`.
 */
export const replaceSystemDisk = async (host: SystemDiskHost, input: ReplaceInput): Promise<void> => {
  const storage = await host.readStorage();
  const arrays = requireRunningArrays(storage);
  const disk = findDisk(storage.disks, input.disk.id);
  const lacking = listLacking(arrays, disk);
  const old = storage.disks.find(({ id }) => id === input.old) ?? findFailingDisk(storage, disk, lacking);
  if (lacking.length === 0) return requireRepeatedRequest(arrays, { disk, old });
  for (const array of lacking) requireReplaceable(array, old && { id: old.id, state: findMember(array, old)?.state });

  if (arrays.some((array) => belongsTo(array, disk))) {
    await requireRejoinable(host, { disk, arrays }, input);
    return addToArrays(host, { disk, old }, lacking);
  }
  const table = await readPartitionTable(host, storage, arrays);
  await host.erase(input.disk, {
    beforeErase: async (selected) => requireFit(selected, table),
    use: async ({ id, kname }) => {
      // Signatures from an earlier use can be at the offsets of the new partitions, where udev would start their arrays.
      const options = ['--quiet', '--lock', '--wipe=always', '--wipe-partitions=always'];
      await host.run('sfdisk', [...options, kname], { input: renderPartitionTable(table) });
      await host.run('udevadm', ['settle']).catch(() => undefined);
      await addToArrays(host, { disk: findDisk((await host.readStorage()).disks, id), old }, lacking);
    },
  });
};

const requireRunningArrays = (storage: HostStorage): SystemArray[] => {
  const arrays = findInstallerArrays(storage);
  if (arrays === null)
    throw new AppError('UNSUPPORTED', {
      message: "the host has no system mirror that Quorate's installer has created",
      hint: 'If the host has another system mirror, replace its disk with mdadm, and install the boot loader on it.',
    });
  const inactive = arrays.find(({ state }) => state === 'inactive');
  if (inactive === undefined) return arrays;
  throw new AppError('CONFLICT', {
    message: `the array ${inactive.partitionName} of the system mirror is not running, so there is no data to copy`,
    hint: 'If the host has just started, wait a minute. Otherwise, connect its other system disk and reboot the host.',
  });
};

/** A request for a disk that is in all arrays succeeds if an earlier one can have added the disk. */
const requireRepeatedRequest = (arrays: readonly MdArray[], { disk, old }: Replacement): void => {
  const isImpossible = (array: MdArray) => {
    const replaced = old && findMember(array, old);
    const hasOnlyCopy = findMember(array, disk)?.state === 'active' && listActive(array).length === 1;
    return hasOnlyCopy || (replaced?.state === 'active' && !replaced.isBeingReplaced);
  };
  if (arrays.some(isImpossible))
    throw inUseError(disk, { kind: 'system', message: 'is an active disk of the system mirror' });
};

const listLacking = (arrays: readonly SystemArray[], disk: BlockDisk): SystemArray[] =>
  arrays.filter((array) => (findMember(array, disk)?.state ?? 'failed') === 'failed');

const findPartition = (disk: BlockDisk, { partitionName }: SystemArray): Device | undefined =>
  disk.children?.find(({ partlabel }) => partlabel === partitionName);

const listActive = ({ members }: MdArray) => members.filter(({ state }) => state === 'active');

/** The kernel fails a disk only in the arrays that had an error. The new disk must also replace it in the others. */
const findFailingDisk = (storage: HostStorage, newDisk: BlockDisk, lacking: readonly MdArray[]) => {
  const members = describeSystemMirror(storage)?.members ?? [];
  const redundant = lacking.filter((array) => listActive(array).length > 1);
  const failing = storage.disks.filter(
    (disk) =>
      disk !== newDisk &&
      members.some(({ id, state }) => id === disk.id && state !== 'active') &&
      redundant.some((array) => findMember(array, disk)?.state === 'active'),
  );
  return failing.length === 1 ? failing[0] : undefined;
};

const requireRejoinable = async (
  host: SystemDiskHost,
  { disk, arrays }: { disk: BlockDisk; arrays: readonly SystemArray[] },
  input: ReplaceInput,
): Promise<void> => {
  const stale = await inspectStaleDisk(host, disk, arrays);
  if ('kind' in stale) throw inUseError(disk, stale);
  // An interrupted replacement continues with its original fingerprint, because it overwrites no data.
  if (!stale.isBlank && stale.fingerprint !== input.disk.fingerprint) throw changedError(disk.id);
  if (stale.systemCopy === 'diverged' && !input.discardChanges)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `disk ${disk.id} has run without the other system disk, so it may have data that the mirror lacks`,
      hint: 'If you do not need that data, pass --discard-changes. To keep it, start the host with only that disk.',
    });
};

/** Inspects the partitions that are not in their arrays. Returns the disk's use if they must not be overwritten. */
const inspectStaleDisk = async (
  host: DiskReader,
  disk: BlockDisk,
  arrays: readonly SystemArray[],
): Promise<StaleDisk | DiskUse> => {
  // A second path to an active disk looks like a disk that has dropped out.
  if (disk.isAmbiguous) return { kind: 'unusable', message: 'has the same serial number as another disk' };
  const superblocks: { events: number; mayBeNewer: boolean }[] = [];
  try {
    for (const array of listLacking(arrays, disk)) {
      const partition = findPartition(disk, array);
      if (partition === undefined) return { kind: 'member', message: `has no partition ${array.partitionName}` };
      const otherUse = host.otherUses.get(disk.kname) ?? host.otherUses.get(partition.kname);
      if (otherUse !== undefined) return otherUse;
      const signatures = await host.readSignatures([partition.kname]);
      if (signatures.length === 0) continue;
      if (!signatures.some(({ uuid }) => uuid === array.uuid))
        return { kind: 'member', message: `has data in ${partition.kname} that is not part of the system mirror` };
      const { events, hasRunAlone } = await readSuperblock(host, partition.kname);
      const [current] = listActive(array);
      const currentEvents = current === undefined ? 0 : (await readSuperblock(host, current.path)).events;
      superblocks.push({ events, mayBeNewer: hasRunAlone || events > currentEvents });
    }
  } catch (error) {
    return toUnreadableUse(error);
  }
  const { id, serial, wwn, model, size } = disk;
  const content = JSON.stringify([id, serial, wwn, model, size, superblocks.map(({ events }) => events)]);
  return {
    systemCopy: superblocks.some(({ mayBeNewer }) => mayBeNewer) ? 'diverged' : 'outdated',
    fingerprint: createHash('sha256').update(content).digest('hex').slice(0, 32),
    isBlank: superblocks.length === 0,
  };
};

/** `events` counts the updates of the superblock. A spare has no data, whatever state of the array it has recorded. */
const readSuperblock = async (host: DiskReader, path: string) => {
  const text = await host.run('mdadm', ['--examine', path], { timeoutMs: READ_TIMEOUT_MS });
  return {
    events: Number(/^\s*Events : (\d+)$/m.exec(text)?.[1] ?? 0),
    hasRunAlone: !/^\s*Device Role : spare$/m.test(text) && !hasSeenCompleteMirror(text),
  };
};

const readPartitionTable = async (
  host: SystemDiskHost,
  { disks }: HostStorage,
  arrays: readonly SystemArray[],
): Promise<PartitionTable> => {
  const countCopies = (disk: BlockDisk) => arrays.filter((array) => findMember(array, disk)?.state === 'active').length;
  const source = disks.reduce((best, disk) => (countCopies(disk) > countCopies(best) ? disk : best));
  const output = await host.run('sfdisk', ['--json', source.kname], { timeoutMs: READ_TIMEOUT_MS });
  const table = z.object({ partitiontable: PartitionTableSchema }).parse(JSON.parse(output)).partitiontable;
  if (table.partitions.map(({ name }) => name).join() === ['quorate-bios', ...MIRRORED_PARTITIONS].join()) return table;
  throw new AppError('UNSUPPORTED', {
    message: `the partitions of system disk ${source.id} are not those that Quorate's installer has created`,
    hint: 'Replace the disk with sfdisk and mdadm, and install the boot loader on it.',
  });
};

const requireFit = (disk: BlockDisk, { sectorsize, partitions }: PartitionTable): void => {
  // The FAT and XFS file systems depend on the sector size of their arrays.
  if (disk['log-sec'] !== sectorsize)
    throw new AppError('INVALID_INPUT', {
      message: `disk ${disk.id} has logical sectors of ${disk['log-sec']} bytes, but the system mirror requires ${sectorsize} bytes`,
    });
  const requiredBytes =
    Math.max(...partitions.map(({ start, size }) => start + size)) * sectorsize + BACKUP_TABLE_BYTES;
  if ((disk.size ?? 0) < requiredBytes)
    throw new AppError('INVALID_INPUT', {
      message: `disk ${disk.id} is too small: the system mirror requires ${formatBytes(requiredBytes)}`,
    });
};

/** The script has no GUIDs, so sfdisk generates new ones. The firmware's boot entries refer to partitions by GUID. */
const renderPartitionTable = ({ firstlba, partitions }: PartitionTable): string => {
  const lines = partitions.map(
    ({ start, size, type, name, attrs }) =>
      `start=${start}, size=${size}, type=${type}, name="${name}"${attrs ? `, attrs="${attrs}"` : ''}`,
  );
  return ['label: gpt', `first-lba: ${firstlba}`, ...lines, ''].join('\n');
};

/** The EFI partition is added last, so that the mirror stays degraded until the disk has a boot loader. */
const addToArrays = async (
  host: SystemDiskHost,
  { disk, old }: Replacement,
  arrays: readonly SystemArray[],
): Promise<void> => {
  const add = async (array: SystemArray) => {
    const partition = findPartition(disk, array);
    if (partition === undefined)
      throw new AppError('HOST_COMMAND_FAILED', {
        message: `the kernel has not found the new partition ${array.partitionName} on disk ${disk.id}`,
        hint: 'List the disks again, and repeat the replacement.',
      });
    if (array.members.some(({ state }) => state === 'failed'))
      await host.run('mdadm', [array.path, '--remove', 'failed']);
    // The old partition stays active until the kernel has a spare, and has copied the array to it.
    const replaced = old && findMember(array, old);
    if (replaced?.state === 'active') await host.run('mdadm', [array.path, '--replace', replaced.path]);
    // --add would copy only the blocks in the mirror's bitmap, and keep the other changes of a disk that has run alone.
    await host.run('mdadm', [array.path, '--add-spare', partition.kname]);
  };
  const efi = arrays.find(({ partitionName }) => partitionName === EFI_PARTITION);
  for (const array of arrays) if (array !== efi) await add(array);
  await host.run(INSTALL_BOOTLOADER, [], { timeoutMs: BOOTLOADER_TIMEOUT_MS, killsGroup: true });
  if (efi !== undefined) await add(efi);
};
