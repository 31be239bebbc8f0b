/** A cluster of three after years of use, beside an empty one that runs in the same minutes: the two take turns at every call. */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DatabaseUsageSchema } from '@quorate/core/api/database';
import { errorChain } from '@quorate/core/errors/app-error';
import { type Cluster, createCluster } from '../harness/cluster';
import { residentBytes } from '../harness/process-tree';
import { ownProcessorMs } from '../harness/processor-time';
import type { Replica } from '../harness/replica';
import { BLOCK } from './bench-cluster';
import { killLeader } from './fail-over';
import { turns } from './in-turn';
import { redeemedToVoter } from './join-time';
import { type BenchContext, type BenchPart, type Figure, notMeasured } from './part';
import { quorateEndpoints } from './quorate-endpoints';
import { get, newestSnapshot, takeSnapshot, verifiedIn } from './snapshots';
import { formatMs, median } from './stats';
import {
  type Act,
  call,
  command,
  countRecords,
  restart,
  restartEtcdAlone,
  searchAll,
  signIn,
  timed,
} from './years-acts';
import {
  A_PAGE,
  type Amounts,
  copyingEnded,
  fillRecords,
  PATIENCE_MS,
  placeSnapshots,
  shareOf,
  YEARS,
} from './years-fill';

type Labs = { readonly filled: Cluster; readonly empty: Cluster };
/** `failed`: acts that ended with an error, and have no time. */
type Pair = Readonly<Record<keyof Labs, number>> & { readonly failed?: number };
type Bench = Labs & Pick<BenchContext, 'rounds' | 'say'> & { readonly idleMs: number };

const LIMITS = { call: 1.5, idle: 1.5, start: 2 } as const;
/** Each loop of a replica that looks at much comes by once in it. */
const IDLE_MS = 60_000;
const CALLS_A_ROUND = 3;
/** Of acts that take seconds. */
const FEW = 3;
const VOTERS = 3;
/** Last octet of the first replica of the empty cluster. */
const EMPTY_FIRST = 31;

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
const SUMS = ['queues', 'backups/status', 'cluster/database'];
/** Nothing fits these. */
const LOGS = ['audit?text=nowhere', 'events?text=nowhere', 'jobs?search=nowhere'];
const SEARCHES = [
  ...[
    'users?search=person-77+',
    'sessions?all=true&search=person-77',
    'api-tokens?search=tool-77',
    'schedules?search=report-47',
    'backups?search=on-demand',
  ],
  ...LOGS,
];
const ROUTES = [...LISTS, ...SUMS, ...SEARCHES].map((route) => `/v1/${route}`);

export const years: BenchPart = {
  name: 'years',
  run: async (context) => {
    if (process.platform !== 'linux') return [notMeasured('years', 'needs Linux')];
    const { wholeLoopback, build, rounds, share = 1 } = context;
    const startedAt = performance.now();
    const say = (text: string) =>
      context.say(`years, at ${Math.round((performance.now() - startedAt) / 1_000)} s: ${text}`);
    const config = { workers: { backup: { enabled: false, retention: 2 * YEARS.snapshots } } };
    const common = { block: BLOCK, count: VOTERS, wholeLoopback, programs: build.programs, config };
    const filled = await createCluster({ ...common, dir: path.join(context.dir, 'filled') });
    const empty = await createCluster({ ...common, dir: path.join(context.dir, 'empty'), first: EMPTY_FIRST });
    const figures: Figure[] = [];
    try {
      for await (const figure of measure(
        { filled, empty, rounds, say, idleMs: IDLE_MS * Math.max(share, 0.1) },
        shareOf(share),
      )) {
        say(`${figure.what}: ${figure.measured}; ${figure.against}`);
        figures.push(figure);
      }
      return figures;
    } catch (error) {
      // What was measured until then took minutes.
      context.say(`${filled.logs(5)}\nyears failed: ${error instanceof Error ? error.stack : String(error)}`);
      return [...figures, { ...notMeasured('the rest of years', 'it failed'), verdict: 'missed' }];
    } finally {
      await Promise.all([filled.close(), empty.close()]);
    }
  },
};

