/** Plans which snapshots a replica copies from other replicas, so that losing one host does not lose a backup. */

import { isOffSite } from './off-site-location';
import { sortNamesNewestFirst } from './order';
import type { Snapshot } from './reports';
import { planPrune, type Retention } from './retention';

/** A snapshot file to copy, and the location (`from`) to read it from. */
export type CopySource = {
  readonly name: string;
  readonly sha256: string;
  readonly sizeBytes: number;
  readonly from: string;
};
type CopyPlanInput = {
  readonly self: string;
  readonly retention: Retention;
  /** The names of the snapshot files in this replica's backup directory. */
  readonly present: readonly string[];
  /** The names with a pending deletion request on any replica. Copying them would undo the deletion. */
  readonly unwanted: ReadonlySet<string>;
  readonly nowMs: number;
};

/**
 * Returns the missing snapshots to copy, newest first, preferring a verified copy as the source. Snapshots that
 * retention would delete immediately are skipped.
 */
export const planCopies = (
  snapshots: readonly Snapshot[],
  { self, retention, present, unwanted, nowMs }: CopyPlanInput,
): readonly CopySource[] => {
  const localNames = new Set(present);
  const candidates = snapshots.flatMap((snapshot): CopySource[] => {
    if (!snapshot.isOfThisCluster || localNames.has(snapshot.name) || unwanted.has(snapshot.name)) return [];
    const sources = snapshot.copies.filter(
      ({ replica, isReachable, verification }) =>
        replica !== self && !isOffSite(replica) && isReachable && verification.state !== 'failed',
    );
    const source = sources.find(({ verification }) => verification.state === 'verified') ?? sources[0];
    return source === undefined
      ? []
      : [{ name: snapshot.name, sha256: snapshot.sha256, sizeBytes: snapshot.sizeBytes, from: source.replica }];
  });
  if (candidates.length === 0) return [];
  // Only one file of each name can be stored. Keep the first, which has the better verification state.
  const uniqueByName = [...new Map(candidates.toReversed().map((candidate) => [candidate.name, candidate])).values()];
  const exempt = new Set(snapshots.filter((snapshot) => !isUnderRetention(snapshot)).map(({ name }) => name));
  const counted = [...present, ...uniqueByName.map(({ name }) => name)].filter((name) => !exempt.has(name));
  const prunable = new Set(planPrune(sortNamesNewestFirst(counted, snapshots), retention, { nowMs }));
  return uniqueByName.filter(({ name }) => !prunable.has(name)).reverse();
};

/**
 * Returns the names of the safety backups that a replica must still verify. A restore creates its safety backup without
 * a verification job, because it replaces the data that would contain that job.
 */
export const listUnverifiedSafetyBackups = (snapshots: readonly Snapshot[], self: string): string[] =>
  snapshots
    .filter(({ origin, isFromEarlierGeneration }) => origin === 'safety' && isFromEarlierGeneration === true)
    .filter(({ copies }) => copies.some((copy) => copy.replica === self && copy.verification.state === 'pending'))
    .map(({ name }) => name);

/** The counterpart of `isCreatedByCluster` for the merged catalog. */
const isUnderRetention = ({ origin, isOfThisCluster, isFromEarlierGeneration }: Snapshot): boolean =>
  origin !== 'imported' && (isOfThisCluster || isFromEarlierGeneration === true);
