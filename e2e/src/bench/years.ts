/**
 * The "years" benchmark compares a three-replica cluster that holds years of data with an empty cluster. Both run at
 * the same time, and each operation alternates between them.
 */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DatabaseUsageSchema } from '@quorate/core/api/database';
import { errorChain } from '@quorate/core/errors/app-error';
import { type Cluster, createCluster } from '../harness/cluster';
import { selfCpuMs } from '../harness/cpu-time';
import { residentBytes } from '../harness/process-tree';
import type { Replica } from '../harness/replica';
import { BLOCK } from './bench-cluster';
import { type BenchContext, type Benchmark, notMeasured, type ResultRow } from './benchmark';
import { killLeader } from './failover';
import { interleave } from './interleaved';
import { readJoinDuration } from './join-time';
import { quorateEndpoints } from './quorate-endpoints';
import { getJson, getNewestSnapshot, takeSnapshot, waitForBackupCopies, waitForVerification } from './snapshots';
import { formatMs, median } from './stats';
import {
  type Amounts,
  FULL_AMOUNTS,
  fillRecords,
  LONG_TIMEOUT_MS,
  ONE_PAGE_AMOUNTS,
  placeSnapshots,
  scaleAmounts,
} from './years-fill';
import {
  measureMs,
  type TimedOperation,
  timeCommand,
  timeEtcdRestart,
  timeFullSearch,
  timeRecordCount,
  timeRequest,
  timeRestart,
  timeSignIn,
} from './years-operations';

type Clusters = { readonly filled: Cluster; readonly empty: Cluster };
/** One value for each cluster. `failed` counts the operations that threw an error and have no time. */
type Pair = Readonly<Record<keyof Clusters, number>> & { readonly failed?: number };
type Bench = Clusters & Pick<BenchContext, 'rounds' | 'log'> & { readonly idleMs: number };

const LIMITS = { call: 1.5, idle: 1.5, start: 2 } as const;
/** Long enough for every expensive background loop of a replica to run once. */
const IDLE_MS = 60_000;
const REQUESTS_PER_ROUND = 3;
/** The maximum number of rounds for operations that take seconds. */
const MAX_SLOW_ROUNDS = 3;
const VOTERS = 3;
/** The last octet of the first replica's address in the empty cluster. */
const EMPTY_CLUSTER_FIRST_HOST = 31;

const LISTS = [
  'users',
  'sessions?all=true',
  'api-tokens',
  'audit',
  'events',
  'jobs',
  'jobs?phase=scheduled',
  'jobs?phase=succeeded',
  'schedules',
  'backups',
];
const SUMMARIES = ['queues', 'backups/status', 'cluster/database'];
/** Searches that match nothing, so that they cover the whole log. */
const LOG_SEARCHES = ['audit?text=nowhere', 'events?text=nowhere', 'jobs?search=nowhere'];
const SEARCHES = [
  ...[
    'users?search=person-77+',
    'sessions?all=true&search=person-77',
    'api-tokens?search=tool-77',
    'schedules?search=report-47',
    'backups?search=on-demand',
  ],
];
const ROUTES = [...LISTS, ...SUMMARIES, ...SEARCHES].map((route) => `/v1/${route}`);

