/**
 * A summary holds the number of samples, the average and the maximum of each metric of one subject in one period.
 * Hosts send summaries to the replicas, which store them in the same format: for each metric, a little-endian uint16
 * and two float32 values. A metric without samples was not measured.
 */

/** One value per metric, in the order of the subject's list of metrics. Null means that it was not measured. */
export type MetricValues = readonly (number | null)[];
export type MetricStats = { readonly samples: number; readonly average: number; readonly maximum: number };

const METRIC_BYTES = 10;
const MAX_SAMPLES = 0xffff;
const MAX_VALUE = 1e20;

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/** Creates a summary without samples. */
export const createSummary = (metricCount: number): Buffer => Buffer.alloc(metricCount * METRIC_BYTES);

/** Creates `count` summaries without samples, in one allocation. */
export const createSummaries = (metricCount: number, count: number): Buffer[] => {
  const all = createSummary(metricCount * count);
  const bytes = metricCount * METRIC_BYTES;
  return Array.from({ length: count }, (_, index) => all.subarray(index * bytes, (index + 1) * bytes));
};

const addStats = (target: DataView, offset: number, { samples, average, maximum }: MetricStats): void => {
  // This also rejects NaN.
  if (!(samples > 0 && Math.abs(average) < MAX_VALUE && Math.abs(maximum) < MAX_VALUE)) return;
  const before = target.getUint16(offset, true);
  const sum = target.getFloat32(offset + 2, true) * before + average * samples;
  target.setUint16(offset, Math.min(MAX_SAMPLES, before + samples), true);
  target.setFloat32(offset + 2, sum / (before + samples), true);
  target.setFloat32(offset + 6, before === 0 ? maximum : Math.max(maximum, target.getFloat32(offset + 6, true)), true);
};

/** Adds one sample of each metric to `summary`. */
export const addSample = (summary: Uint8Array, values: MetricValues): void => {
  const target = viewOf(summary);
  for (const [index, value] of values.entries())
    if (value !== null) addStats(target, index * METRIC_BYTES, { samples: 1, average: value, maximum: value });
};

/**
 * Adds the samples of `source` to `summary`. Invalid values and metrics that `summary` lacks are ignored, so `source`
 * can come from an untrusted host or from another version.
 *
 * @param maxSamples - Limits the weight of each metric of `source`.
 */
export const addSummary = (summary: Uint8Array, source: Uint8Array, maxSamples = MAX_SAMPLES): void => {
  const target = viewOf(summary);
  const view = viewOf(source);
  for (let offset = 0; offset + METRIC_BYTES <= Math.min(summary.length, source.length); offset += METRIC_BYTES)
    addStats(target, offset, {
      samples: Math.min(maxSamples, view.getUint16(offset, true)),
      average: view.getFloat32(offset + 2, true),
      maximum: view.getFloat32(offset + 6, true),
    });
};

/** Returns a copy of a summary from another host that contains only valid values. See `addSummary`. */
export const parseSummary = (base64: string, maxSamples?: number): Buffer => {
  const source = Buffer.from(base64, 'base64');
  const summary = createSummary(Math.floor(source.length / METRIC_BYTES));
  addSummary(summary, source, maxSamples);
  return summary;
};

/** Returns the statistics of the first `metricCount` metrics, with null for a metric that has no samples. */
export const readSummary = (summary: Uint8Array, metricCount: number): (MetricStats | null)[] => {
  const view = viewOf(summary);
  const stats: (MetricStats | null)[] = [];
  for (let offset = 0; offset < metricCount * METRIC_BYTES; offset += METRIC_BYTES) {
    const samples = offset + METRIC_BYTES <= summary.length ? view.getUint16(offset, true) : 0;
    stats.push(
      samples === 0
        ? null
        : {
            samples,
            average: roundToThousandths(view.getFloat32(offset + 2, true)),
            maximum: roundToThousandths(view.getFloat32(offset + 6, true)),
          },
    );
  }
  return stats;
};

const roundToThousandths = (value: number): number =>
  Math.abs(value) >= 10_000 ? Math.round(value) : Math.round(value * 1_000) / 1_000;

/** Returns the increase of a counter, or null if a value is unknown or the counter was reset. */
export const getIncrease = (before: number | undefined, after: number | undefined): number | null =>
  before === undefined || after === undefined || after < before ? null : after - before;

/** Returns `scale * part / total`, or null if a value is unknown or `total` is not positive. */
export const getRatio = (part: number | null, total: number | null, scale = 1): number | null =>
  part === null || total === null || total <= 0 ? null : (scale * part) / total;
