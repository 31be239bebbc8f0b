/**
 * The "failover" benchmark measures the time from killing the leader to the next acknowledged write, alternating
 * between Quorate and plain etcd.
 *
 * The election takes most of that time. Quorate's overhead is the time from the end of the election, according to
 * etcd's log, to the write.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ReadLogOutputSchema } from '@quorate/core/api/diagnostics';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type Benchmark, type ResultRow, rowWithLimit } from './benchmark';
import { defineInterleavedBenchmark } from './interleaved';
import { startPlainEtcd } from './plain-etcd';
import { quorateEndpoints } from './quorate-endpoints';
import { formatMs, median, percentile } from './stats';
import type { WriteEndpoint } from './write-endpoint';

const P50_LIMIT_MS = 1_500;
const P99_LIMIT_MS = 2_000;
const RATIO_LIMIT = 1.15;
const AFTER_ELECTION_LIMIT_MS = 60;
/** An election takes a random time of one to two seconds, so the result needs many samples. */
const KILLS_PER_ROUND = 3;
/** The timeout for each write attempt, after which the next endpoint is tried. */
const ATTEMPT_TIMEOUT_MS = 200;

export const failoverBenchmark: Benchmark = {
  name: 'failover',
  run: (context) =>
    withBenchCluster(context, { voters: 3 }, async (cluster) => {
      const plain = await startPlainEtcd({ dir: `${context.dir}-plain-etcd`, wholeLoopback: context.wholeLoopback });
      try {
        const times = { quorate: [] as number[], etcd: [] as number[] };
        const afterElection: number[] = [];
        const kills = KILLS_PER_ROUND * context.rounds;
        for (let kill = 1; kill <= kills; kill += 1) {
          times.quorate.push(
            await killLeader(quorateEndpoints(cluster), async (timestamps) =>
              afterElection.push(await measureSinceElection(cluster, timestamps)),
            ),
          );
          times.etcd.push(await killLeader(plain.endpoints));
          const [quorateTime, after, etcdTime] = [times.quorate, afterElection, times.etcd].map((samples) =>
            formatMs(samples.at(-1) ?? 0),
          );
          context.log(
            `failover ${kill}/${kills}: quorate ${quorateTime}, including ${after} after the election; plain etcd ${etcdTime}`,
          );
        }
        const bound = {
          limit: AFTER_ELECTION_LIMIT_MS,
          format: formatMs,
          note: `worst ${formatMs(Math.max(...afterElection))}`,
        };
        return [
          ...toResultRows(times),
          rowWithLimit(`Leader election to the first write, median of ${kills} kills`, median(afterElection), bound),
        ];
      } finally {
        await plain.close();
      }
    }),
};

const KILLS_PER_CLUSTER = 5;

/** Measures the same failover without plain etcd, so that `--beside` can compare two builds. */
export const failoverByBuildBenchmark = defineInterleavedBenchmark({
  name: 'failover-by-build',
  metrics: {
    meanMs: {
      label: `Leader crash to the next acknowledged write, mean of ${KILLS_PER_CLUSTER} kills`,
      format: formatMs,
    },
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 3 }, async (cluster) => {
      let totalMs = 0;
      for (let kill = 0; kill < KILLS_PER_CLUSTER; kill += 1) totalMs += await killLeader(quorateEndpoints(cluster));
      return { meanMs: totalMs / KILLS_PER_CLUSTER };
    }),
});

const toResultRows = ({
  quorate,
  etcd,
}: {
  readonly quorate: readonly number[];
  readonly etcd: readonly number[];
}): readonly ResultRow[] =>
  [
    { name: 'p50', share: 0.5, limit: P50_LIMIT_MS },
    { name: 'p99', share: 0.99, limit: P99_LIMIT_MS },
  ].map(({ name, share, limit }) => {
    const quorateTime = percentile(quorate, share);
    const etcdTime = percentile(etcd, share);
    return {
      label: `Leader crash to the next acknowledged write, ${name} of ${quorate.length}`,
      measured: formatMs(quorateTime),
      comparison: `≤ ${formatMs(limit)}; plain etcd ${formatMs(etcdTime)}, ratio ${(quorateTime / etcdTime).toFixed(2)} (≤ ${RATIO_LIMIT}; medians ${(median(quorate) / median(etcd)).toFixed(2)})`,
      verdict: quorateTime <= limit && quorateTime / etcdTime <= RATIO_LIMIT ? ('met' as const) : ('missed' as const),
    };
  });

/** Times in Unix milliseconds, from the same clock as etcd's log. */
type FailoverTimes = { readonly killedAtMs: number; readonly acknowledgedAtMs: number };

/** Returns the milliseconds from etcd's first "became leader" log line after the kill to the acknowledged write. */
const measureSinceElection = async (
  cluster: Cluster,
  { killedAtMs, acknowledgedAtMs }: FailoverTimes,
): Promise<number> => {
  const logs = cluster.replicas
    .filter((replica) => replica.isRunning())
    .map(async (replica) => {
      const response = await replica.call({
        path: `/v1/diagnostics/logs/${replica.name}?source=etcd&limit=1000`,
        token: cluster.adminToken(),
      });
      return ReadLogOutputSchema.parse(expectStatus(`reading the etcd log of ${replica.name}`, response, 200)).lines;
    });
  const electionLines = (await Promise.all(logs))
    .flat()
    .filter(({ at, message }) => message.includes('became leader at term') && Date.parse(at) >= killedAtMs);
  if (electionLines.length === 0) throw new Error('no etcd member logged that it became leader');
  return acknowledgedAtMs - Math.min(...electionLines.map(({ at }) => Date.parse(at)));
};

/**
 * Kills the leader and returns the milliseconds until another endpoint acknowledges a write. Before returning, calls
 * `beforeRestart` and then restarts the killed member.
 */
export const killLeader = async (
  endpoints: readonly WriteEndpoint[],
  beforeRestart?: (timestamps: FailoverTimes) => Promise<unknown>,
): Promise<number> => {
  await waitUntilStable(endpoints);
  const leader = await waitFor(
    async () =>
      (await Promise.all(endpoints.map(async (member) => ((await member.isLeader()) ? [member] : [])))).flat()[0],
    {
      timeoutMs: 10_000,
      description: 'a leader to be elected',
    },
  );
  const others = endpoints.filter((member) => member !== leader);
  const killedAt = performance.now();
  const killedAtMs = Date.now();
  const killed = leader.kill();
  let acknowledgedMs: number | null = null;
  for (let attempt = 0; acknowledgedMs === null; attempt += 1) {
    const endpoint = others[attempt % others.length];
    if (endpoint && (await endpoint.write(ATTEMPT_TIMEOUT_MS))) acknowledgedMs = performance.now() - killedAt;
    else if (performance.now() - killedAt > 30_000) throw new Error('no write was acknowledged within 30 s');
    else await sleep(5);
  }
  await killed;
  await beforeRestart?.({ killedAtMs, acknowledgedAtMs: killedAtMs + acknowledgedMs });
  await leader.restart();
  return acknowledgedMs;
};

/** Waits until all endpoints have accepted 20 writes in a row, which shows that no election is in progress. */
const waitUntilStable = async (endpoints: readonly WriteEndpoint[]): Promise<void> => {
  let successes = 0;
  await waitFor(
    async () => {
      const results = await Promise.all(endpoints.map((member) => member.write(1_000)));
      successes = results.every(Boolean) ? successes + 1 : 0;
      return successes >= 20;
    },
    { timeoutMs: 30_000, description: 'all endpoints to accept writes' },
  );
};
