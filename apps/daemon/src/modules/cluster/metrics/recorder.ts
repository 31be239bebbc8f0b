/**
 * Measures this replica every few seconds and remembers a day of it. Owns the rings of points and the state of this member's links.
 * Never: decides anything, writes anything to the cluster. What it reads of etcd costs one page of text and one confirmed read a turn.
 */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { METRICS_STEPS, type MetricsOutput, type MetricsPoint } from '@quorate/core/api/metrics';
import type { PeerLink } from '@quorate/core/cluster/links';
import { forecastFull, type SizePoint } from '@quorate/core/health/forecast';
import type { EtcdClient, EtcdStatus } from '@quorate/etcd/api';
import { type EtcdMetrics, linksOf } from '@quorate/etcd/parse-metrics';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import type { JobsPart } from './job-figures';
import { createSeries, MAX_WRITES } from './series';

/** A confirmed read that takes longer than this has failed, as any other etcd call would have. */
const READ_MS = 5_000;
/** That page costs etcd more than a second of being idle, and says little new while nothing is written: then one turn of so many reads it. */
const CALM_TURNS = 6;

export type RecorderDeps = {
  readonly clock: Clock;
  readonly readMetrics: (signal: AbortSignal) => Promise<EtcdMetrics>;
  /** Any linearizable read. */
  readonly confirm: (signal: AbortSignal) => Promise<unknown>;
  readonly etcdStatus: () => EtcdStatus | null;
  readonly status: () => ClusterStatus;
  /** The same while nothing is written, every replica answers and nobody looks; else null. */
  readonly unwatched?: () => bigint | null;
  /** What the job queue did since the last call. */
  readonly takeJobs: () => JobsPart;
  readonly quotaBytes: number;
};

export type Recorder = {
  /** One turn; the loop around it is main's. */
  readonly measure: (signal: AbortSignal) => Promise<void>;
  /** The one who is told of each fine point from now on. */
  readonly onPoint: (listener: (point: MetricsPoint) => void) => void;
  readonly links: () => readonly PeerLink[];
  readonly noteWrite: (durationMs: number) => void;
  /** Until the database is full, as it grew in the last day; null: not known, or it does not grow. Reckoned anew with each measure. */
  readonly fullInMs: () => number | null;
  readonly history: (span: '30m' | '24h', about: { replica: string; quotaBytes: number }) => MetricsOutput;
};

export const createRecorder = (deps: RecorderDeps): Recorder => {
  const series = createSeries();
  let links: readonly PeerLink[] = [];
  let before: EtcdMetrics | null = null;
  let writesMs: number[] = [];
  let writeCount = 0;
  let fullInMs: number | null = null;
  let tell: (point: MetricsPoint) => void = () => undefined;
  let read: { readonly mark: bigint | null; turns: number } = { mark: null, turns: 0 };
  const readMetrics = async (signal: AbortSignal): Promise<EtcdMetrics | null> => {
    const mark = deps.unwatched?.() ?? null;
    read.turns += 1;
    if (
      before !== null &&
      mark !== null &&
      mark === read.mark &&
      read.turns < CALM_TURNS &&
      links.every(({ isUp }) => isUp)
    )
      return before;
    read = { mark, turns: 0 };
    return deps.readMetrics(signal).catch(() => null);
  };

  return {
    fullInMs: () => fullInMs,
    onPoint: (listener) => {
      tell = listener;
    },
    links: () => links,
    noteWrite: (durationMs) => {
      writeCount += 1;
      // Reservoir sampling (Vitter, algorithm R): every write of the interval has the same chance to be kept.
      if (writesMs.length < MAX_WRITES) writesMs.push(durationMs);
      else {
        const at = Math.floor(Math.random() * writeCount);
        if (at < MAX_WRITES) writesMs[at] = durationMs;
      }
    },
    measure: async (signal) => {
      const at = new Date(deps.clock.now()).toISOString();
      const metrics = await readMetrics(signal);
      signal.throwIfAborted();
      const fsyncMs = metrics && before ? meanFsyncMs(metrics, before) : null;
      // Without metrics the state of the links is unknown. It does not mean that they are cut.
      links = metrics ? linksOf(metrics, before, links) : [];
      before = metrics;
      const confirmedReadMs = await timeRead(deps, signal);
      signal.throwIfAborted();
      const etcd = deps.etcdStatus();
      const taken = { writesMs, writeCount };
      writesMs = [];
      writeCount = 0;
      series.add({
        at,
        ...taken,
        confirmedReadMs,
        fsyncMs,
        lag: Object.fromEntries(
          deps.status().members.flatMap(({ id, lagEntries }) => (lagEntries === null ? [] : [[id, lagEntries]])),
        ),
        dbSizeBytes: etcd === null ? null : Number(etcd.dbSizeBytes),
        dbInUseBytes: etcd === null ? null : Number(etcd.dbInUseBytes),
        leaderId: deps.status().leaderId,
        jobs: deps.takeJobs(),
      });
      series.fine().slice(-1).forEach(tell);
      fullInMs = forecastFull(sizesOf(series.coarse()), deps.quotaBytes);
    },
    history: (span, about) => {
      const isFine = span === '30m';
      return {
        ...about,
        stepSeconds: METRICS_STEPS[isFine ? 'fine' : 'coarse'].stepSeconds,
        points: [...(isFine ? series.fine() : series.coarse())],
      };
    },
  };
};

const sizesOf = (points: readonly MetricsPoint[]): SizePoint[] =>
  points.flatMap(({ at, dbInUseBytes }) =>
    dbInUseBytes === null ? [] : [{ atMs: Date.parse(at), inUseBytes: dbInUseBytes }],
  );

const timeRead = async (deps: RecorderDeps, signal: AbortSignal): Promise<number | null> => {
  const startedAt = deps.clock.monotonic();
  try {
    await deps.confirm(withTimeout(signal, READ_MS));
    return Math.round((deps.clock.monotonic() - startedAt) * 100) / 100;
  } catch {
    return null;
  }
};

const meanFsyncMs = (now: EtcdMetrics, before: EtcdMetrics): number | null => {
  const count = now.fsync.count - before.fsync.count;
  const seconds = now.fsync.sumSeconds - before.fsync.sumSeconds;
  return count > 0 && seconds >= 0 ? Math.round((seconds / count) * 100_000) / 100 : null;
};

/** The same client, with every acknowledged transaction timed. */
export const timeWrites = <E extends Pick<EtcdClient, 'txn'>>(
  etcd: E,
  clock: Clock,
  note: (durationMs: number) => void,
): E => ({
  ...etcd,
  txn: async (txn, call) => {
    const startedAt = clock.monotonic();
    const result = await etcd.txn(txn, call);
    note(clock.monotonic() - startedAt);
    return result;
  },
});
