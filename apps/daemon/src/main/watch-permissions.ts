/** Checks the permissions of keys and data when a replica starts, and keeps the health check up to date afterwards. */

import { succeeds } from '@quorate/core/errors/attempt';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { statfs } from '@quorate/kit/isolated-fs';
import { runLoop } from '@quorate/kit/loop';
import { isolateBackupDir } from '../modules/cluster-backups/snapshots/backup-disk';
import { readBackupMemory } from '../modules/cluster-backups/snapshots/effective-policy';
import { checkFilePermissions, type PermissionProblem } from './file-permissions';
import type { RunOptions } from './run-options';

const RECHECK_INTERVAL_MS = 15_000;
/** A hung backup disk must not delay the start, because the HA leases of this host are not renewed until then. */
const BACKUP_DIR_TIMEOUT_MS = 2_000;

const isBackupDirResponding = (dir: string, dataDir: string): Promise<boolean> => {
  isolateBackupDir(dir, dataDir);
  return succeeds(raceAbort(statfs(dir), withTimeout(undefined, BACKUP_DIR_TIMEOUT_MS)));
};

/**
 * Runs the check once. While problems remain, repeats the check until `signal` aborts, so that a fix clears the health
 * check without a restart.
 *
 * @returns A function that returns the current problems.
 * @throws AppError `FILE_PERMISSION_DENIED` if the replica cannot read its own keys or data.
 */
export const watchFilePermissions = async (
  options: RunOptions,
  signal: AbortSignal,
): Promise<() => readonly PermissionProblem[]> => {
  const { logger } = options;
  const check = async () => {
    const memory = await readBackupMemory(options.paths.dataDir).catch(() => null);
    const isResponding = memory !== null && (await isBackupDirResponding(memory.dir, options.paths.dataDir));
    return checkFilePermissions({ ...options, backupDir: isResponding ? memory.dir : undefined }, logger);
  };
  let problems = await check();
  if (problems.length === 0) return () => [];
  logger.warn({ problems }, 'other users have access to keys or data; run the listed commands to fix the permissions');
  const run = async (): Promise<void> => {
    if (problems.length > 0) problems = await check();
  };
  runLoop({ name: 'file permissions', everyMs: RECHECK_INTERVAL_MS, signal, logger, run });
  return () => problems;
};
