/** Decides whether the host needs a disk whose controller or USB port is about to be passed through to a VM. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import type { DiskUse } from '@quorate/core/hosts/disks';
import { type BlockDisk, findListedUse, listBlockDisks } from './block-devices';
import { type OwnedStorage, toUnreadableUse } from './inspect';
import { findActualUse, findStorageUse, readStorageFacts, type StorageFacts } from './old-storage';

/**
 * Returns a clause such as "is mounted at /srv" for each of the whole disks in `paths` that the host needs.
 *
 * @throws AppError `HOST_COMMAND_FAILED` if the disks or LVM's state cannot be read.
 */
export const findNeededDisks = async (paths: readonly string[], owned: OwnedStorage): Promise<Map<string, string>> => {
  const facts = await readStorageFacts(await listBlockDisks(), owned, new Map());
  const uses = new Map<string, string>();
  for (const path of paths) {
    // The list omits CD drives, which only the last two checks cover.
    const disk = facts.disks.find(({ kname }) => kname === path);
    const use = (disk && findHostNeed(disk, facts)) ?? facts.otherUses.get(path) ?? (await findExclusiveUse(path));
    if (use !== null) uses.set(path, use.message);
  }
  return uses;
};

/** Unlike for an erase, a signature alone is no use, because a guest creates its own storage on its disks. */
export const findHostNeed = (disk: BlockDisk, facts: StorageFacts): DiskUse | null => {
  const use = findListedUse(disk);
  return use?.kind === 'member' ? use : findStorageUse(disk, facts, findActualUse);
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
