/** Tests the health checks of overlay networks with real faults, and overlay networks across a cluster restore. */

import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { NetworkTopologySchema } from '@quorate/core/api/networks';
import { nodeKind } from '@quorate/core/api/nodes';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { repoRoot } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { waitUntilHoldEnds } from './restore-helpers';

const IMAGE = path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');
const POLL = { timeout: 90_000, interval: 500 };
const SSH_PORT = 30_022;

const readGreeting = async (host: string | undefined): Promise<string> => {
  const socket = connect({ host, port: SSH_PORT });
  return once(socket, 'data', { signal: AbortSignal.timeout(3_000) })
    .then(String, String)
    .finally(() => socket.destroy());
};

describe.runIf(hasQemu() && existsSync(IMAGE) && canRunOverlay())('overlay networks', { timeout: 240_000 }, () => {
  const config = { workers: { backup: { enabled: false, copies: false } } };
  const getCluster = useCluster('overlay-control', { count: 1, block: 148, overlay: true, story: true, config });
  const nodeHosts = createNodeHosts();
  afterAll(() => nodeHosts.close());
  const replica = () => getCluster().replica(0);
  const vms = () => createVmHelpers(replica());
  const host = (node: string) => getCluster().networks?.host(node);
  const tryCli = (line: string) => replica().quorate(line.split(' '), { timeoutMs: 120_000 });
  const runCli = async (line: string) => expectSuccess(line, await tryCli(line)).stdout;
  const readChecks = async () => {
    const { healthChecks } = ClusterStatusSchema.parse(await replica().query('cluster.status'));
    return Object.fromEntries(
      healthChecks.filter(({ code }) => code.includes('NETWORK')).map(({ code, evidence }) => [code, evidence]),
    );
  };
  const drop = (node: string, hook: string, match: string) =>
    host(node)?.run(
      `nft 'table ip fault { chain ${hook} { type filter hook ${hook} priority -500; ${match} drop; }; }'`,
    );
  const readPeers = async () => (await host('a')?.run(`grep Endpoint ${host('a')?.runDir}/wireguard.conf`))?.trim();

  it('span the nodes of their VMs', async () => {
    await getCluster().bootstrap();
    for (const node of ['a', 'b', 'c']) {
      await nodeHosts.add(getCluster(), node);
      await vms().waitForNodeState(node, 'ready');
      await runCli(`vm create on-${node} --image tiny --node ${node} --no-start`);
    }
    const { nodes } = NetworkTopologySchema.parse(await replica().query('networks.topology', { name: 'default' }));
    expect(nodes.map(({ name }) => name)).toEqual(['a', 'b', 'c']);
    expect(await runCli('vm show on-a')).toMatch(/on-a\.default\.internal,\s+IPv6\s+fd/);
  });

  it('name a blocked port, a small path MTU, a host firewall and a hidden route', async () => {
    await drop('b', 'prerouting', `ip saddr ${host('a')?.address} udp dport 61820`);
    await drop('c', 'prerouting', `ip saddr ${host('a')?.address} meta length gt 1400`);
    await drop('a', 'forward', '');
    await host('b')?.run('ip route add 10.92.7.0/24 dev eth0');
    await expect.poll(readChecks, POLL).toEqual({
      NETWORK_PEER_UNREACHABLE: expect.stringMatching(
        `from a to b .UDP ${host('b')?.address}:61820.*large packets from a to c`,
      ),
      NETWORK_OUTBOUND_BLOCKED: expect.stringMatching(/^a: .*table ip fault/),
      NETWORK_RANGE_CONFLICT: expect.stringContaining('10.92.7.0/24 on b'),
    });
    expect(await runCli('network show default')).toContain('cannot reach b; path MTU too small to c');
    // One node's route rejects a subnet only if the node is trusted.
    await runCli('host set --trust b');
    expect((await tryCli('network create bad --cidr 10.92.7.0/25')).stderr).toContain('would hide the route');
  });

  it('recover from these faults, and place no VM on a node whose network service is down', async () => {
    for (const node of ['a', 'b', 'c']) await host(node)?.run('nft delete table ip fault');
    await host('b')?.run('ip route delete 10.92.7.0/24');
    await host('c')?.killService();
    await expect.poll(readChecks, POLL).toEqual({ NETWORK_SERVICE_FAILED: expect.stringMatching(/^c: /) });
    expect((await tryCli('vm create x --image tiny --node c')).stderr).toContain('no working network service');
    await host('c')?.startService();
  });

  it('keep a VM connected whose network is newer than a restored backup, and keep a removed node out', async () => {
    await runCli(`image create tiny-linux --file ${IMAGE}`);
    await runCli('cluster backup create --replica quorate-0 --wait');
    await runCli('network create second');
    await runCli(`vm create late --image tiny-linux --memory 128M --node a --network second --forward ${SSH_PORT}:22`);
    await runCli('vm delete on-c --yes');
    await runCli('host remove c --yes');
    const { forwardHost } = nodeKind.resourceSchema.parse(await replica().query('nodes.get', { name: 'a' })).status;
    await expect.poll(() => readGreeting(forwardHost), POLL).toContain('SSH-2.0');
    const { pid } = await vms().vmStatus('late');

    await runCli(
      `cluster restore apply ${JSON.parse(await runCli('cluster backup list --json')).snapshots[0].name} --yes`,
    );
    await expect.poll(() => vms().vmStatus('late'), POLL).toMatchObject({ pid, state: 'running' });
    await expect.poll(() => readGreeting(forwardHost), POLL).toContain('SSH-2.0');
    await waitUntilHoldEnds(replica());
    expect(await runCli('vm list')).not.toContain('on-c');
    await expect.poll(readPeers, POLL).toBe(`Endpoint = ${host('b')?.address}:61820`);
  });
});
