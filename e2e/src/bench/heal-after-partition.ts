/**
 * The "partition" benchmark disconnects a follower, and then the leader, for five seconds. Writes through the other
 * replicas must not stall again when the partition heals.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { hasNamespaces } from '../harness/namespaces';
import { PLAIN_HTTP, withBenchCluster } from './bench-cluster';
import { type Benchmark, notMeasured, type ResultRow, rowWithLimit } from './benchmark';
import { quorateEndpoints } from './quorate-endpoints';
import { formatMs } from './stats';
import { startWriteStream } from './write-stream';

/** An election takes at least one second, so a stall below this limit shows that no election happened. */
const OUTAGE_MS = 500;
const PARTITION_MS = 5_000;
const WATCH_MS = 6_000;

export const partitionBenchmark: Benchmark = {
  name: 'partition',
  run: async (context) => {
    if (!(await hasNamespaces()))
      return [notMeasured('Write stall after a partition heals', 'needs root and network namespaces')];
    return withBenchCluster(context, { voters: 3, isolated: true, config: PLAIN_HTTP }, async (cluster) => {
      const rows: ResultRow[] = [];
      for (const role of ['follower', 'leader'] as const) {
        const leader = await cluster.leader(cluster.replicas);
        const victim = role === 'leader' ? leader : (cluster.replicas.find((replica) => replica !== leader) ?? leader);
        const index = cluster.replicas.indexOf(victim);
        const others = quorateEndpoints(cluster).filter((endpoint) => endpoint.name !== victim.name);
        const during = startWriteStream(others, { timeoutMs: 10_000 });
        await sleep(500);
        await cluster.namespaces?.partition(index);
        await sleep(PARTITION_MS);
        const partitioned = await during.stop();
        const after = startWriteStream(others, { timeoutMs: 10_000 });
        await cluster.namespaces?.heal(index);
        await sleep(WATCH_MS);
        const healed = await after.stop();
        context.log(
          `partition of the ${role}: longest stall ${formatMs(partitioned.longestStallMs)} during the partition, ${formatMs(healed.longestStallMs)} after it healed`,
        );
        const note = `during the partition: ${formatMs(partitioned.longestStallMs)}; failed writes after: ${healed.failed}`;
        rows.push(
          rowWithLimit(
            `Longest write stall after a ${PARTITION_MS / 1_000} s partition of the ${role} heals`,
            healed.longestStallMs,
            {
              limit: OUTAGE_MS,
              format: formatMs,
              note,
            },
          ),
        );
        await cluster.waitVoters(
          victim,
          cluster.replicas.map((replica) => replica.name),
        );
      }
      return rows;
    });
  },
};
