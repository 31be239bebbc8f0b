import type { Snapshot } from './reports';
import { isFromFuture } from './snapshot-name';

/**
 * Returns the newest verified snapshot of the current cluster generation, ignoring snapshots that are dated in the
 * future. `snapshots` must be sorted newest first.
 */
export const findNewestVerified = (snapshots: readonly Snapshot[], nowMs: number): Snapshot | undefined =>
  snapshots.find(
    ({ isOfThisCluster, state, takenAt }) =>
      isOfThisCluster && state === 'verified' && !isFromFuture(Date.parse(takenAt), nowMs),
  );
