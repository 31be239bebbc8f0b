/**
 * The "effort" benchmark measures the CPU time of a replica's first start until it is ready, and of a join until the
 * new replica is a voter. The "cli" benchmark measures the CPU time of a short command.
 */
import { createAdministrator } from '../harness/administrator';
import { exitedChildrenCpuMs, treeCpuMs } from '../harness/cpu-time';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { withBenchCluster } from './bench-cluster';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs } from './stats';

/** The last commit that used only RSA keys. */
const RSA_BUILD = '9d9fb8d';
const RELEASE_0_5_0 = '594c470';
const COMMAND_RUNS = 10;

export const startupCpuBenchmark = defineInterleavedBenchmark({
  name: 'effort',
  needsLinux: true,
  metrics: {
    start: { label: 'CPU time of a first start', format: formatMs, target: { ratio: 0.45, baseline: RSA_BUILD } },
    join: {
      label: 'CPU time of a join on the new replica',
      format: formatMs,
      target: { ratio: 0.75, baseline: RSA_BUILD },
    },
    joinCluster: { label: 'CPU time of a join on the existing replica', format: formatMs },
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 0, count: 2 }, async (cluster) => {
      const first = cluster.replica(0);
      const joiner = cluster.replica(1);
      first.ensureConfig();
      first.start();
      await first.waitReady();
      const start = readCpuMs(first);
      await createAdministrator(first);
      const before = { first: readCpuMs(first), commands: exitedChildrenCpuMs() };
      await cluster.addReplica(joiner);
      return {
        start,
        // The CPU time of the `quorated join` command plus that of the new daemon.
        join: exitedChildrenCpuMs() - before.commands + readCpuMs(joiner),
        joinCluster: readCpuMs(first) - before.first,
      };
    }),
});

export const cliBenchmark = defineInterleavedBenchmark({
  name: 'cli',
  needsLinux: true,
  metrics: {
    list: { label: 'CPU time of "quorate vm list"', format: formatMs, target: { ratio: 0.5, baseline: RELEASE_0_5_0 } },
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 1 }, async (cluster) => {
      const beforeMs = exitedChildrenCpuMs();
      for (let count = 0; count < COMMAND_RUNS; count += 1)
        expectSuccess('vm list', await cluster.replica(0).quorate(['vm', 'list']));
      return { list: (exitedChildrenCpuMs() - beforeMs) / COMMAND_RUNS };
    }),
});

/** Returns the CPU time of a replica in milliseconds, including etcd and all other child processes. */
const readCpuMs = (replica: Replica): number => treeCpuMs(replica.pid() ?? -1);
