import type { Build } from './builds';

/** One measurement of the benchmark: a name to select it by, and the rows that it adds to the table. */
export type Figure = {
  readonly what: string;
  readonly measured: string;
  /** What the measurement is held against in the same run, or the goal. */
  readonly against: string;
  readonly verdict: 'met' | 'missed' | 'informs';
};

/** What one act is measured on. */
export type BenchScene = {
  readonly build: Build;
  readonly wholeLoopback: boolean;
  /** A fresh directory of this part. */
  readonly dir: string;
  readonly say: (text: string) => void;
};

export type BenchContext = BenchScene & {
  /** How often each timed act is repeated. */
  readonly rounds: number;
  /** Of the data that the part `years` fills a cluster with, 0 to 1. Default: all. */
  readonly share?: number;
  /** Another build to measure in turn with this one; only parts made by `partInTurn` are run then. */
  readonly beside: Build | null;
};

export type BenchPart = {
  readonly name: string;
  readonly takesTurns?: true;
  readonly run: (context: BenchContext) => Promise<readonly Figure[]>;
};

export const notMeasured = (what: string, why: string): Figure => ({
  what,
  measured: 'not measured',
  against: why,
  verdict: 'informs',
});

/** Returns a row for a measurement that has no target. `measured` is the formatted value with its unit. */
export const figureWithoutTarget = (what: string, measured: string): Figure => ({
  what,
  measured,
  against: 'no target',
  verdict: 'informs',
});

/** A figure held against an upper bound in the same unit. */
export const figureBelow = (
  what: string,
  value: number,
  bound: { readonly limit: number; readonly format: (value: number) => string; readonly note?: string },
): Figure => ({
  what,
  measured: bound.format(value) + (bound.note ? ` (${bound.note})` : ''),
  against: `≤ ${bound.format(bound.limit)}`,
  verdict: value <= bound.limit ? 'met' : 'missed',
});
