/** Combines the runs of the library benchmark into medians, evaluates the targets, and renders both as Markdown. */
import type { ResultRow } from '../../bench/benchmark';
import { median } from '../../bench/stats';
import { renderTargets } from '../report';
import { QUEUE_CASE_NAMES, QUEUE_CASES, type QueueCaseName } from './cases';
import type { RunResult } from './measure-run';

/** The titles of the measured queues, by the names that `--only` accepts. */
export const CONTENDER_TITLES = {
  'quorate-1': 'Quorate, 1 replica',
  bullmq: 'BullMQ',
  'quorate-3': 'Quorate, 3 replicas',
} as const;
export type ContenderName = keyof typeof CONTENDER_TITLES;

/** One run of one case on one queue. */
export type Run = { readonly contender: ContenderName; readonly caseName: QueueCaseName; readonly result: RunResult };

type Metric = keyof RunResult;
type Target = {
  readonly label: string;
  /** The case that the target applies to. Default: `plain`. */
  readonly caseName?: QueueCaseName;
  readonly contender: ContenderName;
  readonly metric: Metric;
  /** The median by which the metric's median is divided. Without it, the limit applies to the metric itself. */
  readonly relativeTo?: readonly [ContenderName, Metric];
  readonly comparison: '≥' | '≤';
  readonly limit: number;
};

const METRICS: readonly { readonly metric: Metric; readonly title: string; readonly digits: number }[] = [
  { metric: 'jobsPerSecond', title: 'Jobs per second', digits: 0 },
  { metric: 'totalCpuMicros', title: 'Total CPU time per job, µs', digits: 0 },
  { metric: 'producerCpuMicros', title: 'CPU time of the producer, µs', digits: 0 },
  { metric: 'workerCpuMicros', title: 'CPU time of the worker, µs', digits: 0 },
  { metric: 'daemonCpuMicros', title: 'CPU time of the daemons, µs', digits: 0 },
  { metric: 'databaseCpuMicros', title: 'CPU time of etcd or Redis, µs', digits: 0 },
  { metric: 'commitsPerJob', title: 'etcd commits per job', digits: 3 },
  { metric: 'startLatencyMs', title: 'Start latency at low load, ms', digits: 2 },
  { metric: 'putLatencyMs', title: 'Latency of a single etcd put, ms', digits: 2 },
];

const REPLICA_COUNTS = ['quorate-1', 'quorate-3'] as const;
const TARGETS: readonly Target[] = [
  ...REPLICA_COUNTS.map(
    (contender): Target => ({
      label: 'jobs per second, relative to BullMQ',
      contender,
      metric: 'jobsPerSecond',
      relativeTo: ['bullmq', 'jobsPerSecond'],
      comparison: '≥',
      limit: contender === 'quorate-1' ? 1.5 : 0.8,
    }),
  ),
  {
    label: 'total CPU time per job, relative to BullMQ',
    contender: 'quorate-1',
    metric: 'totalCpuMicros',
    relativeTo: ['bullmq', 'totalCpuMicros'],
    comparison: '≤',
    limit: 1,
  },
  ...REPLICA_COUNTS.map(
    (contender): Target => ({
      label: 'etcd commits per job',
      contender,
      metric: 'commitsPerJob',
      comparison: '≤',
      limit: 0.05,
    }),
  ),
  ...REPLICA_COUNTS.map(
    (contender): Target => ({
      label: 'start latency, relative to an etcd put',
      contender,
      metric: 'startLatencyMs',
      relativeTo: [contender, 'putLatencyMs'],
      comparison: '≤',
      limit: 3,
    }),
  ),
  ...QUEUE_CASE_NAMES.flatMap((caseName): Target[] => {
    const { title, target } = QUEUE_CASES[caseName];
    if (target === undefined) return [];
    return [
      {
        label: `jobs per second, relative to BullMQ (${title})`,
        caseName,
        contender: 'quorate-1',
        metric: 'jobsPerSecond',
        relativeTo: ['bullmq', 'jobsPerSecond'],
        comparison: '≥',
        limit: target,
      },
    ];
  }),
];

