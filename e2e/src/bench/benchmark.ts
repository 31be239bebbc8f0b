// The types that all benchmarks of `npm run bench` share, and helpers that build result rows.

import type { Build } from './builds';

/** One row of the results table. */
export type ResultRow = {
  readonly label: string;
  /** The formatted result with its unit. */
  readonly measured: string;
  /** The target, or the result of the same run that this result is compared with. */
  readonly comparison: string;
  /** Whether the target was met. `informs` means that no target applies. */
  readonly verdict: 'met' | 'missed' | 'informs';
};

/** The build and host settings for one measurement. */
export type BenchEnvironment = {
  readonly build: Build;
  readonly wholeLoopback: boolean;
  /** The benchmark's own working directory. */
  readonly dir: string;
  readonly log: (text: string) => void;
};

/** Everything that a benchmark receives from the command line. */
export type BenchContext = BenchEnvironment & {
  /** The number of times to repeat each measurement. */
  readonly rounds: number;
  /** The fraction of its data that "years" or a VM backup benchmark creates, from 0 to 1. The default is 1. */
  readonly share?: number;
  /** The duration of "storage-load". The default is 60. */
  readonly minutes?: number;
  /** True if other programs load this host, so that "storage-load" generates no load. */
  readonly hasOutsideLoad?: boolean;
  /** The build from `--beside`, or null. With a baseline build, only benchmarks that set `supportsBaseline` run. */
  readonly baseline: Build | null;
};

/** A benchmark. `--only` selects it by `name`. */
export type Benchmark = {
  readonly name: string;
  readonly supportsBaseline?: true;
  readonly run: (context: BenchContext) => Promise<readonly ResultRow[]>;
};

/** Returns a row for a measurement that did not run, with the reason. */
export const notMeasured = (label: string, reason: string): ResultRow => ({
  label,
  measured: 'not measured',
  comparison: reason,
  verdict: 'informs',
});

/** Returns a row for a measurement that has no target. `measured` is the formatted value with its unit. */
export const rowWithoutTarget = (label: string, measured: string): ResultRow => ({
  label,
  measured,
  comparison: 'no target',
  verdict: 'informs',
});

/** Returns a row for a value that must not exceed a limit in the same unit. */
export const rowWithLimit = (
  label: string,
  value: number,
  bound: { readonly limit: number; readonly format: (value: number) => string; readonly note?: string },
): ResultRow => ({
  label,
  measured: bound.format(value) + (bound.note ? ` (${bound.note})` : ''),
  comparison: `≤ ${bound.format(bound.limit)}`,
  verdict: value <= bound.limit ? 'met' : 'missed',
});
