/** The resolutions of the metrics history, and the choice of one for a query. */

import type { HistoryRange } from '../api/history';
import { HISTORY_DAYS } from '../api/history-metrics';
import { MINUTE_MS } from '../units';

const DAY_MINUTES = 1_440;

/**
 * The resolutions, finest first. Each one is kept slightly longer than the period that users select, so that "the last
 * day" still has single minutes. The last one only makes the graph of a whole year cheap to read.
 */
export const TIERS = [
  { stepMinutes: 1, keptMinutes: 26 * 60 },
  { stepMinutes: 30, keptMinutes: 32 * DAY_MINUTES },
  { stepMinutes: 360, keptMinutes: (HISTORY_DAYS + 1) * DAY_MINUTES },
  { stepMinutes: DAY_MINUTES, keptMinutes: (HISTORY_DAYS + 1) * DAY_MINUTES },
] as const;
export type Tier = (typeof TIERS)[number];

/** `count` steps from `firstMinute` (minutes since the Unix epoch). Each combines whole steps of `tierMinutes`. */
export type Grid = {
  readonly firstMinute: number;
  readonly stepMinutes: number;
  readonly count: number;
  readonly tierMinutes: number;
};

/**
 * Computes the steps that cover a time range. Steps start at multiples of their length, so a chart keeps its shape when
 * it is reloaded. The range ends with the last finished minute at the latest.
 *
 * @param getOldestMinute - Returns the first minute that a tier still holds.
 */
export const planGrid = (
  { span, until, points }: HistoryRange,
  nowMs: number,
  getOldestMinute = (tier: Tier): number => nowMs / MINUTE_MS - tier.keptMinutes,
): Grid => {
  const requestedEnd = until === undefined ? Number.POSITIVE_INFINITY : Math.ceil(Date.parse(until) / MINUTE_MS);
  const end = Math.min(Math.floor(nowMs / MINUTE_MS), requestedEnd);
  const start = Math.max(0, end - Math.ceil(span / MINUTE_MS));
  const desiredMinutes = (end - start) / points;
  const complete = TIERS.filter((tier) => getOldestMinute(tier) <= start);
  const tierMinutes =
    (complete.filter((tier) => tier.stepMinutes <= desiredMinutes).at(-1) ?? complete[0])?.stepMinutes ?? DAY_MINUTES;
  const stepMinutes = Math.max(1, Math.ceil(desiredMinutes / tierMinutes)) * tierMinutes;
  const endStep = Math.ceil(end / stepMinutes);
  const count = Math.min(points, endStep - Math.floor(start / stepMinutes));
  return { firstMinute: (endStep - count) * stepMinutes, stepMinutes, count, tierMinutes };
};

/** Describes a grid with the fields of the API. */
export const describeGrid = ({ firstMinute, stepMinutes, count }: Grid) => ({
  from: new Date(firstMinute * MINUTE_MS).toISOString(),
  stepSeconds: stepMinutes * 60,
  count,
});
