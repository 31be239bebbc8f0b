/** What a join that was pushed to this host means for one run: the configuration it runs with, and what is kept of how it ended. */
import { type AppError, errorChain } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readPendingJoin } from '../modules/cluster/join/join-host';
import { endPushedJoin, readPushedJoin, withPushedJoin } from '../modules/cluster/join/pushed-join';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { toInstallPaths } from './host';
import type { RunOptions } from './run-options';

/** The options with a pushed join laid over the configuration. Called with the lock held and no etcd running. */
export const withPush = async (given: RunOptions, runLog: Pick<RunLog, 'lines'>): Promise<RunOptions> => {
  const { paths } = given;
  // An undo that was interrupted is finished first: it decides whose data are here.
  const sidecar = await readPendingJoin(toInstallPaths(paths));
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }).catch(() => null);
  const facts = {
    nowMs: systemClock.now(),
    dataDir: paths.dataDir,
    hasSidecar: sidecar !== null,
    caFingerprint: ca?.fingerprint ?? null,
  };
  const config = await withPushedJoin(given.config, facts);
  return {
    ...given,
    config,
    isPushed: (await readPushedJoin(paths.dataDir))?.phase === 'pending',
    onJoinFailed: async (error) => {
      await keepFailure(given, error, runLog.lines());
      await given.onJoinFailed(error);
    },
  };
};

/** The join is over and well; repeatable, and nothing without a pushed join. */
export const pushJoined = async ({ paths }: Pick<RunOptions, 'paths'>): Promise<void> => {
  await endPushedJoin(paths.dataDir, { phase: 'joined', nowMs: systemClock.now() });
};

const MAX_TEXT = 2_000;

/** For whoever pushed: this run ends now, and its log with it. */
const keepFailure = async ({ paths }: RunOptions, error: AppError, lines: readonly string[]): Promise<void> => {
  const message = errorChain(error).join(': ').slice(0, MAX_TEXT);
  const kept = lines.map((line) => line.slice(0, MAX_TEXT));
  await endPushedJoin(paths.dataDir, {
    phase: 'failed',
    nowMs: systemClock.now(),
    error: { code: error.code, message, hint: error.hint },
    lines: kept,
  });
};
