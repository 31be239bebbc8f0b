/**
 * The "vm-failover" benchmark measures the time from a host's power failure until its HA VM runs on another host, with
 * the default lease. The three hosts are replicas and nodes, and share a directory as their storage pool.
 */
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../harness/cluster';
import { createVmHelpers } from '../harness/node-host';
import { cutPower } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { type ResultRow, rowWithoutTarget } from './benchmark';
import { formatMs, median } from './stats';
import { defineVmBenchmark } from './vms';

/** The failed host's role in etcd. The loss of the leader takes longer, because a new leader restarts all leases. */
const ROLES = ['follower', 'leader'] as const;
type Role = (typeof ROLES)[number];

/** The default time between two renewals of a lease. */
const RENEWAL_MS = 5_000;

export const vmFailoverBenchmark = defineVmBenchmark('vm-failover', async (cluster, { rounds, log }) => {
  const pool = path.join(cluster.dir, 'pool');
  mkdirSync(pool);
  const nodes = cluster.replicas.map(({ name }) => name);
  await createVmHelpers(cluster.replica(0)).createSharedPool('shared', { path: pool, nodes });
  const rows: ResultRow[] = [];
  for (const role of ROLES) {
    const times: number[] = [];
    while (times.length < rounds) {
      const elapsedMs = await measureFailover(cluster, role, `${role}-${times.length}`);
      times.push(elapsedMs);
      log(`VM failover, ${role}: ${formatMs(elapsedMs)}`);
    }
    const label = `Power failure of an etcd ${role}'s host until its HA VM runs again, median of ${rounds}`;
    const range = `${formatMs(Math.min(...times))} to ${formatMs(Math.max(...times))}`;
    rows.push(rowWithoutTarget(label, `${formatMs(median(times))} (${range})`));
  }
  return rows;
});

/** Returns the failover time of a new VM in milliseconds. Afterward, the VM is deleted and the host has returned. */
const measureFailover = async (cluster: Cluster, role: Role, name: string): Promise<number> => {
  const leaderIndex = cluster.replicas.indexOf(await cluster.leader(cluster.replicas));
  const replicaAfterLeader = (offset: number) => cluster.replica((leaderIndex + offset) % cluster.replicas.length);
  const host = replicaAfterLeader(role === 'leader' ? 0 : 1);
  const vmApi = createVmHelpers(replicaAfterLeader(2));
  await vmApi.createVm(name, { ...TINY_GUEST, node: host.name, pool: 'shared', nics: [], ha: true });
  // The result depends on the time since the last renewal.
  await sleep(Math.random() * RENEWAL_MS);
  const failedAtMs = Date.now();
  await host.killAll();
  await cutPower(host.dir);
  const started = await vmApi.waitForEvent(name, 'vm.started');
  const { state, node } = await vmApi.vmStatus(name);
  if (state !== 'running' || node === host.name) throw new Error(`after the failover, ${name} is ${state} on ${node}`);
  await vmApi.task('delete', { name, confirm: name });
  host.start();
  await host.waitReady();
  await vmApi.waitForNodeState(host.name, 'ready');
  return Date.parse(started.at) - failedAtMs;
};