/** Returns one row for each target whose measurements are available. A ratio is the ratio of two medians. */
export const evaluateTargets = (allRuns: readonly Run[]): readonly ResultRow[] =>
  TARGETS.flatMap(({ label, caseName = 'plain', contender, metric, relativeTo, comparison, limit }) => {
    const runs = selectCase(allRuns, caseName);
    const dividend = medianOf(runs, contender, metric);
    const divisor = relativeTo === undefined ? 1 : medianOf(runs, ...relativeTo);
    if (dividend === null || divisor === null) return [];
    const value = dividend / divisor;
    const isMet = comparison === '≥' ? value >= limit : value <= limit;
    return {
      label: `${CONTENDER_TITLES[contender]}: ${label}`,
      measured: value.toFixed(relativeTo === undefined ? 3 : 2),
      comparison: `${comparison} ${limit}`,
      verdict: isMet ? 'met' : 'missed',
    };
  });

/**
 * Renders the metrics of the plain case, the throughput of every case, and a table of the targets.
 *
 * @param otherRows - The rows of the cases that are not compared with BullMQ.
 */
export const renderResults = (runs: readonly Run[], otherRows: readonly ResultRow[] = []): string =>
  [
    ...renderMetrics(selectCase(runs, 'plain')),
    ...renderCases(runs),
    ...renderTargets([...evaluateTargets(runs), ...otherRows]),
  ].join('\n');

const selectCase = (runs: readonly Run[], name: QueueCaseName): readonly Run[] =>
  runs.filter(({ caseName }) => caseName === name);

const listContenders = (runs: readonly Run[]): readonly ContenderName[] =>
  [...REPLICA_COUNTS, 'bullmq' as const].filter((name) => runs.some((run) => run.contender === name));

/** Renders a row for each case, with the jobs per second of each queue and Quorate's ratios to BullMQ. */
const renderCases = (allRuns: readonly Run[]): readonly string[] => {
  if (allRuns.length === 0) return [];
  const contenders = listContenders(allRuns);
  const rows = QUEUE_CASE_NAMES.flatMap((name) => {
    const runs = selectCase(allRuns, name);
    const baseline = medianOf(runs, 'bullmq', 'jobsPerSecond');
    const cells = contenders.map((contender) => {
      const rate = medianOf(runs, contender, 'jobsPerSecond');
      if (rate === null) return '–';
      const hasRatio = contender !== 'bullmq' && baseline !== null;
      return hasRatio ? `${rate.toFixed(0)} (${(rate / baseline).toFixed(2)} ×)` : rate.toFixed(0);
    });
    return runs.length === 0 ? [] : `| ${[QUEUE_CASES[name].title, ...cells].join(' | ')} |`;
  });
  const titles = contenders.map((contender) => CONTENDER_TITLES[contender]);
  return [`| Jobs per second, median | ${titles.join(' | ')} |`, `|---|${'--:|'.repeat(titles.length)}`, ...rows, ''];
};

/** Renders the median of each metric for each measured queue. */
const renderMetrics = (runs: readonly Run[]): readonly string[] => {
  if (runs.length === 0) return [];
  const contenders = listContenders(runs);
  const renderRow = (title: string, cell: (contender: ContenderName) => string): string =>
    `| ${[title, ...contenders.map(cell)].join(' | ')} |`;
  return [
    renderRow('Plain jobs, median', (contender) => CONTENDER_TITLES[contender]),
    `|---|${'--:|'.repeat(contenders.length)}`,
    ...METRICS.map(({ metric, title, digits }) =>
      renderRow(title, (contender) => medianOf(runs, contender, metric)?.toFixed(digits) ?? '–'),
    ),
    renderRow('Jobs per second in each run', (contender) =>
      listValues(runs, contender, 'jobsPerSecond').map(Math.round).join(', '),
    ),
    '',
  ];
};

/** Formats the results of one run for the progress log, one metric per line. */
export const describeRun = (result: RunResult): readonly string[] =>
  METRICS.flatMap(({ metric, title, digits }) => {
    const value = result[metric];
    return value === null ? [] : `${title}: ${value.toFixed(digits)}`;
  });

const listValues = (runs: readonly Run[], contender: ContenderName, metric: Metric): readonly number[] =>
  runs.filter((run) => run.contender === contender).flatMap(({ result }) => result[metric] ?? []);

const medianOf = (runs: readonly Run[], contender: ContenderName, metric: Metric): number | null => {
  const values = listValues(runs, contender, metric);
  return values.length === 0 ? null : median(values);
};
