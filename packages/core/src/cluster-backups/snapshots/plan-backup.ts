/**
 * Decides whether a replica should create a scheduled snapshot now. The best-ranked replica creates the snapshot for
 * the cluster. If it does not, the next replica takes over after a delay.
 */
import type { BackupState } from './catalog';
import { isFromFuture } from './snapshot-name';

export type BackupPlanInput = {
  readonly nowMs: number;
  /** The backup state of this replica. Callers use the plan only if backups are enabled in it. */
  readonly local: BackupState;
  /** The backup states of all replicas that have reported one. This replica's entry is ignored. */
  readonly states: readonly BackupState[];
  readonly replicas: readonly {
    readonly name: string;
    readonly isReachable: boolean;
    readonly isLeader: boolean;
    readonly isStandby?: boolean;
  }[];
  /**
   * The times at which snapshots were created or found to be still current. With per-replica backups, only this
   * replica's snapshots count.
   */
  readonly takenAtMs: readonly number[];
  /** The time at which this replica started planning. The first backup is due relative to this time. */
  readonly sinceMs: number;
};
export type BackupPlan =
  /** `nextAtMs` is null if another replica is expected to create the next snapshot. */
  { readonly isDue: boolean; readonly nextAtMs: number | null };

/** The bounds of the time that each replica waits for the replica that is ranked before it. */
const TAKEOVER_DELAY_MS = { min: 30_000, max: 600_000 };
const RETRY_MS = { first: 60_000, max: 1_800_000 };

/** Returns whether a scheduled backup is due on this replica, and when the next one is expected. */
export const planBackup = (input: BackupPlanInput): BackupPlan => {
  const { nowMs, local, takenAtMs, sinceMs } = input;
  const { intervalMs } = local.policy;
  const position = getPosition(input);
  const takeoverDelayMs = position * Math.min(Math.max(intervalMs / 10, TAKEOVER_DELAY_MS.min), TAKEOVER_DELAY_MS.max);
  const validTimes = takenAtMs.filter((ms) => !isFromFuture(ms, nowMs));
  const dueAtMs = takeoverDelayMs + (validTimes.length === 0 ? sinceMs : Math.max(...validTimes) + intervalMs);
  const nextAtMs = Math.max(dueAtMs, retryAtMs(local, nowMs));
  return { isDue: nowMs >= nextAtMs, nextAtMs: position === 0 ? nextAtMs : null };
};

/**
 * Returns this replica's position, where 0 creates the backup. Failing replicas rank last, preceded by standbys (whose
 * data is not checked for corruption) and then by the leader. The name breaks ties.
 */
const getPosition = ({ local, states, replicas }: BackupPlanInput): number => {
  if (local.policy.each) return 0;
  const replicasByName = new Map(replicas.map((replica) => [replica.name, replica]));
  const others = states.filter(
    ({ replica, policy }) =>
      replica !== local.replica && policy.enabled && !policy.each && replicasByName.get(replica)?.isReachable === true,
  );
  const rank = ({ replica, failuresInRow }: BackupState): string =>
    `${Number(failuresInRow > 0)}${Number(replicasByName.get(replica)?.isStandby === true)}${Number(replicasByName.get(replica)?.isLeader === true)}${replica}`;
  return others.filter((other) => rank(other) < rank(local)).length;
};

/** Returns the earliest time for a retry, or 0. The backoff is exponential and never exceeds the backup interval. */
const retryAtMs = ({ lastFailure, failuresInRow, policy }: BackupState, nowMs: number): number => {
  if (lastFailure === null || failuresInRow === 0 || isFromFuture(lastFailure.atMs, nowMs)) return 0;
  return (
    lastFailure.atMs + Math.min(policy.intervalMs, RETRY_MS.max, RETRY_MS.first * 2 ** Math.min(failuresInRow - 1, 20))
  );
};
