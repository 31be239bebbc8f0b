/**
 * A machine with ha runs elsewhere when its host freezes, dies or is cut off, and never twice. Each host reaches the pool through a FUSE mount of its own, so
 * QEMU's locks do not help. An overlap is two processes of one machine at one moment, whether or not their guests run.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { askMachine, hasQemu } from '../harness/machines';
import { hasNamespaces } from '../harness/namespaces';
import { createNodeHosts, machinesAt, type NodeHost } from '../harness/node-host';
import { childEnv } from '../harness/paths';
import { isAlive, sendSignal } from '../harness/processes';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

const LEASE_MS = 6_000;
const REPLICAS = 3;
const HOSTS = 4;
const ROUNDS = 10;
const FAULTS = ['frozen', 'killed', 'cut off'] as const;
type Fault = (typeof FAULTS)[number];

const canRun = hasQemu() && ['/usr/bin/bindfs', '/dev/fuse'].every(existsSync) && (await hasNamespaces());
if (!canRun) process.stderr.write('skipped: vm-ha takes root, network namespaces, bindfs and QEMU\n');

/** Both by the kernel's clock since the boot, to a hundredth of a second. */
const uptimeMs = (): number => Number.parseFloat(readFileSync('/proc/uptime', 'utf8')) * 1_000;
const bornMs = (pid: number): number =>
  Number(readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ')[19]) * 10;

describe.runIf(canRun)('machines that outlive their host', { timeout: 120_000 }, () => {
  const config = { node: { heartbeat: '2s', lease: `${LEASE_MS / 1_000}s` } };
  const present = useCluster('vm-ha', {
    count: REPLICAS + HOSTS,
    founders: REPLICAS,
    block: 151,
    isolated: true,
    story: true,
    config,
  });
  const world = createNodeHosts();
  afterAll(() => world.close());
  const hosts: NodeHost[] = [];
  const at = () => machinesAt(present().replica(0));
  const hostAt = (index: number): NodeHost => hosts[index % HOSTS] as NodeHost;
  const cableOf = (host: NodeHost): number => REPLICAS + hosts.indexOf(host);
  const allReady = () => Promise.all(hosts.map(({ name }) => at().untilNode(name, 'ready')));
  const pidOf = (name: string) =>
    waitFor(async () => (await at().vm(name)).pid, { timeoutMs: 30_000, what: `the process of ${name}` });
  const create = async (name: string, host: NodeHost, more: object = {}): Promise<number> => {
    await at().task('create', {
      name,
      node: host.name,
      image: 'tiny',
      memoryBytes: 16 * 2 ** 20,
      nics: [],
      ha: true,
      ...more,
    });
    return pidOf(name);
  };
  const startsOf = async (name: string) => (await at().events(name)).filter(({ type }) => type === 'vm.started').length;
  const remove = (name: string) => at().task('delete', { name, confirm: name });
  const strike = async (host: NodeHost, fault: Fault): Promise<void> => {
    if (fault === 'frozen') host.agent().signal('SIGSTOP');
    else await (fault === 'killed' ? host.kill() : present().namespaces?.cut(cableOf(host)));
  };
  const heal = async (host: NodeHost, fault: Fault): Promise<void> => {
    if (fault === 'frozen') host.agent().signal('SIGCONT');
    else await (fault === 'killed' ? host.start() : present().namespaces?.heal(cableOf(host)));
  };

  /** `gapMs`: from when the first process was seen to be gone to the birth of the second; below 0 they overlap. */
  const failOver = async (name: string, pid: number, fault: () => Promise<void>) => {
    const starts = await startsOf(name);
    const sinceMs = Date.now();
    await fault();
    let goneMs = Number.POSITIVE_INFINITY;
    let isOver = false;
    const watching = (async () => {
      while (!isOver && isAlive(pid)) await sleep(10);
      if (!isAlive(pid)) goneMs = uptimeMs();
    })();
    const started = await at()
      .untilEvent(name, 'vm.started', starts + 1)
      .finally(() => (isOver = true));
    await watching;
    const now = await at().vm(name);
    expect(now.state).toBe('running');
    return { node: now.node, afterMs: Date.parse(started.at) - sinceMs, gapMs: bornMs(now.pid ?? 0) - goneMs };
  };

  it('lie in a pool whose locks do not hold', async () => {
    const cluster = present();
    await cluster.found();
    const storage = path.join(cluster.dir, 'storage');
    const pool = path.join(cluster.dir, 'pool');
    for (const dir of [storage, pool]) mkdirSync(dir);
    for (let index = 0; index < HOSTS; index += 1) {
      const command = ['unshare', '--mount', 'bindfs', '-f', '-o', 'attr_timeout=0,entry_timeout=0', storage, pool];
      const { pid } = world.group.start({
        command,
        env: childEnv(),
        logFile: path.join(cluster.dir, 'bindfs.log'),
        deathSignal: 'SIGKILL',
      });
      await waitFor(() => readFileSync(`/proc/${pid}/mounts`, 'utf8').includes(` ${pool} fuse`), {
        timeoutMs: 10_000,
        what: 'a mount',
      });
      const enter = [...(cluster.namespaces?.networkOf(REPLICAS + index).enter ?? []), `--mount=/proc/${pid}/ns/mnt`];
      hosts.push(await world.add(cluster, `host-${index}`, enter));
    }
    await allReady();
    expect(await at().sharePool('shared', { path: pool, nodes: hosts.map(({ name }) => name) })).toMatchObject({
      isShared: true,
      supportsLocks: false,
    });
  });

  it('run twice when agent and guard are both out: the control', async () => {
    const host = hostAt(0);
    const pid = await create('control', host);
    const { gapMs } = await failOver('control', pid, async () => {
      await strike(host, 'frozen');
      expect(host.guards()).toHaveLength(1);
      for (const guard of host.guards()) sendSignal(guard, 'SIGKILL');
    });
    expect([gapMs < 0, isAlive(pid)]).toEqual([true, true]);
    await heal(host, 'frozen');
    await waitFor(() => !isAlive(pid), { timeoutMs: 10_000, what: 'the agent to end what has no claim' });
    await remove('control');
  });

  it(`never do in ${ROUNDS * FAULTS.length} losses of a host`, { timeout: 900_000 }, async () => {
    const seen: { fault: Fault; afterMs: number; gapMs: number }[] = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      await allReady();
      const victims = FAULTS.map((fault, index) => ({
        fault,
        host: hostAt(round + index),
        name: `vm-${round}-${index}`,
      }));
      const pids = await Promise.all(victims.map(({ name, host }) => create(name, host)));
      // At another moment between two renewals each time.
      await sleep(1_000 + (round * 1_000) / ROUNDS);
      const lose = async ({ fault, host, name }: (typeof victims)[number], index: number): Promise<void> => {
        const { node, ...times } = await failOver(name, pids[index] ?? 0, () => strike(host, fault));
        expect(node).toBe(hostAt(round + FAULTS.length).name);
        seen.push({ fault, ...times });
      };
      await Promise.all(victims.map(lose));
      await Promise.all(victims.map(({ host, fault }) => heal(host, fault)));
      await Promise.all(victims.map(({ name }) => remove(name)));
    }
    const seconds = (ms: number | undefined): string => `${((ms ?? Number.NaN) / 1_000).toFixed(2)} s`;
    for (const fault of FAULTS) {
      const own = seen.filter((one) => one.fault === fault);
      const after = own.map(({ afterMs }) => afterMs).sort((a, b) => a - b);
      const gap = `at least ${seconds(Math.min(...own.map(({ gapMs }) => gapMs)))} between the two processes`;
      const goal = `goal ${seconds(LEASE_MS + 5_000)}`;
      process.stderr.write(
        `${fault}, ${own.length} times: runs elsewhere after ${seconds(after[own.length / 2])}, at worst ${seconds(after.at(-1))} (${goal}); ${gap}\n`,
      );
    }
    expect(seen.filter(({ gapMs }) => !(gapMs > 0))).toEqual([]);
  });

  it('start in their order, and those that people have stopped do not', async () => {
    await allReady();
    const host = hostAt(0);
    await Promise.all([
      create('web', host, { startOrder: 2 }),
      create('zdb', host, { startOrder: 1 }),
      create('off', host),
      create('late', host),
    ]);
    await at().task('stop', { name: 'off', force: true });
    await host.kill();
    // Asked for while its claim still runs.
    await at().task('stop', { name: 'late' });
    const first = await at().untilEvent('zdb', 'vm.started');
    const second = await at().untilEvent('web', 'vm.started');
    expect(bornMs(await pidOf('zdb'))).toBeLessThan(bornMs(await pidOf('web')));
    expect([first.detail, second.detail].filter((detail) => detail.includes(host.name))).toEqual([]);
    for (const name of ['off', 'late'])
      expect((await at().events(name)).map(({ type }) => type)).toEqual(['vm.created', 'vm.stopped']);
  });

  it('are started and deleted by people while their host is lost, which forgets them when it is back', async () => {
    await at().task('start', { name: 'off' });
    expect(await at().vm('off')).toMatchObject({ state: 'running', node: expect.not.stringMatching(hostAt(0).name) });
    await remove('late');
    hostAt(0).start();
    await allReady();
    const kept = () =>
      readdirSync(path.join(hostAt(0).dir, 'node/machines'), { recursive: true }).filter((name) =>
        String(name).endsWith('console.log'),
      );
    await expect.poll(kept, { timeout: 20_000 }).toEqual([]);
    await expect(at().vm('late')).rejects.toThrow('NOT_FOUND');
  });

  it('start again where they are when their process dies', async () => {
    const { node } = await at().vm('off');
    sendSignal(await pidOf('off'), 'SIGKILL');
    await at().untilEvent('off', 'vm.started', 2);
    expect(await at().vm('off')).toMatchObject({ node, state: 'running' });
  });

  it('take their claim along when they move, and are guarded where they arrive', async () => {
    const host = hostAt(0);
    await at().task('migrate', { name: 'web', node: host.name });
    const { gapMs, node } = await failOver('web', await pidOf('web'), () => strike(host, 'frozen'));
    await heal(host, 'frozen');
    expect([gapMs > 0, node === host.name]).toEqual([true, false]);
    const told = (await at().events('web'))
      .filter(({ type }) => type === 'vm.migrated' || type === 'vm.restarted')
      .map(({ detail }) => detail);
    expect(told.slice(1)).toEqual([
      expect.stringContaining('(live migration)'),
      expect.stringContaining(`${host.name} is unreachable`),
    ]);
  });

  it('stay off when their guest has powered off, and all end and come back with the quorum', async () => {
    const { node, id } = await at().vm('zdb');
    const dir = path.join(present().dir, node, 'node/machines', id);
    // A guest that still boots does not hear the button.
    const isOff = async () =>
      (await askMachine(dir, 'system_powerdown').catch(() => null)) === null &&
      (await at().vm('zdb')).state === 'powered-off';
    await waitFor(isOff, { timeoutMs: 60_000, what: 'the guest to power off' });
    await at().task('start', { name: 'off' });
    const pid = await pidOf('off');
    const starts = await startsOf('off');
    const away = [1, 2].map((index) => present().replica(index));
    const resume = (): void => {
      for (const replica of away) replica.resume();
    };
    onTestFinished(resume);
    for (const replica of away) replica.pause();
    await waitFor(() => !isAlive(pid), { timeoutMs: 30_000, what: 'the guard to end it' });
    resume();
    await at().untilEvent('off', 'vm.started', starts + 1);
    expect([(await at().vm('off')).state, (await at().vm('zdb')).state, await startsOf('zdb')]).toEqual([
      'running',
      'powered-off',
      1,
    ]);
  });
});

