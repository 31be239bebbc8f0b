/**
 * Handles a failed join on the joining host: notifies the cluster and restores the host's previous data, if it had any.
 * The host decides to abort (`abort`) until its etcd has run as a learner. After that, only the cluster can roll the
 * join back (`rollBack`).
 */
import { type AppError, errorChain } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { ServiceContext } from '../../../platform/context';
import type { InstallPaths } from './install';
import { newJoinerState, readJoinerState, writeJoinerState } from './joiner-state';
import { hasOldData, releaseReservation, undoLocally } from './run-join';

type JoinFailureDeps = Pick<ServiceContext, 'config' | 'logger' | 'restart'> & {
  readonly paths: InstallPaths;
  /** True if the join was requested through this host's API, so that no operator is present to retry a command. */
  readonly isPushed?: boolean;
  /** Returns the cluster addresses and credentials of the join. */
  readonly request: () => Parameters<typeof releaseReservation>[1]['request'];
  /** Returns the current identity of this host, or null if it has none yet. */
  readonly identity: () => Promise<{ readonly joinId: string | null } | null>;
  /** Returns whether etcd has written a write-ahead log on this host. */
  readonly hasWriteAheadLog: () => Promise<boolean>;
  readonly report: (line: string) => void;
  /** Called when this host continues with its previous data. */
  readonly onJoinFailed: (error: AppError) => Promise<void>;
  /** Stops etcd before its files are moved. Must also succeed if etcd was never started. */
  readonly stopEtcd: () => Promise<void>;
};
type ClusterRollback = { readonly error: AppError; readonly isFromEarlierRun: boolean };

/**
 * Handles the failure of a join during one run of the daemon. Only the first of the two operations moves files. The
 * other one waits for it and changes nothing.
 */
export type JoinFailureHandler = {
  /**
   * Handles a failure that occurred before etcd ran as a learner. If a retry cannot help, the host asks the cluster to
   * roll the join back, and a host with previous data restores that data and restarts. A host without previous data
   * keeps its join state file, so that the same command resumes the join. So does a host whose failure is retryable.
   * Never throws, because the caller reports the original error.
   */
  readonly abort: (error: AppError) => Promise<void>;
  /**
   * Handles a rollback by the cluster by restoring this host's previous state. If an earlier run of the daemon started
   * the join, the join starts again with all checks. If this run started the join, it fails, because the reason for the
   * rollback still applies. A join therefore restarts at most once per daemon start.
   */
  readonly rollBack: (rollback: ClusterRollback) => Promise<void>;
};

/** Creates the handler for a failed join. The daemon creates one handler per run. */
export const createJoinFailureHandler = (deps: JoinFailureDeps): JoinFailureHandler => {
  let cleanup: Promise<void> | null = null;
  // An abort makes the cluster report the join as rolled back, which immediately triggers `rollBack` as well.
  const runOnce = (work: () => Promise<void>): Promise<void> => {
    // Defer the work until `cleanup` is assigned, because its first step may call this function again.
    cleanup ??= Promise.resolve().then(work);
    return cleanup;
  };
  return {
    abort: async (error) => {
      try {
        const decision = cleanup === null ? await decide(deps, error) : 'keep-join';
        if (cleanup !== null || decision !== 'keep-join')
          await runOnce(() => abortJoin(deps, error, decision === 'abort-and-restore-data'));
      } catch (rollbackError) {
        deps.logger.error(
          { chain: errorChain(rollbackError) },
          'failed to roll back the join completely; the rollback continues at the next start',
        );
      }
    },
    rollBack: (rollback) => runOnce(() => rollBackJoin(deps, rollback)),
  };
};

type Decision = 'keep-join' | 'abort' | 'abort-and-restore-data';

/** Decides whether a join that failed with this error is aborted, and whether the host's previous data is restored. */
const decide = async (
  { paths, isPushed, hasWriteAheadLog, identity }: JoinFailureDeps,
  error: AppError,
): Promise<Decision> => {
  const state = await readJoinerState(paths.dataDir);
  const isFinal = !isRetryableJoinError(error) || (isPushed === true && state?.phase === 'requested');
  if (state === null || !isFinal) return 'keep-join';
  // Once etcd has written a log, only the cluster can roll the join back.
  if ((state.phase === 'installed' || state.phase === 'started') && (await hasWriteAheadLog())) return 'keep-join';
  if (await hasOldData(paths, state, await identity())) return 'abort-and-restore-data';
  return state.phase === 'requested' ? 'abort' : 'keep-join';
};

const abortJoin = async (
  { paths, request, report, restart, stopEtcd, onJoinFailed }: JoinFailureDeps,
  error: AppError,
  shouldRestoreData: boolean,
): Promise<void> => {
  await stopEtcd();
  const result = await releaseReservation(
    { clock: systemClock },
    { dataDir: paths.dataDir, request: request(), reason: `the joining host aborted the join: ${error.message}` },
  );
  if (result === 'voter') return;
  if (result === 'untold')
    report('could not notify the cluster that the join was aborted; the cluster will roll the join back automatically');
  if (!shouldRestoreData) return;
  await undoLocally(paths);
  report('join aborted: the previous local data was restored');
  await onJoinFailed(error);
  restart('join-failed');
};

/**
 * The reasons for an etcd start failure that are local to this host. Other reasons may be temporary cluster problems.
 */
const LOCAL_REASONS: readonly unknown[] = [
  'address-in-use',
  'address-not-here',
  'data-dir-in-use',
  'disk-full',
  'file-limit',
  'permission',
  'timers',
];

/** Returns whether the same join may succeed at the next start. */
const isRetryableJoinError = (error: AppError): boolean => {
  switch (error.code) {
    case 'JOIN_UNREACHABLE':
    case 'JOIN_TIMEOUT':
    case 'DAEMON_UNREACHABLE':
    case 'JOIN_ROLLED_BACK':
      return true;
    case 'ETCD_START_FAILED':
      return !isLocalFailure(error);
    default:
      return false;
  }
};

/** Returns whether etcd failed to start for a reason that is local to this host. */
export const isLocalFailure = (error: AppError): boolean =>
  error.code === 'ETCD_START_FAILED' && LOCAL_REASONS.includes(error.data.reason);

const rollBackJoin = async (
  { config, paths, report, restart, stopEtcd, onJoinFailed }: JoinFailureDeps,
  rollback: ClusterRollback,
): Promise<void> => {
  await stopEtcd();
  const state = await readJoinerState(paths.dataDir);
  const restored = await undoLocally(paths);
  if (state !== null && rollback.isFromEarlierRun && config.etcd.mode === 'join' && config.cluster_join !== undefined) {
    await writeJoinerState(paths.dataDir, newJoinerState(config.etcd.name, state.replaceLocalData));
    report(`${rollback.error.message}; restarting the join`);
    restart('join-failed');
    return;
  }
  report(
    restored ? 'join rolled back: the previous local data was restored' : 'join rolled back: this host is unchanged',
  );
  if (!restored) return;
  await onJoinFailed(rollback.error);
  restart('join-failed');
};
