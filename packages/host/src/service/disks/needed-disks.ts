/** Checks and prepares the disks whose controller or USB port is about to be passed through to a VM. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import type { DiskUse } from '@quorate/core/hosts/disks';
import { type BlockDisk, describeContents, flatten, listBlockDisks } from './block-devices';
import { type OwnedStorage, toUnreadableUse } from './inspect';
import {
  findActualUse,
  findRelatedDisks,
  findStorageUse,
  planDeactivation,
  readStorageFacts,
  type StorageFacts,
} from './old-storage';
import { run } from './programs';

/**
 * Returns a clause such as "is mounted at /srv" for each of the whole disks in `paths` that the host needs.
 *
 * @throws AppError `HOST_COMMAND_FAILED` if the disks or LVM's state cannot be read.
 */
export const findNeededDisks = async (paths: readonly string[], owned: OwnedStorage): Promise<Map<string, string>> =>
  findUses(paths, await readFacts(owned));

/** Implements `Kernel.readDiskContents`. Throws `HOST_COMMAND_FAILED` if the disks cannot be listed. */
export const readDiskContents = async (): Promise<Map<string, string[]>> => {
  const entries = (await listBlockDisks()).map((disk) => [disk.kname, describeContents(disk)] as const);
  return new Map(entries.filter(([, contents]) => contents.length > 0));
};

/**
 * Stops the idle logical volumes and arrays on the whole disks in `paths`. udev starts a guest's volumes and arrays
 * whenever the host gets their disks back.
 *
 * @throws AppError `DEVICE_UNUSABLE` if the host needs one of the disks, or `HOST_COMMAND_FAILED`.
 */
export const deactivateDisks = async (paths: readonly string[], owned: OwnedStorage): Promise<void> => {
  // udev may still be starting the volumes, if the VM has just stopped or the disk was just plugged in.
  await run('udevadm', ['settle', '--timeout=20']).catch(() => undefined);
  const facts = await readFacts(owned);
  const [use] = await findUses(paths, facts);
  if (use !== undefined) throw new AppError('DEVICE_UNUSABLE', { message: `the disk ${use[0]} ${use[1]}` });
  const disks = facts.disks.flatMap((disk) => (paths.includes(disk.kname) ? findRelatedDisks(disk, facts) : []));
  for (const [file = '', ...args] of planDeactivation(disks, facts)) await run(file, args);
};

/** Unlike for an erase, a signature or an idle volume is no use, because a guest creates its own storage on its disks. */
export const findHostNeed = (disk: BlockDisk, facts: StorageFacts): DiskUse | null =>
  findStorageUse(disk, facts, findActualUse);

/** Lists the devices that show an exclusive use of a disk's storage. A volume or array claims the devices below it. */
export const listTopDevices = (disk: BlockDisk, facts: StorageFacts): string[] => {
  const paths = findRelatedDisks(disk, facts).flatMap((member) => {
    const devices = flatten(member);
    const hasHolders = devices.slice(1).some(({ type }) => type !== 'part');
    return hasHolders ? devices.flatMap(({ kname, children }) => (children?.length ? [] : [kname])) : [member.kname];
  });
  return [...new Set(paths)];
};

/** The reservations do not count, because the VM that has reserved a disk may claim it. */
const readFacts = async (owned: OwnedStorage) => readStorageFacts(await listBlockDisks(), owned, new Map());

const findUses = async (paths: readonly string[], facts: StorageFacts): Promise<Map<string, string>> => {
  const uses = new Map<string, string>();
  for (const path of paths) {
    // The list omits CD drives, which only the last two checks cover.
    const disk = facts.disks.find(({ kname }) => kname === path);
    let use = (disk && findHostNeed(disk, facts)) ?? facts.otherUses.get(path) ?? null;
    for (const device of disk ? listTopDevices(disk, facts) : [path]) use ??= await findExclusiveUse(device);
    if (use !== null) uses.set(path, use.message);
  }
  return uses;
};

/** The kernel rejects O_EXCL for a disk of an imported ZFS pool, or one that is mounted in another namespace. */
const findExclusiveUse = async (path: string): Promise<DiskUse | null> => {
  try {
    await (await open(path, constants.O_RDONLY | constants.O_EXCL | constants.O_NONBLOCK)).close();
    return null;
  } catch (error) {
    const use = toUnreadableUse(error);
    return use.kind === 'open' ? use : null;
  }
};
