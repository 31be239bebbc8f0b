/**
 * Runs VMs in a real Ceph. The fencing tests freeze a whole node, wait for the failover, and then thaw only QEMU, so
 * that nothing except Ceph can stop the old guest. The tiny guest's keys C, W and D count, write and read a number.
 */

import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { MIB } from '@quorate/core/units';
import { hasCeph, startTestCeph, type TestCeph } from '@quorate/qemu/testing/ceph';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { findCommand, readDocumentedCommands } from '../documents/commands';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { findChildrenByName } from '../harness/process-tree';
import { isAlive, sendSignal } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { getVmDir, readConsole, typeOnConsole as type } from '../harness/tiny-console';
import { cutPower, hasQemu, runDiskCommand, sendQmpCommand, withSpareMonitor } from '../harness/vm-processes';
import { type NewVmSpec, TINY_GUEST } from '../harness/vm-requests';

const POLL = { timeout: 60_000, interval: 250 };
/** Longer than a client that is not blocklisted needs to take over the lock of an image. */
const LOCK_TAKEOVER_MS = 35_000;
const config = { node: { heartbeat: '2s', lease: '10s' } };

describe.runIf(hasCeph && hasQemu())('Ceph RBD pools', { timeout: 240_000 }, () => {
  const getCluster = useCluster('ceph', { count: 1, founders: 1, block: 213, config });
  const nodeHosts = createNodeHosts();
  const hosts = new Map<string, NodeHost>();
  let ceph: TestCeph;
  const replica = () => getCluster().replica(0);
  const api = () => createVmHelpers(replica());
  const getHost = (name: string) => hosts.get(name) as NodeHost;
  const tryCli = (args: string) => replica().quorate(args.split(' '), { timeoutMs: 120_000 });
  const cli = async (args: string) => expectSuccess(args, await tryCli(args)).stdout;
  const waitForNodes = () => Promise.all([...hosts.keys()].map((name) => api().waitForNodeState(name, 'ready')));
  const waitForPid = async (name: string, node?: string): Promise<number> => {
    await expect
      .poll(() => api().vmStatus(name), POLL)
      .toMatchObject({ state: 'running', task: null, ...(node && { node }) });
    return (await api().vmStatus(name)).pid ?? 0;
  };
  const create = async (name: string, spec: NewVmSpec = {}): Promise<number> => {
    await waitForNodes();
    await api().createVm(name, { ...TINY_GUEST, node: 'a', pool: 'ceph', nics: [], ...spec });
    return waitForPid(name);
  };
  const remove = (name: string) => api().task('delete', { name, confirm: name });
  const toKeyOptions = ({ user, secret }: TestCeph['connection']): string => {
    const file = path.join(getCluster().dir, 'operator.keyring');
    writeFileSync(file, `[client.${user}]\n\tkey = ${secret}\n`);
    return `--ceph-user client.${user} --ceph-key-file ${file}`;
  };
  const listImages = async (vm: string) =>
    (await ceph.run('rbd', 'ls', ceph.pool)).split('\n').filter((image) => image.includes(`${vm}-`));
  const listClients = async (vm: string): Promise<string[]> => {
    const statuses = await Promise.all(
      (await listImages(vm)).map((image) => ceph.run('rbd', 'status', `${ceph.pool}/${image}`)),
    );
    return statuses.join().match(/(?<=watcher=)\S+/g) ?? [];
  };
  /** Freezes node a with its VMs and helpers. Returns a function that thaws the node and waits until it is clean. */
  const freezeNode = (qemus: readonly number[]) => {
    const host = getHost('a');
    const pids = [...host.watchdogPids(), ...host.heartbeatPids(), ...qemus];
    host.agent().signal('SIGSTOP');
    for (const pid of pids) sendSignal(pid, 'SIGSTOP');
    const thaw = (): void => {
      host.agent().signal('SIGCONT');
      for (const pid of pids) sendSignal(pid, 'SIGCONT');
    };
    onTestFinished(thaw);
    return async (): Promise<void> => {
      thaw();
      await expect.poll(() => qemus.some(isAlive), POLL).toBe(false);
      await waitForNodes();
    };
  };

  afterAll(() => nodeHosts.close().finally(() => ceph?.stop()));

  it('creates a pool', async () => {
    ceph = await startTestCeph();
    await getCluster().bootstrap();
    for (const name of ['a', 'b']) hosts.set(name, await nodeHosts.add(getCluster(), name));
    await waitForNodes();
    const documented = findCommand(readDocumentedCommands(), 'quorate storage create ceph').slice('quorate '.length);
    await cli(documented.replace(/10\.0\.0\.5 .*/, `${ceph.connection.monitors} ${toKeyOptions(ceph.connection)}`));
  });

  it("sends Ceph's endpoints to the nodes' filters, including those of a new host", async () => {
    const readEndpoints = () =>
      JSON.parse(readFileSync(path.join(getHost('b').dir, 'node/networks/reports.json'), 'utf8')).replicas[0].endpoints;
    const ports = expect.arrayContaining([Number(ceph.connection.monitors[0]?.split(':')[1]), 6_800]);
    await expect.poll(readEndpoints, POLL).toContainEqual({ service: 'ceph', hosts: ['127.0.0.1'], ports });
    ceph.moveManager('127.0.0.2');
    const caps = ['mon', 'profile rbd, allow command "mgr dump"', 'osd', `profile rbd pool=${ceph.pool}`];
    await ceph.run('ceph', 'auth', 'caps', 'client.quorate', ...caps);
    await expect
      .poll(readEndpoints, { ...POLL, timeout: 150_000 })
      .toContainEqual({ service: 'ceph', hosts: ['127.0.0.1', '127.0.0.2'], ports });
  });

  it('fencing: no write of a thawed guest reaches Ceph, whether it had written or only read', async () => {
    const writer = await create('writer', { ha: true });
    await type(writer, 'CCW', 'disk 2');
    await create('reader', { ha: true, node: 'b' });
    await cli('vm migrate reader --node a --live-only');
    await cli('vm disk add reader 16M');
    const reader = await waitForPid('reader', 'a');
    await type(reader, 'CCD', 'disk 0');
    const clients = [...(await listClients('writer')), ...(await listClients('reader'))];
    expect(clients.length).toBeGreaterThanOrEqual(3);

    const frozenAtMs = Date.now();
    const thawNode = freezeNode([writer, reader]);
    const failOver = async (name: string, oldPid: number, stored: number): Promise<void> => {
      const pid = await waitForPid(name, 'b');
      const runningMs = Date.now() - frozenAtMs;
      await type(pid, 'DCW', `disk ${stored}\r\ncount 1\r\ndisk 1`);
      process.stderr.write(
        `${name}: running ${runningMs} ms and first write ${Date.now() - frozenAtMs} ms after the freeze\n`,
      );
      sendSignal(oldPid, 'SIGCONT');
      await type(oldPid, 'CW', 'count 3');
      // The write of the lock's former owner fails. The write of the other client may wait for the lock indefinitely.
      const untilMs = Date.now() + LOCK_TAKEOVER_MS;
      const isSettled = async () => Date.now() > untilMs || (await sendQmpCommand(getVmDir(oldPid))) === 'io-error';
      await expect.poll(isSettled, POLL).toBe(true);
      expect(readConsole(oldPid)).not.toContain('disk 3');
      await type(pid, 'D', 'disk 1');
    };
    await Promise.all([failOver('writer', writer, 2), failOver('reader', reader, 0)]);
    const blocklist = await ceph.run('ceph', 'osd', 'blocklist', 'ls');
    for (const client of clients)
      expect(Number.parseInt(blocklist.split(`${client} `)[1] ?? '', 10)).toBeGreaterThan(new Date().getFullYear() + 3);
    await thawNode();
    for (const name of ['writer', 'reader']) {
      await type(await waitForPid(name, 'b'), 'DCW', 'disk 1\r\ncount 2\r\ndisk 2');
      await remove(name);
    }
  });

  it('fencing: without the blocklist, the thawed guest overwrites the disk (control experiment)', async () => {
    const oldPid = await create('control', { ha: true });
    await type(oldPid, 'CC', 'count 2');
    const { id } = (await api().vm('control')).metadata;
    await ceph.run('rados', '-p', ceph.pool, 'rm', `quorate.clients.${id.slice(0, 2)}`);
    const thawNode = freezeNode([oldPid]);
    const pid = await waitForPid('control', 'b');
    await type(pid, 'CW', 'disk 1');
    sendSignal(oldPid, 'SIGCONT');
    await type(oldPid, 'CW', 'disk 3');
    await type(pid, 'D', 'disk 3');
    await thawNode();
    await api().task('stop', { name: 'control', force: true });
  });

  it('fencing: a VM does not start until its old client is blocklisted', async () => {
    const setMonitorCaps = (caps: string) =>
      ceph.run('ceph', 'auth', 'caps', 'client.quorate', 'mon', caps, 'osd', `profile rbd pool=${ceph.pool}`);
    const oldPid = await create('blocked', { ha: true });
    await setMonitorCaps('allow r');
    // An open connection keeps its permissions.
    for (const pid of findChildrenByName(getHost('b').agent().pid ?? 0, 'python3')) sendSignal(pid, 'SIGKILL');
    const thawNode = freezeNode([oldPid]);
    await expect
      .poll(() => api().vmStatus('blocked'), POLL)
      .toMatchObject({ node: 'b', pid: null, detail: expect.stringContaining('failed to blocklist') });
    await setMonitorCaps('profile rbd');
    await type(await waitForPid('blocked', 'b'), 'CW', 'disk 1');
    await thawNode();
    await remove('blocked');
  });

  it('fails over VMs with the same name in two projects, each with its own disk and a full quota', async () => {
    for (const project of ['shop', 'blog']) await cli(`project create ${project} --pools ceph --vms 1 --cpus 1`);
    const shop = await create('db.shop', { ha: true });
    const blog = await create('db.blog', { ha: true });
    await type(shop, 'CW', 'disk 1');
    await type(blog, 'CCW', 'disk 2');
    await cli('project set blog --cpus 0 --pools none');
    const thawNode = freezeNode([shop, blog]);
    await type(await waitForPid('db.shop', 'b'), 'D', 'disk 1');
    await type(await waitForPid('db.blog', 'b'), 'D', 'disk 2');
    await thawNode();
    await remove('db.shop');
    await type(await waitForPid('db.blog'), 'D', 'disk 2');
    await remove('db.blog');
    expect(await ceph.run('rbd', 'ls', ceph.pool)).not.toMatch(/shop|blog/);
  });

  it('moves a VM between a directory and Ceph, live and stopped', async () => {
    await type(await create('mover', { pool: 'local', tpm: true, cloudInit: { user: 'ada' } }), 'CW', 'disk 1');
    for (const [index, target] of ['b --pool ceph', 'a', 'b --pool local'].entries()) {
      await cli(`vm migrate mover --live-only --node ${target}`);
      await type(await waitForPid('mover'), 'DCW', `disk ${index + 1}\r\ncount ${index + 2}\r\ndisk ${index + 2}`);
    }
    await cli('vm stop mover');
    await cli('vm migrate mover --node a --pool ceph');
    expect((await listImages('mover')).join()).toMatch(/disk0.*seed.*tpm/);
    await cli('vm snapshot create mover kept');
    expect((await tryCli('vm migrate mover --pool local')).stderr).toContain('snapshots cannot be copied');
    await api().task('deleteSnapshot', { name: 'mover', snapshot: 'kept' });
    await cli('vm migrate mover --node b --pool local');
    await cli('vm start mover');
    await type(await waitForPid('mover'), 'D', 'disk 4');
    await expect.poll(() => listImages('mover'), POLL).toEqual([]);
    await remove('mover');
  });

  it('moves a running VM with UEFI into, within and out of Ceph', async () => {
    await create('uefi', { pool: 'local', firmware: 'uefi', memory: '128MiB' });
    for (const target of ['b --pool ceph', 'a', 'b --pool local'])
      await cli(`vm migrate uefi --live-only --node ${target}`);
    await waitForPid('uefi', 'b');
    await remove('uefi');
  });

  it('clones a VM, saves it as an image, and scans the pool', async () => {
    await type(await create('golden'), 'CW', 'disk 1');
    await cli('vm clone golden live --start');
    await type(await waitForPid('live'), 'D', 'disk 1');
    await remove('live');
    await cli('vm stop golden');
    await cli('vm clone golden twin --start');
    await type(await waitForPid('twin'), 'D', 'disk 1');
    await cli('image create template --vm golden');
    await type(await create('child', { image: 'template', node: 'b' }), 'D', 'disk 1');
    await ceph.run('rbd', 'create', '--size=1M', `${ceph.pool}/foreign`);
    expect(await cli('storage scan ceph --wait')).toContain('1 new, 0 missing');
    await Promise.all(['golden', 'twin', 'child'].map(remove));
    await cli('image delete template --yes');
    expect(await ceph.run('rbd', 'ls', ceph.pool)).not.toMatch(/golden|twin|child|template/);
  });

  it('backs up a running and a stopped VM, and restores it', async () => {
    const pid = await create('saved', { tpm: true, cloudInit: { user: 'ada' } });
    await cli('host set --trust b');
    const backUp = (option: string) => cli(`backup create saved --node b --pool local${option}`);
    await backUp(' --no-verify');
    await type(pid, 'CCW', 'disk 2');
    await backUp('');
    await type(pid, 'CW', 'disk 3');
    await cli('vm stop saved');
    await backUp(' --no-verify');
    const [stopped, running] = ListVmBackupsOutputSchema.parse(await replica().query('vmBackups.list', {})).backups;
    expect(running).toMatchObject({ isIncremental: true });
    await cli(`restore ${stopped?.id} --name restored --pool ceph --start`);
    await type(await waitForPid('restored'), 'D', 'disk 3');
    await cli(`restore ${running?.id} --in-place --start --yes`);
    await type(await waitForPid('saved'), 'D', 'disk 2');
    for (const name of ['saved', 'restored']) await cli(`vm wait --restore ${name}`);
    await Promise.all(['saved', 'restored'].map(remove));
    await expect.poll(() => listImages('saved'), POLL).toEqual([]);
  });

  it('fails over a VM during its instant restore, and keeps both its writes and the data of the backup', async () => {
    const original = await create('copied', { ha: true, diskSize: '64MiB' });
    await withSpareMonitor(getVmDir(original), (run) => runDiskCommand(run, 0, 'write -q -P 7 1M 63M'));
    await type(original, 'CW', 'disk 1');
    await cli('vm stop copied');
    await cli('backup create copied --node b --pool local --no-verify');
    const [backup] = ListVmBackupsOutputSchema.parse(await replica().query('vmBackups.list', {})).backups;
    // At this rate, the copy would take more than two minutes.
    await ceph.run('rbd', 'config', 'pool', 'set', ceph.pool, 'rbd_qos_write_bps_limit', '500000');
    await cli(`restore ${backup?.id} --in-place --start --yes`);
    const oldPid = await waitForPid('copied', 'a');
    await type(oldPid, 'DCCW', 'disk 1\r\ncount 1\r\ncount 2\r\ndisk 2');

    const thawNode = freezeNode([oldPid]);
    const pid = await waitForPid('copied', 'b');
    await type(pid, 'DCCCW', 'disk 2\r\ncount 1\r\ncount 2\r\ncount 3\r\ndisk 3');
    expect((await listImages('copied')).join()).toContain('.quorate-incomplete-');
    await ceph.run('rbd', 'config', 'pool', 'remove', ceph.pool, 'rbd_qos_write_bps_limit');
    await thawNode();
    await cli('vm wait --restore copied');
    await type(pid, 'D', 'disk 3');
    await expect.poll(() => listImages('copied'), POLL).toHaveLength(1);
    const file = path.join(getCluster().dir, 'copied.raw');
    await ceph.run('rbd', 'export', '--no-progress', `${ceph.pool}/${(await listImages('copied'))[0]}`, file);
    expect(
      readFileSync(file)
        .subarray(MIB)
        .equals(Buffer.alloc(63 * MIB, 7)),
    ).toBe(true);
    await remove('copied');
  });

  it('key: a VM starts after a reboot of its node while no replica runs', async () => {
    const pid = await create('rebooted');
    const dir = getVmDir(pid);
    await type(pid, 'CW', 'disk 1');
    await replica().stop();
    getHost('a').agent().signal('SIGKILL');
    await getHost('a').agent().exited;
    await cutPower(getHost('a').dir);
    getHost('a').start();
    await expect.poll(() => sendQmpCommand(dir), POLL).toBe('running');
    await type(
      Number(readFileSync(path.join(dir, 'qemu.pid'), 'utf8')),
      'DCCW',
      'disk 1\r\ncount 1\r\ncount 2\r\ndisk 2',
    );
    await ceph.run('ceph', 'auth', 'rm', 'client.quorate');
    replica().start();
    await replica().waitReady({ timeoutMs: POLL.timeout });
  });

  it('key: a revoked key fails a health check, can be replaced, and is stored only in its configuration files', async () => {
    const readStatus = async () => JSON.stringify(await replica().query('cluster.status', undefined));
    await expect.poll(readStatus, POLL).toContain('Ceph rejected the user or its key');
    const next = await ceph.createUser('next');
    expect(await cli(`storage set ceph ${toKeyOptions(next)}`)).toContain('client.next');
    await expect.poll(readStatus, POLL).not.toContain('POOL_UNUSABLE');
    const pid = await create('rekeyed');
    await type(pid, 'CW', 'disk 1');
    const outputs = [readFileSync(`/proc/${pid}/cmdline`, 'utf8'), await cli('storage show ceph -o json')];
    expect(outputs.join()).not.toContain(next.secret);
    // This covers the logs, the nodes' records, and etcd's data with its jobs and audit entries.
    const args = ['-rlF', '-D', 'skip', '-e', next.secret, '-e', ceph.connection.secret];
    const files = spawnSync('grep', args, { cwd: getCluster().dir, encoding: 'utf8' }).stdout.trim().split('\n');
    expect(files.sort()).toEqual(['a/node/ceph/ceph.conf', 'b/node/ceph/ceph.conf', 'operator.keyring']);
  });
});
