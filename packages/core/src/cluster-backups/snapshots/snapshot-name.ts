/**
 * Formats and parses snapshot file names: `quorate-<UTC time>-<first 8 hex digits of the SHA-256>.db`. The checksum
 * prevents two replicas from using one name for different files. Imported snapshots may have no checksum.
 * Sorting the names as text sorts them by date, which a wrong clock can falsify. `order.ts` has the real order.
 */

const PATTERN = /^quorate-(\d{4})(\d{2})(\d{2})T(\d{2})(\d{2})(\d{2})Z(?:-([0-9a-f]{8}))?\.db$/;
const ALWAYS_VALID_TIME = /(?:0[1-9]|1[0-2])(?:0[1-9]|1\d|2[0-8])T(?:[01]\d|2[0-3])[0-5]\d[0-5]\dZ/;
const CHECKSUM_DIGITS = 8;

/** Returns a name such as `quorate-20260606T031500Z-1f2e3d4c.db`, or the short form if no hex `sha256` is given. */
export const formatSnapshotName = (ms: number, sha256 = ''): string => {
  const time = new Date(ms).toISOString().slice(0, 19).replaceAll(/[-:]/g, '');
  return `quorate-${time}Z${sha256 === '' ? '' : `-${sha256.slice(0, CHECKSUM_DIGITS)}`}.db`;
};

/** Returns the time in a snapshot name, in Unix milliseconds, or null if `name` is not a valid snapshot name. */
export const parseSnapshotTime = (name: string): number | null => {
  const [, year, month, day, hour, minute, second, digits] = PATTERN.exec(name) ?? [];
  if (year === undefined) return null;
  const ms = Date.UTC(Number(year), Number(month) - 1, Number(day), Number(hour), Number(minute), Number(second));
  // Reject impossible dates, such as month 13, by formatting the time again. This runs for entire directories, so that
  // check is skipped for days 1 to 28, which exist in every month.
  const isAlwaysValid = year >= '1000' && ALWAYS_VALID_TIME.test(name);
  return isAlwaysValid || formatSnapshotName(ms, digits) === name ? ms : null;
};

/** The largest expected difference between the clocks of two hosts. */
const MAX_CLOCK_SKEW_MS = 300_000;

/**
 * Returns whether a timestamp is so far ahead that a clock must be wrong. Callers ignore such a timestamp when they
 * decide how old a backup is, what to keep and when a backup is due.
 */
export const isFromFuture = (atMs: number, nowMs: number): boolean => atMs > nowMs + MAX_CLOCK_SKEW_MS;

/** Returns the name of the manifest file that is stored next to a snapshot. */
export const manifestFileName = (name: string): string => `${name}.json`;

/** Returns the name of the file next to a snapshot that stores its verification result. */
export const verificationFileName = (name: string): string => `${name}.verification.json`;
