/**
 * Tests that an HA VM restarts on another node when its host freezes, dies or is partitioned, and never runs twice.
 * Each host accesses the pool through its own FUSE mount, so QEMU's file locks give no protection. An overlap means
 * that two QEMU processes of one VM exist at the same time, whether or not their guests are running.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { ClusterSettingsSchema } from '@quorate/core/api/cluster-settings';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { isAlive, sendSignal } from '../harness/processes';
import { repetitions } from '../harness/repetitions';
import { useCluster } from '../harness/test-cluster';
import { hasQemu, sendQmpCommand } from '../harness/vm-processes';
import { type NewVmSpec, TINY_GUEST } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import { blockAt } from './failpoints';

const LEASE_MS = 6_000;
const REPLICAS = 3;
const HOSTS = 4;
const ROUNDS = repetitions(1, 10);
const FAULTS = ['frozen', 'killed', 'cut off'] as const;
type Fault = (typeof FAULTS)[number];

const canRun = hasQemu() && ['/usr/bin/bindfs', '/dev/fuse'].every(existsSync) && (await hasNamespaces());
if (!canRun) process.stderr.write('skipped: vm-ha needs root, network namespaces, bindfs and QEMU\n');

/** The uptime and the process start times both count from the host's boot, with a resolution of 10 ms. */
const uptimeMs = (): number => Number.parseFloat(readFileSync('/proc/uptime', 'utf8')) * 1_000;
const processStartMs = (pid: number): number =>
  Number(readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ')[19]) * 10;

describe.runIf(canRun)('HA VMs', { timeout: 120_000 }, () => {
  const config = { node: { heartbeat: '2s', lease: `${LEASE_MS / 1_000}s` } };
  const getCluster = useCluster('vm-ha', {
    count: REPLICAS + HOSTS,
    founders: REPLICAS,
    block: 151,
    isolated: true,
    story: true,
    config,
  });
  const nodeHosts = createNodeHosts();
  afterAll(() => nodeHosts.close());
  const hosts: NodeHost[] = [];
  const vmApi = () => createVmHelpers(getCluster().replica(0));
  const hostAt = (index: number): NodeHost => hosts[index % HOSTS] as NodeHost;
  const namespaceIndex = (host: NodeHost): number => REPLICAS + hosts.indexOf(host);
  const allReady = () => Promise.all(hosts.map(({ name }) => vmApi().waitForNodeState(name, 'ready')));
  const waitForPid = (name: string) =>
    waitFor(async () => (await vmApi().vmStatus(name)).pid, {
      timeoutMs: 30_000,
      description: `the QEMU process of ${name}`,
    });
  const create = async (name: string, host: NodeHost, overrides: NewVmSpec = {}): Promise<number> => {
    await vmApi().createVm(name, { ...TINY_GUEST, node: host.name, nics: [], ha: true, ...overrides });
    return waitForPid(name);
  };
  const countStarts = async (name: string) =>
    (await vmApi().events(name)).filter(({ type }) => type === 'vm.started').length;
  const remove = (name: string) => vmApi().task('delete', { name, confirm: name });
  const injectFault = async (host: NodeHost, fault: Fault): Promise<void> => {
    if (fault === 'frozen') host.agent().signal('SIGSTOP');
    else await (fault === 'killed' ? host.kill() : getCluster().namespaces?.partition(namespaceIndex(host)));
  };
  const heal = async (host: NodeHost, fault: Fault): Promise<void> => {
    if (fault === 'frozen') host.agent().signal('SIGCONT');
    else await (fault === 'killed' ? host.start() : getCluster().namespaces?.heal(namespaceIndex(host)));
  };

  /**
   * Injects the fault and waits for the VM to start elsewhere. `gapMs` is the time from the observed exit of the old
   * process to the start of the new one, and is negative if they overlap.
   */
  const failOver = async (name: string, pid: number, fault: () => Promise<void>) => {
    const starts = await countStarts(name);
    const sinceMs = Date.now();
    await fault();
    let exitedAtMs = Number.POSITIVE_INFINITY;
    let isFinished = false;
    const watching = (async () => {
      while (!isFinished && isAlive(pid)) await sleep(10);
      if (!isAlive(pid)) exitedAtMs = uptimeMs();
    })();
    const started = await vmApi()
      .waitForEvent(name, 'vm.started', starts + 1)
      .finally(() => (isFinished = true));
    await watching;
    const current = await vmApi().vmStatus(name);
    expect(current.state).toBe('running');
    return {
      node: current.node,
      afterMs: Date.parse(started.at) - sinceMs,
      gapMs: processStartMs(current.pid ?? 0) - exitedAtMs,
    };
  };

  it('are stored in a pool without working file locks', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    const storage = path.join(cluster.dir, 'storage');
    const pool = path.join(cluster.dir, 'pool');
    for (const dir of [storage, pool]) mkdirSync(dir);
    for (let index = 0; index < HOSTS; index += 1) {
      const command = ['unshare', '--mount', 'bindfs', '-f', '-o', 'attr_timeout=0,entry_timeout=0', storage, pool];
      const { pid } = nodeHosts.group.start({
        command,
        env: childEnv(),
        logFile: path.join(cluster.dir, 'bindfs.log'),
        deathSignal: 'SIGKILL',
      });
      await waitFor(() => readFileSync(`/proc/${pid}/mounts`, 'utf8').includes(` ${pool} fuse`), {
        timeoutMs: 10_000,
        description: 'the storage pool to be mounted',
      });
      const enter = [...(cluster.namespaces?.getNetwork(REPLICAS + index).enter ?? []), `--mount=/proc/${pid}/ns/mnt`];
      hosts.push(await nodeHosts.add(cluster, `host-${index}`, enter));
    }
    await allReady();
    expect(
      await vmApi().createSharedPool('shared', { path: pool, nodes: hosts.map(({ name }) => name) }),
    ).toMatchObject({
      spec: { shared: true },
      status: { supportsLocks: false },
    });
  });

  it('run twice if both the agent and the watchdog are disabled (control experiment)', async () => {
    const host = hostAt(0);
    const pid = await create('control', host);
    const { gapMs } = await failOver('control', pid, async () => {
      await injectFault(host, 'frozen');
      expect(host.watchdogPids()).toHaveLength(1);
      for (const watchdog of host.watchdogPids()) sendSignal(watchdog, 'SIGKILL');
    });
    expect([gapMs < 0, isAlive(pid)]).toEqual([true, true]);
    await heal(host, 'frozen');
    await waitFor(() => !isAlive(pid), {
      timeoutMs: 10_000,
      description: 'the agent to kill the VM whose HA lease it lost',
    });
    // A deletion is rejected until the agent has noticed that its copy of the VM has exited.
    await expect.poll(() => host.agent().output()).toMatch(/"vm":"control","state":"(crashed|stopped)"/);
    await remove('control');
  });

  it(`never run twice in ${ROUNDS * FAULTS.length} host failures`, { timeout: 900_000 }, async () => {
    const results: { fault: Fault; afterMs: number; gapMs: number }[] = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      await allReady();
      const victims = FAULTS.map((fault, index) => ({
        fault,
        host: hostAt(round + index),
        name: `vm-${round}-${index}`,
      }));
      const pids = await Promise.all(victims.map(({ name, host }) => create(`${name}-old`, host)));
      // A rename must affect neither the running process nor the failover that follows.
      await Promise.all(victims.map(({ name }) => vmApi().task('rename', { name: `${name}-old`, newName: name })));
      expect(await Promise.all(victims.map(({ name }) => waitForPid(name)))).toEqual(pids);
      // Inject the fault at a different point between two lease renewals in each round.
      await sleep(1_000 + (round * 1_000) / ROUNDS);
      const failHost = async ({ fault, host, name }: (typeof victims)[number], index: number): Promise<void> => {
        const { node, ...times } = await failOver(name, pids[index] ?? 0, () => injectFault(host, fault));
        expect(node).toBe(hostAt(round + FAULTS.length).name);
        results.push({ fault, ...times });
      };
      await Promise.all(victims.map(failHost));
      await Promise.all(victims.map(({ host, fault }) => heal(host, fault)));
      await Promise.all(victims.map(({ name }) => remove(name)));
    }
    const seconds = (ms: number | undefined): string => `${((ms ?? Number.NaN) / 1_000).toFixed(2)} s`;
    for (const fault of FAULTS) {
      const faultResults = results.filter((result) => result.fault === fault);
      const after = faultResults.map(({ afterMs }) => afterMs).sort((a, b) => a - b);
      const gap = `at least ${seconds(Math.min(...faultResults.map(({ gapMs }) => gapMs)))} between the two processes`;
      const goal = `goal ${seconds(LEASE_MS + 5_000)}`;
      process.stderr.write(
        `${fault}, ${faultResults.length} times: runs elsewhere after ${seconds(after[Math.floor(after.length / 2)])}, at worst ${seconds(after.at(-1))} (${goal}); ${gap}\n`,
      );
    }
    expect(results.filter(({ gapMs }) => !(gapMs > 0))).toEqual([]);
  });

  it('restart in their start order, except for VMs that a user has stopped', async () => {
    await allReady();
    const host = hostAt(0);
    await Promise.all([
      create('web', host, { startOrder: 2 }),
      create('zdb', host, { startOrder: 1 }),
      create('off', host),
      create('late', host),
    ]);
    await vmApi().task('stop', { name: 'off', force: true });
    await host.kill();
    // Request the stop while the VM's HA lease is still valid.
    await vmApi().task('stop', { name: 'late' });
    const first = await vmApi().waitForEvent('zdb', 'vm.started');
    const second = await vmApi().waitForEvent('web', 'vm.started');
    expect(processStartMs(await waitForPid('zdb'))).toBeLessThan(processStartMs(await waitForPid('web')));
    expect([first.detail, second.detail].filter((detail) => detail.includes(host.name))).toEqual([]);
    for (const name of ['off', 'late'])
      expect((await vmApi().events(name)).map(({ type }) => type)).toEqual(['vm.created', 'vm.stopped']);
  });

  it('can be started and deleted while their host is down, and the host removes them when it returns', async () => {
    await vmApi().task('start', { name: 'off' });
    expect(await vmApi().vmStatus('off')).toMatchObject({
      state: 'running',
      node: expect.not.stringMatching(hostAt(0).name),
    });
    await remove('late');
    hostAt(0).start();
    await allReady();
    const leftoverFiles = () =>
      readdirSync(path.join(hostAt(0).dir, 'node/vms'), { recursive: true }).filter((name) =>
        String(name).endsWith('console.log'),
      );
    await expect.poll(leftoverFiles, { timeout: 20_000 }).toEqual([]);
    await expect(vmApi().vmStatus('late')).rejects.toThrow('NOT_FOUND');
  });

  it('restart on the same node when their process dies', async () => {
    const { node } = await vmApi().vmStatus('off');
    sendSignal(await waitForPid('off'), 'SIGKILL');
    await vmApi().waitForEvent('off', 'vm.started', 2);
    expect(await vmApi().vmStatus('off')).toMatchObject({ node, state: 'running' });
  });

  it("keep their HA lease when they migrate, and are fenced by the target node's watchdog", async () => {
    const host = hostAt(0);
    await vmApi().task('migrate', { name: 'web', node: host.name });
    const { gapMs, node } = await failOver('web', await waitForPid('web'), () => injectFault(host, 'frozen'));
    await heal(host, 'frozen');
    expect([gapMs > 0, node === host.name]).toEqual([true, false]);
    const details = (await vmApi().events('web'))
      .filter(({ type }) => type === 'vm.migrated' || type === 'vm.restarted')
      .map(({ detail }) => detail);
    expect(details.slice(1)).toEqual([
      expect.stringContaining('(live migration)'),
      expect.stringContaining(`${host.name} is unreachable`),
    ]);
  });

  it('stay off after a guest shutdown, and otherwise stop without quorum and restart when it returns', async () => {
    const { metadata, status } = await vmApi().vm('zdb');
    const dir = path.join(getCluster().dir, status.node, 'node/vms', metadata.id);
    // A guest that is still booting ignores the power button, so press it repeatedly.
    const isOff = async () =>
      (await sendQmpCommand(dir, 'system_powerdown').catch(() => null)) === null &&
      (await vmApi().vmStatus('zdb')).state === 'powered-off';
    await waitFor(isOff, { timeoutMs: 60_000, description: 'the guest to power off' });
    await vmApi().task('start', { name: 'off' });
    const pid = await waitForPid('off');
    const starts = await countStarts('off');
    const frozenReplicas = [1, 2].map((index) => getCluster().replica(index));
    const resume = (): void => {
      for (const replica of frozenReplicas) replica.resume();
    };
    onTestFinished(resume);
    for (const replica of frozenReplicas) replica.pause();
    await waitFor(() => !isAlive(pid), { timeoutMs: 30_000, description: 'the watchdog to kill the VM' });
    resume();
    await vmApi().waitForEvent('off', 'vm.started', starts + 1);
    expect([
      (await vmApi().vmStatus('off')).state,
      (await vmApi().vmStatus('zdb')).state,
      await countStarts('zdb'),
    ]).toEqual(['running', 'powered-off', 1]);
  });
});

