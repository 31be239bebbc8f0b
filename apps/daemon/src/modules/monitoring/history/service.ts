/**
 * The metrics history of this replica. It records the replica and its host, collects the other replicas, and stores
 * what `compute-history` collects from the nodes. It needs neither etcd nor a quorum. See DESIGN.md.
 */

import { join } from 'node:path';
import { getAgentDir } from '@quorate/agent/agent-dir';
import type { TrendsOutput } from '@quorate/core/api/diagnostics';
import type { HistoryOutput, HistoryRange, HostLoadOutput } from '@quorate/core/api/history';
import { HOST_METRICS, VM_METRICS } from '@quorate/core/api/history-metrics';
import type { Disk } from '@quorate/core/cluster/disk';
import { TREND_METRICS } from '@quorate/core/health/trend-metrics';
import { describeGrid, planGrid } from '@quorate/core/history/grid';
import {
  HistoryDigestSchema,
  type HistoryRequest,
  type HistoryRow,
  HistoryRowsSchema,
  RecentMetricsSchema,
} from '@quorate/core/history/wire';
import { MINUTE_MS } from '@quorate/core/units';
import { readHostUsage } from '@quorate/host/host-stats';
import { startMetricsRecorder } from '@quorate/host/metrics-recorder';
import { runLoop } from '@quorate/kit/loop';
import { parseSummary, readSummary } from '@quorate/kit/metric-summary';
import type * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { Sampler } from '../metrics/sampler';
import { COLLECT_EVERY_MS, createCollector, type HostReport } from './collector';
import { fillGaps, type HistoryPeer } from './fill-gaps';
import { toReplicaValues, toTrendValues } from './replica-metrics';
import type { HistoryWindow, SeriesSelector } from './store';
import { createStoreThread, type ThreadDeps } from './store-thread';

type HistoryContext = Pick<
  ServiceContext,
  'client' | 'clock' | 'closer' | 'config' | 'logger' | 'observer' | 'paths' | 'self' | 'signal'
> & {
  readonly disks: { readonly now: () => readonly Disk[] };
  readonly sampler: Sampler;
};
type SeriesQuery = HistoryWindow & { readonly metrics: readonly { readonly id: string }[] };

const MAX_LOAD_AGE_MS = 3 * MINUTE_MS;
const TIMEOUT_MS = { recent: 4_000, copy: 30_000 };
/** Gaps are looked for soon after the start, when this replica knows the others, and then rarely. */
const FILL_EVERY_MS = { starting: 20_000, running: 10 * MINUTE_MS };
const STARTING_FILLS = 3;

/** Keeps the latest load of each host in memory. */
const createLoadCache = ({ clock }: HistoryContext) => {
  const loads = new Map<string, { readonly atMs: number; readonly load: string }>();
  return {
    note: ({ host, load }: Pick<HostReport, 'host' | 'load'>): void => {
      if (load !== null) loads.set(host, { atMs: clock.now(), load });
    },
    list: (): HostLoadOutput['hosts'] => {
      for (const [name, { atMs }] of loads) if (clock.now() - atMs > MAX_LOAD_AGE_MS) loads.delete(name);
      return [...loads]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([name, { atMs, load }]) => {
          const stats = readSummary(parseSummary(load), HOST_METRICS.length);
          const entries = HOST_METRICS.flatMap(({ id }, index) => (stats[index] ? [[id, stats[index].average]] : []));
          return { name, at: new Date(atMs).toISOString(), metrics: Object.fromEntries(entries) };
        });
    },
  };
};

const startRecordingReplica = (context: HistoryContext) => {
  const recorder = startMetricsRecorder(context);
  let previousUsage = readHostUsage();
  context.sampler.onSample((etcd) => {
    const usage = readHostUsage();
    const diskFreeBytes = context.disks.now().find(({ use }) => use === 'data')?.freeBytes ?? null;
    recorder.record('replica', toReplicaValues({ etcd, diskFreeBytes, usage, previousUsage }));
    previousUsage = usage;
  });
  return recorder;
};

/** Returns the other replicas that respond, with the functions that call their listeners. */
const listPeers = ({ client, observer, signal }: HistoryContext) =>
  observer.feed.get().members.flatMap(({ isSelf, name, phase, replicaUrl: url }) => {
    if (isSelf || url === null || name === '' || phase === 'unreachable') return [];
    const call = async <S extends z.ZodType>(body: HistoryRequest, schema: S) => {
      const timeoutMs = body.kind === 'recent' ? TIMEOUT_MS.recent : TIMEOUT_MS.copy;
      return client().call({ url, method: 'POST', path: '/v1/replica/history', body, schema, signal, timeoutMs });
    };
    const peer: HistoryPeer = {
      readDigest: () => call({ kind: 'digest' }, HistoryDigestSchema),
      readRows: (input) => call({ kind: 'rows', ...input }, HistoryRowsSchema),
    };
    return [{ ...peer, name, readRecent: (minutes: number) => call({ kind: 'recent', minutes }, RecentMetricsSchema) }];
  });

