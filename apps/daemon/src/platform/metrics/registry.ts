/** Creates the metrics of the catalog in a registry of prom-client. */

// biome-ignore lint/style/noRestrictedImports: Only this file creates metrics, so that the catalog lists all of them.
import { Counter, collectDefaultMetrics, Gauge, Histogram, type Registry } from 'prom-client';
import {
  type CounterName,
  type GaugeName,
  type HistogramName,
  type LabelOf,
  METRICS,
  type MetricName,
} from './catalog';

/** Updates a metric before each scrape. */
type Collect<Metric> = (metric: Metric) => void | Promise<void>;

/**
 * These gauges of prom-client have the suffix of a counter, which promtool rejects. Each is only the sum of the gauge
 * with the same name without the suffix.
 */
const MISNAMED_PROCESS_GAUGES = [
  'nodejs_active_handles_total',
  'nodejs_active_requests_total',
  'nodejs_active_resources_total',
];

const configure = <Name extends MetricName>(registry: Registry, name: Name) => {
  const labelNames: readonly LabelOf<Name>[] = METRICS[name].labels;
  return { name, help: METRICS[name].help, labelNames, registers: [registry] };
};

export const createGauge = <Name extends GaugeName>(
  registry: Registry,
  name: Name,
  collect?: Collect<Gauge<LabelOf<Name>>>,
): Gauge<LabelOf<Name>> => {
  const gauge: Gauge<LabelOf<Name>> = new Gauge({ ...configure(registry, name), collect: () => collect?.(gauge) });
  return gauge;
};

export const createCounter = <Name extends CounterName>(
  registry: Registry,
  name: Name,
  collect?: Collect<Counter<LabelOf<Name>>>,
): Counter<LabelOf<Name>> => {
  const counter: Counter<LabelOf<Name>> = new Counter({
    ...configure(registry, name),
    collect: () => collect?.(counter),
  });
  return counter;
};

/** @param buckets - The upper bounds of the buckets, in the metric's unit. */
export const createHistogram = <Name extends HistogramName>(
  registry: Registry,
  name: Name,
  buckets: number[],
): Histogram<LabelOf<Name>> => new Histogram({ ...configure(registry, name), buckets });

/** Registers a gauge without labels that calls `read` on each scrape. Null is omitted instead of being reported as 0. */
export const registerReading = (registry: Registry, name: GaugeName, read: () => number | null): void => {
  createGauge(registry, name, (gauge) => {
    const value = read();
    if (value === null) gauge.remove();
    else gauge.set(value);
  });
};

/** Registers the standard metrics of a Node.js process, and starts to measure the lag of the event loop. */
export const registerProcessMetrics = (registry: Registry): void => {
  collectDefaultMetrics({ register: registry });
  for (const name of MISNAMED_PROCESS_GAUGES) registry.removeSingleMetric(name);
};
