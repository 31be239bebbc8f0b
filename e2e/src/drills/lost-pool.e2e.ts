/**
 * Tests what happens to HA VMs when nodes lose a storage pool but stay in the cluster. Ceph rejects the writes of a
 * fenced node, and a FUSE mount does not. Each node has its own network namespace and its own mount.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { canHangMounts } from '@quorate/kit/testing/hanging-mount';
import { hasCeph, startTestCeph, type TestCeph } from '@quorate/qemu/testing/ceph';
import { afterAll, describe, expect, it } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { type Child, isAlive } from '../harness/processes';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';

const POLL = { timeout: 120_000, interval: 500 };
const BLOCK = 218;
const CEPH_HOST = `10.99.${BLOCK}.200`;
const NODES = ['a', 'b'];
const LEASE_SECONDS = 8;
/** A node powers off a VM after four lease periods, and checks every five seconds. */
const FAILOVER_WAIT_MS = (4 * LEASE_SECONDS + 12) * 1_000;
const canRun = hasCeph && canHangMounts && hasQemu() && (await hasNamespaces());

describe.runIf(canRun)('HA VMs whose node loses their pool', { timeout: 240_000 }, () => {
  const config = { node: { heartbeat: '2s', lease: `${LEASE_SECONDS}s` } };
  const getCluster = useCluster('lost-pool', {
    count: 3,
    founders: 1,
    block: BLOCK,
    isolated: true,
    story: true,
    config,
  });
  const nodeHosts = createNodeHosts();
  const mounts = new Map<string, Child>();
  const pids = new Map<string, number>();
  let ceph: TestCeph;
  const replica = () => getCluster().replica(0);
  const api = () => createVmHelpers(replica());
  const enter = (node: string) => getCluster().namespaces?.getNetwork(1 + NODES.indexOf(node)).enter ?? [];
  const readStatus = async () => JSON.stringify(await replica().query('cluster.status', undefined));
  const readLostPools = async () => (await api().listNodes()).map(({ status }) => `${status.lostPools}`);
  const listSurvivors = () => [...pids].filter(([, pid]) => isAlive(pid)).map(([name]) => name);
  const setStorage = async (node: string, state: 'lost' | 'reachable'): Promise<void> => {
    mounts.get(node)?.signal(state === 'lost' ? 'SIGSTOP' : 'SIGCONT');
    const command = [...enter(node), 'ip', 'route', state === 'lost' ? 'add' : 'del', 'blackhole', CEPH_HOST];
    expectSuccess('ip route', await runCommand(command, { env: childEnv() }));
  };
  afterAll(() => nodeHosts.close().finally(() => ceph?.stop()));

  it('run in a Ceph pool and in a shared directory', async () => {
    const cluster = getCluster();
    ceph = await startTestCeph({ host: CEPH_HOST, enter: cluster.namespaces?.enterOperator ?? [] });
    await cluster.bootstrap();
    const storage = path.join(cluster.dir, 'storage');
    const pool = path.join(cluster.dir, 'pool');
    for (const dir of [storage, pool]) mkdirSync(dir);
    for (const node of NODES) {
      const mount = nodeHosts.group.start({
        command: ['unshare', '--mount', 'bindfs', '-f', '-o', 'attr_timeout=0,entry_timeout=0', storage, pool],
        env: childEnv(),
        logFile: path.join(cluster.dir, 'bindfs.log'),
        deathSignal: 'SIGKILL',
      });
      mounts.set(node, mount);
      await expect.poll(() => readFileSync(`/proc/${mount.pid}/mounts`, 'utf8'), POLL).toContain(` ${pool} fuse`);
      await nodeHosts.add(cluster, node, [...enter(node), `--mount=/proc/${mount.pid}/ns/mnt`]);
      await api().waitForNodeState(node, 'ready');
    }
    await api().createSharedPool('nas', { path: pool, nodes: NODES });
    const keyFile = path.join(cluster.dir, 'ceph.key');
    writeFileSync(keyFile, ceph.connection.secret);
    const args = `storage create ceph --type rbd --node a --node b --ceph-pool vms --monitor ${ceph.connection.monitors} --ceph-user client.quorate --ceph-key-file ${keyFile}`;
    expectSuccess(args, await replica().quorate(args.split(' '), { timeoutMs: POLL.timeout }));
    for (const { name, ...spec } of [
      { name: 'fenced', pool: 'ceph', ha: true },
      { name: 'unfenced', pool: 'nas', ha: true },
      { name: 'without-ha', pool: 'ceph' },
    ]) {
      await api().createVm(name, { ...TINY_GUEST, ...spec, node: 'a', nics: [] });
      pids.set(name, (await api().vmStatus(name)).pid ?? Number.NaN);
    }
  });

  it('stay where they are if all nodes lose the pool', async () => {
    for (const node of NODES) await setStorage(node, 'lost');
    await expect.poll(readLostPools, POLL).toEqual(['ceph,nas', 'ceph,nas']);
    await api().createVm('local', { ...TINY_GUEST, node: 'a', pool: 'local', nics: [] });
    await sleep(FAILOVER_WAIT_MS);
    expect(listSurvivors()).toEqual([...pids.keys()]);
  });

  it('fail over only from the storage that rejects the writes of their node', async () => {
    await setStorage('b', 'reachable');
    await expect.poll(() => api().vmStatus('fenced'), POLL).toMatchObject({ node: 'b', state: 'running', task: null });
    expect(await ceph.run('ceph', 'osd', 'blocklist', 'ls')).toContain(`10.99.${BLOCK}.2:`);
    expect(listSurvivors()).toEqual(['unfenced', 'without-ha']);
    expect((await api().waitForEvent('fenced', 'vm.restarted')).detail).toContain('its host a lost storage pool ceph');
    expect(await readStatus()).toContain('storage pool nas did not respond');
  });

  it('continue when the pool returns', async () => {
    await setStorage('a', 'reachable');
    await expect.poll(readStatus, POLL).not.toContain('POOL_UNUSABLE');
    for (const name of ['unfenced', 'without-ha'])
      await expect
        .poll(() => api().vmStatus(name), POLL)
        .toMatchObject({ node: 'a', state: 'running', pid: pids.get(name) });
  });
});