export const largeDatabaseBenchmark: Benchmark = {
  name: 'years',
  run: async (context) => {
    if (process.platform !== 'linux') return [notMeasured('years', 'needs Linux')];
    const { wholeLoopback, build, rounds, share = 1 } = context;
    const startedAt = performance.now();
    const log = (text: string) =>
      context.log(`years, at ${Math.round((performance.now() - startedAt) / 1_000)} s: ${text}`);
    const config = { workers: { backup: { enabled: false, retention: 2 * FULL_AMOUNTS.snapshots } } };
    const common = { block: BLOCK, count: VOTERS, wholeLoopback, binaries: build.binaries, config };
    const filled = await createCluster({ ...common, dir: path.join(context.dir, 'filled') });
    const empty = await createCluster({
      ...common,
      dir: path.join(context.dir, 'empty'),
      first: EMPTY_CLUSTER_FIRST_HOST,
    });
    const rows: ResultRow[] = [];
    try {
      for await (const result of measure(
        { filled, empty, rounds, log, idleMs: IDLE_MS * Math.max(share, 0.1) },
        scaleAmounts(share),
      )) {
        log(`${result.label}: ${result.measured}; ${result.comparison}`);
        rows.push(result);
      }
      return rows;
    } catch (error) {
      // Keep the rows measured so far, because they took minutes.
      context.log(`${filled.logs(5)}\nyears failed: ${error instanceof Error ? error.stack : String(error)}`);
      return [...rows, { ...notMeasured('years: remaining measurements', 'the benchmark failed'), verdict: 'missed' }];
    } finally {
      await Promise.all([filled.close(), empty.close()]);
    }
  },
};

async function* measure(bench: Bench, amounts: Amounts): AsyncGenerator<ResultRow> {
  const { filled, empty, rounds } = bench;
  const slowRounds = Math.min(rounds, MAX_SLOW_ROUNDS);
  const emptySetup = await build(bench, empty, null);
  const filledSetup = await build(bench, filled, amounts);
  yield await describeData(filled, amounts);
  yield row('time to join as a voter, faster of two joins', { filled: filledSetup.joinMs, empty: emptySetup.joinMs });
  yield row('first count of the database usage by record type', await timeOnBothClusters(bench, timeRecordCount, 1));
  for (const route of LOG_SEARCHES)
    yield row(`search of a whole log: ${route}`, await timeOnBothClusters(bench, timeFullSearch(`/v1/${route}`), 1));
  const routeTimes = new Map<string, Pair>();
  for (const route of ROUTES) routeTimes.set(route, await timeRoute(bench, route));
  yield* await measureIdle(bench);
  yield row('sign-in', await timeOnBothClusters(bench, timeSignIn, slowRounds));
  for (const noun of ['user', 'job', 'cluster backup'])
    yield row(
      `quorate ${noun} list --json`,
      await timeOnBothClusters(bench, timeCommand(...noun.split(' '), 'list', '--json'), slowRounds),
    );
  yield row(
    `start until ready, median of ${slowRounds}`,
    await timeOnBothClusters(bench, timeRestart, slowRounds),
    LIMITS.start,
  );
  yield row('start of etcd alone with the same data', await timeOnBothClusters(bench, timeEtcdRestart, 1));
  yield row(
    'leader crash to the next acknowledged write, one run',
    await timeOnBothClusters(bench, (cluster) => killLeader(quorateEndpoints(cluster)), 1),
  );
  yield row(
    'quorate cluster audit verify',
    await timeOnBothClusters(bench, timeCommand('cluster', 'audit', 'verify'), 1),
  );
  yield row('export of the audit log', await timeOnBothClusters(bench, timeRequest('/v1/audit/export'), 1));

  // An empty list has no rows to send. To separate the cost of sending rows from the cost of the database size, also
  // compare with a cluster that has one page of each record type.
  await fillRecords(empty.replica(0), ONE_PAGE_AMOUNTS);
  placeSnapshots(empty.replicas, { home: empty.replica(0), seed: emptySetup.seed, count: ONE_PAGE_AMOUNTS.snapshots });
  await waitForBackupCopies(empty, ONE_PAGE_AMOUNTS.snapshots);
  await timeRecordCount(filled);
  for (const [route, pair] of routeTimes) {
    const result = row(`GET ${route}`, pair, LIMITS.call);
    const page = await timeRoute(bench, route);
    yield {
      ...result,
      comparison: `${result.comparison}; compared with one page of data: ${formatDuration(page.filled)} vs. ${formatDuration(page.empty)}, ratio ${formatRatio(page)}`,
    };
  }
  yield* measureBackups(bench);
}

