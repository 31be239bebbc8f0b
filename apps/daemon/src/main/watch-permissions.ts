/** Checks the permissions of keys and data when a replica starts, and keeps the health check up to date afterwards. */

import { runLoop } from '@quorate/kit/loop';
import { readBackupMemory } from '../modules/backup/snapshots/effective-policy';
import { checkFilePermissions, type PermissionProblem } from './file-permissions';
import type { RunOptions } from './run-options';

const RECHECK_INTERVAL_MS = 15_000;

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
    return checkFilePermissions({ ...options, backupDir: memory?.dir }, logger);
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
