/**
 * Evaluates the results of `npm run bench:jobs` against the job queue's performance targets. Most targets are ratios
 * between two results of the same run.
 */
import type { ResultRow } from '../bench/benchmark';
import type { Result, Workload } from './queue-setups';

/** The results by contender name, such as `ours-1`. */
export type Results = ReadonlyMap<string, Result>;

/** Returns the throughput in jobs per second, or null if the workload was not measured. */
const getThroughput = (results: Results, name: string, workload: Workload): number | null => {
  const measured = results.get(name)?.[workload];
  if (measured === undefined) return null;
  return measured.endToEndPerSecond ?? measured.enqueuedPerSecond;
};

const MIB = 1_048_576;
const RSS_MAX_MIB = 180;

/** Returns one row for each target whose measurements are available. */
export const evaluateTargets = (results: Results): readonly ResultRow[] => {
  const quorate = (replicas: 1 | 3, workload: Workload) => getThroughput(results, `ours-${replicas}`, workload);
  const bullMq = getThroughput(results, 'bullmq-always', 'single');
  const graphile = (workload: Workload) => getThroughput(results, 'graphile-worker-sync', workload);
  const pgBoss = getThroughput(results, 'pg-boss-sync', 'single');
  return [
    cpuTimeRow(results, { replicas: 1, workload: 'single' }, 0.2),
    cpuTimeRow(results, { replicas: 3, workload: 'single' }, 0.25),
    cpuTimeRow(results, { replicas: 1, workload: 'one caller' }, 1),
    throughputRow('job throughput, 1 replica, relative to BullMQ with fsync always', [quorate(1, 'single'), bullMq], 3),
    throughputRow(
      'job throughput, 3 replicas, relative to BullMQ with fsync always on one node',
      [quorate(3, 'single'), bullMq],
      1.5,
    ),
    throughputRow(
      'job throughput, 3 replicas, relative to graphile-worker with a synchronous standby',
      [quorate(3, 'single'), graphile('single')],
      10,
    ),
    throughputRow(
      'job throughput, 3 replicas, relative to pg-boss with a synchronous standby',
      [quorate(3, 'single'), pgBoss],
      10,
    ),
    throughputRow(
      'bulk job throughput, 3 replicas, relative to graphile-worker with a synchronous standby',
      [quorate(3, 'bulk steady'), graphile('bulk steady')],
      1,
    ),
    ...([1, 3] as const).map((replicas) => startLatencyRow(results, replicas)),
    ...([1, 3] as const).map((replicas) => memoryRow(results, replicas)),
  ].filter((row) => row !== null);
};

const throughputRow = (
  label: string,
  [value, base]: readonly [number | null, number | null],
  target: number,
): ResultRow | null => {
  if (value === null || base === null) return null;
  const ratio = value / base;
  const shortfall = ratio >= target ? '' : `; ${(target / ratio).toFixed(1)} times too slow`;
  return {
    label,
    measured: `${ratio.toFixed(2)} (${Math.round(value)}/s of ${Math.round(base)}/s${shortfall})`,
    comparison: `≥ ${target}`,
    verdict: ratio >= target ? 'met' : 'missed',
  };
};

/** Compares the CPU time per job, including etcd's, with that of the baseline build. */
const cpuTimeRow = (
  results: Results,
  { replicas, workload }: { replicas: 1 | 3; workload: Workload },
  target: number,
): ResultRow | null => {
  const [quorate, baseline] = ['ours', 'beside']
    .map((build) => results.get(`${build}-${replicas}`)?.[workload])
    .map((result) => result && result.cpuMicrosPerJob + result.serverMicrosPerJob);
  if (quorate === undefined || baseline === undefined) return null;
  return {
    label: `CPU time per job, ${replicas} replica${replicas > 1 ? 's' : ''}${workload === 'single' ? '' : `, ${workload}`}, relative to the baseline build`,
    measured: `${(quorate / baseline).toFixed(2)} (${Math.round(quorate)} µs of ${Math.round(baseline)} µs)`,
    comparison: `≤ ${target}`,
    verdict: quorate / baseline <= target ? 'met' : 'missed',
  };
};

const P50_MAX_MS = { 1: 2, 3: 3 } as const;
const startLatencyRow = (results: Results, replicas: 1 | 3): ResultRow | null => {
  const [quorate, raw] = ['ours', 'raw'].map((name) => results.get(`${name}-${replicas}`)?.['pick-up']?.pickUpP50Ms);
  if (quorate === undefined) return null;
  return {
    label: `job start latency at low load, ${replicas} replica${replicas > 1 ? 's' : ''}, p50`,
    measured: `${quorate.toFixed(1)} ms${raw === undefined ? '' : ` (one put: ${raw.toFixed(1)} ms)`}`,
    comparison: `≤ ${P50_MAX_MS[replicas]} ms`,
    verdict: quorate <= P50_MAX_MS[replicas] ? 'met' : 'missed',
  };
};

const memoryRow = (results: Results, replicas: 1 | 3): ResultRow | null => {
  const measurements = Object.values(results.get(`ours-${replicas}`) ?? {});
  if (measurements.length === 0) return null;
  const rss = Math.max(...measurements.map(({ peakRssBytes }) => peakRssBytes)) / MIB;
  const label = `peak memory of the largest job engine process, ${replicas} replica${replicas > 1 ? 's' : ''}`;
  return {
    label,
    measured: `${Math.round(rss)} MiB`,
    comparison: `≤ ${RSS_MAX_MIB} MiB`,
    verdict: rss <= RSS_MAX_MIB ? 'met' : 'missed',
  };
};
