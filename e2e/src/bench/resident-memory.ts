/** The "memory" benchmark measures the memory and CPU usage of three idle replicas. */
import { setTimeout as sleep } from 'node:timers/promises';
import { treeCpuMs } from '../harness/cpu-time';
import { residentBytes } from '../harness/process-tree';
import { withBenchCluster } from './bench-cluster';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs } from './stats';

const SETTLE_MS = 20_000;
const IDLE_MS = 30_000;
/**
 * Idle CPU time must not exceed that of the last commit without leader duties, alerts, the key-value store, files and
 * VMs.
 */
const CPU_TARGET = { ratio: 1, baseline: 'c0ea3e8' };

export const memoryBenchmark = defineInterleavedBenchmark({
  name: 'memory',
  needsLinux: true,
  maxRounds: 3,
  metrics: {
    mib: { label: 'Resident memory of an idle daemon, largest of 3', format: (size) => `${size.toFixed(1)} MiB` },
    cpuMs: { label: 'CPU time per minute of an idle replica, including etcd', format: formatMs, target: CPU_TARGET },
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 3 }, async (cluster) => {
      for (const replica of cluster.replicas) await cluster.status(replica);
      const pids = cluster.replicas.map((replica) => replica.pid() ?? -1);
      const readMeanCpuMs = () => pids.reduce((sum, pid) => sum + treeCpuMs(pid), 0) / pids.length;
      await sleep(SETTLE_MS);
      const beforeMs = readMeanCpuMs();
      await sleep(IDLE_MS);
      return {
        mib: Math.max(...pids.map((pid) => residentBytes(pid) ?? Number.NaN)) / 2 ** 20,
        cpuMs: ((readMeanCpuMs() - beforeMs) * 60_000) / IDLE_MS,
      };
    }),
});