/**
 * Creates a cluster. The first replica takes a backup while it is empty and is then filled with `amounts`, unless that
 * is null. The other replicas join afterward.
 */
const build = async (
  { log }: Bench,
  cluster: Cluster,
  amounts: Amounts | null,
): Promise<{ readonly seed: string; readonly joinMs: number }> => {
  const firstReplica = await cluster.bootstrap();
  await takeSnapshot(cluster, firstReplica);
  await waitForVerification(cluster, firstReplica);
  const { name: seed } = await getNewestSnapshot(cluster, firstReplica);
  if (amounts !== null) {
    const steps = await fillRecords(firstReplica, amounts);
    placeSnapshots(cluster.replicas, { home: firstReplica, seed, count: amounts.snapshots });
    log(`${steps}one replica is filled`);
  }
  const joins: number[] = [];
  for (const joiner of cluster.replicas.slice(1)) {
    await cluster.addReplica(joiner, { timeoutMs: LONG_TIMEOUT_MS });
    joins.push(await readJoinDuration(cluster, firstReplica, joiner.name));
  }
  await waitForBackupCopies(cluster, amounts?.snapshots ?? 1);
  return { seed, joinMs: Math.min(...joins) };
};

const describeData = async (
  cluster: Cluster,
  { people, audit, events, jobsOver, jobsWaiting, schedules, snapshots }: Amounts,
): Promise<ResultRow> => {
  const { inUseBytes } = DatabaseUsageSchema.parse(await getJson(cluster, cluster.replica(0), '/v1/cluster/database'));
  const records = `${people} users, sessions and API tokens each, ${audit} audit entries, ${events} events, ${jobsOver} finished and ${jobsWaiting} queued jobs`;
  return {
    label: `years: ${records}, ${schedules} schedules, ${snapshots} small backups per replica; database size with filler keys`,
    measured: `${Math.round((inUseBytes ?? 0) / 1e6)} MB`,
    comparison: 'an empty three-replica cluster',
    verdict: 'informs',
  };
};

/**
 * Alternates an operation between the clusters and returns the median times. A failure affects only this row, so that
 * earlier results are not lost.
 */
const timeOnBothClusters = async (bench: Bench, operation: TimedOperation, rounds: number): Promise<Pair> => {
  const times = { filled: [] as number[], empty: [] as number[] };
  for (const side of interleave(['filled', 'empty'] as const, rounds)) {
    try {
      times[side].push(await operation(bench[side]));
    } catch (error) {
      bench.log(`failed on the ${side} cluster: ${errorChain(error).join(': ')}`);
    }
  }
  return {
    filled: median(times.filled),
    empty: median(times.empty),
    failed: 2 * rounds - times.filled.length - times.empty.length,
  };
};

const timeRoute = async (bench: Bench, route: string): Promise<Pair> => {
  const pair = await timeOnBothClusters(bench, timeRequest(route), REQUESTS_PER_ROUND * bench.rounds);
  bench.log(`${route} ${formatDuration(pair.filled)}, compared with ${formatDuration(pair.empty)}`);
  return pair;
};

const formatDuration = (ms: number): string => (ms < 100 ? `${ms.toFixed(1)} ms` : formatMs(ms));
const formatRatio = ({ filled, empty }: Pair): string => (filled / empty).toFixed(2);

const evaluate = (pair: Pair, limit?: number): ResultRow['verdict'] => {
  if (pair.failed) return 'missed';
  if (limit === undefined) return 'informs';
  return pair.filled / pair.empty > limit ? 'missed' : 'met';
};

const row = (label: string, pair: Pair, limit?: number): ResultRow => ({
  label: `years: ${label}`,
  measured: `${formatDuration(pair.filled)}${pair.failed ? ` (${pair.failed} failed)` : ''}`,
  comparison: `empty ${formatDuration(pair.empty)}, ratio ${formatRatio(pair)}${limit === undefined ? '' : ` (≤ ${limit})`}`,
  verdict: evaluate(pair, limit),
});

