/**
 * Decides which objects of a bucket get an S3 Object Lock, and until when. See "Object Lock" in the DESIGN.md of the
 * daemon's cluster backups.
 */
import * as z from 'zod';
import { LockModeSchema } from '../../config/backup-schema';

export type LockMode = z.output<typeof LockModeSchema>;

/** Every object stays locked for at least `periodMs` after it was deleted or overwritten. */
export const ObjectLockSchema = z.object({ mode: LockModeSchema, periodMs: z.number() });
export type ObjectLock = z.output<typeof ObjectLockSchema>;

/** A replica's configuration. A null period selects the bucket's default retention, and 0 disables locking. */
export const LockSettingsSchema = z.object({ mode: LockModeSchema, periodMs: z.number().nullable() });
export type LockSettings = z.output<typeof LockSettingsSchema>;

/** A bucket's configuration. `isEnabled` is null if the configuration could not be read. */
export type BucketLock = { readonly isEnabled: boolean | null; readonly defaultLock: ObjectLock | null };
export const UNKNOWN_BUCKET_LOCK: BucketLock = { isEnabled: null, defaultLock: null };

/** The lock of one version of an object. */
export type ObjectRetention = { readonly mode: LockMode; readonly untilMs: number };

const MAX_STEP_MS = 14 * 86_400_000;
/** A store rejects a date in its past, and its clock can be up to 15 minutes ahead. */
const SHORT_LOCK_MS = 3_600_000;

/** Returns the lock that applies in a bucket, or null if objects are not locked. */
export const resolveObjectLock = ({ mode, periodMs }: LockSettings, bucket: BucketLock): ObjectLock | null => {
  if (periodMs === null) return bucket.defaultLock;
  return periodMs === 0 || bucket.isEnabled === false ? null : { mode, periodMs };
};

const getStepMs = ({ periodMs }: ObjectLock): number => Math.ceil(Math.min(periodMs / 2, MAX_STEP_MS) / 1_000) * 1_000;

/** Returns how long an extension may take before an object's lock is shorter than the period. */
export const getExtensionTimeMs = (lock: ObjectLock): number => getStepMs(lock) / 2;

/**
 * Returns the time until which all objects should now be locked, in Unix milliseconds. The result advances in steps of
 * half a period, so each object is extended only once for each step, and objects that are deleted together expire
 * together.
 */
export const getLockDeadline = (lock: ObjectLock, nowMs: number): number => {
  const stepMs = getStepMs(lock);
  return Math.ceil((nowMs + lock.periodMs + getExtensionTimeMs(lock)) / stepMs) * stepMs;
};

/** Returns true for the objects that only coordinate running writers: restic's lock files and the owner file. */
export const isCoordinationObject = (key: string): boolean => /\/(locks\/[0-9a-f]{64}|owner\.json)$/.test(key);

/**
 * Returns false for the objects that no backup needs. These include the files that mark a backup as deleted or unused,
 * because an attacker could otherwise restore such a file for a backup that is in use again.
 */
export const needsLock = (key: string): boolean =>
  !isCoordinationObject(key) && !/(\/quorate\/deleted-[0-9a-f]{64}|\.deleted\.json|\.unused)$/.test(key);

type NewObject = { readonly key: string; readonly settings: LockSettings; readonly bucket: BucketLock };

/** Returns the lock with which to write an object, or null to request none. */
export const planRetention = ({ key, settings, bucket }: NewObject, nowMs: number): ObjectRetention | null => {
  const lock = resolveObjectLock(settings, bucket);
  if (lock === null) return null;
  const untilMs = getLockDeadline(lock, nowMs);
  if (needsLock(key)) return { mode: lock.mode, untilMs };
  // An object without a lock of its own would get the bucket's default, and its versions would accumulate.
  return bucket.defaultLock && { mode: lock.mode, untilMs: Math.ceil((nowMs + SHORT_LOCK_MS) / 1_000) * 1_000 };
};
