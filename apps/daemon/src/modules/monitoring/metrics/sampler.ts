/**
 * Samples this replica every few seconds for the metrics history, the database size forecast and the state of its Raft
 * links. It never writes to the cluster, and each sample costs at most one scrape of etcd's metrics and one
 * linearizable read.
 */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { PeerLink } from '@quorate/core/cluster/links';
import { FORECAST_LIVE_RATIO } from '@quorate/core/health/database-space';
import { addSizePoint, forecastFull, type SizePoint } from '@quorate/core/health/forecast';
import type { EtcdClient, EtcdStatus } from '@quorate/etcd/api';
import { computePeerLinks, type EtcdMetrics } from '@quorate/etcd/parse-metrics';
import { percentile } from '@quorate/host/percentile';
import type { Clock } from '@quorate/kit/clock';

export const SAMPLE_INTERVAL_MS = 5_000;
/** The number of write durations kept per sample. It is enough for a 99th percentile and bounds memory use. */
const MAX_WRITES = 512;
/**
 * While the cluster is idle, etcd's metrics are scraped only once in this many samples. They change little then, and a
 * scrape costs etcd more than a second of idling does. Without other members, they do not change at all.
 */
const IDLE_SAMPLES_PER_SCRAPE = 6;

type SamplerDeps = {
  readonly clock: Clock;
  readonly readMetrics: (signal: AbortSignal) => Promise<EtcdMetrics>;
  /** Performs any linearizable read, with the etcd client's timeout. */
  readonly confirm: (signal: AbortSignal) => Promise<unknown>;
  readonly etcdStatus: () => EtcdStatus | null;
  readonly status: () => ClusterStatus;
  /** Returns the value of the observer's `changes`, or null while a client views the status. */
  readonly getUnviewedVersion?: () => unknown;
  readonly quotaBytes: number;
  /** Returns the space that compaction and eviction could not free. */
  readonly liveBytes: () => number;
};

/** The measurements of one interval, as `TREND_METRICS` defines them. Null means that nothing was measured. */
export type EtcdSample = Readonly<
  Record<'writesPerSecond' | 'writeP99Ms' | 'confirmedReadMs' | 'fsyncMs' | 'lagEntries' | 'dbSizeBytes', number | null>
>;

export type Sampler = {
  /** Takes one sample. The caller runs the loop. */
  readonly measure: (signal: AbortSignal) => Promise<void>;
  /** Sets the only listener for new samples. */
  readonly onSample: (listener: (sample: EtcdSample) => void) => void;
  readonly links: () => readonly PeerLink[];
  readonly recordWrite: (durationMs: number) => void;
  /**
   * Returns the estimated time until the database is full, based on the last day, or null if it is unknown or the
   * database is not growing. Each sample updates the estimate.
   */
  readonly fullInMs: () => number | null;
};

export const createSampler = (deps: SamplerDeps): Sampler => {
  let sizes: readonly SizePoint[] = [];
  let links: readonly PeerLink[] = [];
  let previousMetrics: EtcdMetrics | null = null;
  let writesMs: number[] = [];
  let writeCount = 0;
  let fullInMs: number | null = null;
  let sampleListener: (sample: EtcdSample) => void = () => undefined;
  let lastScrape: { readonly version: unknown; samplesSince: number } = { version: null, samplesSince: 0 };
  const readMetrics = async (signal: AbortSignal): Promise<EtcdMetrics | null> => {
    const version = deps.getUnviewedVersion?.() ?? null;
    lastScrape.samplesSince += 1;
    if (
      previousMetrics !== null &&
      version !== null &&
      version === lastScrape.version &&
      (deps.status().members.length === 1 || lastScrape.samplesSince < IDLE_SAMPLES_PER_SCRAPE) &&
      links.every(({ isUp }) => isUp)
    )
      return previousMetrics;
    lastScrape = { version, samplesSince: 0 };
    return deps.readMetrics(signal).catch(() => null);
  };

  return {
    fullInMs: () => fullInMs,
    onSample: (listener) => {
      sampleListener = listener;
    },
    links: () => links,
    recordWrite: (durationMs) => {
      writeCount += 1;
      // Reservoir sampling (Vitter's algorithm R) gives every write in the interval the same chance of being kept.
      if (writesMs.length < MAX_WRITES) writesMs.push(durationMs);
      else {
        const at = Math.floor(Math.random() * writeCount);
        if (at < MAX_WRITES) writesMs[at] = durationMs;
      }
    },
    measure: async (signal) => {
      const metrics = await readMetrics(signal);
      signal.throwIfAborted();
      const fsyncMs = metrics && previousMetrics ? meanFsyncMs(metrics, previousMetrics) : null;
      // Without metrics, the state of the links is unknown, which is different from down.
      links = metrics ? computePeerLinks(metrics, previousMetrics, links) : [];
      previousMetrics = metrics;
      const confirmedReadMs = await timeRead(deps, signal);
      signal.throwIfAborted();
      const etcd = deps.etcdStatus();
      sampleListener({
        writesPerSecond: writeCount / (SAMPLE_INTERVAL_MS / 1_000),
        writeP99Ms: writeCount === 0 ? null : percentile(writesMs, 0.99),
        confirmedReadMs,
        fsyncMs,
        lagEntries: deps.status().members.find(({ isSelf }) => isSelf)?.lagEntries ?? null,
        dbSizeBytes: etcd === null ? null : Number(etcd.dbSizeBytes),
      });
      writesMs = [];
      writeCount = 0;
      if (etcd !== null) sizes = addSizePoint(sizes, { atMs: deps.clock.now(), inUseBytes: Number(etcd.dbInUseBytes) });
      const isBounded = deps.liveBytes() < FORECAST_LIVE_RATIO * deps.quotaBytes;
      fullInMs = isBounded ? null : forecastFull(sizes, deps.quotaBytes);
    },
  };
};

const timeRead = async (deps: SamplerDeps, signal: AbortSignal): Promise<number | null> => {
  const startedAt = deps.clock.monotonic();
  try {
    await deps.confirm(signal);
    return Math.round((deps.clock.monotonic() - startedAt) * 100) / 100;
  } catch {
    return null;
  }
};

const meanFsyncMs = (current: EtcdMetrics, previousMetrics: EtcdMetrics): number | null => {
  const count = current.fsync.count - previousMetrics.fsync.count;
  const seconds = current.fsync.sumSeconds - previousMetrics.fsync.sumSeconds;
  return count > 0 && seconds >= 0 ? Math.round((seconds / count) * 100_000) / 100 : null;
};

/** Wraps an etcd client so that the duration of every acknowledged transaction is passed to `record`. */
export const timeWrites = <E extends Pick<EtcdClient, 'txn'>>(
  etcd: E,
  clock: Clock,
  record: (durationMs: number) => void,
): E => ({
  ...etcd,
  txn: async (txn, call) => {
    const startedAt = clock.monotonic();
    const result = await etcd.txn(txn, call);
    record(clock.monotonic() - startedAt);
    return result;
  },
});
