/** The goals of the job queue, all of them ratios within one run, and whether they were met. */
import type { Figure } from '../bench/part';
import type { Result, Workload } from './matches';

export type Results = ReadonlyMap<string, Result>;

/** Jobs a second of a load; null where it was not measured. */
const perSecond = (results: Results, name: string, workload: Workload): number | null => {
  const measured = results.get(name)?.[workload];
  if (measured === undefined) return null;
  return measured.endToEndPerSecond ?? measured.enqueuedPerSecond;
};

const MIB = 1_048_576;
const RSS_MAX_MIB = 180;

/** One figure for each goal whose two sides were measured. */
export const goalsOf = (results: Results): readonly Figure[] => {
  const ours = (replicas: 1 | 3, workload: Workload) => perSecond(results, `ours-${replicas}`, workload);
  const always = perSecond(results, 'bullmq-always', 'single');
  const graphile = (workload: Workload) => perSecond(results, 'graphile-worker-sync', workload);
  const pgBoss = perSecond(results, 'pg-boss-sync', 'single');
  return [
    cheaper(results, { replicas: 1, workload: 'single' }, 0.2),
    cheaper(results, { replicas: 3, workload: 'single' }, 0.25),
    cheaper(results, { replicas: 1, workload: 'one caller' }, 1),
    atLeast('job throughput, 1 replica, relative to BullMQ with fsync always', [ours(1, 'single'), always], 3),
    atLeast(
      'job throughput, 3 replicas, relative to BullMQ with fsync always on one node',
      [ours(3, 'single'), always],
      1.5,
    ),
    atLeast(
      'job throughput, 3 replicas, relative to graphile-worker with a synchronous standby',
      [ours(3, 'single'), graphile('single')],
      10,
    ),
    atLeast(
      'job throughput, 3 replicas, relative to pg-boss with a synchronous standby',
      [ours(3, 'single'), pgBoss],
      10,
    ),
    atLeast(
      'bulk job throughput, 3 replicas, relative to graphile-worker with a synchronous standby',
      [ours(3, 'bulk steady'), graphile('bulk steady')],
      1,
    ),
    ...([1, 3] as const).map((replicas) => pickUp(results, replicas)),
    ...([1, 3] as const).map((replicas) => memory(results, replicas)),
  ].filter((figure) => figure !== null);
};

const atLeast = (what: string, [value, base]: readonly [number | null, number | null], goal: number): Figure | null => {
  if (value === null || base === null) return null;
  const ratio = value / base;
  const short = ratio >= goal ? '' : `; ${(goal / ratio).toFixed(1)} times too slow`;
  return {
    what,
    measured: `${ratio.toFixed(2)} (${Math.round(value)}/s of ${Math.round(base)}/s${short})`,
    against: `≥ ${goal}`,
    verdict: ratio >= goal ? 'met' : 'missed',
  };
};

/** Processor time for a job, that of etcd included, against the build beside. */
const cheaper = (
  results: Results,
  { replicas, workload }: { replicas: 1 | 3; workload: Workload },
  goal: number,
): Figure | null => {
  const [ours, beside] = ['ours', 'beside']
    .map((build) => results.get(`${build}-${replicas}`)?.[workload])
    .map((one) => one && one.cpuMicrosPerJob + one.serverMicrosPerJob);
  if (ours === undefined || beside === undefined) return null;
  return {
    what: `CPU time per job, ${replicas} replica${replicas > 1 ? 's' : ''}${workload === 'single' ? '' : `, ${workload}`}, relative to the baseline build`,
    measured: `${(ours / beside).toFixed(2)} (${Math.round(ours)} µs of ${Math.round(beside)} µs)`,
    against: `≤ ${goal}`,
    verdict: ours / beside <= goal ? 'met' : 'missed',
  };
};

const P50_MAX_MS = { 1: 2, 3: 3 } as const;
const pickUp = (results: Results, replicas: 1 | 3): Figure | null => {
  const [ours, raw] = ['ours', 'raw'].map((name) => results.get(`${name}-${replicas}`)?.['pick-up']?.pickUpP50Ms);
  if (ours === undefined) return null;
  return {
    what: `job start latency at low load, ${replicas} replica${replicas > 1 ? 's' : ''}, p50`,
    measured: `${ours.toFixed(1)} ms${raw === undefined ? '' : ` (one put: ${raw.toFixed(1)} ms)`}`,
    against: `≤ ${P50_MAX_MS[replicas]} ms`,
    verdict: ours <= P50_MAX_MS[replicas] ? 'met' : 'missed',
  };
};

const memory = (results: Results, replicas: 1 | 3): Figure | null => {
  const all = Object.values(results.get(`ours-${replicas}`) ?? {});
  if (all.length === 0) return null;
  const rss = Math.max(...all.map(({ peakRssBytes }) => peakRssBytes)) / MIB;
  const what = `peak memory of the largest job engine process, ${replicas} replica${replicas > 1 ? 's' : ''}`;
  return {
    what,
    measured: `${Math.round(rss)} MiB`,
    against: `≤ ${RSS_MAX_MIB} MiB`,
    verdict: rss <= RSS_MAX_MIB ? 'met' : 'missed',
  };
};
