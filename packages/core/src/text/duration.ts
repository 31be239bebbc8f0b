// Parses and formats the durations that the configuration and the API use, such as "30s" or "6h".

import * as z from 'zod';

const UNIT_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const DURATION = /^(\d{1,9})(ms|s|m|h|d)$/;

/** Parses a duration such as "500ms", "30s", "15m", "6h" or "7d" into milliseconds. Returns null for any other text. */
export const parseDurationMs = (text: string): number | null => {
  const match = DURATION.exec(text);
  if (!match) return null;
  return Number(match[1]) * UNIT_MS[match[2] as keyof typeof UNIT_MS];
};

/**
 * Formats milliseconds with the largest unit that is exact. For example, 90000 becomes "90s" and 3600000 becomes "1h".
 */
export const formatDuration = (ms: number): string => {
  for (const unit of ['d', 'h', 'm', 's'] as const)
    if (ms !== 0 && ms % UNIT_MS[unit] === 0) return `${ms / UNIT_MS[unit]}${unit}`;
  return `${ms}ms`;
};

/**
 * Parses a duration string into milliseconds. The `duration` metadata tells the documentation generators that the
 * string is a duration.
 */
export const DurationSchema = z
  .string()
  .transform((text, context) => {
    const ms = parseDurationMs(text);
    if (ms === null) {
      context.addIssue({ code: 'custom', message: 'must be a duration such as 500ms, 30s, 15m, 6h or 7d' });
      return z.NEVER;
    }
    return ms;
  })
  .meta({ duration: true });
