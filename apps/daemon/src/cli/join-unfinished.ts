/**
 * Handles an unfinished join from an earlier `quorated join`. The join is resumed if it has the same name and cluster,
 * and otherwise rolled back only with `--force`.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { reapOrphan } from '@quorate/etcd/orphan';
import { systemClock } from '@quorate/kit/clock';
import { certificateFingerprint, fingerprintsEqual } from '@quorate/pki/fingerprint';
import type { ReplicaPaths } from '../config/paths';
import { toInstallPaths } from '../main/host';
import { type JoinerState, readJoinerState } from '../modules/cluster/join/joiner-state';
import { notifyAbort } from '../modules/cluster/join/notify-abort';
import { readPendingJoin, undoLocally } from '../modules/cluster/join/run-join';

export type EarlierJoinInput = {
  readonly paths: ReplicaPaths;
  readonly isDaemonRunning: boolean;
  /** The join that is being requested now. */
  readonly desired: { readonly name: string; readonly caFingerprint: string; readonly urls: readonly string[] };
  /** Whether to roll back a different, unfinished join. */
  readonly force: boolean;
  readonly print: (line: string) => void;
};

/**
 * Returns the state of the earlier join to continue from, or null if there is none or it was rolled back.
 * @throws AppError `JOIN_UNFINISHED` if an admitted join has another name or cluster, or `CONFLICT` if that join cannot
 *   be rolled back now.
 */
export const resolveEarlierJoin = async (input: EarlierJoinInput): Promise<JoinerState | null> => {
  const earlier = await readEarlierJoin(input.paths, input.isDaemonRunning);
  if (earlier === null || earlier.response === null || isSameJoin(earlier, input)) return earlier;
  const { clusterId } = earlier.response;
  const description = `the earlier join to cluster ${clusterId} as ${earlier.name} (phase: ${earlier.phase})`;
  if (!input.force)
    throw new AppError('JOIN_UNFINISHED', {
      message: `${description} has not finished`,
      data: { name: earlier.name, phase: earlier.phase, clusterId },
    });
  if (input.isDaemonRunning)
    throw new AppError('CONFLICT', {
      message: `quorated is still processing ${description}`,
      hint: 'Stop the daemon with "systemctl stop quorated", then run the command again.',
    });
  await forceRollback(input, earlier, description);
  return null;
};

/** Reads the state of an earlier join. If the daemon is not running, this also completes an interrupted rollback. */
const readEarlierJoin = async (paths: ReplicaPaths, isDaemonRunning: boolean): Promise<JoinerState | null> => {
  if (!isDaemonRunning) return readPendingJoin(toInstallPaths(paths));
  const earlier = await readJoinerState(paths.dataDir);
  if (earlier?.phase !== 'undoing' && earlier?.phase !== 'restoring') return earlier;
  throw new AppError('CONFLICT', {
    message: 'quorated is rolling back an earlier join of this host',
    hint: 'Wait a few seconds, then run the command again.',
  });
};

const isSameCluster = ({ response }: JoinerState, { desired }: EarlierJoinInput): boolean =>
  response !== null && fingerprintsEqual(certificateFingerprint(response.caCertPem), desired.caFingerprint);

const isSameJoin = (earlier: JoinerState, input: EarlierJoinInput): boolean =>
  earlier.name === input.desired.name && isSameCluster(earlier, input);

/**
 * Rolls back the earlier join. The cluster is notified first, because a host that may already be a voter must never
 * leave without the cluster's knowledge.
 */
const forceRollback = async (input: EarlierJoinInput, earlier: JoinerState, description: string): Promise<void> => {
  const { paths, desired, print } = input;
  const urls = isSameCluster(earlier, input) ? desired.urls : [];
  const ticket = { urls, caFingerprint: desired.caFingerprint, token: null };
  const outcome = await notifyAbort(
    { clock: systemClock },
    { dataDir: paths.dataDir, ticket, reason: 'the joining host canceled the join with --force' },
  );
  if (outcome === 'voter')
    throw new AppError('CONFLICT', {
      message: `${description} already succeeded, and this host is a voter in that cluster`,
      hint: 'Start quorated to complete the join. To leave the cluster instead, first run "quorate cluster member remove" on another replica.',
    });
  if (outcome === 'untold' && earlier.phase === 'started')
    throw new AppError('CONFLICT', {
      message: `cannot roll back ${description}: the cluster is unreachable, and this host may already be a voter`,
      hint: 'Run the command again when a replica of that cluster is reachable.',
    });
  await reapOrphan(paths.etcdDataDir);
  const restored = await undoLocally(toInstallPaths(paths));
  print(`rolled back ${description}${restored ? ' and restored the previous local data' : ''}`);
  if (outcome === 'untold')
    print(
      '  failed to notify that cluster; it will remove the learner when membership.evict_after has elapsed, and the join token can then be used again',
    );
};
