import type { VmCoverage } from '../api/vm-backup-policies';

/** The age up to which a backup is recent. A weekly policy has one more day to finish and verify its backups. */
export const RECENT_BACKUP_DAYS = 8;

/**
 * Returns why a VM has no recent verified backup, or null if it has one. The times are the start of the VM's latest
 * usable backup and of its latest backup that passed the boot test, in Unix milliseconds.
 */
export const findBackupGap = (
  { latestMs, verifiedMs }: { readonly latestMs: number | undefined; readonly verifiedMs: number | undefined },
  nowMs: number,
): VmCoverage['gap'] => {
  const oldestMs = nowMs - RECENT_BACKUP_DAYS * 86_400_000;
  if (latestMs === undefined) return 'missing';
  if (latestMs < oldestMs) return 'outdated';
  return verifiedMs !== undefined && verifiedMs >= oldestMs ? null : 'unverified';
};