async function* measure(bench: Bench, amounts: Amounts): AsyncGenerator<Figure> {
  const { filled, empty, rounds } = bench;
  const few = Math.min(rounds, FEW);
  const young = await build(bench, empty, null);
  const old = await build(bench, filled, amounts);
  yield await whatIsIn(filled, amounts);
  yield row('token redeemed → voter, the faster of two', { filled: old.joinMs, empty: young.joinMs });
  yield row('what fills the database, counted for the first time', await inTurn(bench, countRecords, 1));
  for (const route of LOGS)
    yield row(
      `the first search to the end of a log, while its index is made: ${route}`,
      await inTurn(bench, searchAll(`/v1/${route}`), 1),
    );
  const beside = new Map<string, Pair>();
  for (const route of ROUTES) beside.set(route, await calls(bench, route));
  yield* await idle(bench);
  yield row('sign-in', await inTurn(bench, signIn, few));
  for (const noun of ['user', 'job', 'backup'])
    yield row(`quorate ${noun} list --json`, await inTurn(bench, command(noun, 'list', '--json'), few));
  yield row(`start until ready, median of ${few}`, await inTurn(bench, restart, few), LIMITS.start);
  yield row('… its etcd alone, on the same data', await inTurn(bench, restartEtcdAlone, 1));
  yield row(
    'leader killed → next acknowledged write, once',
    await inTurn(bench, (cluster) => killLeader(quorateEndpoints(cluster)), 1),
  );
  yield row('quorate audit verify', await inTurn(bench, command('audit', 'verify'), 1));
  yield row('export of the audit log', await inTurn(bench, call('/v1/audit/export'), 1));

  // An empty list has no rows to send. What rows cost, however few others there are, shows beside a cluster that has one page of each.
  await fillRecords(empty.replica(0), A_PAGE);
  placeSnapshots(empty.replicas, { home: empty.replica(0), seed: young.seed, count: A_PAGE.snapshots });
  await copyingEnded(empty, A_PAGE.snapshots);
  await countRecords(filled);
  for (const [route, pair] of beside) {
    const figure = row(`GET ${route}`, pair, LIMITS.call);
    const page = await calls(bench, route);
    yield {
      ...figure,
      against: `${figure.against}; beside a page of each ${format(page.filled)} to ${format(page.empty)}, ratio ${ratio(page)}`,
    };
  }
  yield* backups(bench);
}

/** One replica takes a snapshot while it is empty and is filled; then the others join. */
const build = async (
  { say }: Bench,
  cluster: Cluster,
  amounts: Amounts | null,
): Promise<{ readonly seed: string; readonly joinMs: number }> => {
  const home = await cluster.found();
  await takeSnapshot(cluster, home);
  await verifiedIn(cluster, home);
  const { name: seed } = await newestSnapshot(cluster, home);
  if (amounts !== null) {
    const steps = await fillRecords(home, amounts);
    placeSnapshots(cluster.replicas, { home, seed, count: amounts.snapshots });
    say(`${steps}one replica is filled`);
  }
  const joins: number[] = [];
  for (const joiner of cluster.replicas.slice(1)) {
    await cluster.grow(joiner, { timeoutMs: PATIENCE_MS });
    joins.push(await redeemedToVoter(cluster, home, joiner.name));
  }
  await copyingEnded(cluster, amounts?.snapshots ?? 1);
  return { seed, joinMs: Math.min(...joins) };
};

const whatIsIn = async (
  cluster: Cluster,
  { people, audit, events, jobsOver, jobsWaiting, schedules, snapshots }: Amounts,
): Promise<Figure> => {
  const { inUseBytes } = DatabaseUsageSchema.parse(await get(cluster, cluster.replica(0), '/v1/cluster/database'));
  const records = `${people} users, sessions and API tokens each, ${audit} audit entries, ${events} events, ${jobsOver} jobs over and ${jobsWaiting} waiting`;
  return {
    what: `years: ${records}, ${schedules} schedules, ${snapshots} small snapshots on each replica; keys of somebody else up to`,
    measured: `${Math.round((inUseBytes ?? 0) / 1e6)} MB`,
    against: 'an empty cluster of three, in turn',
    verdict: 'informs',
  };
};

/** Medians. An act that fails costs its own row, not the minutes before it. */
const inTurn = async (bench: Bench, act: Act, rounds: number): Promise<Pair> => {
  const times = { filled: [] as number[], empty: [] as number[] };
  for (const lab of turns(['filled', 'empty'] as const, rounds)) {
    try {
      times[lab].push(await act(bench[lab]));
    } catch (error) {
      bench.say(`failed on the ${lab} cluster: ${errorChain(error).join(': ')}`);
    }
  }
  return {
    filled: median(times.filled),
    empty: median(times.empty),
    failed: 2 * rounds - times.filled.length - times.empty.length,
  };
};

