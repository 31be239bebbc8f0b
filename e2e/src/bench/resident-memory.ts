/** What three replicas take while nobody asks anything of them. */
import { setTimeout as sleep } from 'node:timers/promises';
import { residentBytes } from '../harness/process-tree';
import { processorMs } from '../harness/processor-time';
import { withBenchCluster } from './bench-cluster';
import { partInTurn } from './in-turn';
import { formatMs } from './stats';

const SETTLE_MS = 20_000;
const IDLE_MS = 30_000;
/** The last build without duties, alerts, keys, files and machines. */
const NO_MORE = { ratio: 1, beside: 'c0ea3e8' };

export const residentMemory = partInTurn({
  name: 'memory',
  needsLinux: true,
  maxRounds: 3,
  figures: {
    mib: { what: 'resident memory of an idle daemon, largest of 3', format: (size) => `${size.toFixed(1)} MiB` },
    cpuMs: { what: 'processor time of an idle replica with its etcd, a minute', format: formatMs, wanted: NO_MORE },
  },
  measure: (scene) =>
    withBenchCluster(scene, { voters: 3 }, async (cluster) => {
      for (const replica of cluster.replicas) await cluster.status(replica);
      const pids = cluster.replicas.map((replica) => replica.pid() ?? -1);
      const spentMs = () => pids.reduce((sum, pid) => sum + processorMs(pid), 0) / pids.length;
      await sleep(SETTLE_MS);
      const beforeMs = spentMs();
      await sleep(IDLE_MS);
      return {
        mib: Math.max(...pids.map((pid) => residentBytes(pid) ?? Number.NaN)) / 2 ** 20,
        cpuMs: ((spentMs() - beforeMs) * 60_000) / IDLE_MS,
      };
    }),
});
