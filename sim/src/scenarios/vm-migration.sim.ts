import assert from 'node:assert/strict';
import { toClientError } from '@quorate/client/client-error';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import { untilNoIncidents, watchOutages } from '../cluster/incidents';
import type { Server } from '../cluster/server';
import { createVm, startVmCluster, untilNoLeftovers, untilRunning } from '../cluster/vms';
import { atFailpoint, cutLink, fillDisk, isolate, type Repair } from '../faults';
import { world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { MINUTE, SECOND, scenario, until } from '../scenario';
import { untilInService } from '../workloads/host-updates';

const FAILPOINTS = ['marked', 'prepared', 'mirrored', 'transferred', 'decided', 'source-released'];

/** Migrates a guest to the next host, and asserts that it arrives there without a reboot and with its uptime. */
const migrate = async (cluster: Cluster, guest: Guest): Promise<void> => {
  const { name } = guest;
  const source = await untilRunning(cluster, name);
  const target = cluster.host((cluster.hosts.indexOf(source) + 1) % cluster.hosts.length);
  const readSince = async () => (await cluster.api.vms.get.query({ name })).status.since;
  const since = await readSince();
  await cluster.api.vms.migrate.mutate({ name, node: target.name });
  assert.deepEqual([(await untilRunning(cluster, name)).name, guest.bootCount], [target.name, 1]);
  assert.equal(await readSince(), since);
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

scenario(
  'a live migration can be canceled after a crash only if the VM has not moved, and is otherwise finished',
  async () => {
    const runJobsOnLastHost = (server: Server) => server.configure({ workers: { enabled: server.name === 'host-2' } });
    const cluster = await startVmCluster({ install: [runJobsOnLastHost] });
    const guest = await createVm(cluster, 'vm', { node: 'host-0' });
    const runner = cluster.host(2);
    const { admin } = cluster.host(0);
    // In the last two cases, the host whose daemon and agent crash is also the target, and then the source.
    for (const { point, to, cancellation, endsOn } of [
      { point: 'mirrored', to: 'host-1', cancellation: 'accepted', endsOn: 'host-0' },
      { point: 'transferred', to: 'host-1', cancellation: 'accepted', endsOn: 'host-0' },
      { point: 'decided', to: 'host-1', cancellation: 'JOB_COMMITTED', endsOn: 'host-1' },
      { point: 'transferred', to: 'host-2', endsOn: 'host-2' },
      { point: 'transferred', to: 'host-0', endsOn: 'host-0' },
    ]) {
      await untilInService(cluster);
      const { hasFired } = atFailpoint([runner], `migration.${point}`);
      const { jobId } = await admin.vms.migrate.mutate({ name: 'vm', node: to });
      await until('the daemon has crashed', hasFired);
      runner.agent.process?.kill();
      await Promise.all([runner.daemon.stop(), runner.agent.stop()]);
      const cancel = () =>
        admin.jobs.cancel.mutate({ id: jobId }).then(
          () => 'accepted',
          (error) => toClientError(error).code,
        );
      if (cancellation !== undefined) assert.equal(await cancel(), cancellation);
      runner.daemon.start();
      await cluster.untilHealthy();
      await untilNoLeftovers(cluster);
      assert.deepEqual([(await untilRunning(cluster, 'vm')).name, guest.bootCount], [endsOn, 1]);
    }
  },
);

const SWITCHOVER_FAULTS: Record<string, (host: Server) => Repair> = {
  'full disk': fillDisk,
  'lost storage link': (host) => isolate(host, 'both', { network: 'storage' }),
};
for (const [title, fault] of Object.entries(SWITCHOVER_FAULTS))
  scenario(`an HA VM runs again after a ${title} on either side of its migration's switchover`, async () => {
    const runJobsOnLastHost = (server: Server) => server.configure({ workers: { enabled: server.name === 'host-2' } });
    const cluster = await startCephVmCluster({ install: [runJobsOnLastHost] });
    cluster.api = cluster.host(2).admin;
    for (const point of ['transferred', 'decided'])
      for (const server of [cluster.host(0), cluster.host(1)]) {
        const name = `${point}-${server.name}`;
        const guest = await createVm(cluster, name, { ha: true, pool: DEFAULT_STORAGE_POOL, node: 'host-0' });
        const trap = atFailpoint([cluster.host(2)], `migration.${point}`, () => fault(server));
        await cluster.api.vms.migrate.mutate({ name, node: 'host-1' });
        await until('the fault starts', trap.hasFired);
        const faults = [{ server, sinceMs: world.nowMs, untilMs: Number.POSITIVE_INFINITY }];
        await watchOutages(cluster, { name, faults, endMs: world.nowMs + MINUTE });
        const { counter } = guest;
        await until(`${name} writes`, () => guest.counter > counter, 30 * SECOND);
        trap.repair();
        await untilNoIncidents(cluster);
      }
  });
