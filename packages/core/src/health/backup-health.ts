/** What one replica knows of the backups of its cluster, for conditions. Pure. */

import type { ContinuousStatus } from '../backup/continuous';
import type { Retention } from '../backup/retention';
import type { KitProblem } from '../recovery/kit';

export type BackupHealth = {
  /** Replicas whose newest attempts failed. */
  readonly failing: readonly {
    readonly name: string;
    readonly code: string;
    readonly message: string;
    readonly hint?: string | undefined;
    readonly failuresInRow: number;
    readonly atMs: number;
  }[];
  /** Replicas whose copies in an object store, or whose signs of life, do not get through. */
  readonly following: readonly {
    readonly what: 'off-site' | 'ping';
    readonly name: string;
    /** Of the object store; empty for signs of life. */
    readonly place: string;
    readonly message: string;
    readonly hint?: string | undefined;
    readonly failuresInRow: number;
    readonly atMs: number;
  }[];
  /** When the newest snapshot that is verified was taken, or was last still current; null: there is none. */
  readonly newestVerifiedAtMs: number | null;
  /** No older should it be: the smallest promise of a replica that takes backups. Null: none does. */
  readonly targetAgeMs: number | null;
  /** When the newest that survives the loss of any one disk was current; null: none does. */
  readonly newestSafeAtMs: number | null;
  /** The only replica that has the newest verified one; null: several, or none. */
  readonly loneReplica: string | null;
  /** Hosts that are members no more, and have newer ones than the cluster. */
  readonly gone: readonly string[];
  /** What is kept as before a restore, and what the policy says now; null: there is no such doubt. */
  readonly heldRetention: { readonly kept: Retention; readonly wanted: Retention } | null;
  /** What is wrong with the newest recovery kit; null: nothing, or it is not known. */
  readonly kit: KitProblem | null;
  /** Absent: it is off. */
  readonly continuous?: ContinuousStatus | undefined;
  /** Since when this replica looks: for a while after a start, or in a new cluster, none need be there yet. */
  readonly sinceMs: number;
};

export const NO_BACKUPS: BackupHealth = {
  failing: [],
  following: [],
  newestVerifiedAtMs: null,
  targetAgeMs: null,
  newestSafeAtMs: null,
  loneReplica: null,
  gone: [],
  heldRetention: null,
  kit: null,
  sinceMs: 0,
};

/** Taking and verifying the first one is a matter of minutes, also of a large database. */
const FIRST_MS = 600_000;

/** How much older than promised the newest verified snapshot is; null: it is not, or nothing is promised. */
export const staleBackups = (
  health: BackupHealth,
  nowMs: number,
): { readonly ageMs: number | null; readonly targetAgeMs: number } | null => {
  const { newestVerifiedAtMs, targetAgeMs, sinceMs } = health;
  if (targetAgeMs === null) return null;
  if (newestVerifiedAtMs === null)
    return nowMs - sinceMs > Math.min(FIRST_MS, targetAgeMs) ? { ageMs: null, targetAgeMs } : null;
  const ageMs = nowMs - newestVerifiedAtMs;
  return ageMs > targetAgeMs ? { ageMs, targetAgeMs } : null;
};

/** The replica on whose disk alone the newest proof lies, for longer than copies take; null: there is none, or no proof at all. */
export const loneBackups = (health: BackupHealth, nowMs: number): string | null => {
  const { newestSafeAtMs, loneReplica, targetAgeMs, sinceMs } = health;
  if (targetAgeMs === null || loneReplica === null || staleBackups(health, nowMs) !== null) return null;
  const sinceSafeMs = nowMs - (newestSafeAtMs ?? sinceMs);
  return sinceSafeMs > (newestSafeAtMs === null ? FIRST_MS : targetAgeMs) ? loneReplica : null;
};
