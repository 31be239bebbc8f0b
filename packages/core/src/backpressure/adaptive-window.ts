/**
 * An adaptive limit on the number of pending writes. The window grows while nearly all writes succeed and shrinks while
 * the cluster is overloaded, so that excess writes are rejected immediately instead of timing out. The constants come
 * from the project's specification.
 */
import { createDecayingSample } from './decaying-sample';

export const WINDOW_START = 250;
export const WINDOW_FLOOR = 5;
/** A write that takes longer than this counts as a backoff, even if it succeeded. */
export const SLOW_WRITE_MS = 30_000;

const SAMPLE = { capacity: 128, alpha: 0.5 } as const;
/** The window is adjusted on every tenth success and on every tenth backoff. */
const OUTCOMES_PER_ADJUSTMENT = 10;
const SUCCESS_RATE_THRESHOLD = 0.9;
const GROWTH_FACTOR = 1.02;
const SHRINK_FACTOR = 0.9;

/** The result of a write. `backoff` means that the write failed or was too slow. */
export type Outcome = 'success' | 'backoff';

export type AdaptiveWindow = {
  readonly size: () => number;
  /** Records the outcome of one write. `nowMs` can come from any monotonic clock. */
  readonly record: (outcome: Outcome, nowMs: number) => void;
};

/**
 * Creates a window that never exceeds `max`, or `WINDOW_FLOOR` if that is higher. `random` returns a number in [0, 1).
 */
export const createAdaptiveWindow = ({ max, random }: { max: number; random: () => number }): AdaptiveWindow => {
  const ceiling = Math.max(WINDOW_FLOOR, max);
  const sample = createDecayingSample({ ...SAMPLE, random });
  const counts = { success: 0, backoff: 0 };
  let size = Math.min(WINDOW_START, ceiling);

  return {
    size: () => size,
    record: (outcome, nowMs) => {
      sample.add(outcome === 'success' ? 1 : 0, nowMs);
      counts[outcome] += 1;
      if (counts[outcome] % OUTCOMES_PER_ADJUSTMENT !== 0) return;
      const successRate = sample.mean() ?? 0;
      if (outcome === 'success' && successRate > SUCCESS_RATE_THRESHOLD)
        size = Math.min(ceiling, Math.max(size + 1, Math.floor(size * GROWTH_FACTOR)));
      if (outcome === 'backoff' && successRate < SUCCESS_RATE_THRESHOLD)
        size = Math.max(WINDOW_FLOOR, Math.min(size - 1, Math.floor(size * SHRINK_FACTOR)));
    },
  };
};

/** Classifies a write by whether it succeeded (`isDone`) and how long it took. */
export const classifyOutcome = ({ isDone, tookMs }: { isDone: boolean; tookMs: number }): Outcome =>
  isDone && tookMs <= SLOW_WRITE_MS ? 'success' : 'backoff';