describe.runIf(hasQemu())('three replicas that are also nodes', { timeout: 180_000 }, () => {
  const config = { node: { enabled: true, accel: 'tcg', heartbeat: '2s', lease: `${LEASE_MS / 1_000}s` } };
  const getCluster = useCluster('vm-ha-replicas', {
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

  it("restart the leader's VM on another node when the leader's daemon and etcd freeze", async () => {
    const cluster = getCluster();
    const nodes = cluster.replicas.map(({ name }) => name);
    const { leaderId, members } = ClusterStatusSchema.parse(await cluster.replica(0).query('cluster.status'));
    const index = nodes.indexOf(members.find(({ id }) => id === leaderId)?.name ?? '');
    const leader = cluster.replica(index);
    const vmApi = createVmHelpers(cluster.replica((index + 1) % REPLICAS));
    await vmApi.createVm('db', { ...TINY_GUEST, node: leader.name, nics: [], ha: true });
    const { pid } = await vmApi.vmStatus('db');
    const sinceMs = Date.now();
    // A frozen etcd cannot react to its daemon's exit, so it must be killed explicitly.
    onTestFinished(() => leader.killAll());
    leader.pause();
    await vmApi.waitForEvent('db', 'vm.restarted');
    expect(isAlive(pid ?? process.pid)).toBe(false);
    const started = await vmApi.waitForEvent('db', 'vm.started');
    expect(await vmApi.vmStatus('db')).toMatchObject({
      state: 'running',
      node: expect.not.stringMatching(leader.name),
    });
    process.stderr.write(
      `the leader frozen: runs elsewhere after ${((Date.parse(started.at) - sinceMs) / 1_000).toFixed(2)} s\n`,
    );
  });
});

describe.runIf(hasQemu())(
  'a change of the cluster setting node.lease',
  { tags: ['extended'], timeout: 300_000 },
  () => {
    const config = { node: { enabled: true, accel: 'tcg' } };
    const getCluster = useCluster('vm-ha-lease', { count: REPLICAS, founders: REPLICAS, block: 168, config });

    it('moves the deadline of a running HA VM in both directions, and never stops the VM', async () => {
      const cluster = getCluster();
      await cluster.bootstrap();
      const replica = cluster.replica(0);
      const vmApi = createVmHelpers(replica);
      const pool = path.join(cluster.dir, 'pool');
      const nodes = cluster.replicas.map(({ name }) => name);
      mkdirSync(pool);
      await Promise.all(nodes.map((name) => vmApi.waitForNodeState(name, 'ready')));
      await vmApi.createSharedPool('shared', { path: pool, nodes });
      await vmApi.createVm('web', { ...TINY_GUEST, node: replica.name, nics: [], ha: true });
      const { pid } = await vmApi.vmStatus('web');
      const claims = path.join(replica.dataDir, 'node', 'claims');
      // The watchdog's file starts with the deadline, in hundredths of a second since boot.
      const readRemainingMs = () =>
        Number.parseInt(readFileSync(path.join(claims, readdirSync(claims)[0] ?? ''), 'utf8'), 10) * 10 - uptimeMs();
      const readLease = async () => ClusterSettingsSchema.parse(await replica.query('settings.list')).nodeLease;
      const poll = { timeout: 120_000 };

      await replica.mutate('settings.update', { set: { 'node.lease': '42s' } });
      await expect.poll(readRemainingMs, poll).toBeGreaterThan(30_000);
      await replica.mutate('settings.update', { set: { 'node.lease': '15s' } });
      await expect.poll(readLease, poll).toEqual({ configuredMs: 15_000, grantedMs: 15_000, longestMs: 42_000 });
      await expect.poll(readRemainingMs, poll).toBeLessThan(15_000);
      await expect.poll(async () => (await readLease()).longestMs, poll).toBe(15_000);
      // The VM must outlive the last deadline that it got before its claim moved to the shorter lease.
      const untilMs = uptimeMs() + 30_000;
      await expect.poll(() => uptimeMs() + readRemainingMs(), poll).toBeGreaterThan(untilMs);
      expect([isAlive(pid ?? Number.NaN), (await vmApi.vmStatus('web')).pid]).toEqual([true, pid]);
      await vmApi.task('delete', { name: 'web', confirm: 'web' });
    });
  },
);
