/** Creates a cluster on a node that has the installer's bridge, in the replica's own network namespace. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import { createVmHelpers } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';

describe.skipIf(!hasQemu() || !(await hasNamespaces()))('the LAN bridge of a new cluster', () => {
  const config = { node: { enabled: true, accel: 'tcg' } };
  const getCluster = useCluster('setup-lan', { count: 1, block: 238, isolated: true, config });

  it('is usable by the default project after the setup, but not by a new project', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const replica = cluster.replica(0);
    const enter = cluster.namespaces?.getNetwork(0).enter ?? ['false'];
    for (const args of ['link add br0 up type bridge', 'address add 192.0.2.10/24 dev br0'])
      expectSuccess(args, await runCommand([...enter, 'ip', ...args.split(' ')], { env: childEnv() }));
    replica.ensureConfig();
    replica.start();
    await replica.waitReady();
    await createVmHelpers(replica).waitForNodeState(replica.name, 'ready');
    const secret = readFileSync(path.join(replica.dataDir, 'setup-secret'), 'utf8').trim();
    const body = { secret, userName: 'ada', password: 'seven quiet harbors at noon' };
    expect((await replica.call({ method: 'POST', path: '/v1/session/setup', body })).status).toBe(201);

    const create = (name: string) =>
      replica.quorate(`vm create ${name} --image tiny --memory 16M --disk 8M --network lan --no-start`.split(' '));
    expectSuccess('vm create', await create('web'));
    expectSuccess('project create', await replica.quorate(['project', 'create', 'shop']));
    expect((await create('web.shop')).stderr).toContain('PROJECT_RESTRICTED');
  });
});
