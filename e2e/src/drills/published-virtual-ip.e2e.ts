/** Tests that a published port is reachable on the virtual IP, in a cluster in which only one replica is a node. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import { canRunOverlay, networkEnv } from '../harness/overlay-requirements';
import { executable } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { useCluster } from '../harness/test-cluster';
import {
  findVirtualIpHolder,
  prepareHosts,
  runOnHost,
  virtualIpClusterOptions,
  virtualIpsForBlock,
} from '../traffic/virtual-ip-failover';

const BLOCK = 98;
const PORT = 30_080;
const POLL = { timeout: 60_000, interval: 500 };
/** The programs of the service exit with their PID namespace, and cannot change the host's /run. */
const SANDBOX = [
  'unshare',
  '--pid',
  '--mount-proc',
  '--kill-child',
  'sh',
  '-ec',
  'mount -nt tmpfs run /run; "$@" & wait',
  'sh',
];

describe.runIf((await hasNamespaces()) && canRunOverlay())('a published port', { timeout: 180_000 }, () => {
  const getCluster = useCluster('published-virtual-ip', virtualIpClusterOptions(BLOCK));
  const group = createProcessGroup();
  afterAll(() => group.killAll());

  it('moves the virtual IP to a replica that is a node, until that replica fails', async () => {
    const cluster = getCluster();
    await prepareHosts(cluster, BLOCK);
    await cluster.bootstrap();
    const index = cluster.replicas.indexOf(await findVirtualIpHolder(cluster.replicas)) === 0 ? 1 : 0;
    const node = cluster.replica(index);
    const runDir = path.join(cluster.dir, 'network');
    const service = [executable('quorated'), 'network-service', '--state-dir', `${runDir}-state`, '--run-dir', runDir];
    group.start({
      command: [...(cluster.namespaces?.getNetwork(index).enter ?? []), ...SANDBOX, process.execPath, ...service],
      env: networkEnv(),
      logFile: `${runDir}.log`,
      deathSignal: 'SIGKILL',
    });
    await node.stop();
    await expect.poll(() => existsSync(path.join(runDir, 'service.sock')), POLL).toBe(true);
    node.start({
      env: { QUORATE_NODE__ENABLED: 'true', QUORATE_NODE__ACCEL: 'tcg', QUORATE_NODE__NETWORK__SERVICE_DIR: runDir },
    });
    await node.waitReady();
    expect((await findVirtualIpHolder(cluster.replicas)).name).not.toBe(node.name);

    await node.mutate('loadBalancers.create', {
      metadata: { name: 'shop' },
      spec: { selector: 'app=web', port: 80, published: { port: PORT } },
    });
    const connect = `timeout 2 bash -c ': </dev/tcp/${virtualIpsForBlock(BLOCK).v4}/${PORT}'; echo connected`;
    await expect.poll(() => runOnHost(cluster, 'operator', connect), POLL).toBe('connected\n');

    await node.killAll();
    expect((await findVirtualIpHolder(cluster.replicas)).name).not.toBe(node.name);
  });
});
