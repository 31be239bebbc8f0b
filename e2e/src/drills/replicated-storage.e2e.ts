/**
 * Manages replicated storage through the CLI, on three replicas that are nodes. Ceph runs as child processes with files
 * as disks. The tiny guest's keys C, W and D count, write and read a number.
 */

import { appendFileSync, readFileSync, rmSync, truncateSync } from 'node:fs';
import path from 'node:path';
import { poolKind } from '@quorate/core/api/pools';
import { isTaskOpen, TaskSchema } from '@quorate/core/api/tasks';
import { StorageStatusSchema } from '@quorate/core/storage/schemas';
import { type ProcessCephHost, startProcessCephHost } from '@quorate/host/service/ceph/process-host';
import { hasCeph } from '@quorate/qemu/testing/ceph';
import { afterAll, describe, expect, it } from 'vitest';
import { etcdctlFlags } from '../harness/etcdctl';
import { createVmHelpers } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { assertHealthy, toDiskOptions } from '../harness/replicated-storage';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { typeOnConsole } from '../harness/tiny-console';
import { hasQemu } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { waitUntilHoldEnds } from './restore-helpers';

const TIMEOUT_MS = 180_000;
const WAIT = { timeoutMs: TIMEOUT_MS, everyMs: 1_000 };
const POLL = { timeout: TIMEOUT_MS, interval: 1_000 };
const DISK_BYTES = 2 ** 32;
const FIRST_DISKS = ['quorate-0:disk-1', 'quorate-1:disk-1', 'quorate-2:disk-1'];
const LATER_DISKS = ['quorate-0:disk-1', 'quorate-1:disk-2', 'quorate-2:disk-1'];

