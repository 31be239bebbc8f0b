/** Which snapshots of other replicas a replica should pull: those that it has not, newest first, as many as it would keep. */
import type { Snapshot } from '../api/backups';
import { isOffSite } from './off-site-place';
import { planPrune, type Retention } from './retention';

export type CopySource = {
  readonly name: string;
  readonly sha256: string;
  readonly sizeBytes: number;
  readonly from: string;
};
type Surroundings = {
  readonly self: string;
  readonly retention: Retention;
  /** Files in its directory, whatever is known of them. */
  readonly present: readonly string[];
  /** Names that somebody wants gone anywhere: a copy would bring them back. */
  readonly unwanted: ReadonlySet<string>;
  readonly nowMs: number;
};

/** One entry for each file to pull; of several sources a verified copy is preferred. Nothing is pulled that retention would delete at once. */
export const planCopies = (
  snapshots: readonly Snapshot[],
  { self, retention, present, unwanted, nowMs }: Surroundings,
): readonly CopySource[] => {
  const here = new Set(present);
  const others = snapshots.flatMap((snapshot): CopySource[] => {
    if (!snapshot.isOfThisCluster || here.has(snapshot.name) || unwanted.has(snapshot.name)) return [];
    const sources = snapshot.copies.filter(
      ({ replica, isReachable, verification }) =>
        replica !== self && !isOffSite(replica) && isReachable && verification.state !== 'failed',
    );
    const source = sources.find(({ verification }) => verification.state === 'verified') ?? sources[0];
    return source === undefined
      ? []
      : [{ name: snapshot.name, sha256: snapshot.sha256, sizeBytes: snapshot.sizeBytes, from: source.replica }];
  });
  if (others.length === 0) return [];
  // Of two files that share a name only one can lie here: the first, which is the better one.
  const first = [...new Map(others.toReversed().map((one) => [one.name, one])).values()];
  const superfluous = new Set(planPrune([...present, ...first.map(({ name }) => name)], retention, { nowMs }));
  return first.filter(({ name }) => !superfluous.has(name)).toSorted((one, other) => (one.name < other.name ? 1 : -1));
};
