/**
 * Copies in an object store: which replica brings them there, and which it keeps. Several replicas may know one store; they share it without asking each
 * other, because they decide by the same records. Pure.
 */
import type { Snapshot } from '../api/backups';
import type { BackupState } from './catalogue';
import { newestVerified } from './newest-verified';
import { isSameBucket } from './off-site-place';
import { planPrune, type Retention } from './retention';

/** Replicas that are there and know the place, the best first: those that cannot reach it stand last. */
export type OffSiteLine = readonly { readonly replica: string; readonly isFailing: boolean }[];

export const lineFor = (
  place: string,
  states: readonly BackupState[],
  isReachable: (replica: string) => boolean,
): OffSiteLine =>
  states
    .filter(
      ({ replica, offSite }) => offSite !== undefined && isSameBucket(offSite.place, place) && isReachable(replica),
    )
    .map(({ replica, offSite }) => ({ replica, isFailing: (offSite?.failuresInRow ?? 0) > 0 }))
    .toSorted(
      (one, other) => Number(one.isFailing) - Number(other.isFailing) || (one.replica < other.replica ? -1 : 1),
    );

/** Of all replicas that know the place the most generous: whoever prunes takes away nothing that another one would bring again. */
export const sharedRetention = (place: string, states: readonly BackupState[]): Retention => {
  const all = states
    .filter(({ offSite }) => offSite !== undefined && isSameBucket(offSite.place, place))
    .map(({ policy }) => policy.retention);
  const most = (tier: keyof Retention): number => Math.max(0, ...all.map((one) => one[tier]));
  return {
    newest: most('newest'),
    hourly: most('hourly'),
    daily: most('daily'),
    weekly: most('weekly'),
    monthly: most('monthly'),
  };
};

export type Upload = { readonly name: string; readonly sha256: string; readonly sizeBytes: number };
type Around = {
  readonly self: string;
  readonly place: string;
  readonly line: OffSiteLine;
  readonly retention: Retention;
  /** Names that somebody wants gone. */
  readonly unwanted: ReadonlySet<string>;
  readonly nowMs: number;
};

/** What this replica is to bring there, newest first: verified here, not there yet, and nothing that retention would take away at once. */
export const planUploads = (
  snapshots: readonly Snapshot[],
  { self, place, line, retention, unwanted, nowMs }: Around,
): readonly Upload[] => {
  const there = new Set(namesAt(snapshots, place));
  const missing = snapshots.filter(
    ({ name, isOfThisCluster }) => isOfThisCluster && !there.has(name) && !unwanted.has(name),
  );
  const mine = missing.filter((snapshot) => bringerOf(snapshot, line) === self);
  const superfluous = new Set(
    planPrune([...there, ...missing.filter(({ state }) => state === 'verified').map(({ name }) => name)], retention, {
      nowMs,
    }),
  );
  // Of two files of one name the first is the better one.
  const first = [...new Map(mine.toReversed().map((one) => [one.name, one])).values()];
  return first
    .filter(({ name }) => !superfluous.has(name))
    .toSorted((one, other) => (one.name < other.name ? 1 : -1))
    .map(({ name, sha256, sizeBytes }) => ({ name, sha256, sizeBytes }));
};

/** The replica that took it, when it can; else the first in the line that has a verified copy. */
const bringerOf = ({ copies }: Snapshot, line: OffSiteLine): string | undefined => {
  const able = line.flatMap(({ replica, isFailing }) => {
    const copy = copies.find((one) => one.replica === replica && one.verification.state === 'verified');
    return copy === undefined ? [] : [{ replica, isFirst: !isFailing && copy.copiedFrom === null }];
  });
  return (able.find(({ isFirst }) => isFirst) ?? able[0])?.replica;
};

/** What goes from there, oldest first; never the newest verified one. */
export const planOffSitePrune = (
  snapshots: readonly Snapshot[],
  { place, retention, nowMs }: Pick<Around, 'place' | 'retention' | 'nowMs'>,
): readonly string[] => {
  const newest = newestVerified(snapshots, nowMs);
  return planPrune([...new Set(namesAt(snapshots, place))], retention, {
    nowMs,
    held: new Set(newest === undefined ? [] : [newest.name]),
  });
};

/** Names of the snapshots that have a copy there. */
const namesAt = (snapshots: readonly Snapshot[], place: string): readonly string[] =>
  snapshots.filter(({ copies }) => copies.some(({ replica }) => replica === place)).map(({ name }) => name);
