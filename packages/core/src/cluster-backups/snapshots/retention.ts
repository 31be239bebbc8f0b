/**
 * Applies backup retention: keeps the newest snapshots, plus the newest snapshot of a configured number of hours, days,
 * weeks and months.
 */

import { createOffsetReader } from '../../schedules/time-zone';
import { DAY_MS, HOUR_MS } from '../../units';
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
  /** The IANA time zone in which periods are counted. Default: UTC. */
  readonly zone?: string | undefined;
};

/** The fields of `Retention` that are counts. */
export type RetentionTier = Exclude<keyof Retention, 'zone'>;

const TIERS = ['hourly', 'daily', 'weekly', 'monthly'] as const;
/** Returns the week number since the Unix epoch. January 1, 1970 was a Thursday, and ISO 8601 weeks start on Monday. */
const toWeekNumber = (ms: number): number => Math.floor((ms / DAY_MS + 3) / 7);

/** Returns a function that numbers the hour, day, week and month of a time (Unix milliseconds) in an IANA time zone. */
const createCalendar = (zone: string) => {
  const getOffsetMs = createOffsetReader(zone);
  return (ms: number): Record<(typeof TIERS)[number], number> => {
    const localMs = ms + getOffsetMs(ms);
    const local = new Date(localMs);
    return {
      // The hour that repeats at the end of daylight saving time counts as two hours.
      hourly: ms - (localMs % HOUR_MS),
      daily: Math.floor(localMs / DAY_MS),
      weekly: toWeekNumber(localMs),
      monthly: 12 * local.getUTCFullYear() + local.getUTCMonth(),
    };
  };
};

type PruneOptions = { readonly nowMs: number; readonly held?: ReadonlySet<string> };

/**
 * Like `planPrune`, but counts a verified snapshot only among the verified ones. A snapshot that is corrupt or still
 * unverified thus never displaces a verified one.
 */
export const planVerifiedPrune = (
  names: readonly string[],
  retention: Retention,
  { verified, ...options }: PruneOptions & { readonly verified: ReadonlySet<string> },
): readonly string[] => {
  const verifiedNames = names.filter((name) => verified.has(name));
  const surplus = new Set([
    ...planPrune(names, retention, options).filter((name) => !verified.has(name)),
    ...planPrune(verifiedNames, retention, options),
  ]);
  return names.filter((name) => surplus.has(name)).toReversed();
};

/**
 * Returns the names that can be deleted, oldest first. Never returns a name that is not a snapshot name or that is in
 * `held`, the set of protected snapshots.
 *
 * Future-dated snapshots are kept and not counted, because it is unknown which clock is wrong.
 *
 * @param names - Newest first (see `order.ts`). The date in a name decides only the period that it counts for.
 */
export const planPrune = (
  names: readonly string[],
  retention: Retention,
  { nowMs, held = new Set() }: PruneOptions,
): readonly string[] => {
  const newestFirst = names.filter((name) => {
    const atMs = parseSnapshotTime(name);
    return atMs !== null && !isFromFuture(atMs, nowMs);
  });
  const kept = new Set(newestFirst.slice(0, Math.max(1, retention.newest)));
  const toPeriods = createCalendar(retention.zone ?? 'UTC');
  for (const tier of TIERS) {
    const seen = new Set<number>();
    for (const name of newestFirst) {
      const period = toPeriods(parseSnapshotTime(name) ?? 0)[tier];
      if (seen.has(period)) continue;
      if (seen.size >= retention[tier]) break;
      seen.add(period);
      kept.add(name);
    }
  }
  return newestFirst.filter((name) => !kept.has(name) && !held.has(name)).toReversed();
};
