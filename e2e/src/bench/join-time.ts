/**
 * The "join" benchmark measures the time from redeeming a join token until the new replica is a voter. It uses the
 * cluster's events: `join.admitted` is written when the token is used, and `member.promoted` after the promotion.
 */
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type BenchContext, type Benchmark, type ResultRow, rowWithLimit } from './benchmark';
import { fillDatabase } from './fill-database';
import { formatMs, median, percentile } from './stats';

const EMPTY_LIMIT_MS = 2_000;
const FULL_LIMIT_MS = 4_000;
const FULL_MEGABYTES = 100;

export const joinBenchmark: Benchmark = {
  name: 'join',
  run: (context) =>
    withBenchCluster(context, { voters: 1, count: 2 }, async (cluster) => {
      const empty = await measureJoins(context, cluster, 'empty');
      await fillDatabase(cluster.replica(0), FULL_MEGABYTES);
      const full = await measureJoins(context, cluster, `${FULL_MEGABYTES} MB`);
      return [row('empty cluster', empty, EMPTY_LIMIT_MS), row(`${FULL_MEGABYTES} MB of data`, full, FULL_LIMIT_MS)];
    }),
};

const row = (scenario: string, times: readonly number[], limit: number): ResultRow =>
  rowWithLimit(`Time to join as a voter, ${scenario}, median of ${times.length}`, median(times), {
    limit,
    format: formatMs,
    note: `worst ${formatMs(percentile(times, 1))}`,
  });

const measureJoins = async (context: BenchContext, cluster: Cluster, label: string): Promise<readonly number[]> => {
  const first = cluster.replica(0);
  const joiner = cluster.replica(1);
  const times: number[] = [];
  for (let round = 1; round <= context.rounds; round += 1) {
    await cluster.addReplica(joiner, { timeoutMs: 60_000 });
    times.push(await readJoinDuration(cluster, first, joiner.name));
    context.log(`join, ${label}, ${round}/${context.rounds}: ${formatMs(times.at(-1) ?? 0)}`);
    await cluster.remove(first, joiner.name);
    await cluster.waitVoters(first, [first.name]);
    await joiner.killAll();
    joiner.wipe();
  }
  return times;
};

/** Returns the milliseconds between the `join.admitted` and `member.promoted` events of the named replica. */
export const readJoinDuration = (cluster: Cluster, via: Replica, name: string): Promise<number> =>
  waitFor(
    async () => {
      const events = await cluster.events(via);
      const promoted = events.find((event) => event.type === 'member.promoted' && event.subject === name);
      const admitted = events.find((event) => event.type === 'join.admitted' && event.subject === name);
      if (!promoted || !admitted || Date.parse(promoted.at) < Date.parse(admitted.at)) return null;
      return Date.parse(promoted.at) - Date.parse(admitted.at);
    },
    { timeoutMs: 10_000, description: `the join events of ${name}` },
  );
