/** The history database of one replica. All functions block, so the replica calls them in a thread. See DESIGN.md. */

import { closeSync, mkdirSync, openSync, rmSync, statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type EtcdDirectories, getGuestMarginBytes, readEtcdSpace } from '@quorate/agent/etcd-reserve';
import type { HistoryOutput, HistoryRange } from '@quorate/core/api/history';
import { getLowSpaceThreshold } from '@quorate/core/cluster/disk';
import { type Grid, planGrid, TIERS } from '@quorate/core/history/grid';
import type { HistoryDigest, HistoryRow, HistoryRows, HistoryRowsInput } from '@quorate/core/history/wire';
import { MIB, MINUTE_MS } from '@quorate/core/units';
import { addSummary, createSummaries, readSummary } from '@quorate/kit/metric-summary';
import { type Database, isCorruptionError, openDatabase } from './sqlite';
import { createRetention, createTables, createWriter, DAY_MINUTES } from './tables';

export type StoreSettings = {
  readonly directory: string;
  readonly maxBytes: number;
  /** The directories from which the space that etcd needs is measured. */
  readonly etcdDirectories?: EtcdDirectories;
};
/** Selects a subject's series on one host, or on all hosts if `host` is absent. */
export type SeriesSelector = Pick<HistoryRow, 'kind' | 'subject'> & { readonly host?: string };
/** `sinceMs` is when the subject was created. Earlier minutes belong to a deleted subject of the same name. */
export type HistoryWindow = { readonly range: HistoryRange; readonly sinceMs?: number };
type Query = HistoryWindow & { readonly nowMs: number; readonly metricIds: readonly string[] };
type StoredSeries = { id: number; subject: string; host: string; name: string; firstDay: number; lastDay: number };

/** A history of this size is kept even on a nearly full disk. */
const MIN_BYTES = 16 * MIB;
/** The share of the size limit that stays free for the writes between two trims. */
const HEADROOM = 0.05;
/** A clock that is set far ahead for a short time must not delete the whole history. */
const MAX_TRIMMED_STEPS = 20;
const ROWS_PER_PAGE = 2_000;

/**
 * Returns the stored steps that fill a grid from `sinceMs`. The step that contains that time may also contain earlier
 * minutes, so its remainder is read from the finer tiers.
 */
const planReads = ({ firstMinute, count, stepMinutes, tierMinutes }: Grid, sinceMs = 0) => {
  const sinceMinute = Math.max(firstMinute, Math.floor(sinceMs / MINUTE_MS));
  const tiers = TIERS.map((tier) => tier.stepMinutes).filter((tier) => tier <= tierMinutes);
  const starts = tiers.map((tier) => Math.ceil(sinceMinute / tier) * tier);
  const end = firstMinute + count * stepMinutes;
  return tiers
    .map((tier, index) => ({ tier, from: starts[index] ?? end, to: Math.min(end, starts[index + 1] ?? end) }))
    .filter(({ from, to }) => from < to);
};

