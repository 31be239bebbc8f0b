import type { Snapshot } from './reports';

/** Returns the newest verified snapshot of the current cluster generation. `snapshots` must be sorted newest first. */
export const findNewestVerified = (snapshots: readonly Snapshot[]): Snapshot | undefined =>
  snapshots.find(({ isOfThisCluster, state }) => isOfThisCluster && state === 'verified');
