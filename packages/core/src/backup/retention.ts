/** Which snapshots stay: the newest ones, and the newest of each hour, day, week and month for as many of these as are asked for. */
import { isFromFuture, snapshotTimeOf } from './snapshot-name';

export type Retention = {
  /** So many of the newest, whatever their age; at least 1. */
  readonly newest: number;
  /** So many hours (days …) that have a snapshot keep the newest one of each; 0: none for the sake of it. */
  readonly hourly: number;
  readonly daily: number;
  readonly weekly: number;
  readonly monthly: number;
};

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** 1 January 1970 was a Thursday; weeks begin on Monday (ISO 8601). */
const weekOf = (ms: number): number => Math.floor((ms / DAY_MS + 3) / 7);
const PERIODS: readonly {
  readonly tier: keyof Omit<Retention, 'newest'>;
  readonly of: (ms: number) => string | number;
}[] = [
  { tier: 'hourly', of: (ms) => Math.floor(ms / HOUR_MS) },
  { tier: 'daily', of: (ms) => Math.floor(ms / DAY_MS) },
  { tier: 'weekly', of: weekOf },
  { tier: 'monthly', of: (ms) => new Date(ms).toISOString().slice(0, 7) },
];

/**
 * Of these names those that may go, oldest first. Names that are not ours are never among them, and neither is what is `held` for another reason. Those from
 * the future stay and take nobody's place: either a clock was ahead when they were taken, or this one is behind.
 */
export const planPrune = (
  names: readonly string[],
  retention: Retention,
  { nowMs, held = new Set() }: { readonly nowMs: number; readonly held?: ReadonlySet<string> },
): readonly string[] => {
  const newestFirst = names
    .filter((name) => {
      const atMs = snapshotTimeOf(name);
      return atMs !== null && !isFromFuture(atMs, nowMs);
    })
    .toSorted((one, other) => (one < other ? 1 : -1));
  const kept = new Set(newestFirst.slice(0, Math.max(1, retention.newest)));
  for (const { tier, of } of PERIODS) {
    const seen = new Set<string | number>();
    for (const name of newestFirst) {
      const period = of(snapshotTimeOf(name) ?? 0);
      if (seen.has(period)) continue;
      if (seen.size >= retention[tier]) break;
      seen.add(period);
      kept.add(name);
    }
  }
  return newestFirst.filter((name) => !kept.has(name) && !held.has(name)).toReversed();
};
