/**
 * Pure rules that keep the etcd database usable near its quota: when to reject new jobs, and which quota to start etcd
 * with.
 */

/** New jobs are rejected above this fraction of the quota, to leave space for cleanup, sign-ins and the audit log. */
const MAX_IN_USE_RATIO = 0.9;
/** The limit for the file size. etcd counts the whole file, including free pages, and rejects writes at its quota. */
const MAX_FILE_SIZE_RATIO = 0.97;

export type DatabaseSpace = { readonly sizeBytes: number; readonly inUseBytes: number; readonly quotaBytes: number };

/** Returns true if `requestedBytes` of new jobs fit within the limits for both the used space and the file size. */
export const hasSpaceForJobs = (
  { sizeBytes, inUseBytes, quotaBytes }: DatabaseSpace,
  requestedBytes: number,
): boolean =>
  inUseBytes + requestedBytes <= MAX_IN_USE_RATIO * quotaBytes &&
  sizeBytes + requestedBytes <= MAX_FILE_SIZE_RATIO * quotaBytes;

/**
 * The reserve at startup, as a fraction of the quota. It is enough for several thousand deletions or cancellations with
 * their audit entries.
 */
const RESERVE_RATIO = 1 / 16;
/**
 * The minimum reserve. Even a small change rewrites a whole database page, which holds two or more records of up to 1.5
 * MiB each.
 */
const MIN_RESERVE_BYTES = 8 * 1024 * 1024;

/**
 * Returns the quota with which to start etcd: the configured quota, raised if necessary to leave a reserve above the
 * current database size.
 *
 * At its quota, etcd rejects every write except deletes. But to delete something, a user must also sign in and write
 * counters and an audit entry. New jobs cannot use up the reserve, because they are rejected much earlier.
 */
export const getStartupQuota = (quotaBytes: number, databaseBytes: number): number =>
  Math.max(quotaBytes, Math.ceil(databaseBytes + Math.max(RESERVE_RATIO * quotaBytes, MIN_RESERVE_BYTES)));