const createReader = (database: Database, plan: (query: Query) => Grid) => {
  const columns = 'SELECT id, subject, host, name, firstDay, lastDay FROM series';
  const selectBySubject = database.prepare<StoredSeries>(
    `${columns} WHERE kind = ? AND subject = ? AND host = coalesce(?, host)`,
  );
  const selectByHost = database.prepare<StoredSeries>(`${columns} WHERE kind = 'vm' AND host = ?`);
  // CROSS JOIN makes SQLite look up one row per step instead of scanning the rows of all series.
  // Text is much cheaper to return than blobs, each of which needs its own ArrayBuffer.
  const selectPoints = database.prepare<{ start: number; hex: string }>(`
    SELECT p.start, hex(p.summary) AS hex
    FROM steps s CROSS JOIN points p ON p.tier = s.tier AND p.start = s.start AND p.series = ?
    WHERE s.tier = ? AND s.start >= ? AND s.start < ?`);
  const readPoints = ({ id, firstDay, lastDay }: StoredSeries, grid: Grid, { sinceMs }: Query) =>
    planReads(grid, sinceMs)
      .flatMap(({ tier, from, to }) =>
        selectPoints.all(id, tier, Math.max(from, firstDay * DAY_MINUTES), Math.min(to, (lastDay + 1) * DAY_MINUTES)),
      )
      .map(({ start, hex }) => ({ start, summary: Buffer.from(hex, 'hex') }));
  return {
    /** Returns the averages and maximums of a subject for each step. */
    readSeries: ({ kind, subject, host }: SeriesSelector, query: Query) => {
      const grid = plan(query);
      const { metricIds } = query;
      const summaries = createSummaries(metricIds.length, grid.count);
      const hosts = new Set<string>();
      for (const found of selectBySubject.all(kind, subject, host ?? null))
        for (const { start, summary } of readPoints(found, grid, query)) {
          const target = summaries[Math.floor((start - grid.firstMinute) / grid.stepMinutes)];
          if (target !== undefined) addSummary(target, summary);
          hosts.add(found.host);
        }
      const steps = summaries.map((summary) => readSummary(summary, metricIds.length));
      const series: HistoryOutput['series'] = {};
      for (const [index, id] of metricIds.entries())
        series[id] = {
          average: steps.map((stats) => stats[index]?.average ?? null),
          maximum: steps.map((stats) => stats[index]?.maximum ?? null),
        };
      return { grid, series, hosts: [...hosts].sort() };
    },
    /** Returns the statistics of each VM for the time in which it ran on the host, by the index of the metric. */
    readHostedVms: (host: string, query: Query) => {
      const planned = plan(query);
      const vms = selectByHost.all(host).flatMap((found) => {
        const totals = query.metricIds.map(() => ({ samples: 0, sum: 0, maximum: 0 }));
        for (const { summary } of readPoints(found, planned, query))
          for (const [index, stats] of readSummary(summary, totals.length).entries()) {
            const total = totals[index];
            if (stats === null || total === undefined) continue;
            total.samples += stats.samples;
            total.sum += stats.samples * stats.average;
            total.maximum = Math.max(total.maximum, stats.maximum);
          }
        return totals.some(({ samples }) => samples > 0) ? [{ id: found.subject, name: found.name, totals }] : [];
      });
      return { grid: planned, vms };
    },
  };
};

/** Creates the function that returns a page of rows for another replica. */
const createPageReader = (database: Database) => {
  const select = database.prepare<Omit<HistoryRow, 'summary'> & { id: number; summary: Uint8Array }>(`
    SELECT id, kind, subject, host, name, start, minutes, summary FROM points CROSS JOIN series ON id = series
    WHERE tier = ? AND start = ? AND series > ? ORDER BY series LIMIT ${ROWS_PER_PAGE}`);
  return ({ stepMinutes, starts, after }: HistoryRowsInput): HistoryRows => {
    const rows: HistoryRow[] = [];
    for (const [index, start] of starts.entries()) {
      const found = select.all(stepMinutes, start, index === 0 ? after : 0);
      for (const { id: _, summary, ...row } of found)
        rows.push({ ...row, summary: Buffer.from(summary).toString('base64') });
      if (found.length === ROWS_PER_PAGE) return { rows, finishedSteps: index, after: found.at(-1)?.id ?? 0 };
      if (rows.length >= ROWS_PER_PAGE) return { rows, finishedSteps: index + 1, after: 0 };
    }
    return { rows, finishedSteps: starts.length, after: 0 };
  };
};

/**
 * Returns by how many bytes the file may grow. Like uploads, the history must neither trigger the health check for low
 * disk space nor take the space below which guests are paused. `etcdBytes` is the latter on a disk with etcd.
 */
export const getGrowthBytes = (disk: Readonly<Record<'freeBytes' | 'totalBytes', number>>, etcdBytes = 0): number => {
  const { freeBytes, totalBytes } = disk;
  const reserveBytes = Math.max(getLowSpaceThreshold(totalBytes), getGuestMarginBytes(totalBytes), etcdBytes);
  return Math.max(0, freeBytes - reserveBytes);
};