describe.runIf(hasQemu())('three replicas that are nodes', { timeout: 180_000 }, () => {
  const config = { node: { enabled: true, accel: 'tcg', heartbeat: '2s', lease: `${LEASE_MS / 1_000}s` } };
  const present = useCluster('vm-ha-replicas', { count: REPLICAS, founders: REPLICAS, block: 153, config });

  it('run the machine of their leader elsewhere when its daemon and its etcd freeze', async () => {
    const cluster = present();
    await cluster.found();
    const pool = path.join(cluster.dir, 'pool');
    const nodes = cluster.replicas.map(({ name }) => name);
    mkdirSync(pool);
    await Promise.all(nodes.map((name) => machinesAt(cluster.replica(0)).untilNode(name, 'ready')));
    await machinesAt(cluster.replica(0)).sharePool('shared', { path: pool, nodes });
    const { leaderId, members } = ClusterStatusSchema.parse(await cluster.replica(0).ask('cluster.status'));
    const index = nodes.indexOf(members.find(({ id }) => id === leaderId)?.name ?? '');
    const leader = cluster.replica(index);
    const at = machinesAt(cluster.replica((index + 1) % REPLICAS));
    await at.task('create', {
      name: 'db',
      node: leader.name,
      image: 'tiny',
      memoryBytes: 16 * 2 ** 20,
      nics: [],
      ha: true,
    });
    const { pid } = await at.vm('db');
    const sinceMs = Date.now();
    // A frozen etcd does not hear that its daemon has ended.
    onTestFinished(() => leader.killAll());
    leader.pause();
    await at.untilEvent('db', 'vm.restarted');
    expect(isAlive(pid ?? process.pid)).toBe(false);
    const started = await at.untilEvent('db', 'vm.started');
    expect(await at.vm('db')).toMatchObject({ state: 'running', node: expect.not.stringMatching(leader.name) });
    process.stderr.write(
      `the leader frozen: runs elsewhere after ${((Date.parse(started.at) - sinceMs) / 1_000).toFixed(2)} s\n`,
    );
  });
});
