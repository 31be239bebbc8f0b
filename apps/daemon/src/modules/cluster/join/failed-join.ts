/**
 * What becomes of this host when its join fails: the cluster is told, and a host that had data of its own goes on with it. Until etcd ran
 * as a learner this host decides; from then on the cluster does (`takeBack`).
 */
import { type AppError, errorChain } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { Here } from '../../../platform/context';
import type { InstallPaths } from './install';
import { hasOldData, releaseReservation, undoLocally } from './join-host';
import { newJoinerState, readJoinerState, writeJoinerState } from './joiner-state';

type FailedJoinDeps = Pick<Here, 'config' | 'logger' | 'restart'> & {
  readonly paths: InstallPaths;
  /** The join was asked of this host over its API: nobody here repeats a command. */
  readonly isPushed?: boolean;
  /** Whom the join was asked of, and with what. */
  readonly request: () => Parameters<typeof releaseReservation>[1]['request'];
  /** Who this host is by now; null: nobody yet. */
  readonly identity: () => Promise<{ readonly joinId: string | null } | null>;
  /** Whether etcd has written a log here. */
  readonly holdsLog: () => Promise<boolean>;
  readonly report: (line: string) => void;
  /** Told when this host goes on with the data that it had before. */
  readonly onJoinFailed: (error: AppError) => Promise<void>;
  /** Ends etcd before its files move; also when none was started. */
  readonly stopEtcd: () => Promise<void>;
};
type Undone = { readonly error: AppError; readonly isFromEarlierRun: boolean };

/** One for each run. Whichever of the two comes first moves the files; the other waits for it, and changes nothing. */
export type FailedJoin = {
  /**
   * A failure that repeating cannot change, before etcd ran as a learner. What the cluster holds of the join is given back; a host that has
   * data of its own goes on with it (`restart`). A host without any keeps its sidecar, so that the same command continues; so does every
   * host whose join may still go on by itself. Never throws: the failure itself is the news.
   */
  readonly giveUp: (error: AppError) => Promise<void>;
  /**
   * The cluster undid the join: this host is what it was before. A join that an earlier run began and that was undone while nobody was
   * there to see it is begun anew, with all its checks; one that is undone under this run's eyes ends, because its reason stands. That is
   * once per start: a join begun anew belongs to the run that follows.
   */
  readonly takeBack: (found: Undone) => Promise<void>;
};

export const createFailedJoin = (deps: FailedJoinDeps): FailedJoin => {
  let ending: Promise<void> | null = null;
  // The cluster's answer to a join that is given up is that it was undone, which whoever still follows it hears at once.
  const once = (work: () => Promise<void>): Promise<void> => {
    // Not at once: what the work does first may come back here.
    ending ??= Promise.resolve().then(work);
    return ending;
  };
  return {
    giveUp: async (error) => {
      try {
        const decision = ending === null ? await decide(deps, error) : 'keep-join';
        if (ending !== null || decision !== 'keep-join')
          await once(() => giveUp(deps, error, decision === 'abort-and-restore-data'));
      } catch (second) {
        deps.logger.error(
          { chain: errorChain(second) },
          'failed to roll back the join completely; the rollback continues at the next start',
        );
      }
    },
    takeBack: (found) => once(() => takeBack(deps, found)),
  };
};

type Decision = 'keep-join' | 'abort' | 'abort-and-restore-data';

/** Decides whether a join that failed with this error is aborted, and whether the host's previous data is restored. */
const decide = async ({ paths, isPushed, holdsLog, identity }: FailedJoinDeps, error: AppError): Promise<Decision> => {
  const state = await readJoinerState(paths.dataDir);
  const isOver = !isRetryableJoinError(error) || (isPushed === true && state?.phase === 'requested');
  if (state === null || !isOver) return 'keep-join';
  // Once its etcd wrote a log, the cluster's word decides what becomes of the join.
  if ((state.phase === 'installed' || state.phase === 'started') && (await holdsLog())) return 'keep-join';
  if (await hasOldData(paths, state, await identity())) return 'abort-and-restore-data';
  return state.phase === 'requested' ? 'abort' : 'keep-join';
};

const giveUp = async (
  { paths, request, report, restart, stopEtcd, onJoinFailed }: FailedJoinDeps,
  error: AppError,
  goesBack: boolean,
): Promise<void> => {
  await stopEtcd();
  const told = await releaseReservation(
    { clock: systemClock },
    { dataDir: paths.dataDir, request: request(), reason: `the joining host aborted the join: ${error.message}` },
  );
  if (told === 'voter') return;
  if (told === 'untold')
    report('could not notify the cluster that the join was aborted; the cluster will roll the join back automatically');
  if (!goesBack) return;
  await undoLocally(paths);
  report('join aborted: the previous local data was restored');
  await onJoinFailed(error);
  restart('join-failed');
};

/** Reasons of an etcd that did not start which lie on this host; whatever else it says may be the cluster's, and pass. */
const LOCAL_REASONS: readonly unknown[] = [
  'address-in-use',
  'address-not-here',
  'data-dir-in-use',
  'disk-full',
  'file-limit',
  'permission',
  'timers',
];

/** True when the same join may succeed at the next start. */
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

/** Whether etcd failed to start for a reason that lies on this host. */
export const isLocalFailure = (error: AppError): boolean =>
  error.code === 'ETCD_START_FAILED' && LOCAL_REASONS.includes(error.data.reason);

const takeBack = async (
  { config, paths, report, restart, stopEtcd, onJoinFailed }: FailedJoinDeps,
  found: Undone,
): Promise<void> => {
  await stopEtcd();
  const state = await readJoinerState(paths.dataDir);
  const restored = await undoLocally(paths);
  if (state !== null && found.isFromEarlierRun && config.etcd.mode === 'join' && config.cluster_join !== undefined) {
    await writeJoinerState(paths.dataDir, newJoinerState(config.etcd.name, state.replaceLocalData));
    report(`${found.error.message}; restarting the join`);
    restart('join-failed');
    return;
  }
  report(
    restored ? 'join rolled back: the previous local data was restored' : 'join rolled back: this host is unchanged',
  );
  if (!restored) return;
  await onJoinFailed(found.error);
  restart('join-failed');
};
