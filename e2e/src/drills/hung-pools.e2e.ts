/**
 * Hangs more storage pools than Node.js has threads, and the backup directory, on a replica that is also a node. Only
 * the VMs in those pools may be affected.
 */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { canHangMounts, createHangingMount, type HangingMount } from '@quorate/kit/testing/hanging-mount';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { type NewVmSpec, TINY_GUEST } from '../harness/vm-requests';

const POLL = { timeout: 90_000, interval: 500 };
const HUNG_POOLS = ['nas0', 'nas1', 'nas2', 'nas3', 'nas4'];

/** Returns the kernel function in which each thread of a process waits. */
const readWaits = (pid: number): string =>
  readdirSync(`/proc/${pid}/task`)
    .map((thread) => readFileSync(`/proc/${pid}/task/${thread}/wchan`, 'utf8'))
    .join();

describe.runIf(canHangMounts && hasQemu())('hung storage', { timeout: 180_000 }, () => {
  const config = { node: { enabled: true, accel: 'tcg', heartbeat: '3s' }, hasAutomaticBackups: true };
  const getCluster = useCluster('hung-pools', { count: 1, block: 217, story: true, config });
  const nodeHosts = createNodeHosts();
  const mounts = new Map<string, HangingMount>();
  const pids = new Map<string, number>();
  const replica = () => getCluster().replica(0);
  const api = () => createVmHelpers(replica());
  const tryCli = (args: string) => replica().quorate(args.split(' '), { timeoutMs: 120_000 });
  const cli = async (args: string) => expectSuccess(args, await tryCli(args)).stdout;
  const readStatus = async () => JSON.stringify(await replica().query('cluster.status', undefined));
  const listHanging = () => [...HUNG_POOLS, 'backups'].flatMap((name) => mounts.get(name) ?? []);
  const create = async (name: string, spec: NewVmSpec): Promise<void> => {
    await api().createVm(name, { ...TINY_GUEST, node: replica().name, nics: [], ...spec });
    pids.set(name, (await api().vmStatus(name)).pid ?? Number.NaN);
  };
  const expectIsolation = async (): Promise<void> => {
    await expect.poll(readStatus, POLL).toContain('storage pool nas0 did not respond');
    await expect.poll(() => cli('cluster backup status -o json'), POLL).toContain('BACKUP_DIR_UNUSABLE');
    expect(readWaits(replica().pid() ?? 0)).not.toMatch(/fuse|request_wait_answer/);
    expect([...pids].filter(([, pid]) => !isAlive(pid))).toEqual([]);
  };

  afterAll(async () => {
    for (const mount of mounts.values()) await mount.remove();
    await nodeHosts.close();
  });

  it('runs VMs, hot-plugs and backups on mounts that respond', async () => {
    await getCluster().bootstrap();
    await nodeHosts.add(getCluster(), 'other');
    const nodes = [replica().name, 'other'];
    for (const node of nodes) await api().waitForNodeState(node, 'ready');
    await api().trustNodes(['other']);
    for (const name of [...HUNG_POOLS, 'healthy', 'backups']) {
      const mount = await createHangingMount(path.join(getCluster().dir, name));
      mounts.set(name, mount);
      if (name === 'backups') await cli(`cluster backup policy set --dir ${mount.path}/cluster`);
      else await api().createSharedPool(name, { path: mount.path, nodes });
    }
    await create('affected', { pool: 'nas0', ha: true });
    await create('bystander', { pool: 'healthy', ha: true });
    await cli('vm disk add affected 16M');
    await cli('backup create bystander --pool nas1');
    await cli('cluster backup create --wait');
  });

  it('fails only the requests that need the hung mounts, and names the pool in the alert', async () => {
    for (const mount of listHanging()) mount.hang();
    const failing = ['backup create bystander --pool nas1', 'backup create affected --pool healthy'].map(tryCli);
    await Promise.all(Array.from({ length: 20 }, () => replica().query('pools.list', {})));
    await create('local', { pool: 'local' });
    for (const { stderr } of await Promise.all(failing)) expect(stderr).toContain('POOL_UNUSABLE');
    await expectIsolation();
    await cli('backup create bystander --pool healthy');
    expect((await tryCli('vm snapshot create affected first')).stderr).toContain('POOL_UNUSABLE');
    await expect(create('rejected', { pool: 'nas2' })).rejects.toThrow(/nas2/);
    for (const node of [replica().name, 'other'])
      expect((await api().events(node)).map(({ type }) => type)).not.toContain('node.not-ready');
  });

  it('restarts the replica during the hang without losing an HA lease', async () => {
    await replica().stop();
    replica().start();
    await replica().waitReady({ timeoutMs: POLL.timeout });
    // The node must reconnect and renew its leases. Otherwise, the two restarts would count as one long outage.
    await create('between-restarts', { pool: 'local' });
    // This stop finds file operations pending, because the new process has not detected the hang yet.
    await replica().stop();
    replica().start();
    await replica().waitReady({ timeoutMs: POLL.timeout });
    await api().waitForNodeState(replica().name, 'ready');
    await create('after-restart', { pool: 'healthy' });
    await expectIsolation();
  });

  it('clears the alert when the mounts respond, and has restarted no VM', async () => {
    for (const mount of listHanging()) mount.resume();
    await expect.poll(readStatus, POLL).not.toContain('POOL_UNUSABLE');
    await cli('vm snapshot create affected first');
    await cli('cluster backup create --wait');
    for (const [name, pid] of pids) expect(await api().vmStatus(name)).toMatchObject({ state: 'running', pid });
  });
});
