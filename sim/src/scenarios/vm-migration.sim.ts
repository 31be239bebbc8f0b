import assert from 'node:assert/strict';
import type { Cluster } from '../cluster/cluster';
import { createVm, startVmCluster, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { atFailpoint, cutLink } from '../faults';
import type { Guest } from '../models/qemu/guests';
import { scenario } from '../scenario';

const FAILPOINTS = ['marked', 'prepared', 'mirrored', 'transferred', 'decided', 'source-released'];

/** Migrates a guest to the next host, and asserts that it arrives there without a reboot. */
const migrate = async (cluster: Cluster, guest: Guest): Promise<void> => {
  const { name } = guest;
  const source = await untilRunning(cluster, name);
  const target = cluster.host((cluster.hosts.indexOf(source) + 1) % cluster.hosts.length);
  await cluster.api.vms.migrate.mutate({ name, node: target.name });
  assert.deepEqual([(await untilRunning(cluster, name)).name, guest.bootCount], [target.name, 1]);
};

scenario('a live migration finishes without a reboot after a crash at each of its failpoints', async () => {
  const cluster = await startVmCluster();
  const guest = await createVm(cluster, 'vm', { ha: true });
  for (const point of FAILPOINTS) {
    const crash = atFailpoint(cluster.replicas, `migration.${point}`);
    await migrate(cluster, guest);
    assert.ok(crash.hasFired());
    await cluster.untilHealthy();
  }
  await untilNoLeftovers(cluster);
});

scenario('a replica relays a live migration between two nodes that cannot reach each other', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 2 });
  const guest = await createVm(cluster, 'vm', { node: cluster.host(1).name });
  cutLink(cluster.host(1), cluster.host(2));
  await migrate(cluster, guest);
  assert.ok((await cluster.api.vms.get.query({ name: 'vm' })).status.lastMigration?.relayReason);
});
