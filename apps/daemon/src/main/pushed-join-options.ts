/**
 * Applies a pushed join to a run of the replica. A pushed join is one that a cluster requested through this host's API
 * in order to adopt the host. It overrides the configuration, and its outcome is saved for the requester.
 */

import { type AppError, errorChain } from '@quorate/core/errors/app-error';
import { stepsOf } from '@quorate/core/steps/advice';
import { systemClock } from '@quorate/kit/clock';
import { readClusterCa } from '@quorate/pki/ca-files';
import { finishPushedJoin, readPushedJoin, withPushedJoin } from '../modules/cluster/join/pushed-join';
import { readPendingJoin } from '../modules/cluster/join/run-join';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { toInstallPaths } from './host';
import type { RunOptions } from './run-options';

/**
 * Returns the options with the pushed join, if any, applied to the configuration. Call this while the data directory is
 * locked and etcd is not running.
 */
export const applyPushedJoin = async (options: RunOptions, runLog: Pick<RunLog, 'lines'>): Promise<RunOptions> => {
  const { paths } = options;
  // This first finishes an interrupted rollback of a join, which determines which cluster's data is on this host.
  const pendingJoin = await readPendingJoin(toInstallPaths(paths));
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }).catch(() => null);
  const facts = {
    nowMs: systemClock.now(),
    dataDir: paths.dataDir,
    hasJoinState: pendingJoin !== null,
    caFingerprint: ca?.fingerprint ?? null,
    memberName: (await readIdentity(paths.dataDir).catch(() => null))?.memberName ?? null,
  };
  const config = await withPushedJoin(options.config, facts);
  return {
    ...options,
    config,
    isPushed: (await readPushedJoin(paths.dataDir))?.phase === 'pending',
    onJoinFailed: async (error) => {
      await recordPushedJoinFailure(options, error, runLog.lines());
      await options.onJoinFailed(error);
    },
  };
};

/** Records that the pushed join succeeded. This is idempotent, and does nothing if no join was pushed. */
export const recordPushedJoinSuccess = async ({ paths }: Pick<RunOptions, 'paths'>): Promise<void> => {
  await finishPushedJoin(paths.dataDir, { phase: 'joined', nowMs: systemClock.now() });
};

const MAX_TEXT_LENGTH = 2_000;

/** Saves the error and the startup log for the requester, because the log is lost when this run ends. */
const recordPushedJoinFailure = async (
  { paths }: RunOptions,
  error: AppError,
  lines: readonly string[],
): Promise<void> => {
  const message = errorChain(error).join(': ').slice(0, MAX_TEXT_LENGTH);
  const truncatedLines = lines.map((line) => line.slice(0, MAX_TEXT_LENGTH));
  await finishPushedJoin(paths.dataDir, {
    phase: 'failed',
    nowMs: systemClock.now(),
    error: { code: error.code, message, hint: error.hint, ...stepsOf(error) },
    lines: truncatedLines,
  });
};
