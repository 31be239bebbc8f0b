// Collects the Prometheus metrics of this replica and renders them in the text exposition format.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { HEALTH_CHECK_CODES } from '@quorate/core/health/catalog';
import { getDatabaseBudgets, getReservedBytes } from '@quorate/core/health/database-space';
import { SeveritySchema } from '@quorate/core/health/health-check';
import type { Clock } from '@quorate/kit/clock';
import { lazy } from '@quorate/kit/lazy';
import { Registry } from 'prom-client';
import type { GaugeName } from '../../../platform/metrics/catalog';
import {
  createCounter,
  createGauge,
  createHistogram,
  registerProcessMetrics,
  registerReading,
} from '../../../platform/metrics/registry';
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
  const startProcessMetrics = lazy(() => registerProcessMetrics(registry));
  const writes = createHistogram(registry, 'quorate_write_duration_seconds', WRITE_BUCKETS);
  const gauges: readonly [name: GaugeName, read: (status: ClusterStatus) => number | null][] = [
    ['quorate_has_quorum', ({ quorum }) => Number(quorum.hasQuorum)],
    ['quorate_is_leader', ({ leaderId, servedBy }) => Number(leaderId === servedBy.memberId)],
    ['quorate_voters', ({ quorum }) => quorum.voters],
    ['quorate_voters_reachable', ({ quorum }) => quorum.reachable],
    ['quorate_members_slow', ({ members }) => members.filter(({ phase }) => phase === 'slow').length],
    ['quorate_failure_tolerance', ({ quorum }) => quorum.toleranceNow],
    ['quorate_joins', ({ joins }) => joins.length],
    ['quorate_links_down', ({ links }) => links.filter(({ state }) => state === 'cut' || state === 'one-way').length],
    ['quorate_database_size_bytes', ({ members }) => members.find(({ isSelf }) => isSelf)?.dbSizeBytes ?? null],
    ['quorate_lag_entries', ({ members }) => members.find(({ isSelf }) => isSelf)?.lagEntries ?? null],
    ['quorate_database_full_in_seconds', () => toSeconds(deps.fullInMs())],
    ['quorate_database_full', ({ healthChecks }) => Number(healthChecks.some(({ code }) => code === 'ALARM_NOSPACE'))],
  ];
  for (const [name, read] of gauges) registerReading(registry, name, () => read(status()));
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
  registerReading(registry, 'quorate_database_in_use_bytes', () => {
    const bytes = inUseBytes();
    return bytes === null ? null : Number(bytes);
  });
  createGauge(registry, 'quorate_database_user_limit_bytes').set(quotaBytes - getReservedBytes(quotaBytes));
  const budgets = createGauge(registry, 'quorate_database_budget_bytes');
  for (const [budget, bytes] of Object.entries(getDatabaseBudgets(quotaBytes))) budgets.set({ budget }, bytes);
};

const registerHealthGauges = (registry: Registry, status: () => ClusterStatus): void => {
  createGauge(registry, 'quorate_health_checks_failing', (gauge) => {
    for (const severity of SeveritySchema.options)
      gauge.set({ severity }, status().healthChecks.filter((check) => check.severity === severity).length);
  });
  createGauge(registry, 'quorate_health_check_status', (gauge) => {
    const failing = new Set(status().healthChecks.map(({ code }) => code));
    for (const code of HEALTH_CHECK_CODES) gauge.set({ code }, Number(failing.has(code)));
  });
};

const toSeconds = (ms: number | null): number | null => (ms === null ? null : Math.round(ms / 1_000));

const WORK_BUCKETS = [0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.125, 0.25, 0.5, 1, 2, 4, 8, 30];

type WindowMetrics = {
  readonly onFinished: (tookMs: number) => void;
  readonly onRejected: () => void;
};
type WriteWindow = { readonly waiting: () => number; readonly size: () => number };

/** Registers the metrics of the write window, which limits pending write requests. */
const createWindowMetrics = (registry: Registry, window: () => WriteWindow): WindowMetrics => {
  const work = createHistogram(registry, 'quorate_write_work_seconds', WORK_BUCKETS);
  const rejected = createCounter(registry, 'quorate_write_refused_total');
  registerReading(registry, 'quorate_write_queue_size', () => window().waiting());
  registerReading(registry, 'quorate_write_window_size', () => window().size());
  return { onFinished: (tookMs) => work.observe(tookMs / 1_000), onRejected: () => rejected.inc() };
};
