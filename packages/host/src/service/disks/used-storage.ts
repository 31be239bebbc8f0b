/**
 * Remembers the LVM, RAID, ZFS and LUKS storage that this host has had mounted. Such storage may contain backups that a
 * search cannot find, for example in a locked volume. See DESIGN.md.
 */
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { pathExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { type BlockDisk, type Device, flatten, listOldStorageKinds } from './block-devices';
import { isInZfsCache, ZFS_CACHE_FILE } from './old-storage';

/** Returns the members of such storage. `lsblk` takes their UUIDs from the disk, so they are not safe as file names. */
const listMembers = (disks: readonly BlockDisk[]) =>
  disks.flatMap(flatten).flatMap((device) => {
    if (device.uuid === null || listOldStorageKinds([device.fstype ?? '']).length === 0) return [];
    return [{ device, fileName: Buffer.from(device.uuid).toString('hex').slice(0, 200) }];
  });

const isMounted = (device: Device): boolean =>
  flatten(device).some(({ mountpoints }) => mountpoints.some((path) => path?.startsWith('/')));

/** Creates the store, which keeps one empty file per UUID in `directory`. */
export const createUsedStorage = (directory: string) => ({
  /** Records the storage that is mounted now. Throws the errors of the disk. */
  record: async (disks: readonly BlockDisk[]): Promise<void> => {
    const zfsCache = await readFile(ZFS_CACHE_FILE).catch(() => Buffer.alloc(0));
    for (const { device, fileName } of listMembers(disks)) {
      const file = join(directory, fileName);
      if (!(isMounted(device) || isInZfsCache(device, zfsCache)) || (await pathExists(file))) continue;
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await writeFileAtomic(file, '');
    }
  },
  /** Throws `DISK_HAS_BACKUPS` if the disks have recorded storage. `isExempt` selects members that need no record. */
  requireUnused: async (disks: readonly BlockDisk[], isExempt: (device: Device) => boolean): Promise<void> => {
    for (const { device, fileName } of listMembers(disks))
      if (!isExempt(device) && (await pathExists(join(directory, fileName))))
        throw new AppError('DISK_HAS_BACKUPS', {
          message: `${device.kname} may contain backups, because its storage was mounted on this host`,
          hint: `If you no longer need its data, stop its volume group or array, and run "wipefs --all ${device.kname}" as root on the host.`,
        });
  },
});
export type UsedStorage = ReturnType<typeof createUsedStorage>;
