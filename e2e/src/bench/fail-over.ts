/**
 * Leader killed → next acknowledged write through any endpoint that is left. Quorate and a plain etcd are killed in turn, in the same
 * run, by the same loop. Most of that is the election; what Quorate adds is the time from its end, as etcd's own log has it, to that write.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ReadLogOutputSchema } from '@quorate/core/api/diagnostics';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type BenchPart, type Figure, figureBelow } from './part';
import { startPlainEtcd } from './plain-etcd';
import { quorateEndpoints } from './quorate-endpoints';
import { formatMs, median, percentile } from './stats';
import type { WriteEndpoint } from './write-endpoint';

const P50_LIMIT_MS = 1_500;
const P99_LIMIT_MS = 2_000;
const RATIO_LIMIT = 1.15;
const AFTER_ELECTION_LIMIT_MS = 60;
/** An election takes one to two seconds by chance: few kills say little. */
const KILLS_A_ROUND = 3;
/** Each attempt may take this long; then the next endpoint is asked. */
const ATTEMPT_MS = 200;

export const failOver: BenchPart = {
  name: 'failover',
  run: (context) =>
    withBenchCluster(context, { voters: 3 }, async (cluster) => {
      const plain = await startPlainEtcd({ dir: `${context.dir}-plain-etcd`, wholeLoopback: context.wholeLoopback });
      try {
        const times = { quorate: [] as number[], etcd: [] as number[] };
        const afterElection: number[] = [];
        const kills = KILLS_A_ROUND * context.rounds;
        for (let kill = 1; kill <= kills; kill += 1) {
          times.quorate.push(
            await killLeader(quorateEndpoints(cluster), async (seen) =>
              afterElection.push(await sinceElection(cluster, seen)),
            ),
          );
          times.etcd.push(await killLeader(plain.endpoints));
          const [ours, after, theirs] = [times.quorate, afterElection, times.etcd].map((all) =>
            formatMs(all.at(-1) ?? 0),
          );
          context.say(
            `failover ${kill}/${kills}: quorate ${ours}, of that ${after} after the election; plain etcd ${theirs}`,
          );
        }
        const bound = {
          limit: AFTER_ELECTION_LIMIT_MS,
          format: formatMs,
          note: `worst ${formatMs(Math.max(...afterElection))}`,
        };
        return [
          ...figures(times),
          figureBelow(
            `new etcd leader → first write through the API, median of ${kills} kills`,
            median(afterElection),
            bound,
          ),
        ];
      } finally {
        await plain.close();
      }
    }),
};

const figures = ({
  quorate,
  etcd,
}: {
  readonly quorate: readonly number[];
  readonly etcd: readonly number[];
}): readonly Figure[] =>
  [
    { name: 'p50', share: 0.5, limit: P50_LIMIT_MS },
    { name: 'p99', share: 0.99, limit: P99_LIMIT_MS },
  ].map(({ name, share, limit }) => {
    const ours = percentile(quorate, share);
    const theirs = percentile(etcd, share);
    return {
      what: `leader killed → next acknowledged write, ${name} of ${quorate.length}`,
      measured: formatMs(ours),
      against: `≤ ${formatMs(limit)}; plain etcd ${formatMs(theirs)}, ratio ${(ours / theirs).toFixed(2)} (≤ ${RATIO_LIMIT}; medians ${(median(quorate) / median(etcd)).toFixed(2)})`,
      verdict: ours <= limit && ours / theirs <= RATIO_LIMIT ? ('met' as const) : ('missed' as const),
    };
  });

/** By the wall clock of this host, which is that of etcd's log. */
type Seen = { readonly killedAtMs: number; readonly acknowledgedAtMs: number };

/** Milliseconds from the first line after the kill in which an etcd says that it became leader. */
const sinceElection = async (cluster: Cluster, { killedAtMs, acknowledgedAtMs }: Seen): Promise<number> => {
  const logs = cluster.replicas
    .filter((replica) => replica.isRunning())
    .map(async (replica) => {
      const answer = await replica.call({
        path: `/v1/diagnostics/logs/${replica.name}?source=etcd&limit=1000`,
        token: cluster.adminToken(),
      });
      return ReadLogOutputSchema.parse(expectStatus(`the log of the etcd of ${replica.name}`, answer, 200)).lines;
    });
  const won = (await Promise.all(logs))
    .flat()
    .filter(({ at, message }) => message.includes('became leader at term') && Date.parse(at) >= killedAtMs);
  if (won.length === 0) throw new Error('no etcd says that it became leader');
  return acknowledgedAtMs - Math.min(...won.map(({ at }) => Date.parse(at)));
};

/** Kills whoever leads; resolves to the milliseconds until another endpoint has acknowledged a write. The killed one is started again, after `look`. */
export const killLeader = async (
  endpoints: readonly WriteEndpoint[],
  look?: (seen: Seen) => Promise<unknown>,
): Promise<number> => {
  await settled(endpoints);
  const leader = await waitFor(
    async () => (await Promise.all(endpoints.map(async (one) => ((await one.isLeader()) ? [one] : [])))).flat()[0],
    {
      timeoutMs: 10_000,
      what: 'a leader',
    },
  );
  const others = endpoints.filter((one) => one !== leader);
  const killedAt = performance.now();
  const killedAtMs = Date.now();
  const gone = leader.kill();
  let acknowledgedMs: number | null = null;
  for (let attempt = 0; acknowledgedMs === null; attempt += 1) {
    const endpoint = others[attempt % others.length];
    if (endpoint && (await endpoint.write(ATTEMPT_MS))) acknowledgedMs = performance.now() - killedAt;
    else if (performance.now() - killedAt > 30_000) throw new Error('no write was acknowledged within 30 s');
    else await sleep(5);
  }
  await gone;
  await look?.({ killedAtMs, acknowledgedAtMs: killedAtMs + acknowledgedMs });
  await leader.restart();
  return acknowledgedMs;
};

/** All endpoints take writes again and again: an election would show. */
const settled = async (endpoints: readonly WriteEndpoint[]): Promise<void> => {
  let good = 0;
  await waitFor(
    async () => {
      const answers = await Promise.all(endpoints.map((one) => one.write(1_000)));
      good = answers.every(Boolean) ? good + 1 : 0;
      return good >= 20;
    },
    { timeoutMs: 30_000, what: 'all endpoints to take writes' },
  );
};
