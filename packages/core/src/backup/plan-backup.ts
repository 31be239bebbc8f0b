/** Whether a replica takes a snapshot now. One for the cluster is taken by the replica that stands first; the next one begins when that has not, after a while. */
import type { BackupState } from './catalogue';
import { isFromFuture } from './snapshot-name';

export type BackupSurroundings = {
  readonly nowMs: number;
  /** Of this replica, enabled. */
  readonly own: BackupState;
  /** Of all replicas that have told; this one's is not looked at. */
  readonly states: readonly BackupState[];
  readonly replicas: readonly {
    readonly name: string;
    readonly isReachable: boolean;
    readonly isLeader: boolean;
    readonly isStandby?: boolean;
  }[];
  /** When snapshots were taken, or found to be still current: by this replica when each takes its own, else by any. */
  readonly takenAtMs: readonly number[];
  /** Since when this replica has looked: nobody who starts first waits for others. */
  readonly sinceMs: number;
};
export type BackupPlan =
  /** `nextAtMs` null: another replica takes the next one. */
  { readonly isDue: boolean; readonly nextAtMs: number | null };

/** How long the next replica in the line waits for the one before it. */
const TURN_MS = { min: 30_000, max: 600_000 };
const RETRY_MS = { first: 60_000, max: 1_800_000 };

export const planBackup = (around: BackupSurroundings): BackupPlan => {
  const { nowMs, own, takenAtMs, sinceMs } = around;
  const { intervalMs } = own.policy;
  const place = placeInLine(around);
  const head = place * Math.min(Math.max(intervalMs / 10, TURN_MS.min), TURN_MS.max);
  const known = takenAtMs.filter((ms) => !isFromFuture(ms, nowMs));
  const dueAtMs = head + (known.length === 0 ? sinceMs : Math.max(...known) + intervalMs);
  const nextAtMs = Math.max(dueAtMs, retryAtMs(own, nowMs));
  return { isDue: nowMs >= nextAtMs, nextAtMs: place === 0 ? nextAtMs : null };
};

/** 0: this replica takes it. Those whose last attempts failed stand behind the others, then standbys, whose data nobody compares, then the leader, then it goes by name. */
const placeInLine = ({ own, states, replicas }: BackupSurroundings): number => {
  if (own.policy.each) return 0;
  const now = new Map(replicas.map((one) => [one.name, one]));
  const others = states.filter(
    ({ replica, policy }) =>
      replica !== own.replica && policy.enabled && !policy.each && now.get(replica)?.isReachable === true,
  );
  const rank = ({ replica, failuresInRow }: BackupState): string =>
    `${Number(failuresInRow > 0)}${Number(now.get(replica)?.isStandby === true)}${Number(now.get(replica)?.isLeader === true)}${replica}`;
  return others.filter((other) => rank(other) < rank(own)).length;
};

/** After a failure it is tried again soon, then ever later, but never later than it would be anyway. */
const retryAtMs = ({ lastFailure, failuresInRow, policy }: BackupState, nowMs: number): number => {
  if (lastFailure === null || failuresInRow === 0 || isFromFuture(lastFailure.atMs, nowMs)) return 0;
  return (
    lastFailure.atMs + Math.min(policy.intervalMs, RETRY_MS.max, RETRY_MS.first * 2 ** Math.min(failuresInRow - 1, 20))
  );
};
