/** What three replicas cost and how fast they are, for two builds or two versions of etcd in turn: the last join, a killed leader, memory, idling. */
import { setTimeout as sleep } from 'node:timers/promises';
import { residentBytes } from '../harness/process-tree';
import { processorMs } from '../harness/processor-time';
import { withBenchCluster } from './bench-cluster';
import { killLeader } from './fail-over';
import { partInTurn } from './in-turn';
import { redeemedToVoter } from './join-time';
import { quorateEndpoints } from './quorate-endpoints';
import { formatMs, median } from './stats';

/** Leaders killed on each cluster. */
const KILLS = 15;
const IDLE_MS = 15_000;

export const threeReplicas = partInTurn({
  name: 'three',
  needsLinux: true,
  figures: {
    join: { what: 'token redeemed → third voter', format: formatMs },
    failOver: { what: `leader killed → next acknowledged write, median of ${KILLS}`, format: formatMs },
    idle: { what: 'processor time of an idle replica with its etcd, a minute', format: formatMs },
    memory: {
      what: 'resident memory of an idle daemon, largest of 3',
      format: (mebibytes) => `${mebibytes.toFixed(0)} MiB`,
    },
  },
  measure: (scene) =>
    withBenchCluster(scene, { voters: 3 }, async (cluster) => {
      const join = await redeemedToVoter(cluster, cluster.replica(0), cluster.replica(2).name);
      await sleep(IDLE_MS);
      const memory = Math.max(
        ...cluster.replicas.map((replica) => (residentBytes(replica.pid() ?? -1) ?? Number.NaN) / 1_048_576),
      );
      const spentMs = () =>
        cluster.replicas.reduce((sum, replica) => sum + processorMs(replica.pid() ?? -1), 0) / cluster.replicas.length;
      const beforeMs = spentMs();
      await sleep(IDLE_MS);
      const idle = ((spentMs() - beforeMs) * 60_000) / IDLE_MS;
      const times: number[] = [];
      for (let round = 0; round < KILLS; round += 1) times.push(await killLeader(quorateEndpoints(cluster)));
      return { join, failOver: median(times), memory, idle };
    }),
});
