/**
 * Tests the cluster shutdown and the power-on with real replicas and QEMU. Each host has a simulated host service, whose
 * power-off kills the host's processes.
 */
import { randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { GetShutdownOutputSchema } from '@quorate/core/api/cluster-shutdown';
import { type FakeHost, startFakeHost } from '@quorate/host/testing/fake-host';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, getLocalAgentCommand, type NodeHost } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { typeOnConsole } from '../harness/tiny-console';
import { cutPower, hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';

const POLL = { timeout: 180_000, interval: 500 };
const AGENT = 'agent-0';
const HOSTS = ['quorate-0', 'quorate-1', 'quorate-2', AGENT];
/** In start order. */
const VMS = {
  db: { node: 'quorate-2', ha: true, startOrder: 10, startDelay: 3 },
  app: { node: AGENT, startOrder: 20 },
  web: { node: 'quorate-0', ha: true, startOrder: 30 },
};
const VM_NAMES = Object.keys(VMS);

const services = new Map<string, FakeHost>();
if (hasQemu()) for (const name of HOSTS) services.set(name, await startFakeHost(name));
const getService = (name: string) => services.get(name) as FakeHost;

describe.runIf(hasQemu())('a cluster shutdown', { timeout: 600_000 }, () => {
  const node = { enabled: true, accel: 'tcg', allow_shared_user: true, heartbeat: '3s', power_on_wait: '60s' };
  const getCluster = useCluster('cluster-shutdown', {
    count: 3,
    founders: 3,
    block: 166,
    story: true,
    config: { node },
  });
  const agentArgs = ['--set', `host.service_dir=${services.get(AGENT)?.dir}`];
  const nodeHosts = createNodeHosts(() => [...getLocalAgentCommand(), ...agentArgs]);
  let agent: NodeHost;
  let replicas: readonly Replica[];
  afterAll(async () => {
    await nodeHosts.close();
    for (const service of services.values()) await service.close();
  });

  /** The hosts that are off, and the guests that were still running when any host was powered off. */
  const off = new Set<string>();
  let runningAtPowerOff: string[] = [];
  const pids = new Map<string, number>();
  const findReplica = (name: string) => replicas.find((replica) => replica.name === name);
  const first = () => replicas[0] as Replica;
  const api = () => createVmHelpers(first());
  const getShutdown = async () => GetShutdownOutputSchema.parse(await first().query('clusterShutdown.get')).shutdown;
  const cut = async (name: string): Promise<void> => {
    const replica = findReplica(name);
    await (replica ? replica.killAll().then(() => cutPower(replica.dataDir)) : agent.kill());
    off.add(name);
  };
  const powerOn = async (...names: string[]): Promise<void> => {
    for (const name of names) {
      const replica = findReplica(name);
      getService(name).report.system.bootId = randomUUID();
      writeFileSync(path.join(replica?.dataDir ?? agent.dir, 'node/boot'), randomUUID());
      off.delete(name);
      (replica ?? agent).start();
    }
    await Promise.all(names.map((name) => findReplica(name)?.waitReady({ timeoutMs: POLL.timeout })));
  };
  const waitUntilOff = async (): Promise<void> => {
    await expect.poll(() => off.size, POLL).toBe(HOSTS.length);
    expect(runningAtPowerOff).toEqual([]);
  };
  /** Waits until the shutdown is over and the VMs run, and returns the VMs by the time of their start. */
  const waitForVms = async (outcome: string | null, names = VM_NAMES) => {
    if (outcome !== null) await expect.poll(getShutdown, POLL).toMatchObject({ phase: 'finished', outcome });
    const getStatuses = () => Promise.all(names.map(async (name) => ({ name, ...(await api().vmStatus(name)) })));
    await expect.poll(async () => (await getStatuses()).every(({ pid }) => pid && isAlive(pid)), POLL).toBe(true);
    await expect.poll(async () => (await getStatuses()).every(({ state }) => state === 'running'), POLL).toBe(true);
    const statuses = await getStatuses();
    for (const { name, pid } of statuses) pids.set(name, pid ?? 0);
    runningAtPowerOff = [];
    return statuses.sort((a, b) => Date.parse(a.since ?? '') - Date.parse(b.since ?? ''));
  };
  const isRunning = (name: string): boolean => isAlive(pids.get(name) ?? 0);
  const ignorePowerButton = (name: string) => typeOnConsole(pids.get(name) ?? 0, 'I', 'ignoring');
  const listFailures = async () =>
    (await Promise.all(VM_NAMES.map(api().events))).flat().filter(({ type }) => /restarted|failed/.test(type));
  /** Starts a shutdown that stays in its first phase, with only `web` stopped. */
  const startStuckShutdown = async (replica = first()) => {
    await ignorePowerButton('app');
    const shutdown = (await replica.mutate('clusterShutdown.start', { timeout: '30m' })) as { id: string };
    await expect.poll(getShutdown, POLL).toMatchObject({ currentGroup: { startOrder: 20 } });
    expect(VM_NAMES.filter(isRunning)).toEqual(['db', 'app']);
    return shutdown;
  };

  it('shows its plan', async () => {
    const cluster = getCluster();
    replicas = cluster.replicas;
    for (const replica of replicas) {
      replica.ensureConfig();
      writeFileSync(replica.configFile, `host: { service_dir: ${getService(replica.name).dir} }\n`, { flag: 'a' });
    }
    for (const name of HOSTS)
      getService(name).handlers.power = async ({ bootId }) => {
        if (bootId !== getService(name).report.system.bootId) return { isStarted: false };
        runningAtPowerOff.push(...VM_NAMES.filter(isRunning));
        setTimeout(() => void (off.has(name) || cut(name)), 500);
        return { isStarted: true };
      };
    await cluster.bootstrap();
    agent = await nodeHosts.add(cluster, AGENT);
    await expect.poll(api().countReadyNodes, POLL).toBe(HOSTS.length);
    const pool = path.join(cluster.dir, 'pool');
    mkdirSync(pool);
    await api().createSharedPool('shared', { path: pool, nodes: HOSTS });
    for (const [name, spec] of Object.entries(VMS)) await api().createVm(name, { ...TINY_GUEST, nics: [], ...spec });
    await api().createVm('idle', { ...TINY_GUEST, nics: [], node: 'quorate-0', powerState: 'stopped' });
    await waitForVms(null);
    const { stdout } = expectSuccess('the plan', await first().quorate(['cluster', 'shutdown', '--dry-run']));
    expect(stdout).toMatch(
      /30: web\n.*20: app\n.*10: db\n.*nodes: agent-0\n.*replicas: quorate-0, quorate-1, quorate-2/,
    );
  });

  it('stops the guests in reverse order, and starts them again when it is canceled', async () => {
    const appPid = pids.get('app');
    await startStuckShutdown();
    await expect(first().mutate('vms.start', { name: 'idle' })).rejects.toThrow('CLUSTER_SHUTTING_DOWN');
    expect(await first().query('hosts.list')).toMatchObject({ lock: { purpose: 'cluster shutdown' } });
    expectSuccess('the cancellation', await getCluster().replica(1).quorate(['cluster', 'shutdown', '--cancel']));
    await waitForVms('canceled');
    expect([pids.get('app'), [...off], await listFailures()]).toEqual([appPid, [], []]);
    expect(await first().query('hosts.list')).toMatchObject({ lock: null });
  });

  it('powers off every host after all guests, when all replicas request it together', async () => {
    getCluster();
    const command = ['cluster', 'shutdown', '--emergency', '--timeout', '40s', '--yes', '--json'];
    const results = await Promise.all(replicas.map((replica) => replica.quorate(command, { timeoutMs: POLL.timeout })));
    await waitUntilOff();
    const shutdowns = results.map((result) => JSON.parse(expectSuccess('the shutdown', result).stdout));
    expect(new Set(shutdowns.map(({ id }) => id)).size).toBe(1);
    expect(shutdowns[0]).toMatchObject({ forcedVms: ['app'], failedVms: [], failedHosts: [] });
  });

  it('is followed by a start in order, which waits for a host that boots late', async () => {
    getCluster();
    await powerOn(AGENT, 'quorate-1', 'quorate-0');
    await expect.poll(getShutdown, POLL).toMatchObject({ phase: 'starting-vms', awaitedNodes: ['quorate-2'] });
    await api().waitForNodeState('quorate-2', 'not-ready');
    await expect.poll(async () => (await api().vmStatus('app')).detail, POLL).toContain('start order 10');
    await powerOn('quorate-2');
    expect(await waitForVms('powered-on')).toMatchObject(
      Object.entries(VMS).map(([name, { node }]) => ({ name, node })),
    );
    expect([[...off], await listFailures()]).toEqual([[], []]);
    expect(await api().vmStatus('idle')).toMatchObject({ state: 'stopped' });
  });

  it('powers nothing off after the power has failed while the guests were stopping', async () => {
    getCluster();
    await startStuckShutdown();
    await Promise.all(HOSTS.map(cut));
    await powerOn(...HOSTS);
    expect((await waitForVms('interrupted')).map(({ name }) => name)).toEqual(VM_NAMES);
    expect([...off]).toEqual([]);
  });

  it('powers nothing off when a backup from its middle is restored', async () => {
    getCluster();
    await startStuckShutdown();
    const run = async (...args: string[]) =>
      expectSuccess(args.join(' '), await first().quorate(args, { timeoutMs: POLL.timeout })).stdout;
    await run('backup', 'create');
    const { name } = JSON.parse(await run('backup', 'list', '--json')).snapshots[0];
    await run('restore', 'apply', name, '--yes');
    await expect.poll(getShutdown, POLL).toBeNull();
    await waitForVms(null);
    expect([[...off], await first().query('hosts.list')]).toMatchObject([[], { lock: null }]);
  });

  it('is finished by another replica when its coordinator fails', async () => {
    getCluster();
    const { id } = await startStuckShutdown(getCluster().replica(1));
    await cut('quorate-1');
    const emergency = () => first().mutate('clusterShutdown.start', { timeout: '30s', isEmergency: true });
    await expect.poll(emergency, POLL).toMatchObject({ id, isEmergency: true });
    await expect(first().mutate('clusterShutdown.cancel', { id })).rejects.toThrow('cannot be canceled');
    await waitUntilOff();
  });

  it('lets the VMs start without a host that never returns', async () => {
    getCluster();
    await powerOn('quorate-0', 'quorate-1', AGENT);
    const statuses = await waitForVms('powered-on');
    expect(statuses.map(({ name }) => name)).toEqual(VM_NAMES);
    expect(statuses[0]?.node).not.toBe('quorate-2');
  });

  it('fails without quorum, so that the UPS command powers off the local host', async () => {
    getCluster();
    await cut('quorate-1');
    const result = await first().quorate(['cluster', 'shutdown', '--emergency', '--yes'], { timeoutMs: 90_000 });
    expect(result.stderr).toContain('NO_QUORUM');
    expect([...off].sort()).toEqual(['quorate-1', 'quorate-2']);
  });
});
