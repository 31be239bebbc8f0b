/**
 * Looks for backups before a disk is erased. The cluster's records are not enough, because they can be older than the
 * disk after a restore, and the disk can come from another host.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import type { Signature } from './inspect';
import { PROGRAM_ENV, run } from './programs';

/** Matches a snapshot of a restic repository, and a cluster backup. Both stay on disk during their recovery period. */
const BACKUP_PATH = '.*/(snapshots/[0-9a-f]{64}|quorate-[0-9]{8}T[0-9]{6}Z[^/]*\\.db[^/]*)';
const FIND_ARGS = ['-xdev', '-regextype', 'posix-extended', '-type', 'f', '-regex', BACKUP_PATH, '-print', '-quit'];
/** These options keep the kernel from replaying a journal, which would write to the disk. */
const READ_ONLY_OPTIONS: Readonly<Record<string, string>> = {
  xfs: 'norecovery,nouuid',
  ext2: 'ro',
  ext3: 'noload',
  ext4: 'noload',
  btrfs: 'rescue=nologreplay',
  f2fs: 'norecovery',
};
const MOUNT_FAILED = 32;
/** Runs in its own mount namespace, so that no other process sees the mount, and a crash cannot leave it behind. */
const SEARCH_SCRIPT = `mount -t "$1" -o "$2" "$3" /mnt || exit ${MOUNT_FAILED}
shift 3; (cd /mnt && find . "$@"); status=$?; umount /mnt; exit $status`;

/** Throws `DISK_HAS_BACKUPS` if a mounted file system contains a backup. */
export const requireNoBackupsIn = async (directory: string): Promise<void> =>
  rejectBackup(directory, await run('find', ['.', ...FIND_ARGS], { cwd: directory }));

/**
 * Mounts each file system of an unclaimed disk read-only, and searches it.
 *
 * @throws AppError `DISK_HAS_BACKUPS` if it finds a backup, or if it cannot search a Linux file system.
 */
export const requireNoBackupsOn = async (signatures: readonly Signature[]): Promise<void> => {
  for (const { device, type } of signatures.filter(({ usage }) => usage === 'filesystem')) {
    const options = READ_ONLY_OPTIONS[type];
    const script = ['sh', '-c', SEARCH_SCRIPT, 'sh', type, `ro,nodev,nosuid,noexec,${options ?? 'ro'}`, device];
    const { code, stdout, stderr } = await exec('unshare', ['--mount', ...script, ...FIND_ARGS], {
      env: PROGRAM_ENV,
      timeoutMs: 120_000,
      killsGroup: true,
    });
    rejectBackup(device, stdout);
    // The host may have no driver for the file system of another operating system.
    if (code === 0 || (code === MOUNT_FAILED && options === undefined)) continue;
    throw new AppError('DISK_HAS_BACKUPS', {
      message: `${device} may contain backups, because its ${type} file system cannot be searched: ${stderr.trim().slice(0, 200)}`,
      hint: `If you no longer need its data, run "wipefs --all ${device}" as root on the host.`,
    });
  }
};

const rejectBackup = (location: string, found: string): void => {
  if (found === '') return;
  throw new AppError('DISK_HAS_BACKUPS', {
    message: `${location} contains backups, such as ${found.trim().slice(2, 200)}`,
  });
};
