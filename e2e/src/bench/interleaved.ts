/**
 * Defines benchmarks that alternate between this build and a baseline build (`--beside`), so that both are measured
 * under the same conditions.
 */

import { type BenchEnvironment, type Benchmark, notMeasured, type ResultRow } from './benchmark';
import type { Build } from './builds';
import { median } from './stats';

/** One value that an interleaved benchmark measures, with its label, format and optional target. */
export type Metric = {
  readonly label: string;
  readonly format: (value: number) => string;
  /**
   * The highest acceptable ratio to a specific baseline commit. Against any other build, the result is only
   * informational.
   */
  readonly target?: { readonly ratio: number; readonly baseline: string };
  /** The highest acceptable value, for a metric that does not need a baseline build. */
  readonly limit?: number;
};

type Samples = { readonly name: string; readonly values: readonly number[] };

/** Defines a benchmark that calls `measure` once per round and build, and reports the median of each metric. */
export const defineInterleavedBenchmark = <Key extends string>(definition: {
  readonly name: string;
  /** True if the benchmark reads data that only Linux provides, such as /proc. */
  readonly needsLinux?: true;
  /** Limits the rounds of a measurement that takes minutes. */
  readonly maxRounds?: number;
  readonly metrics: Readonly<Record<Key, Metric>>;
  readonly measure: (environment: BenchEnvironment) => Promise<Readonly<Record<Key, number>>>;
}): Benchmark => ({
  name: definition.name,
  supportsBaseline: true,
  run: async ({ rounds, baseline, ...environment }) => {
    if (definition.needsLinux && process.platform !== 'linux') return [notMeasured(definition.name, 'needs Linux')];
    const builds = baseline === null ? [environment.build] : [environment.build, baseline];
    const keys = Object.keys(definition.metrics) as Key[];
    const measured: { readonly build: Build; readonly values: Readonly<Record<Key, number>> }[] = [];
    for (const build of interleave(builds, Math.min(rounds, definition.maxRounds ?? rounds))) {
      const values = await definition.measure({ ...environment, build });
      measured.push({ build, values });
      environment.log(
        `${definition.name}, ${build.name}: ${keys.map((key) => `${key} ${definition.metrics[key].format(values[key])}`).join(', ')}`,
      );
    }
    const collectSamples = (build: Build, key: Key): Samples => ({
      name: build.name,
      values: measured.filter((sample) => sample.build === build).map(({ values }) => values[key]),
    });
    return keys.map((key) =>
      toMetricRow(
        definition.metrics[key],
        collectSamples(environment.build, key),
        baseline && collectSamples(baseline, key),
      ),
    );
  },
});

/**
 * Returns the run order A B, B A, A B and so on, so that a gradual change in the host's speed affects all sides
 * equally.
 */
export const interleave = <T>(sides: readonly T[], rounds: number): readonly T[] =>
  Array.from({ length: rounds }, (_, round) => (round % 2 === 0 ? sides : sides.toReversed())).flat();

/**
 * Builds the result row of a metric from its median, compared with its limit or with the median of the baseline build.
 */
export const toMetricRow = (
  { label, format, target, limit }: Metric,
  current: Samples,
  baseline: Samples | null,
): ResultRow => {
  const row = { label: `${label}, median of ${current.values.length}`, measured: format(median(current.values)) };
  if (limit !== undefined) {
    const baselineText = baseline === null ? '' : `, ${baseline.name} ${format(median(baseline.values))}`;
    return {
      ...row,
      comparison: `≤ ${format(limit)}${baselineText}`,
      verdict: median(current.values) <= limit ? 'met' : 'missed',
    };
  }
  const targetText = target && `≤ ${target.ratio} × the result of ${target.baseline}`;
  if (baseline === null) return { ...row, comparison: targetText ?? 'no target', verdict: 'informs' };
  const ratio = median(current.values) / median(baseline.values);
  const isTargetBaseline = target !== undefined && baseline.name.split(' ')[0] === target.baseline;
  const comparison = `${baseline.name} ${format(median(baseline.values))}, ratio ${ratio.toFixed(2)}`;
  if (!isTargetBaseline) return { ...row, comparison, verdict: 'informs' };
  return { ...row, comparison: `${comparison} (≤ ${target.ratio})`, verdict: ratio <= target.ratio ? 'met' : 'missed' };
};