const toReplicaRows = ({ host, minutes }: HostReport): HistoryRow[] =>
  minutes.flatMap(({ minute: start, summaries }) =>
    summaries.flatMap(([kind, summary]) =>
      kind === 'host' || kind === 'replica'
        ? [{ kind, subject: host, host, name: host, start, minutes: 1, summary }]
        : [],
    ),
  );

/** Starts recording. Reads throw `HISTORY_UNAVAILABLE` if the disk fails. */
export const startHistoryService = (context: HistoryContext, loadProgram: ThreadDeps['loadProgram']) => {
  const { clock, config, observer, signal } = context;
  const logger = context.logger.child({ component: 'history' });
  const offReason = config.history.enabled
    ? null
    : 'The metrics history is off, because history.enabled is false on this host.';
  if (offReason !== null) logger.info({ reason: offReason }, 'this replica keeps no metrics history');
  const directory = join(context.paths.dataDir, 'history');
  const etcdDirectories = { dir: getAgentDir(context.paths.dataDir), etcdDir: context.paths.etcdDataDir };
  const settings = { directory, maxBytes: config.history.max_bytes, etcdDirectories };
  const store = createStoreThread(settings, { logger, loadProgram });
  context.closer.push('history', store.close);
  const recorder = startRecordingReplica(context);
  const loads = createLoadCache(context);

  /** Notes the hosts' load, and stores rows of single minutes. */
  const add = async (reports: readonly HostReport[], rows: readonly HistoryRow[]): Promise<void> => {
    for (const report of reports) loads.note(report);
    if (offReason === null && rows.length > 0) await store.call('write', [1, rows, clock.now()], signal);
  };
  const collect = createCollector({
    clock,
    listHosts: () => [context.self().name, ...listPeers(context).map(({ name }) => name)],
    fetch: async (host, minutes) =>
      host === context.self().name
        ? recorder.recent(minutes)
        : (listPeers(context)
            .find(({ name }) => name === host)
            ?.readRecent(minutes) ?? Promise.reject()),
  });
  const collectReplicas = () => collect().then((reports) => add(reports, reports.flatMap(toReplicaRows)));
  runLoop({ name: 'replica-history', everyMs: COLLECT_EVERY_MS, logger, signal, run: collectReplicas });
  let fills = 0;
  const fill = (): Promise<void> => {
    fills += 1;
    return fillGaps({ store, clock, isStarting: fills <= STARTING_FILLS }, listPeers(context), signal);
  };
  const everyMs = () => (fills < STARTING_FILLS ? FILL_EVERY_MS.starting : FILL_EVERY_MS.running);
  if (offReason === null) runLoop({ name: 'history-gaps', everyMs, logger, signal, run: fill });

  const toQuery = ({ metrics, ...window }: SeriesQuery) => ({
    ...window,
    nowMs: clock.now(),
    metricIds: metrics.map(({ id }) => id),
  });
  const read = async (
    selector: SeriesSelector,
    query: SeriesQuery,
    readSignal: AbortSignal,
  ): Promise<HistoryOutput> => {
    if (offReason !== null) return { offReason, ...describeGrid(planGrid(query.range, clock.now())), series: {} };
    const { grid, series, hosts } = await store.call('readSeries', [selector, toQuery(query)], readSignal);
    return { offReason, ...describeGrid(grid), series, hosts };
  };
  return {
    offReason,
    add,
    read,
    listLoads: loads.list,
    readHostedVms: async (host: string, window: HistoryWindow, readSignal: AbortSignal) =>
      offReason === null
        ? store.call('readHostedVms', [host, toQuery({ ...window, metrics: VM_METRICS })], readSignal)
        : { grid: planGrid(window.range, clock.now()), vms: [] },
    /** Returns the metrics of all members, including those that are down. */
    trends: async (range: HistoryRange, readSignal: AbortSignal): Promise<TrendsOutput> => {
      // A fixed end gives all replicas the same steps.
      const query = {
        range: { ...range, until: range.until ?? toFinishedMinute(clock.now()) },
        metrics: TREND_METRICS,
      };
      const names = observer.feed.get().members.map(({ id, name }) => name || id);
      const results = await Promise.all(names.map((subject) => read({ kind: 'replica', subject }, query, readSignal)));
      const { from, stepSeconds, count } = results[0] ?? describeGrid(planGrid(range, clock.now()));
      const replicas = results.map(({ series }, index) => ({
        replica: names[index] ?? '',
        metrics: offReason === null ? toTrendValues(series) : null,
        problem: offReason,
      }));
      return { from, stepSeconds, count, replicas };
    },
    /** Responds to another replica. Without a history, the digest is empty, so no replica requests rows. */
    handleRequest: async (request: HistoryRequest, readSignal: AbortSignal) => {
      if (request.kind === 'recent') return recorder.recent(request.minutes);
      if (offReason !== null) return { steps: [] };
      return request.kind === 'rows'
        ? store.call('readRows', [request], readSignal)
        : store.call('readDigest', [], readSignal);
    },
  };
};
export type HistoryService = ReturnType<typeof startHistoryService>;

const toFinishedMinute = (nowMs: number): string => new Date(nowMs - (nowMs % MINUTE_MS)).toISOString();
