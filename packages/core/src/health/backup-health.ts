/** The backup state that one replica knows, and the pure functions that the backup health checks use to evaluate it. */

import type { LifecycleProblem } from '../cluster-backups/snapshots/bucket-lifecycle';
import type { ContinuousStatus } from '../cluster-backups/snapshots/continuous';
import type { ObjectLockStatus } from '../cluster-backups/snapshots/object-lock-status';
import type { Retention } from '../cluster-backups/snapshots/retention';
import type { KitProblem } from '../cluster-restore/recovery/kit';
import type { Wording } from '../steps/advice';

export type BackupHealth = {
  /** The replicas whose latest backup attempt failed. */
  readonly failing: readonly {
    readonly name: string;
    readonly code: string;
    readonly message: string;
    readonly hint?: Wording | undefined;
    readonly failuresInRow: number;
    readonly atMs: number;
  }[];
  /**
   * The failing follow-up steps of a backup: uploads to the object store (`off-site`) and monitoring pings (`ping`).
   */
  readonly following: readonly {
    readonly kind: 'off-site' | 'ping';
    readonly name: string;
    /** The location of the object store. Empty for a ping. */
    readonly place: string;
    readonly message: string;
    readonly hint?: Wording | undefined;
    readonly failuresInRow: number;
    readonly atMs: number;
  }[];
  /**
   * The time at which the newest verified backup was created or last confirmed as current, or null if there is none.
   */
  readonly newestVerifiedAtMs: number | null;
  /** The smallest target age of the replicas that create backups, or null if none does. */
  readonly targetAgeMs: number | null;
  /** The same as `newestVerifiedAtMs`, but only for backups that would survive the loss of any one disk. */
  readonly newestSafeAtMs: number | null;
  /** The only replica that has the newest verified backup, or null if several or none have it. */
  readonly soleBackupHolder: string | null;
  /** The removed replicas that have newer backups than any current member. */
  readonly gone: readonly string[];
  /**
   * Set if a restore brought back a stricter retention that is not confirmed yet. `kept` is the retention from before
   * the restore, which still applies, and `desired` is the restored one.
   */
  readonly heldRetention: { readonly kept: Retention; readonly desired: Retention } | null;
  /** The problem with the latest recovery kit, or null if there is none or it is unknown. */
  readonly kit: KitProblem | null;
  /** True if a replica uploads to an object store, whose content can be read only with the recovery kit. */
  readonly hasBucket?: boolean;
  readonly lifecycleProblems?: readonly LifecycleProblem[];
  /** True if the kit has a problem, and VM backups are stored in a shared pool, which can also outlive the hosts. */
  readonly hasSharedRepository?: boolean | undefined;
  /** Absent if continuous backup is disabled. */
  readonly continuous?: ContinuousStatus | undefined;
  /** Absent if neither a replica nor the bucket uses S3 Object Lock. */
  readonly objectLock?: ObjectLockStatus | undefined;
  /** The time at which this replica started monitoring. A missing backup is tolerated for a while after this time. */
  readonly sinceMs: number;
};

/** The state of a cluster in which no replica creates backups. */
export const NO_BACKUPS: BackupHealth = {
  failing: [],
  following: [],
  newestVerifiedAtMs: null,
  targetAgeMs: null,
  newestSafeAtMs: null,
  soleBackupHolder: null,
  gone: [],
  heldRetention: null,
  kit: null,
  sinceMs: 0,
};

/** The time allowed for creating and verifying the first backup, which takes minutes even for a large database. */
const FIRST_BACKUP_GRACE_MS = 600_000;

/**
 * Checks whether the newest verified backup is older than the target age.
 *
 * @returns The backup's age and the target, or null if the backup is recent enough or there is no target. `ageMs` is
 *   null if there is still no verified backup after the grace period.
 */
export const findStaleBackup = (
  health: BackupHealth,
  nowMs: number,
): { readonly ageMs: number | null; readonly targetAgeMs: number } | null => {
  const { newestVerifiedAtMs, targetAgeMs, sinceMs } = health;
  if (targetAgeMs === null) return null;
  if (newestVerifiedAtMs === null)
    return Math.abs(nowMs - sinceMs) > Math.min(FIRST_BACKUP_GRACE_MS, targetAgeMs)
      ? { ageMs: null, targetAgeMs }
      : null;
  const ageMs = Math.abs(nowMs - newestVerifiedAtMs);
  return ageMs > targetAgeMs ? { ageMs, targetAgeMs } : null;
};

/**
 * Returns the replica whose disk has held the only copy of the newest verified backup for longer than copying should
 * take. Returns null if there is no such replica, or if the backups are stale anyway.
 */
export const findSoleBackupHolder = (health: BackupHealth, nowMs: number): string | null => {
  const { newestSafeAtMs, soleBackupHolder, targetAgeMs, sinceMs } = health;
  if (targetAgeMs === null || soleBackupHolder === null || findStaleBackup(health, nowMs) !== null) return null;
  const sinceSafeMs = Math.abs(nowMs - (newestSafeAtMs ?? sinceMs));
  return sinceSafeMs > (newestSafeAtMs === null ? FIRST_BACKUP_GRACE_MS : targetAgeMs) ? soleBackupHolder : null;
};