const createOperations = (database: Database, { directory, maxBytes, etcdDirectories }: StoreSettings) => {
  createTables(database);
  const retention = createRetention(database);
  const write = createWriter(database);
  const selectSteps = database.prepare<{ tier: number; start: number; minutes: number }>('SELECT * FROM steps');
  const getOldestMinutes = (nowMs: number) =>
    new Map<number, number>(
      TIERS.map((tier) => [tier.stepMinutes, retention.getOldestMinute(tier, nowMs / MINUTE_MS)]),
    );
  const getLimitBytes = (): number => {
    const { bavail, blocks, bsize } = statfsSync(directory);
    const disk = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    const etcd = etcdDirectories && readEtcdSpace(etcdDirectories);
    const sharesDisk = etcd && statSync(etcd.path).dev === statSync(directory).dev;
    const etcdBytes = sharesDisk ? etcd.keptBytes - etcd.fileBytes : 0;
    const availableBytes = retention.getSize().fileBytes + getGrowthBytes(disk, etcdBytes);
    return Math.min(maxBytes, Math.max(MIN_BYTES, availableBytes));
  };
  const plan = ({ range, nowMs }: Query): Grid =>
    planGrid(range, nowMs, (tier) => retention.getOldestMinute(tier, nowMs / MINUTE_MS));
  return {
    ...createReader(database, plan),
    readRows: createPageReader(database),
    getSize: retention.getSize,
    /** Stores rows of one tier, and deletes old steps. Throws if the history stays above its size limit. */
    write: (stepMinutes: number, rows: readonly HistoryRow[], nowMs: number): void => {
      const limitBytes = getLimitBytes();
      retention.trim(nowMs / MINUTE_MS, { maxBytes: limitBytes * (1 - HEADROOM), maxSteps: MAX_TRIMMED_STEPS });
      if (retention.getSize().usedBytes > limitBytes) throw new Error('the metrics history has reached its size limit');
      const oldestMinute = getOldestMinutes(nowMs).get(stepMinutes) ?? Number.POSITIVE_INFINITY;
      write(
        stepMinutes,
        rows.filter(({ start }) => start + stepMinutes > oldestMinute && start * MINUTE_MS <= nowMs),
      );
    },
    readDigest: (): HistoryDigest => ({
      steps: selectSteps.all().map(({ tier, start, minutes }) => [tier, start, minutes]),
    }),
    /** Returns the steps in which another replica has more minutes, and that this replica would keep. */
    findGaps: (other: HistoryDigest, nowMs: number): HistoryDigest['steps'] => {
      const own = new Map(selectSteps.all().map(({ tier, start, minutes }) => [`${tier} ${start}`, minutes]));
      const oldestMinutes = getOldestMinutes(nowMs);
      return other.steps.filter(
        ([tier, start, minutes]) =>
          start + tier > (oldestMinutes.get(tier) ?? Number.POSITIVE_INFINITY) &&
          minutes > (own.get(`${tier} ${start}`) ?? 0),
      );
    },
  };
};
export type StoreOperations = ReturnType<typeof createOperations>;

/** The messages between `store-thread.ts` and `store-program.ts`. */
export type StoreRequest =
  | {
      readonly kind: 'call';
      readonly id: number;
      readonly operation: keyof StoreOperations;
      readonly args: readonly unknown[];
    }
  | { readonly kind: 'close' };
export type StoreReply =
  | { readonly kind: 'result'; readonly id: number; readonly result: unknown }
  | { readonly kind: 'failure'; readonly id: number; readonly message: string }
  | { readonly kind: 'reset'; readonly message: string };

/**
 * Creates the store, which opens its file on first use. A corrupt file is deleted and replaced with an empty one, which
 * the other replicas fill again.
 *
 * @param onReset - Called with SQLite's error when a corrupt file is deleted.
 */
export const createHistoryStore = (settings: StoreSettings, onReset: (error: unknown) => void = () => undefined) => {
  const file = join(settings.directory, 'metrics-v1.db');
  let database: Database | null = null;
  let operations: StoreOperations | null = null;
  const close = (): void => {
    const opened = database;
    database = null;
    operations = null;
    opened?.close();
  };
  const open = (): StoreOperations => {
    close();
    mkdirSync(settings.directory, { recursive: true, mode: 0o700 });
    // SQLite would create the file with mode 0644. Its other files get the mode of this one.
    closeSync(openSync(file, 'a', 0o600));
    database = openDatabase(file);
    operations = createOperations(database, settings);
    return operations;
  };
  return {
    close,
    /** Calls `work` with the open store, and once more if the file was corrupt. Throws the errors of the disk. */
    use: <T>(work: (operations: StoreOperations) => T): T => {
      try {
        return work(operations ?? open());
      } catch (error) {
        if (!isCorruptionError(error)) throw error;
        close();
        for (const suffix of ['-wal', '-shm', '']) rmSync(`${file}${suffix}`, { force: true });
        onReset(error);
        return work(open());
      }
    },
  };
};
