import type { VmCoverage } from '../api/vm-backup-policies';

/** The age up to which a backup is recent. A weekly policy has one more day to finish and verify its backups. */
export const RECENT_BACKUP_DAYS = 8;

/** The start times of a VM's backups, in Unix milliseconds. */
type BackupTimes = {
  /** The latest usable backup. */
  readonly latestMs: number | undefined;
  /** The latest usable backup that shares neither a host nor a pool with the VM's disks. */
  readonly separateMs: number | undefined;
  /** The latest such backup that passed the boot test. */
  readonly verifiedMs: number | undefined;
};

/** Returns why a VM has no recent verified backup, or null if it has one. */
export const findBackupGap = ({ latestMs, separateMs, verifiedMs }: BackupTimes, nowMs: number): VmCoverage['gap'] => {
  const oldestMs = nowMs - RECENT_BACKUP_DAYS * 86_400_000;
  if (latestMs === undefined) return 'missing';
  if (latestMs < oldestMs) return 'outdated';
  if (separateMs === undefined || separateMs < oldestMs) return 'same-location';
  return verifiedMs !== undefined && verifiedMs >= oldestMs ? null : 'unverified';
};
