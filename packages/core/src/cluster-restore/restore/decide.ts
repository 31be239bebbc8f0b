/** Decides how a replica continues an unfinished restore, based on the phases that the other voters report. */
import { isCommitted, type RestorePhase } from './operation';

/**
 * Another voter's state: its phase, `unknown` if it has no record of the operation, or `silent` if it does not respond.
 */
export type PeerRestoreState = { readonly name: string; readonly state: RestorePhase | 'unknown' | 'silent' };

export type LocalRestoreState = { readonly name: string; readonly phase: RestorePhase; readonly coordinator: string };

/**
 * What the replica does next.
 * - `commit`: continue the restore.
 * - `abort`: roll back.
 * - `wait`: the outcome is not decided yet.
 * - `read-decision`: read the decision from etcd, because the coordinator may be gone or is this replica after a crash.
 *   An open decision is closed immediately, unless the coordinator `mayReconnect`.
 * - `left-behind`: other replicas serve the restored data, but this replica cannot.
 */
export type RestoreDecision =
  | { readonly act: 'commit' | 'abort' | 'wait' | 'left-behind'; readonly reason: string }
  | { readonly act: 'read-decision'; readonly reason: string; readonly mayReconnect: boolean };

/**
 * Decides the next action for this replica.
 *
 * One committed replica is enough to continue, because a replica commits only after the decision is stored in etcd. One
 * replica that aborted earlier is enough to roll back, because the commit needs every voter.
 *
 * A committed restore is rolled back on all replicas if no majority can serve it, either because etcd fails to start
 * with the data or because an operator aborted while etcd was unavailable. In that case no replica has served the data.
 */
export const decideRestore = (local: LocalRestoreState, others: readonly PeerRestoreState[]): RestoreDecision => {
  const committedPeer = others.find(({ state }) => state !== 'unknown' && state !== 'silent' && isCommitted(state));
  if (isCommitted(local.phase) || committedPeer !== undefined) return decideAfterCommit(local, others, committedPeer);
  const abortedPeer = others.find(hasAborted);
  if (abortedPeer !== undefined) return { act: 'abort', reason: `${abortedPeer.name} aborted the restore` };
  if (local.name === local.coordinator)
    return { act: 'read-decision', reason: 'the restore was interrupted before it was committed', mayReconnect: false };
  const state = others.find(({ name }) => name === local.coordinator)?.state ?? 'silent';
  if (state === 'unknown')
    return { act: 'read-decision', reason: `${local.coordinator} has no record of the restore`, mayReconnect: false };
  if (state === 'silent')
    return {
      act: 'read-decision',
      reason: `${local.coordinator} is unreachable and had not committed the restore`,
      mayReconnect: true,
    };
  return { act: 'wait', reason: `${local.coordinator} has not committed the restore yet` };
};

const decideAfterCommit = (
  local: LocalRestoreState,
  others: readonly PeerRestoreState[],
  committedPeer: PeerRestoreState | undefined,
): RestoreDecision => {
  const served = others.find(({ state }) => state === 'done');
  const hasFailed = local.phase === 'failed';
  if (served !== undefined)
    return { act: hasFailed ? 'left-behind' : 'commit', reason: `${served.name} is already serving the restored data` };
  const voters = others.length + 1;
  const unavailable = others.filter((peer) => peer.state === 'failed' || hasAborted(peer));
  const remaining = voters - unavailable.length - (hasFailed ? 1 : 0);
  if (remaining * 2 > voters)
    return {
      act: hasFailed ? 'wait' : 'commit',
      reason:
        committedPeer === undefined
          ? 'the restore was committed'
          : `${committedPeer.name} reports that the restore was committed`,
    };
  const reasons = unavailable.map(
    ({ name, state }) =>
      `${name} ${state === 'failed' ? 'failed to start with the restored data' : 'aborted the restore'}`,
  );
  return {
    act: 'abort',
    reason: [...(hasFailed ? [`${local.name} failed to start with the restored data`] : []), ...reasons].join(', '),
  };
};

const hasAborted = ({ state }: PeerRestoreState): boolean => state === 'aborted' || state === 'returning';
