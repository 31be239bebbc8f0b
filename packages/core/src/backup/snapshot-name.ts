/**
 * Names of snapshot files: `quorate-<UTC time, to the second>-<first 8 digits of the file's SHA-256>.db`, so that two replicas never give one name to two
 * files. Those of before 0.2.1, and imported ones, are without the digits. Sorted as text they are sorted by time.
 */

const PATTERN = /^quorate-(\d{4})(\d{2})(\d{2})T(\d{2})(\d{2})(\d{2})Z(?:-([0-9a-f]{8}))?\.db$/;
const PLAIN_TIME = /(?:0[1-9]|1[0-2])(?:0[1-9]|1\d|2[0-8])T(?:[01]\d|2[0-3])[0-5]\d[0-5]\dZ/;
const DIGITS = 8;

/** `quorate-20260606T031500Z-1f2e3d4c.db`; milliseconds are dropped. Without a SHA-256 (hex) the short form. */
export const snapshotNameAt = (ms: number, sha256 = ''): string => {
  const time = new Date(ms).toISOString().slice(0, 19).replaceAll(/[-:]/g, '');
  return `quorate-${time}Z${sha256 === '' ? '' : `-${sha256.slice(0, DIGITS)}`}.db`;
};

/** When a snapshot of this name was taken, milliseconds since 1970; null: not a name of ours, and so never touched. */
export const snapshotTimeOf = (name: string): number | null => {
  const [, year, month, day, hour, minute, second, digits] = PATTERN.exec(name) ?? [];
  if (year === undefined) return null;
  const ms = Date.UTC(Number(year), Number(month) - 1, Number(day), Number(hour), Number(minute), Number(second));
  // A thirteenth month is not ours either. Whole directories pass here: what is a date in every month is not written out to see that.
  const isPlain = year >= '1000' && PLAIN_TIME.test(name);
  return isPlain || snapshotNameAt(ms, digits) === name ? ms : null;
};

/** Clocks differ by less. */
const SKEW_MS = 300_000;

/** The work of a clock that was wrong. Whatever says so of itself decides nothing until that time has come: not what is newest, kept, fresh or due. */
export const isFromFuture = (atMs: number, nowMs: number): boolean => atMs > nowMs + SKEW_MS;

/** What is said about a snapshot, beside it. */
export const manifestNameOf = (name: string): string => `${name}.json`;

/** What came of verifying the file that lies here, beside it. */
export const verificationNameOf = (name: string): string => `${name}.verification.json`;
