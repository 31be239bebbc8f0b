/**
 * The "idle-1" and "idle-3" benchmarks measure the memory and the CPU time of an idle host, in a cluster of one and of
 * three hosts. A host runs the daemon, etcd, the agent and the network service. The host service is not started,
 * because it would manage this computer.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { treeCpuMs } from '../harness/cpu-time';
import { nodeAnonymousBytes } from '../harness/process-tree';
import { withBenchCluster } from './bench-cluster';
import { PREVIOUS_RELEASE } from './builds';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs, median } from './stats';

/** V8 returns the memory of the start within this time. */
const SETTLE_MS = 75_000;
const SAMPLE_EVERY_MS = 10_000;
/** The samples cover one minute. */
const SAMPLES = 6;
const CONFIG = { node: { enabled: true } };

const defineIdleBenchmark = (voters: number) =>
  defineInterleavedBenchmark({
    name: `idle-${voters}`,
    needsLinux: true,
    maxRounds: 3,
    metrics: {
      mib: {
        label: `Anonymous memory of an idle host without etcd, in a cluster of ${voters}`,
        format: (size) => `${size.toFixed(0)} MiB`,
        target: { ratio: 0.65, baseline: PREVIOUS_RELEASE },
      },
      cpuMs: {
        label: `CPU time per minute of an idle host with etcd, in a cluster of ${voters}`,
        format: formatMs,
        target: { ratio: 0.5, baseline: PREVIOUS_RELEASE },
      },
    },
    measure: (environment) =>
      withBenchCluster(environment, { voters, overlay: true, config: CONFIG }, async (cluster) => {
        const pids = cluster.replicas.flatMap(({ name, pid }) => [
          pid() ?? -1,
          cluster.networks?.host(name).pid() ?? -1,
        ]);
        const perHost = (read: (pid: number) => number) => pids.reduce((sum, pid) => sum + read(pid), 0) / voters;
        await sleep(SETTLE_MS);
        const beforeMs = perHost(treeCpuMs);
        const samples: number[] = [];
        while (samples.length < SAMPLES) {
          await sleep(SAMPLE_EVERY_MS);
          samples.push(perHost(nodeAnonymousBytes));
        }
        return { mib: median(samples) / 2 ** 20, cpuMs: perHost(treeCpuMs) - beforeMs };
      }),
  });

export const IDLE_HOST_BENCHMARKS = [1, 3].map(defineIdleBenchmark);
