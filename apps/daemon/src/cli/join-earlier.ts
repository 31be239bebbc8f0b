/** A join that an earlier `quorated join` began: gone on with when it is the one that is asked for, and undone only when forced. */
import { AppError } from '@quorate/core/errors/app-error';
import { reapOrphan } from '@quorate/etcd/orphan';
import { systemClock } from '@quorate/kit/clock';
import { fingerprintOf, fingerprintsEqual } from '@quorate/pki/fingerprint';
import type { ReplicaPaths } from '../config/paths';
import { toInstallPaths } from '../main/host';
import { readPendingJoin, undoLocally } from '../modules/cluster/join/join-host';
import { type JoinerState, readJoinerState } from '../modules/cluster/join/joiner-state';
import { tellUndone } from '../modules/cluster/join/tell-undone';

export type EarlierJoinInput = {
  readonly paths: ReplicaPaths;
  readonly isDaemonRunning: boolean;
  /** The join that is asked for now. */
  readonly wanted: { readonly name: string; readonly caFingerprint: string; readonly urls: readonly string[] };
  /** Undo another join that is not finished. */
  readonly force: boolean;
  readonly say: (line: string) => void;
};

/**
 * The earlier join that this one goes on with, or begins from; null when there is none (any more). Throws JOIN_UNFINISHED for a join of
 * another name or cluster that was admitted, CONFLICT when it cannot be undone now.
 */
export const settleEarlierJoin = async (input: EarlierJoinInput): Promise<JoinerState | null> => {
  const found = await readEarlierJoin(input.paths, input.isDaemonRunning);
  if (found === null || found.answer === null || isWanted(found, input)) return found;
  const { clusterId } = found.answer;
  const what = `the earlier join to cluster ${clusterId} as ${found.name} (phase: ${found.phase})`;
  if (!input.force)
    throw new AppError('JOIN_UNFINISHED', {
      message: `${what} has not finished`,
      data: { name: found.name, phase: found.phase, clusterId },
    });
  if (input.isDaemonRunning)
    throw new AppError('CONFLICT', {
      message: `quorated is still processing ${what}`,
      hint: 'Stop the daemon with "systemctl stop quorated", then run the command again.',
    });
  await forceUndone(input, found, what);
  return null;
};

/** What an earlier run left. An undo that was interrupted is finished by whoever starts first: the daemon, or this command when it is down. */
const readEarlierJoin = async (paths: ReplicaPaths, isDaemonRunning: boolean): Promise<JoinerState | null> => {
  if (!isDaemonRunning) return readPendingJoin(toInstallPaths(paths));
  const found = await readJoinerState(paths.dataDir);
  if (found?.phase !== 'undoing' && found?.phase !== 'restoring') return found;
  throw new AppError('CONFLICT', {
    message: 'quorated is rolling back an earlier join of this host',
    hint: 'Wait a few seconds, then run the command again.',
  });
};

const isSameCluster = ({ answer }: JoinerState, { wanted }: EarlierJoinInput): boolean =>
  answer !== null && fingerprintsEqual(fingerprintOf(answer.caCertPem), wanted.caFingerprint);

const isWanted = (found: JoinerState, input: EarlierJoinInput): boolean =>
  found.name === input.wanted.name && isSameCluster(found, input);

/** The cluster is told first; a host that may be a voter by now is never taken from it in the dark. */
const forceUndone = async (input: EarlierJoinInput, found: JoinerState, what: string): Promise<void> => {
  const { paths, wanted, say } = input;
  const urls = isSameCluster(found, input) ? wanted.urls : [];
  const ticket = { urls, caFingerprint: wanted.caFingerprint, token: null };
  const told = await tellUndone(
    { clock: systemClock },
    { dataDir: paths.dataDir, ticket, reason: 'the joining host canceled the join with --force' },
  );
  if (told === 'voter')
    throw new AppError('CONFLICT', {
      message: `${what} already succeeded, and this host is a voter in that cluster`,
      hint: 'Start quorated to complete the join. To leave the cluster instead, first run "quorate cluster member remove" on another replica.',
    });
  if (told === 'untold' && found.phase === 'started')
    throw new AppError('CONFLICT', {
      message: `cannot roll back ${what}: the cluster is unreachable, and this host may already be a voter`,
      hint: 'Run the command again when a replica of that cluster is reachable.',
    });
  await reapOrphan(paths.etcdDataDir);
  const restored = await undoLocally(toInstallPaths(paths));
  say(`rolled back ${what}${restored ? ' and restored the previous local data' : ''}`);
  if (told === 'untold')
    say(
      '  failed to notify that cluster; it will remove the learner when membership.evict_after has elapsed, and the join token can then be used again',
    );
};
