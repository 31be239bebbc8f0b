/** Tests that the agent of a replica, which runs in its own process, renews HA leases while the API is blocked. */
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { createVmHelpers } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import { blockAt } from './failpoints';

const LEASE_MS = 6_000;
const REPLICAS = 3;

describe.runIf(hasQemu())('three replicas that are also nodes', { timeout: 180_000 }, () => {
  const config = { node: { enabled: true, accel: 'tcg', heartbeat: '2s', lease: `${LEASE_MS / 1_000}s` } };
  const getCluster = useCluster('blocked-api', {
    count: REPLICAS,
    founders: REPLICAS,
    block: 153,
    story: true,
    config,
  });

  it('share a storage pool', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    const pool = path.join(cluster.dir, 'pool');
    const nodes = cluster.replicas.map(({ name }) => name);
    mkdirSync(pool);
    await Promise.all(nodes.map((name) => createVmHelpers(cluster.replica(0)).waitForNodeState(name, 'ready')));
    await createVmHelpers(cluster.replica(0)).createSharedPool('shared', { path: pool, nodes });
  });

  it("keep an HA VM running while the event loop of its host's API is blocked for two leases", async () => {
    const blocked = getCluster().replica(2);
    const vmApi = createVmHelpers(getCluster().replica(0));
    await blocked.stop();
    blocked.start(blockAt('manifest-before-plan', (2 * LEASE_MS) / 1_000));
    await blocked.waitReady();
    await waitFor(() => blocked.log().filter(({ msg }) => msg === 'connected to a replica').length >= REPLICAS, {
      timeoutMs: 30_000,
      description: 'the agent to connect to all replicas',
    });
    await vmApi.waitForNodeState(blocked.name, 'ready');
    await vmApi.createVm('busy', { ...TINY_GUEST, node: blocked.name, nics: [], ha: true });
    const { pid } = await vmApi.vmStatus('busy');
    const countOutages = async () =>
      (await vmApi.events(blocked.name)).filter(({ type }) => type === 'node.not-ready').length;
    const outages = await countOutages();

    // The request may time out. The agent gives up on its own replica only if the loop is really blocked.
    await blocked.mutate('manifests.plan', { documents: [{}] }).catch(() => undefined);
    await waitFor(() => blocked.output().includes('disconnected from a replica'), {
      timeoutMs: 30_000,
      description: 'the agent to notice that its own replica is blocked',
    });
    await blocked.waitReady();

    expect(isAlive(pid ?? Number.NaN)).toBe(true);
    expect(await vmApi.vmStatus('busy')).toMatchObject({ state: 'running', node: blocked.name, pid });
    expect(await countOutages()).toBe(outages);
    await vmApi.task('delete', { name: 'busy', confirm: 'busy' });
  });
});