/** Measures the idle CPU time and memory of both clusters in the same period, averaged over their replicas. */
const measureIdle = async ({ filled, empty, idleMs }: Bench): Promise<readonly ResultRow[]> => {
  const mean = (idleCpuTime: (replica: Replica) => number): Pair => {
    const average = ({ replicas }: Cluster): number =>
      replicas.reduce((sum, replica) => sum + idleCpuTime(replica), 0) / replicas.length;
    return { filled: average(filled), empty: average(empty) };
  };
  const readCpuTimes = () => ({
    daemon: mean((replica) => selfCpuMs(replica.pid() ?? -1)),
    etcd: mean((replica) => selfCpuMs(replica.etcdPid() ?? -1)),
  });
  // Give the daemons time to release the memory that the earlier requests used.
  await sleep(idleMs / 3);
  const before = readCpuTimes();
  await sleep(idleMs);
  const after = readCpuTimes();
  const idleCpuTime = (...parts: readonly (keyof typeof after)[]): Pair => {
    const sum = (side: keyof Clusters): number =>
      parts.reduce((all, part) => all + after[part][side] - before[part][side], 0);
    return { filled: (sum('filled') * IDLE_MS) / idleMs, empty: (sum('empty') * IDLE_MS) / idleMs };
  };
  const memoryRow = (label: string, pidOf: (replica: Replica) => number | null): ResultRow => {
    const mib = mean((replica) => (residentBytes(pidOf(replica) ?? -1) ?? Number.NaN) / 1_048_576);
    return {
      ...row(label, mib),
      measured: `${mib.filled.toFixed(0)} MiB`,
      comparison: `empty ${mib.empty.toFixed(0)} MiB, ratio ${formatRatio(mib)}`,
    };
  };
  return [
    row('CPU time per minute of an idle replica, including etcd', idleCpuTime('daemon', 'etcd'), LIMITS.idle),
    row('CPU time per minute of the idle daemon', idleCpuTime('daemon')),
    row('CPU time per minute of idle etcd', idleCpuTime('etcd')),
    memoryRow('resident memory of a daemon', (replica) => replica.pid()),
    memoryRow('resident memory of etcd, including its mapped database', (replica) => replica.etcdPid()),
  ];
};

/** Measures backup, verification and restore. This runs last, because a restore revokes all sessions. */
async function* measureBackups(bench: Bench): AsyncGenerator<ResultRow> {
  const measureOnce = async (
    label: string,
    operation: (cluster: Cluster, replica: Replica) => Promise<number>,
  ): Promise<ResultRow> => {
    const result = row(label, await timeOnBothClusters(bench, (cluster) => operation(cluster, cluster.replica(1)), 1));
    return { ...result, comparison: result.comparison.replace('empty', 'with one page of data') };
  };
  const newest = async (cluster: Cluster): Promise<string> =>
    (await getNewestSnapshot(cluster, cluster.replica(1))).name;
  yield await measureOnce('create a backup', async (cluster, replica) => {
    await takeSnapshot(cluster, replica);
    return (await getNewestSnapshot(cluster, replica)).durationMs;
  });
  yield await measureOnce('verify the backup while the other replicas copy and verify it', async (cluster, replica) => {
    await waitForBackupCopies(cluster, 1);
    return waitForVerification(cluster, replica);
  });
  yield await measureOnce('open the backup', async (cluster, replica) => {
    const route = `/v1/backups/${await newest(cluster)}/records/kinds`;
    return measureMs(() => getJson(cluster, replica, route));
  });
  yield await measureOnce('restore the cluster from the backup', async (cluster) =>
    timeCommand('cluster', 'restore', 'apply', await newest(cluster), '--yes')(cluster),
  );
}
