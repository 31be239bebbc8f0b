import type { Snapshot } from '../api/backups';
import { isFromFuture } from './snapshot-name';

/** The last proven way back: of this cluster, verified, and no work of a clock that was ahead. `snapshots`: newest first. */
export const newestVerified = (snapshots: readonly Snapshot[], nowMs: number): Snapshot | undefined =>
  snapshots.find(
    ({ isOfThisCluster, state, takenAt }) =>
      isOfThisCluster && state === 'verified' && !isFromFuture(Date.parse(takenAt), nowMs),
  );