describe.runIf(hasCeph && hasQemu())('replicated storage', { timeout: 2 * TIMEOUT_MS }, () => {
  const config = { node: { enabled: true, accel: 'tcg' } };
  const getCluster = useCluster('replicated-storage', { count: 3, founders: 3, block: 221, story: true, config });
  const cephHosts: ProcessCephHost[] = [];
  let backupName = '';
  let pid = 0;
  let written = 0;

  const first = () => getCluster().replica(0);
  const api = () => createVmHelpers(first());
  const tryCli = (args: string) => first().quorate(args.split(' '), { timeoutMs: TIMEOUT_MS });
  const cli = async (args: string) => expectSuccess(args, await tryCli(args)).stdout;
  const readStatus = async () => StorageStatusSchema.parse(await first().query('storage.status'));
  const readTask = async (id: string) => TaskSchema.parse(await first().query('tasks.get', { id }));
  const listChecks = async () => (await getCluster().status(first())).healthChecks.map(({ code }) => code);
  const waitForNodes = () => expect.poll(api().countReadyNodes, POLL).toBe(3);
  const waitUntilHealthy = (disks: readonly string[]) =>
    waitFor(async () => assertHealthy(await readStatus(), disks), { ...WAIT, description: 'healthy storage' });
  const waitForPid = async (name: string): Promise<number> => {
    const running = { state: 'running', task: null, pid: expect.any(Number) };
    await expect.poll(() => api().vmStatus(name), POLL).toMatchObject(running);
    return (await api().vmStatus(name)).pid ?? 0;
  };
  /** Reads the last number back and writes the next one. It fails if the VM was restarted. */
  const writeNext = async (): Promise<void> => {
    await typeOnConsole(pid, 'DCW', `disk ${written}\r\ncount ${written + 1}\r\ndisk ${written + 1}`);
    written += 1;
  };
  const createVm = async (name: string): Promise<number> => {
    await cli(`vm create ${name} --image tiny --memory 16M --node quorate-0`);
    expect(await api().vm(name)).toMatchObject({ spec: { ha: true }, status: { disks: [{ pool: 'replicated' }] } });
    return waitForPid(name);
  };

  // This hook runs before the one that removes the cluster's directory.
  afterAll(() => Promise.all(cephHosts.map((host) => host.close())), 60_000);

  it('is disabled in a new cluster', async () => {
    const cluster = getCluster();
    for (const replica of cluster.replicas) {
      const dir = path.join(cluster.dir, `ceph-${cephHosts.length}`);
      const host = await startProcessCephHost({
        dir,
        address: replica.address.host,
        diskCount: 2,
        diskBytes: DISK_BYTES,
      });
      cephHosts.push(host);
      replica.ensureConfig();
      appendFileSync(replica.configFile, `host: { service_dir: ${host.serviceDir} }\n`);
    }
    await cluster.bootstrap();
    await waitForNodes();
    await expect.poll(() => first().query('storage.plan', { disks: [] }), POLL).toHaveProperty('candidates.length', 6);
    expect(await readStatus()).toMatchObject({ state: 'disabled', health: null });
    await cli('cluster backup create --replica quorate-0 --wait');
    backupName = JSON.parse(await cli('cluster backup list --json')).snapshots[0].name;
  });

  it('resumes its set-up after the replica that runs it is killed', async () => {
    const options = toDiskOptions(await cli('storage enable --dry-run --json'), FIRST_DISKS);
    const { id } = TaskSchema.parse(JSON.parse(await cli(`storage enable ${options} --no-wait --json`)));
    const hasMonitor = async () => (await readStatus()).hosts.some(({ monitor }) => monitor === 'up');
    await waitFor(hasMonitor, { ...WAIT, description: 'the first monitor' });
    expect((await readTask(id)).state).toBe('running');
    const leader = (await getCluster().status(first())).members.find(({ isLeader }) => isLeader);
    const victim = getCluster().replicas.find(({ name }) => name === leader?.name);
    if (victim === undefined) throw new Error('the cluster has no leader');
    await victim.killAll();
    victim.start();
    await victim.waitReady();
    await waitForNodes();

    await expect.poll(async () => isTaskOpen(await readTask(id)), POLL).toBe(false);
    expect(await readTask(id)).toMatchObject({ state: 'succeeded', failure: null });
    await waitUntilHealthy(FIRST_DISKS);
  });

  it('stores a new VM by default, with HA', async () => {
    pid = await createVm('web');
    await writeNext();
  });

  it('migrates the VM between hosts that have their own Ceph users', async () => {
    const readUser = () => /"user":"([^"]+)"/.exec(readFileSync(`/proc/${pid}/cmdline`, 'utf8'))?.[1];
    expect(readUser()).toMatch(/^quorate\.quorate-0\./);
    await cli('vm migrate web --node quorate-1');
    pid = await waitForPid('web');
    expect(readUser()).toMatch(/^quorate\.quorate-1\./);
    await writeNext();
  });

  it("is degraded while a host's Ceph is off, and recovers when it returns", async () => {
    await cephHosts[2]?.powerOff();
    await writeNext();
    await expect.poll(readStatus, POLL).toMatchObject({
      health: 'degraded',
      hosts: [{ monitor: 'up' }, { monitor: 'up' }, { monitor: 'down', disks: [{ state: 'down' }] }],
    });
    await expect.poll(listChecks, POLL).toContain('STORAGE_DEGRADED');
    await writeNext();

    await cephHosts[2]?.powerOn();
    await waitUntilHealthy(FIRST_DISKS);
    await writeNext();
  });

  it('replaces a working disk', async () => {
    const options = toDiskOptions(await cli('storage add-disk --dry-run --json'), ['quorate-1:disk-2']);
    await cli(`storage replace-disk quorate-1:disk-1 ${options}`);
    await writeNext();
    await waitUntilHealthy(LATER_DISKS);
    await expect.poll(listChecks, POLL).not.toContain('STORAGE_DEGRADED');
    await writeNext();
  });

  it('rejects a removal that would leave two hosts', async () => {
    for (const command of ['remove-disk quorate-2:disk-1', 'remove-host quorate-2'])
      expect((await tryCli(`storage ${command} --yes`)).stderr).toContain('STORAGE_AT_RISK');
    await waitUntilHealthy(LATER_DISKS);
  });

  it('survives the restore of a backup from before its set-up, and can be attached again if its records are lost', async () => {
    await cli(`cluster restore apply ${backupName} --yes --accept`);
    await waitUntilHoldEnds(first());
    await waitUntilHealthy(LATER_DISKS);
    for (const key of ['/quorate/v1/hosts/storage', '/quorate/v1/compute/pools/replicated'])
      expectSuccess(
        'etcdctl',
        await runCommand(['etcdctl', ...etcdctlFlags(first()), 'del', key], { env: childEnv() }),
      );
    await expect.poll(readStatus, POLL).toMatchObject({ state: 'detached' });
    expect((await tryCli('storage enable --dry-run')).stderr).toContain('quorate storage enable --attach');
    await expect.poll(listChecks, POLL).toContain('STORAGE_DETACHED');
    await waitForNodes();

    await cli('storage enable --attach');
    await waitUntilHealthy(LATER_DISKS);
    await typeOnConsole(await waitForPid('web'), 'D', `disk ${written}\r\n`);
    await typeOnConsole(await createVm('late'), 'CW', 'disk 1');
  });

  it("is lost without Ceph's files, and can be set up again on unequal disks", async () => {
    for (const [index, host] of cephHosts.entries()) {
      const dir = path.join(getCluster().dir, `ceph-${index}`);
      await host.powerOff();
      rmSync(path.join(dir, 'ceph'), { recursive: true });
      truncateSync(path.join(dir, 'disk-1'), 0);
      truncateSync(path.join(dir, 'disk-1'), index === 0 ? 4 * DISK_BYTES : DISK_BYTES);
    }
    for (const host of cephHosts) await host.powerOn();
    await expect.poll(readStatus, POLL).toMatchObject({ state: 'lost', pool: 'replicated' });
    await Promise.all(['web', 'late'].map((name) => cli(`vm stop ${name} --force`)));

    await cli(`storage enable ${toDiskOptions(await cli('storage enable --dry-run --json'), FIRST_DISKS)}`);
    await waitUntilHealthy(FIRST_DISKS);
    const readNodes = async () =>
      poolKind.resourceSchema.parse(JSON.parse(await cli('storage show replicated --json'))).status.nodes;
    await expect.poll(readNodes, POLL).toMatchObject(cephHosts.map(() => ({ state: 'ready' })));
    // The smallest host limits the pool.
    const freeBytes = (await readNodes())[0]?.freeBytes;
    expect(freeBytes).toBeGreaterThan(DISK_BYTES / 2);
    expect(freeBytes).toBeLessThan(DISK_BYTES);
    for (const name of ['web', 'late']) await cli(`vm delete ${name} --yes`);
    await typeOnConsole(await createVm('web'), 'CW', 'disk 1');
    await expect.poll(listChecks, POLL).not.toContain('STORAGE_LOST');
  });
});
