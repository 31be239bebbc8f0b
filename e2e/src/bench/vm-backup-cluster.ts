/** The cluster of the VM backup benchmarks: one replica, the node `source` for VMs, and the node `storage`. */
import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import type { Cluster } from '../harness/cluster';
import { treeCpuMs } from '../harness/cpu-time';
import { lastLines } from '../harness/log-lines';
import { createNodeHosts, createVmHelpers, getLocalAgentCommand, type NodeHost } from '../harness/node-host';
import { listChildPids } from '../harness/process-tree';
import { findNodeProcesses } from '../harness/vm-processes';
import { runVmRequest } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import type { BenchContext } from './benchmark';

export type Nodes = Record<'source' | 'storage', NodeHost>;

const RESTORE_TIMEOUT_MS = 600_000;
/** The number of log lines to print for each node when a benchmark fails. */
const LOG_LINES = 30;

/** Starts the cluster, and gives each node trust and a pool with its name, in the cluster's directory `backups`. */
export const withBackupCluster = <T>(
  context: BenchContext,
  use: (cluster: Cluster, nodes: Nodes) => Promise<T>,
): Promise<T> =>
  withBenchCluster(context, { voters: 1 }, async (cluster) => {
    const replica = cluster.replica(0);
    const hosts = createNodeHosts(() => getLocalAgentCommand().with(0, context.build.binaries.executable('quorated')));
    try {
      const nodes = { source: await hosts.add(cluster, 'source'), storage: await hosts.add(cluster, 'storage') };
      for (const name of Object.keys(nodes)) {
        await createVmHelpers(replica).waitForNodeState(name, 'ready');
        const poolDir = path.join(cluster.dir, 'backups', name);
        mkdirSync(poolDir, { recursive: true });
        await replica.mutate('pools.create', { metadata: { name }, spec: { path: poolDir, nodes: [name] } });
      }
      // The baseline build can be older than the trust in nodes.
      await createVmHelpers(replica)
        .trustNodes(Object.keys(nodes))
        .catch((error: unknown) => {
          if (context.build !== context.baseline) throw error;
        });
      return await use(cluster, nodes).catch((error: unknown) => {
        for (const { name, agent } of Object.values(nodes))
          context.log(`===== ${name}\n${lastLines(agent().output(), LOG_LINES)}`);
        throw error;
      });
    } finally {
      await hosts.close();
    }
  }).finally(() => rmSync(context.dir, { recursive: true, force: true, maxRetries: 5 }));

/** Returns a function that reads the CPU time of the replica, etcd, the agents and their processes, in milliseconds. */
export const createCpuReader = (cluster: Cluster, nodes: Nodes): (() => number) => {
  const daemons = [cluster.replica(0).pid(), nodes.source.agent().pid, nodes.storage.agent().pid].map(Number);
  const children = daemons.flatMap(listChildPids);
  const detached = findNodeProcesses(nodes.source.dir).filter(({ pid, isVm }) => isVm && !children.includes(pid));
  const pids = [...daemons, ...detached.map(({ pid }) => pid)];
  return () => pids.reduce((sum, pid) => sum + treeCpuMs(pid), 0);
};

/** Restores a backup as the VM `restored`, and waits until all data is copied, which is after the end of the job. */
export const restoreCompletely = async (cluster: Cluster, options: object): Promise<void> => {
  const replica = cluster.replica(0);
  const input = { as: 'restored', ...options };
  await runVmRequest(replica, { procedure: 'vmBackups.restore', input }, RESTORE_TIMEOUT_MS);
  await waitFor(async () => (await createVmHelpers(replica).vmStatus('restored')).restore === undefined, {
    timeoutMs: RESTORE_TIMEOUT_MS,
    everyMs: 250,
    description: 'the disks of the restored VM to be copied',
  });
};
