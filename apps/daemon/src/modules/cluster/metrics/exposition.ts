import type { ClusterStatus } from '@quorate/core/api/cluster';
import { SeveritySchema } from '@quorate/core/health/condition';
import type { Clock } from '@quorate/kit/clock';
import { lazy } from '@quorate/kit/lazy';
import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from 'prom-client';
import { type BackupFigures, registerBackupGauges } from './backup-gauges';
import { createJobFigures, type JobFigures } from './job-figures';
import { type QueueFigures, registerQueueGauges } from './queue-gauges';

/** Bounds in seconds: a commit takes about 1 ms, an election about 1.3 s, a write is refused after 3.5 s. */
const WRITE_BUCKETS = [0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.125, 0.25, 0.5, 1, 2, 4];

export type Exposition = {
  readonly contentType: string;
  readonly noteWrite: (durationMs: number) => void;
  readonly jobs: JobFigures;
  readonly window: WindowFigures;
  /** The metrics now, in the Prometheus text format. */
  readonly text: () => Promise<string>;
};

export type ExpositionPorts = {
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Jobs by queue and phase: sums that are kept, never a scan. */
  readonly queues: (signal: AbortSignal) => Promise<QueueFigures>;
  /** Until the database of this replica is full, as it grows; null: not known, or it does not grow. */
  readonly fullInMs: () => number | null;
  readonly backups: () => BackupFigures;
  readonly window: () => { readonly waiting: () => number; readonly size: () => number };
};

/** What monitoring reads of this replica. Gauges are drawn from the picture of the cluster when they are asked for. */
export const createExposition = (status: () => ClusterStatus, ports: ExpositionPorts): Exposition => {
  const registry = new Registry();
  // To measure its event loop the process wakes a hundred times a second: not before somebody reads that.
  const watchProcess = lazy(() => collectDefaultMetrics({ register: registry }));
  const writes = new Histogram({
    name: 'quorate_write_duration_seconds',
    help: 'Latency of etcd transactions committed by this replica.',
    buckets: WRITE_BUCKETS,
    registers: [registry],
  });
  const figures: readonly [name: string, help: string, read: (status: ClusterStatus) => number | null][] = [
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
      () => toSeconds(ports.fullInMs()),
    ],
    [
      'quorate_database_full',
      'Whether an etcd NOSPACE alarm is blocking writes (1 or 0).',
      ({ healthChecks }) => Number(healthChecks.some(({ code }) => code === 'ALARM_NOSPACE')),
    ],
  ];
  for (const [name, help, read] of figures) {
    const gauge: Gauge = new Gauge({
      name,
      help,
      registers: [registry],
      collect: () => {
        const value = read(status());
        // Unknown is absent, not zero.
        if (value === null) gauge.remove();
        else gauge.set(value);
      },
    });
  }
  const conditions: Gauge<'severity'> = new Gauge({
    name: 'quorate_health_checks_failing',
    help: 'Number of failing health checks, by severity.',
    labelNames: ['severity'],
    registers: [registry],
    collect: () => {
      for (const severity of SeveritySchema.options)
        conditions.set({ severity }, status().healthChecks.filter((one) => one.severity === severity).length);
    },
  });
  registerBackupGauges(registry, ports.backups);
  registerQueueGauges(registry, { clock: ports.clock, read: ports.queues });
  return {
    jobs: createJobFigures(registry),
    window: createWindowFigures(registry, ports.window),
    contentType: registry.contentType,
    noteWrite: (durationMs) => writes.observe(durationMs / 1_000),
    text: () => {
      watchProcess();
      return registry.metrics();
    },
  };
};

const toSeconds = (ms: number | null): number | null => (ms === null ? null : Math.round(ms / 1_000));

const WORK_BUCKETS = [0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.125, 0.25, 0.5, 1, 2, 4, 8, 30];

type WindowFigures = {
  readonly worked: (tookMs: number) => void;
  readonly refused: () => void;
};
type Window = { readonly waiting: () => number; readonly size: () => number };

/** The window of writes, under our names; the specification's stand in the help texts. */
const createWindowFigures = (registry: Registry, window: () => Window): WindowFigures => {
  const registers = [registry];
  const work = new Histogram({
    name: 'quorate_write_work_seconds',
    help: 'Duration of rate-limited write requests (work_timer).',
    buckets: WORK_BUCKETS,
    registers,
  });
  const refused = new Counter({
    name: 'quorate_write_refused_total',
    help: 'Total number of write requests rejected with TOO_MANY_UPDATES.',
    registers,
  });
  const gauge = (name: string, help: string, read: () => number): void => {
    const own: Gauge = new Gauge({ name, help, registers, collect: () => own.set(read()) });
  };
  gauge(
    'quorate_write_queue_size',
    'Number of pending write requests on this replica, excluding those from administrators (queue_size).',
    () => window().waiting(),
  );
  gauge('quorate_write_window_size', 'Current limit on pending write requests on this replica (window_size).', () =>
    window().size(),
  );
  return { worked: (tookMs) => work.observe(tookMs / 1_000), refused: () => refused.inc() };
};
