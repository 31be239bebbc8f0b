/** Formats sizes, times and counts for user-facing messages. The output does not depend on the locale. */

const BYTE_UNITS = ['KiB', 'MiB', 'GiB', 'TiB'] as const;

/**
 * Formats a size with three significant digits and a binary unit: 0 → "0 B", 1536 → "1.5 KiB", 16056320 → "15.3 MiB".
 */
export const formatBytes = (bytes: number): string => {
  if (bytes < 1024) return `${bytes} B`;
  let value = bytes;
  let unit = -1;
  while (unit < 0 || (Math.round(value) >= 1024 && unit < BYTE_UNITS.length - 1)) {
    value /= 1024;
    unit += 1;
  }
  return `${Number(value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0))} ${BYTE_UNITS[unit]}`;
};

/**
 * Formats a point in time as "2026-12-26 17:57:20 UTC".
 *
 * @param time - Unix milliseconds, or an ISO 8601 string. An invalid time is returned unchanged, as a string.
 */
export const formatTime = (time: number | string): string => {
  const date = new Date(time);
  if (Number.isNaN(date.getTime())) return String(time);
  return date
    .toISOString()
    .replace('T', ' ')
    .replace(/\.\d+Z$/, ' UTC');
};

/** Formats a count with its noun: "1 voter", "2 voters". Pass `plural` if it is not the singular followed by "s". */
export const pluralize = (count: number | bigint, singular: string, plural = `${singular}s`): string =>
  `${count} ${Number(count) === 1 ? singular : plural}`;

/** Formats a duration in milliseconds, rounded to a unit that fits: "250 ms", "1.5 s", "10 min", "2.5 h". */
export const formatElapsed = (ms: number): string => {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Number((ms / 1_000).toFixed(1))} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return `${Number((ms / 3_600_000).toFixed(1))} h`;
};

/** Converts the first letter to uppercase. */
export const capitalize = (text: string): string => text.slice(0, 1).toUpperCase() + text.slice(1);

/** Joins all items for a sentence, such as "a, b and c". */
export const joinWithAnd = (items: readonly string[]): string =>
  items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`;
