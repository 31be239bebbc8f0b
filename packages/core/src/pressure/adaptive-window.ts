/**
 * How many writes may wait at once. The window widens while nearly all of them succeed and narrows while the cluster does not keep up, so that who
 * comes too many is told at once instead of waiting in vain. The figures are the specification's.
 */
import { createDecayingSample } from './decaying-sample';

export const WINDOW_START = 250;
export const WINDOW_FLOOR = 5;
/** Work that took longer counts as backoff, whatever came of it. */
export const WINDOW_OLD_MS = 30_000;

const SAMPLE = { capacity: 128, alpha: 0.5 } as const;
/** Each tenth outcome of its kind may move the window. */
const EACH = 10;
const THRESHOLD = 0.9;
const WIDER = 1.02;
const NARROWER = 0.9;

export type Outcome = 'success' | 'backoff';

export type AdaptiveWindow = {
  readonly size: () => number;
  /** One piece of work has ended, at a time of any clock that does not run backwards. */
  readonly record: (outcome: Outcome, nowMs: number) => void;
};

/** `max`: the window never grows above it; at least the floor. `random` in [0, 1). */
export const createAdaptiveWindow = ({ max, random }: { max: number; random: () => number }): AdaptiveWindow => {
  const ceiling = Math.max(WINDOW_FLOOR, max);
  const sample = createDecayingSample({ ...SAMPLE, random });
  const seen = { success: 0, backoff: 0 };
  let size = Math.min(WINDOW_START, ceiling);

  return {
    size: () => size,
    record: (outcome, nowMs) => {
      sample.add(outcome === 'success' ? 1 : 0, nowMs);
      seen[outcome] += 1;
      if (seen[outcome] % EACH !== 0) return;
      const mean = sample.mean() ?? 0;
      if (outcome === 'success' && mean > THRESHOLD)
        size = Math.min(ceiling, Math.max(size + 1, Math.floor(size * WIDER)));
      if (outcome === 'backoff' && mean < THRESHOLD)
        size = Math.max(WINDOW_FLOOR, Math.min(size - 1, Math.floor(size * NARROWER)));
    },
  };
};

/** What work that took this long counts as. */
export const outcomeOf = ({ isDone, tookMs }: { isDone: boolean; tookMs: number }): Outcome =>
  isDone && tookMs <= WINDOW_OLD_MS ? 'success' : 'backoff';
