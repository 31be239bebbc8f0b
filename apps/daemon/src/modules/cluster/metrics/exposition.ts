// Collects the Prometheus metrics of this replica and renders them in the text exposition format.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { HEALTH_CHECK_CODES } from '@quorate/core/health/catalog';
import { getDatabaseBudgets, getReservedBytes } from '@quorate/core/health/database-space';
import { SeveritySchema } from '@quorate/core/health/health-check';
import type { Clock } from '@quorate/kit/clock';
import { lazy } from '@quorate/kit/lazy';
import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from 'prom-client';
import { type BackupStats, registerBackupGauges } from './backup-gauges';
import { createJobMetrics, type JobMetrics } from './job-metrics';
import { type QueueJobCounts, registerQueueGauges } from './queue-gauges';

/**
 * The bucket bounds in seconds. A commit takes about 1 ms, an election takes about 1.3 s, and a write fails after 3.5
 * s.
 */
const WRITE_BUCKETS = [0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.125, 0.25, 0.5, 1, 2, 4];

/** The recorders for this replica's Prometheus metrics, and their text output. */
export type Exposition = {
  readonly contentType: string;
  readonly recordWrite: (durationMs: number) => void;
  readonly jobs: JobMetrics;
  readonly window: WindowMetrics;
  /** Returns the current metrics in the Prometheus text format. */
  readonly text: () => Promise<string>;
};

export type ExpositionDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Returns the job counts by queue and phase. They come from stored totals and never from a scan. */
  readonly queues: (signal: AbortSignal) => Promise<QueueJobCounts>;
  /**
   * Returns the estimated time until the local database is full, or null if it is unknown or the database is not
   * growing.
   */
  readonly fullInMs: () => number | null;
  readonly space: { readonly quotaBytes: number; readonly inUseBytes: () => bigint | null };
  readonly backups: () => BackupStats;
  readonly window: () => { readonly waiting: () => number; readonly size: () => number };
};

/** Creates the Prometheus registry of this replica. Gauges are computed from the cluster status on each scrape. */
export const createExposition = (status: () => ClusterStatus, deps: ExpositionDeps): Exposition => {
  const registry = new Registry();
  // The process metrics start with the first scrape, because measuring event loop lag wakes the process 100 times per
  // second.
  const startProcessMetrics = lazy(() => collectDefaultMetrics({ register: registry }));
  const writes = new Histogram({
    name: 'quorate_write_duration_seconds',
    help: 'Latency of etcd transactions committed by this replica.',
    buckets: WRITE_BUCKETS,
    registers: [registry],
  });
  const gauges: readonly [name: string, help: string, read: (status: ClusterStatus) => number | null][] = [
    [
      'quorate_has_quorum',
      "Whether the cluster has quorum, according to this replica's etcd member (1 or 0).",
      ({ quorum }) => Number(quorum.hasQuorum),
    ],
    [
      'quorate_is_leader',
      'Whether this replica is the etcd leader (1 or 0).',
      ({ leaderId, servedBy }) => Number(leaderId === servedBy.memberId),
    ],
    ['quorate_voters', 'Number of voting members in the cluster.', ({ quorum }) => quorum.voters],
    ['quorate_voters_reachable', 'Number of reachable voting members.', ({ quorum }) => quorum.reachable],
    [
      'quorate_members_slow',
      'Number of voters and standbys that are up but respond slowly.',
      ({ members }) => members.filter(({ phase }) => phase === 'slow').length,
    ],
    [
      'quorate_failure_tolerance',
      'Number of additional voter failures that the cluster can tolerate without losing quorum.',
      ({ quorum }) => quorum.toleranceNow,
    ],
    ['quorate_joins', 'Number of replica joins in progress.', ({ joins }) => joins.length],
    [
      'quorate_links_down',
      'Number of Raft links between members that are down in one or both directions.',
      ({ links }) => links.filter(({ state }) => state === 'cut' || state === 'one-way').length,
    ],
    [
      'quorate_database_size_bytes',
      'Size of the etcd database on this replica.',
      ({ members }) => members.find(({ isSelf }) => isSelf)?.dbSizeBytes ?? null,
    ],
    [
      'quorate_lag_entries',
      'Number of Raft log entries by which this replica lags behind the leader.',
      ({ members }) => members.find(({ isSelf }) => isSelf)?.lagEntries ?? null,
    ],
    [
      'quorate_database_full_in_seconds',
      'Estimated time until the etcd database reaches its quota, based on the last 24 hours. Absent if the database is not growing.',
      () => toSeconds(deps.fullInMs()),
    ],
    [
      'quorate_database_full',
      'Whether an etcd NOSPACE alarm is blocking writes (1 or 0).',
      ({ healthChecks }) => Number(healthChecks.some(({ code }) => code === 'ALARM_NOSPACE')),
    ],
  ];
  for (const [name, help, read] of gauges) {
    const gauge: Gauge = new Gauge({
      name,
      help,
      registers: [registry],
      collect: () => {
        const value = read(status());
        // An unknown value is omitted instead of being reported as zero.
        if (value === null) gauge.remove();
        else gauge.set(value);
      },
    });
  }
  registerHealthGauges(registry, status);
  registerSpaceGauges(registry, deps.space);
  registerBackupGauges(registry, deps.backups);
  registerQueueGauges(registry, { clock: deps.clock, read: deps.queues });
  return {
    jobs: createJobMetrics(registry),
    window: createWindowMetrics(registry, deps.window),
    contentType: registry.contentType,
    recordWrite: (durationMs) => writes.observe(durationMs / 1_000),
    text: () => {
      startProcessMetrics();
      return registry.metrics();
    },
  };
};

