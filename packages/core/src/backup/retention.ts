/**
 * Applies backup retention: keeps the newest snapshots, plus the newest snapshot of a configured number of hours, days,
 * weeks and months.
 */
import { isFromFuture, parseSnapshotTime } from './snapshot-name';

export type Retention = {
  /** The number of newest snapshots to keep, regardless of age. At least 1. */
  readonly newest: number;
  /**
   * The number of hours that keep their newest snapshot; likewise for the following tiers. Periods without a snapshot
   * are not counted. 0 disables a tier.
   */
  readonly hourly: number;
  readonly daily: number;
  readonly weekly: number;
  readonly monthly: number;
};

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Returns the week number since the Unix epoch. January 1, 1970 was a Thursday, and ISO 8601 weeks start on Monday. */
const toWeekNumber = (ms: number): number => Math.floor((ms / DAY_MS + 3) / 7);
const PERIODS: readonly {
  readonly tier: keyof Omit<Retention, 'newest'>;
  readonly toPeriod: (ms: number) => string | number;
}[] = [
  { tier: 'hourly', toPeriod: (ms) => Math.floor(ms / HOUR_MS) },
  { tier: 'daily', toPeriod: (ms) => Math.floor(ms / DAY_MS) },
  { tier: 'weekly', toPeriod: toWeekNumber },
  { tier: 'monthly', toPeriod: (ms) => new Date(ms).toISOString().slice(0, 7) },
];

/**
 * Returns the names that can be deleted, oldest first. Never returns a name that is not a snapshot name or that is in
 * `held`, the set of protected snapshots.
 *
 * Future-dated snapshots are kept and not counted, because it is unknown which clock is wrong.
 */
export const planPrune = (
  names: readonly string[],
  retention: Retention,
  { nowMs, held = new Set() }: { readonly nowMs: number; readonly held?: ReadonlySet<string> },
): readonly string[] => {
  const newestFirst = names
    .filter((name) => {
      const atMs = parseSnapshotTime(name);
      return atMs !== null && !isFromFuture(atMs, nowMs);
    })
    .toSorted((a, b) => (a < b ? 1 : -1));
  const kept = new Set(newestFirst.slice(0, Math.max(1, retention.newest)));
  for (const { tier, toPeriod } of PERIODS) {
    const seen = new Set<string | number>();
    for (const name of newestFirst) {
      const period = toPeriod(parseSnapshotTime(name) ?? 0);
      if (seen.has(period)) continue;
      if (seen.size >= retention[tier]) break;
      seen.add(period);
      kept.add(name);
    }
  }
  return newestFirst.filter((name) => !kept.has(name) && !held.has(name)).toReversed();
};
