/**
 * Aggregates the metrics recorder's points and one host sample per minute into the rows of the metrics history. It has
 * no timer of its own, and keeps only the current and the previous minute in memory.
 */
import type { TrendGrid, TrendsInput, TrendValues } from '@quorate/core/api/diagnostics';
import { METRICS_STEPS, type MetricsPoint } from '@quorate/core/api/metrics';
import { aggregateSamples } from '@quorate/core/health/trend-metrics';
import type { HostUsage } from '@quorate/host/host-stats';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { readTrends, type TrendRow, writeTrendRow } from './trend-file';

type TrendsDeps = {
  readonly file: string;
  /** The cluster clock, so that the rows of all replicas share one time axis. */
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly memberId: () => string;
  readonly readHostUsage: () => HostUsage;
  readonly diskFreeBytes: () => number | null;
};
type MinuteSamples = { readonly minute: number; readonly since: HostUsage; readonly points: MetricsPoint[] };

const MINUTE_MS = 60_000;

/** Creates the recorder and reader of this replica's metrics history. */
export const createTrends = (deps: TrendsDeps) => {
  let currentMinute: MinuteSamples | null = null;
  let previousRow: TrendRow | null = null;
  /** The write in progress. Recording never waits for it, so rows are dropped while the disk hangs. */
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
    record: (point: MetricsPoint): void => {
      const minute = Math.floor(deps.clock.now() / MINUTE_MS);
      if (currentMinute?.minute !== minute) {
        const now = deps.readHostUsage();
        if (currentMinute !== null) {
          previousRow = toTrendRow(deps, currentMinute, now);
          writing ??= write(previousRow);
        }
        currentMinute = { minute, since: now, points: [] };
      }
      currentMinute.points.push(point);
    },
    /** Writes the current, incomplete minute, unless another write is in progress. */
    close: async (): Promise<void> => {
      if (writing === null && currentMinute !== null)
        await write(toTrendRow(deps, currentMinute, deps.readHostUsage()));
    },
    read: (grid: TrendGrid, signal: AbortSignal): Promise<TrendValues> => {
      const unwritten = [previousRow, currentMinute && toTrendRow(deps, currentMinute, deps.readHostUsage())].filter(
        (row) => row !== null,
      );
      return readTrends(deps.file, { ...grid, unwritten }, signal);
    },
  };
};

/**
 * Computes the steps that cover a time span. Steps start at multiples of their length, so a chart keeps its shape when
 * it is reloaded.
 */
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

const toTrendRow = (deps: TrendsDeps, { minute, since, points }: MinuteSamples, now: HostUsage): TrendRow => {
  const mean = (select: (point: MetricsPoint) => number | null) => aggregateSamples(points.map(select), 'mean');
  const max = (select: (point: MetricsPoint) => number | null | undefined) =>
    aggregateSamples(points.map(select), 'most');
  const allMs = now.allMs - since.allMs;
  const values = {
    cpuPercent: allMs > 0 ? Math.min(100, Math.max(0, 100 - (100 * (now.idleMs - since.idleMs)) / allMs)) : null,
    memoryFreeBytes: now.availableBytes,
    diskFreeBytes: deps.diskFreeBytes(),
    daemonBytes: now.residentBytes,
    writesPerSecond: mean(({ writes }) => (writes?.count ?? 0) / METRICS_STEPS.fine.stepSeconds),
    writeP99Ms: max(({ writes }) => writes?.p99Ms),
    confirmedReadMs: max(({ confirmedReadMs }) => confirmedReadMs),
    fsyncMs: mean(({ fsyncMs }) => fsyncMs),
    lagEntries: max(({ lag }) => lag[deps.memberId()]),
    dbSizeBytes: max(({ dbSizeBytes }) => dbSizeBytes),
  };
  return { minute, values };
};
