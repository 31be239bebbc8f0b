/** The messages of the health checks about disks and file permissions. Part of `message-catalog.ts`. */

import { type Disk, evaluateDisk } from '../cluster/disk';
import { formatBytes, pluralize } from '../text/format';
import type { HealthCheck } from './health-check';

export type DiskFacts = {
  /** `problem` completes a sentence that starts with the path: "has mode 0644". `command` fixes the problem. */
  FILE_PERMISSIONS_UNSAFE: {
    readonly name: string;
    readonly problems: readonly { readonly path: string; readonly problem: string; readonly command: string }[];
  };
  DISK_NEARLY_FULL: { readonly name: string; readonly disk: Disk };
  DISK_READ_ONLY: { readonly name: string; readonly disk: Disk };
};

/** The number of free inodes is mentioned only if it is below this limit. */
const FEW_INODES = 10_000;

const formatHours = (ms: number): string => `${Math.max(1, Math.round(ms / 3_600_000))} h`;

/** How many files one health check names. */
const MAX_FILES_NAMED = 3;

export const diskMessages = {
  FILE_PERMISSIONS_UNSAFE: ({ name, problems }) => {
    const named = problems.slice(0, MAX_FILES_NAMED);
    const overflowSuffix = problems.length > named.length ? `; and ${problems.length - named.length} more` : '';
    return {
      severity: 'warning',
      title: `Other users on ${name} can access keys or data.`,
      impact:
        'A user who can read these files can steal credentials. A user who can change them can take over the cluster.',
      evidence: named.map(({ path, problem }) => `${path} ${problem}`).join('; ') + overflowSuffix,
      remedy: `Run as root on ${name}: "${named.map(({ command }) => command).join(' && ')}". No restart is needed.`,
      subject: name,
    };
  },
  DISK_NEARLY_FULL: ({ name, disk }) => {
    const { use, path, freeBytes, totalBytes, freeFiles, fullInMs } = disk;
    const isFull = evaluateDisk(disk) === 'full';
    const forecast = fullInMs === null ? '' : `; full in ${formatHours(fullInMs)} at the current growth rate`;
    return {
      severity: isFull && use === 'data' ? 'critical' : 'warning',
      title: `The ${use === 'data' ? 'data' : 'backup'} disk on ${name} is ${isFull ? 'full' : 'nearly full'}.`,
      impact:
        use === 'data'
          ? 'etcd stops when it cannot write to disk, which reduces failure tolerance by one.'
          : 'Backups fail when the disk is full.',
      evidence: `${path}: ${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} free${freeFiles !== null && freeFiles < FEW_INODES ? `, ${pluralize(freeFiles, 'inode')} free` : ''}${forecast}`,
      remedy: `Free up disk space on ${name}, or enlarge the disk. ${use === 'data' ? 'etcd restarts automatically.' : 'To keep fewer backups, run "quorate backup policy set --retention N". If workers.backup.retention is set in the configuration file, change it there.'}`,
      subject: name,
    };
  },
  DISK_READ_ONLY: ({ name, disk: { use, path } }) => ({
    severity: use === 'data' ? 'critical' : 'warning',
    title: `The ${use === 'data' ? 'data' : 'backup'} disk on ${name} is read-only.`,
    impact:
      use === 'data'
        ? 'etcd stops when it cannot write to disk, which reduces failure tolerance by one.'
        : 'Backups cannot be written to this disk.',
    evidence: `${path} is on a read-only file system`,
    remedy: `Run "dmesg" on ${name} to check for disk errors, then remount the file system read-write. The replica recovers automatically.`,
    subject: name,
  }),
} satisfies { [Code in keyof DiskFacts]: (facts: DiskFacts[Code]) => Omit<HealthCheck, 'code'> };
