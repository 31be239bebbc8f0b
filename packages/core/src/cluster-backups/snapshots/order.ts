/**
 * Orders cluster backups and VM backups without a clock, and finds the dates that a wrong clock has written. See "Time"
 * in the design notes of the daemon's platform.
 */
import type { Manifest } from './manifest';
import { isFromFuture, parseSnapshotTime } from './snapshot-name';

/**
 * A backup with a higher `sequence` has newer data. Null means that only the date (Unix milliseconds) is known, and
 * possibly the upper bound `maxSequence`.
 */
type Position = { readonly sequence: bigint | null; readonly maxSequence?: bigint; readonly atMs: number };
type Cluster = { readonly clusterId: string; readonly generation: number };

/** Sorts backups by their sequence. A backup without one is placed before the first backup with an earlier date. */
export const sortNewestFirst = <T>(backups: readonly T[], getPosition: (backup: T) => Position): T[] => {
  const byDate = backups.map((backup) => ({ backup, ...getPosition(backup) })).sort((a, b) => b.atMs - a.atMs);
  const sorted = byDate
    .filter(({ sequence }) => sequence !== null)
    .sort((a, b) => Number((b.sequence ?? 0n) - (a.sequence ?? 0n)));
  for (const entry of byDate.filter(({ sequence }) => sequence === null)) {
    // A copy has the date of its original, and belongs next to it even if that date is wrong.
    const original = sorted.findLastIndex(({ atMs }) => atMs === entry.atMs);
    const lastNewer = sorted.findLastIndex(
      ({ sequence }) => sequence !== null && sequence > (entry.maxSequence ?? sequence),
    );
    const index =
      original >= 0 ? original + 1 : sorted.findIndex(({ atMs }, at) => at > lastNewer && atMs < entry.atMs);
    sorted.splice(index < 0 ? sorted.length : index, 0, entry);
  }
  return sorted.map(({ backup }) => backup);
};

/** Omits the backups whose age is unknown, because they are dated after `nowMs` or after a newer backup. */
export const dropMisdated = <T>(newestFirst: readonly T[], getTimeMs: (backup: T) => number, nowMs: number): T[] => {
  let limitMs = nowMs;
  return newestFirst.filter((backup) => {
    const atMs = getTimeMs(backup);
    limitMs = Math.min(limitMs, atMs);
    return !isFromFuture(atMs, limitMs);
  });
};

/** Returns `atMs`, or 0 if it is in the future, so that a wrong clock postpones nothing that is due after that time. */
export const pastOrZero = (atMs: number, nowMs: number): number => (isFromFuture(atMs, nowMs) ? 0 : atMs);

const getSequence = ({ sequence, revision }: Manifest): bigint => BigInt(sequence ?? revision ?? 0);

/**
 * Returns the position of a cluster backup, by generation and then by revision. The current generation is the newest,
 * because a clone can have a higher one. Imported backups and those of other clusters have only their date.
 */
export const getSnapshotPosition = (manifest: Manifest | undefined, current?: Cluster): Position => {
  const atMs = manifest?.takenAtMs ?? 0;
  if (!manifest?.cluster || manifest.revision === null) return { sequence: null, atMs };
  const { clusterId, generation } = manifest.cluster;
  if (current !== undefined && clusterId !== current.clusterId) return { sequence: null, atMs };
  const rank = generation === current?.generation ? Number.MAX_SAFE_INTEGER : generation;
  return { sequence: (BigInt(rank) << 64n) + getSequence(manifest), atMs };
};

type CatalogItem = { readonly record: { readonly manifest: Manifest } | null };

/** Sorts entries of the catalog of cluster backups, newest first. */
export const sortCatalog = <T extends CatalogItem>(entries: readonly T[], current?: Cluster): T[] =>
  sortNewestFirst(entries, ({ record }) => getSnapshotPosition(record?.manifest, current));

/** Returns the entries of the catalog whose age is known, newest first. */
export const listDatedEntries = <T extends CatalogItem>(entries: readonly T[], nowMs: number, current?: Cluster): T[] =>
  dropMisdated(sortCatalog(entries, current), ({ record }) => record?.manifest.takenAtMs ?? 0, nowMs);

/** Returns the lowest sequence that is above all cluster backups of the current generation. */
export const getNextSnapshotSequence = (entries: readonly CatalogItem[], current: Cluster): bigint => {
  const newest = sortCatalog(entries, current).find(({ record }) => {
    const cluster = record?.manifest.cluster;
    return cluster?.clusterId === current.clusterId && cluster.generation === current.generation;
  });
  return newest?.record ? getSequence(newest.record.manifest) + 1n : 0n;
};

/** Sorts distinct names as in `newestFirst`. Names that it lacks are placed by their date. */
export const sortNamesNewestFirst = (names: readonly string[], newestFirst: readonly { readonly name: string }[]) => {
  const sequences = new Map(newestFirst.map(({ name }, index) => [name, BigInt(-index)]));
  const getPosition = (name: string) => ({ sequence: sequences.get(name) ?? null, atMs: parseSnapshotTime(name) ?? 0 });
  return sortNewestFirst([...new Set(names)], getPosition);
};
