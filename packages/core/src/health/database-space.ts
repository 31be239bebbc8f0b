/**
 * Pure rules that keep the etcd database usable near its quota: when to reject users' data, the budget of each kind of
 * data, and which quota to start etcd with.
 */

/** Users' jobs and keys are rejected above this fraction of the quota. The rest is reserved for Quorate's own data. */
const USER_LIMIT_RATIO = 0.7;
/** The limit for the file size. etcd counts the whole file, including free pages, and rejects writes at its quota. */
const MAX_FILE_SIZE_RATIO = 0.95;
/** The job history shrinks to keep the live data at this level, which leaves space for recent revisions. */
const TARGET_LIVE_RATIO = 0.55;
/** Below this level of live data, growth can be history that fills its budget, so a forecast would be misleading. */
export const FORECAST_LIVE_RATIO = 0.6;
/** At this level of live data, users' writes are about to be rejected. */
export const WARN_LIVE_RATIO = 0.65;

/** `data`: the space in use has reached the limit for users. `file`: a member's file has nearly reached the quota. */
export type SpaceShortage = 'data' | 'file';

/** Returns the part of the quota that users' jobs and keys cannot use, in bytes. */
export const getReservedBytes = (quotaBytes: number): number => quotaBytes - Math.round(USER_LIMIT_RATIO * quotaBytes);

/**
 * Returns why `requestedBytes` of users' data do not fit, or null if they fit. The request does not count toward the
 * file size, because a large file has free pages for it.
 */
export const findSpaceShortage = (
  space: { readonly sizeBytes: number; readonly inUseBytes: number; readonly quotaBytes: number },
  requestedBytes: number,
): SpaceShortage | null => {
  if (space.inUseBytes + requestedBytes > space.quotaBytes - getReservedBytes(space.quotaBytes)) return 'data';
  return space.sizeBytes > MAX_FILE_SIZE_RATIO * space.quotaBytes ? 'file' : null;
};

export const isAboveTarget = (liveBytes: number, quotaBytes: number): boolean =>
  liveBytes > TARGET_LIVE_RATIO * quotaBytes;

/**
 * Returns the bytes by which the job history must stay below its budget. `liveBytes` was measured while `excessBytes`
 * applied, so its distance from the target level corrects that value.
 */
export const adjustExcessBytes = (
  excessBytes: number,
  { liveBytes, quotaBytes }: { readonly liveBytes: number; readonly quotaBytes: number },
): number => {
  const corrected = Math.round(excessBytes + liveBytes - TARGET_LIVE_RATIO * quotaBytes);
  return Math.min(Math.max(0, corrected), getDatabaseBudgets(quotaBytes).jobHistory);
};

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

/**
 * The share of the database's quota that each kind of data may use. The job history also shrinks when the other data
 * needs its space, so the shares may add up to more than the limit for users' data.
 */
const BUDGET_SHARES = {
  jobBacklog: 0.35,
  jobHistory: 0.25,
  idempotency: 0.0625,
  /** Changes of configuration and access, and sign-ins. */
  audit: 0.09375,
  /** Changes of jobs and keys. */
  dataAudit: 0.03125,
  events: 0.03125,
} as const;

export type DatabaseBudgets = Readonly<Record<keyof typeof BUDGET_SHARES, number>>;

/** Returns the budget of each kind of data that grows with traffic, in bytes of keys and values. */
export const getDatabaseBudgets = (quotaBytes: number): DatabaseBudgets =>
  Object.fromEntries(
    Object.entries(BUDGET_SHARES).map(([name, share]) => [name, Math.floor(share * quotaBytes)]),
  ) as DatabaseBudgets;
