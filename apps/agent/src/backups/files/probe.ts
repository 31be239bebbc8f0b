/** Finds the file systems on the disks, partitions, LVM volumes and RAID arrays that the appliance sees. */

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { type GuestFileSystem, MAX_GUEST_FILE_SYSTEMS } from '@quorate/core/vm-backups/guest-files';
import { type Guestfsd, GuestfsError } from '@quorate/qemu/guestfs/daemon-client';
import { toPrintable } from './guest-names';

/** `device` is the path in the appliance. `error` is set if the file system cannot be mounted. */
export type FoundFileSystem = Omit<GuestFileSystem, 'problem'> & { readonly device: string; error: AppError | null };
type ProbeOptions = {
  readonly guestfsd: Guestfsd;
  /** The names of /dev/sda, /dev/sdb and so on, such as "disk0". */
  readonly diskNames: readonly string[];
  /** Runs `read`, and throws if the repository failed to provide data in the meantime. */
  readonly requireIntactReads: <T>(read: () => Promise<T>) => Promise<T>;
};

/** The supported types, with their additional mount options. The top level of Btrfs contains all subvolumes. */
export const MOUNT_OPTIONS: ReadonlyMap<string, readonly string[]> = new Map([
  ...['ext2', 'ext3', 'ext4', 'xfs', 'ntfs', 'exfat'].map((type): [string, string[]] => [type, []]),
  ['btrfs', ['subvolid=5']],
  ['vfat', ['utf8']],
]);
const ENCRYPTED_TYPES: ReadonlyMap<string, string> = new Map([
  ['crypto_LUKS', 'LUKS'],
  ['BitLocker', 'BitLocker'],
]);
const TYPES_WITHOUT_FILES = ['', 'swap', 'LVM2_member', 'linux_raid_member'];

/** Converts an error of guestfsd about `subject`, which is a printable path. Other errors keep their code. */
export const toReadError = (error: unknown, subject: string): AppError => {
  if (!(error instanceof GuestfsError)) return toAppError(error);
  if (['ENOENT', 'ENOTDIR'].includes(error.errno))
    return new AppError('NOT_FOUND', {
      message: `${subject} does not exist in this backup`,
      hint: advice`Run ${step('list-backup-files')} to see the files.`,
    });
  const reason = toPrintable(error.message.slice(0, 200).replaceAll(/[\t\n ]+/g, ' '));
  return new AppError('FILE_SYSTEM_UNREADABLE', { message: `cannot read ${subject}: ${reason}` });
};

const toName = (device: string, diskNames: readonly string[]): string => {
  const [, letter, partition] = /^\/dev\/sd([a-z])(\d*)$/.exec(device) ?? [];
  const disk = letter === undefined ? undefined : diskNames[letter.charCodeAt(0) - 'a'.charCodeAt(0)];
  if (disk !== undefined) return partition ? `${disk}p${partition}` : disk;
  return toPrintable(device.slice('/dev/'.length, 300).replaceAll('/', ':'));
};

const findTypeError = (name: string, type: string): AppError | null => {
  const encryption = ENCRYPTED_TYPES.get(type);
  if (encryption !== undefined)
    return new AppError('VOLUME_ENCRYPTED', {
      message: `${name} is encrypted with ${encryption}, and file restore cannot read encrypted volumes`,
    });
  if (MOUNT_OPTIONS.has(type)) return null;
  return new AppError('FILE_SYSTEM_UNREADABLE', {
    message: `${name} has the type ${type}, which file restore does not support`,
  });
};

/** Lists the file systems, including those that cannot be read. A Btrfs file system on several devices appears once. */
export const findFileSystems = async ({ guestfsd, diskNames, requireIntactReads }: ProbeOptions) => {
  const devices: string[] = [];
  for (const procedure of ['list_devices', 'list_partitions', 'list_md_devices', 'lvs'] as const) {
    const reply = await guestfsd.call(procedure).catch((error) => Promise.reject(toReadError(error, 'the disks')));
    devices.push(...reply.list(4_096, () => reply.string().slice(0, 300)));
  }
  const found: FoundFileSystem[] = [];
  const btrfsIds = new Set<string>();
  for (const device of devices) {
    const name = toName(device, diskNames);
    const readText = async (procedure: 'vfs_type' | 'vfs_label' | 'vfs_uuid'): Promise<string> =>
      toPrintable((await guestfsd.call(procedure, device)).string().slice(0, 64));
    try {
      const type = await requireIntactReads(() => readText('vfs_type'));
      if (TYPES_WITHOUT_FILES.includes(type)) continue;
      if (type === 'btrfs') {
        const id = await readText('vfs_uuid');
        if (btrfsIds.has(id)) continue;
        btrfsIds.add(id);
      }
      // The label of NTFS is unreadable after an unclean shutdown, although the files are readable.
      const label = await readText('vfs_label').catch(() => '');
      const sizeBytes = Math.max(0, (await guestfsd.call('blockdev_getsize64', device)).int64());
      found.push({ name, device, type, label, sizeBytes, error: findTypeError(name, type) });
    } catch (error) {
      const isInactive = error instanceof GuestfsError && error.errno === 'ENOENT';
      const cause = isInactive ? new GuestfsError('', 'the volume is inactive, or one of its disks is missing') : error;
      found.push({ name, device, type: '', label: '', sizeBytes: 0, error: toReadError(cause, name) });
    }
  }
  if (found.length <= MAX_GUEST_FILE_SYSTEMS) return found;
  throw new AppError('FILE_SYSTEM_UNREADABLE', {
    message: `the backup has more than ${MAX_GUEST_FILE_SYSTEMS} file systems`,
  });
};
