/**
 * The "three" benchmark compares two builds or two etcd versions on a three-replica cluster. It measures the third
 * replica's join, leader failover, and idle memory and CPU usage.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { treeCpuMs } from '../harness/cpu-time';
import { residentBytes } from '../harness/process-tree';
import { withBenchCluster } from './bench-cluster';
import { killLeader } from './failover';
import { defineInterleavedBenchmark } from './interleaved';
import { readJoinDuration } from './join-time';
import { quorateEndpoints } from './quorate-endpoints';
import { formatMs, median } from './stats';

/** The number of leader crashes per cluster. */
const KILLS = 15;
const IDLE_MS = 15_000;

export const threeReplicasBenchmark = defineInterleavedBenchmark({
  name: 'three',
  needsLinux: true,
  metrics: {
    join: { label: 'Time for the third replica to join as a voter', format: formatMs },
    failOver: { label: `Leader crash to the next acknowledged write, median of ${KILLS}`, format: formatMs },
    idle: { label: 'CPU time per minute of an idle replica, including etcd', format: formatMs },
    memory: {
      label: 'Resident memory of an idle daemon, largest of 3',
      format: (mebibytes) => `${mebibytes.toFixed(0)} MiB`,
    },
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 3 }, async (cluster) => {
      const join = await readJoinDuration(cluster, cluster.replica(0), cluster.replica(2).name);
      await sleep(IDLE_MS);
      const memory = Math.max(
        ...cluster.replicas.map((replica) => (residentBytes(replica.pid() ?? -1) ?? Number.NaN) / 1_048_576),
      );
      const readMeanCpuMs = () =>
        cluster.replicas.reduce((sum, replica) => sum + treeCpuMs(replica.pid() ?? -1), 0) / cluster.replicas.length;
      const beforeMs = readMeanCpuMs();
      await sleep(IDLE_MS);
      const idle = ((readMeanCpuMs() - beforeMs) * 60_000) / IDLE_MS;
      const times: number[] = [];
      for (let round = 0; round < KILLS; round += 1) times.push(await killLeader(quorateEndpoints(cluster)));
      return { join, failOver: median(times), memory, idle };
    }),
});