const calls = async (bench: Bench, route: string): Promise<Pair> => {
  const pair = await inTurn(bench, call(route), CALLS_A_ROUND * bench.rounds);
  bench.say(`${route} ${format(pair.filled)}, beside ${format(pair.empty)}`);
  return pair;
};

const format = (ms: number): string => (ms < 100 ? `${ms.toFixed(1)} ms` : formatMs(ms));
const ratio = ({ filled, empty }: Pair): string => (filled / empty).toFixed(2);

const row = (what: string, pair: Pair, limit?: number): Figure => ({
  what: `years: ${what}`,
  measured: `${format(pair.filled)}${pair.failed ? ` (${pair.failed} failed)` : ''}`,
  against: `empty ${format(pair.empty)}, ratio ${ratio(pair)}${limit === undefined ? '' : ` (≤ ${limit})`}`,
  verdict:
    pair.failed || pair.filled / pair.empty > (limit ?? Number.POSITIVE_INFINITY)
      ? 'missed'
      : limit === undefined
        ? 'informs'
        : 'met',
});

/** Both in the same minute; the mean of their replicas. */
const idle = async ({ filled, empty, idleMs }: Bench): Promise<readonly Figure[]> => {
  const mean = (of: (replica: Replica) => number): Pair => {
    const over = ({ replicas }: Cluster): number =>
      replicas.reduce((sum, replica) => sum + of(replica), 0) / replicas.length;
    return { filled: over(filled), empty: over(empty) };
  };
  const spent = () => ({
    daemon: mean((one) => ownProcessorMs(one.pid() ?? -1)),
    etcd: mean((one) => ownProcessorMs(one.etcdPid() ?? -1)),
  });
  // A daemon gives back what the calls before have taken.
  await sleep(idleMs / 3);
  const before = spent();
  await sleep(idleMs);
  const after = spent();
  const of = (...parts: readonly (keyof typeof after)[]): Pair => {
    const sum = (lab: keyof Labs): number => parts.reduce((all, part) => all + after[part][lab] - before[part][lab], 0);
    return { filled: (sum('filled') * IDLE_MS) / idleMs, empty: (sum('empty') * IDLE_MS) / idleMs };
  };
  const resident = (what: string, pidOf: (replica: Replica) => number | null): Figure => {
    const mib = mean((one) => (residentBytes(pidOf(one) ?? -1) ?? Number.NaN) / 1_048_576);
    return {
      ...row(what, mib),
      measured: `${mib.filled.toFixed(0)} MiB`,
      against: `empty ${mib.empty.toFixed(0)} MiB, ratio ${ratio(mib)}`,
    };
  };
  return [
    row('processor time of an idle replica with its etcd, a minute', of('daemon', 'etcd'), LIMITS.idle),
    row('… of that the daemon', of('daemon')),
    row('… and etcd', of('etcd')),
    resident('resident memory of a daemon', (one) => one.pid()),
    resident('… and of its etcd, with the pages of its database', (one) => one.etcdPid()),
  ];
};

/** Last: a restore ends all sessions. */
async function* backups(bench: Bench): AsyncGenerator<Figure> {
  const once = async (what: string, act: (cluster: Cluster, replica: Replica) => Promise<number>): Promise<Figure> => {
    const figure = row(what, await inTurn(bench, (cluster) => act(cluster, cluster.replica(1)), 1));
    return { ...figure, against: figure.against.replace('empty', 'with a page of each') };
  };
  const newest = async (cluster: Cluster): Promise<string> => (await newestSnapshot(cluster, cluster.replica(1))).name;
  yield await once('snapshot', async (cluster, replica) => {
    await takeSnapshot(cluster, replica);
    return (await newestSnapshot(cluster, replica)).durationMs;
  });
  yield await once('its verification, while the others copy and verify it too', async (cluster, replica) => {
    await copyingEnded(cluster, 1);
    return verifiedIn(cluster, replica);
  });
  yield await once('a look into it: first page', async (cluster, replica) => {
    const route = `/v1/backups/${await newest(cluster)}/records/kinds`;
    return timed(() => get(cluster, replica, route));
  });
  yield await once('its restore on all three, from the command to its end', async (cluster) =>
    command('restore', 'apply', await newest(cluster), '--yes')(cluster),
  );
}