const registerSpaceGauges = (registry: Registry, { quotaBytes, inUseBytes }: ExpositionDeps['space']): void => {
  const registers = [registry];
  const inUse: Gauge = new Gauge({
    name: 'quorate_database_in_use_bytes',
    help: 'Size of the data and the old revisions in the etcd database on this replica, without free pages.',
    registers,
    collect: () => {
      const bytes = inUseBytes();
      if (bytes === null) inUse.remove();
      else inUse.set(Number(bytes));
    },
  });
  new Gauge({
    name: 'quorate_database_user_limit_bytes',
    help: "Space in use at which the etcd database rejects users' jobs and keys.",
    registers,
  }).set(quotaBytes - getReservedBytes(quotaBytes));
  const budgets = new Gauge({
    name: 'quorate_database_budget_bytes',
    help: 'Space that each kind of data may use in the etcd database.',
    labelNames: ['budget'],
    registers,
  });
  for (const [budget, bytes] of Object.entries(getDatabaseBudgets(quotaBytes))) budgets.set({ budget }, bytes);
};

const registerHealthGauges = (registry: Registry, status: () => ClusterStatus): void => {
  const failingChecks: Gauge<'severity'> = new Gauge({
    name: 'quorate_health_checks_failing',
    help: 'Number of failing health checks, by severity.',
    labelNames: ['severity'],
    registers: [registry],
    collect: () => {
      for (const severity of SeveritySchema.options)
        failingChecks.set({ severity }, status().healthChecks.filter((check) => check.severity === severity).length);
    },
  });
  const checksByCode: Gauge<'code'> = new Gauge({
    name: 'quorate_health_check_status',
    help: 'Whether the health check with this code is failing (1) or passing (0).',
    labelNames: ['code'],
    registers: [registry],
    collect: () => {
      const failing = new Set(status().healthChecks.map(({ code }) => code));
      for (const code of HEALTH_CHECK_CODES) checksByCode.set({ code }, Number(failing.has(code)));
    },
  });
};

const toSeconds = (ms: number | null): number | null => (ms === null ? null : Math.round(ms / 1_000));

const WORK_BUCKETS = [0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.125, 0.25, 0.5, 1, 2, 4, 8, 30];

type WindowMetrics = {
  readonly onFinished: (tookMs: number) => void;
  readonly onRejected: () => void;
};
type WriteWindow = { readonly waiting: () => number; readonly size: () => number };

/**
 * Registers the metrics of the write window, which limits pending write requests. The help texts contain the names that
 * the specification uses for them.
 */
const createWindowMetrics = (registry: Registry, window: () => WriteWindow): WindowMetrics => {
  const registers = [registry];
  const work = new Histogram({
    name: 'quorate_write_work_seconds',
    help: 'Duration of rate-limited write requests (work_timer).',
    buckets: WORK_BUCKETS,
    registers,
  });
  const rejected = new Counter({
    name: 'quorate_write_refused_total',
    help: 'Total number of write requests rejected with TOO_MANY_UPDATES.',
    registers,
  });
  const gauge = (name: string, help: string, read: () => number): void => {
    const metric: Gauge = new Gauge({ name, help, registers, collect: () => metric.set(read()) });
  };
  gauge(
    'quorate_write_queue_size',
    'Number of pending write requests on this replica, excluding those from administrators (queue_size).',
    () => window().waiting(),
  );
  gauge('quorate_write_window_size', 'Current limit on pending write requests on this replica (window_size).', () =>
    window().size(),
  );
  return { onFinished: (tookMs) => work.observe(tookMs / 1_000), onRejected: () => rejected.inc() };
};
