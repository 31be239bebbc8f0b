/** Makes one row a minute of the points that are measured anyway, and of one look at the host. It has no timer, and holds nothing but the minute that runs. */
import type { TrendGrid, TrendsInput, TrendValues } from '@quorate/core/api/diagnostics';
import { METRICS_STEPS, type MetricsPoint } from '@quorate/core/api/metrics';
import { condense } from '@quorate/core/health/trend-figures';
import type { HostUse } from '@quorate/host/vitals';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { readTrends, type TrendRow, writeTrendRow } from './trend-file';

type TrendsDeps = {
  readonly file: string;
  /** Of the cluster: the rows of all replicas lie on one axis. */
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly memberId: () => string;
  readonly hostUse: () => HostUse;
  readonly diskFreeBytes: () => number | null;
};
type Minute = { readonly minute: number; readonly since: HostUse; readonly points: MetricsPoint[] };

const MINUTE_MS = 60_000;

export const createTrends = (deps: TrendsDeps) => {
  let running: Minute | null = null;
  let ended: TrendRow | null = null;
  /** Nobody waits for it but the end of the run; while a disk hangs, rows are left out. */
  let writing: Promise<void> | null = null;
  let isFailing = false;

  const write = async (row: TrendRow): Promise<void> => {
    try {
      await writeTrendRow(deps.file, row);
      if (isFailing) deps.logger.info('resumed saving the metrics history');
      isFailing = false;
    } catch (error) {
      if (!isFailing) deps.logger.warn({ err: error }, 'failed to save the metrics history');
      isFailing = true;
    }
    writing = null;
  };

  return {
    note: (point: MetricsPoint): void => {
      const minute = Math.floor(deps.clock.now() / MINUTE_MS);
      if (running?.minute !== minute) {
        const now = deps.hostUse();
        if (running !== null) {
          ended = rowOf(deps, running, now);
          writing ??= write(ended);
        }
        running = { minute, since: now, points: [] };
      }
      running.points.push(point);
    },
    /** Keeps the minute that runs. */
    close: async (): Promise<void> => {
      if (writing === null && running !== null) await write(rowOf(deps, running, deps.hostUse()));
    },
    read: (grid: TrendGrid, signal: AbortSignal): Promise<TrendValues> => {
      const unwritten = [ended, running && rowOf(deps, running, deps.hostUse())].filter((row) => row !== null);
      return readTrends(deps.file, { ...grid, unwritten }, signal);
    },
  };
};

/** Steps that cover the span and begin at multiples of their length, so that a chart that is asked for again keeps its shape. */
export const planGrid = ({ span, until, points }: TrendsInput, nowMs: number): TrendGrid => {
  const lastMinute = Math.floor(Math.min(nowMs, until === undefined ? nowMs : Date.parse(until) - 1) / MINUTE_MS);
  const minutes = Math.ceil(span / MINUTE_MS);
  const stepMinutes = Math.ceil(minutes / points);
  const count = Math.ceil(minutes / stepMinutes);
  return {
    firstMinute: Math.max(0, Math.floor(lastMinute / stepMinutes) + 1 - count) * stepMinutes,
    stepMinutes,
    count,
  };
};

const rowOf = (deps: TrendsDeps, { minute, since, points }: Minute, now: HostUse): TrendRow => {
  const mean = (of: (point: MetricsPoint) => number | null) => condense(points.map(of), 'mean');
  const most = (of: (point: MetricsPoint) => number | null | undefined) => condense(points.map(of), 'most');
  const allMs = now.allMs - since.allMs;
  const values = {
    cpuPercent: allMs > 0 ? Math.min(100, Math.max(0, 100 - (100 * (now.idleMs - since.idleMs)) / allMs)) : null,
    memoryFreeBytes: now.availableBytes,
    diskFreeBytes: deps.diskFreeBytes(),
    daemonBytes: now.residentBytes,
    writesPerSecond: mean(({ writes }) => (writes?.count ?? 0) / METRICS_STEPS.fine.stepSeconds),
    writeP99Ms: most(({ writes }) => writes?.p99Ms),
    confirmedReadMs: most(({ confirmedReadMs }) => confirmedReadMs),
    fsyncMs: mean(({ fsyncMs }) => fsyncMs),
    lagEntries: most(({ lag }) => lag[deps.memberId()]),
    dbSizeBytes: most(({ dbSizeBytes }) => dbSizeBytes),
  };
  return { minute, values };
};
