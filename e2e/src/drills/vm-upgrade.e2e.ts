/**
 * Upgrades three replicas and a separate node from the earlier release, one at a time, while VMs run on them. The VMs
 * must keep their QEMU processes. At every stage, other VMs are stopped, edited and started with the CLI.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { QUORATE_VERSION } from '@quorate/core/version';
import { withCurrentResponseNames } from '@quorate/core/versions/legacy-names';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildEarlierRelease, EARLIER_RELEASE, hasEarlierRelease } from '../harness/earlier-release';
import { createNodeHosts, createVmHelpers, getLocalAgentCommand, type NodeHost } from '../harness/node-host';
import { childEnv, executable, testDir } from '../harness/paths';
import { isAlive } from '../harness/processes';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { runVmRequest } from '../harness/vm-requests';

const POLL = { timeout: 60_000, interval: 200 };
const LEASE_SECONDS = 30;
const HOST = 'host-a';
const REPLICA_NODE = 'quorate-0';
const UNTOUCHED_VMS = [
  { name: 'ha-on-host', node: HOST, ha: true },
  { name: 'ha-on-replica', node: REPLICA_NODE, ha: true },
  { name: 'plain-on-host', node: HOST, ha: false },
];
const CHANGED_VMS = [
  { name: 'changed-on-host', node: HOST, ha: true },
  { name: 'changed-on-replica', node: REPLICA_NODE, ha: false },
];
const BACKUP = { vm: 'plain-on-host', node: REPLICA_NODE };

const buildDir = testDir('vm-upgrade-earlier');
let earlierDist = '';
/** Once this is true, every daemon that starts runs this checkout's version. */
let isInstalled = false;
const earlierExecutable = (name: 'quorated' | 'quorate'): string => path.join(earlierDist, `${name}.mjs`);
const binaries = {
  executable: (name: 'quorated' | 'quorate') => (isInstalled ? executable(name) : earlierExecutable(name)),
  childEnv,
  translateResponse: withCurrentResponseNames,
};

const canRun = hasQemu() && hasEarlierRelease();
if (!canRun) process.stderr.write('skipped: the VM upgrade drill needs QEMU and the full git history\n');

describe.runIf(canRun)(`VMs during an upgrade from ${EARLIER_RELEASE.version}`, { timeout: 240_000 }, () => {
  const config = { node: { enabled: true, accel: 'tcg', lease: `${LEASE_SECONDS}s` } };
  const getCluster = useCluster('vm-upgrade', { count: 3, founders: 3, block: 171, story: true, binaries, config });
  const hosts = createNodeHosts(() =>
    isInstalled ? getLocalAgentCommand() : [earlierExecutable('quorated'), 'agent'],
  );
  const vms = (replica = 0) => createVmHelpers(getCluster().replica(replica));
  const pids = new Map<string, number>();
  let host: NodeHost;
  let memoryMib = 16;

  beforeAll(async () => {
    earlierDist = await buildEarlierRelease(buildDir);
  }, 240_000);
  afterAll(async () => {
    await hosts.close();
    rmSync(buildDir, { recursive: true, force: true });
  });

  /** Waits until every replica is connected to the VMs' nodes and reports the original processes. */
  const expectSameProcesses = async (): Promise<void> => {
    for (const [name, pid] of pids) {
      expect(isAlive(pid), `the process of ${name}`).toBe(true);
      for (const [index, replica] of getCluster().replicas.entries()) {
        await expect.poll(() => replica.query('vms.consoleLog', { name }), POLL).toHaveProperty('text');
        await expect.poll(() => vms(index).vm(name), POLL).toMatchObject({ state: 'running', pid });
      }
    }
    expect(findNodeProcesses(getCluster().dir).filter(({ isVm }) => isVm)).toHaveLength(pids.size);
  };

  /** Stops, edits and starts VMs through one replica. Each command must have taken effect when it exits. */
  const changeVms = async (replica: number, cli = executable('quorate')): Promise<void> => {
    const socket = path.join(getCluster().replica(replica).dataDir, 'admin.sock');
    const runCli = async (args: string) => {
      const command = [process.execPath, cli, '--socket', socket, ...args.split(' ')];
      expectSuccess(args, await runCommand(command, { env: childEnv(), timeoutMs: 120_000 }));
    };
    memoryMib += 8;
    const change = async ({ name }: { readonly name: string }): Promise<void> => {
      await runCli(`vm stop ${name} --force`);
      expect(await vms(replica).vm(name)).toMatchObject({ state: 'stopped' });
      await runCli(`vm ${cli === earlierExecutable('quorate') ? 'edit' : 'set'} ${name} --memory ${memoryMib}M`);
      await runCli(`vm start ${name}`);
      const { state, pid } = await vms(replica).vm(name);
      expect(state).toBe('running');
      expect(readMemoryMib(pid ?? 0)).toBe(memoryMib);
      pids.set(name, pid ?? 0);
    };
    await Promise.all(CHANGED_VMS.map(change));
    await expectSameProcesses();
  };

  const requestBackup = (procedure: string, input: object) =>
    runVmRequest(getCluster().replica(0), { procedure: `vmBackups.${procedure}`, input });
  const listBackups = async () =>
    ListVmBackupsOutputSchema.parse(await getCluster().replica(0).query('vmBackups.list', {})).backups;

  const waitForNodeVersion = (name: string) =>
    expect
      .poll(async () => ListNodesOutputSchema.parse(await getCluster().replica(0).query('nodes.list', {})).nodes, {
        ...POLL,
        timeout: 120_000,
      })
      .toContainEqual(expect.objectContaining({ name, state: 'ready', quorateVersion: QUORATE_VERSION }));

  const upgradeReplica = async (index: number): Promise<void> => {
    const replica = getCluster().replica(index);
    await replica.stop();
    replica.start();
    await replica.waitReady({ timeoutMs: POLL.timeout });
    await expectSameProcesses();
  };

  /** Live-migrates a VM with its disk, and returns why a replica relayed the data, or null. */
  const migrate = async (name: string, node: string) => {
    await vms().task('migrate', { name, node, liveOnly: true });
    const { pid, lastMigration } = await vms().vm(name);
    pids.set(name, pid ?? 0);
    await expectSameProcesses();
    return lastMigration?.relayReason;
  };

  it('are created on the earlier release', async () => {
    await getCluster().bootstrap();
    host = await hosts.add(getCluster(), HOST);
    const nodes = [HOST, REPLICA_NODE];
    for (const node of nodes) await vms().waitForNodeState(node, 'ready');
    const { members } = await getCluster().status(getCluster().replica(0));
    expect(members.map(({ quorateVersion }) => quorateVersion)).toEqual(Array(3).fill(EARLIER_RELEASE.version));
    const pool = path.join(getCluster().dir, 'pool');
    mkdirSync(pool);
    await vms().createSharedPool('shared', { path: pool, nodes });
    for (const vm of [...UNTOUCHED_VMS, ...CHANGED_VMS]) {
      await vms().task('create', { ...vm, image: 'tiny', memoryBytes: memoryMib * 2 ** 20, nics: [] });
      pids.set(vm.name, (await vms().vm(vm.name)).pid ?? 0);
    }
    await requestBackup('take', { ...BACKUP, prove: false });
    await expectSameProcesses();
  });

  it('keep running and can be changed through either version when one replica is upgraded', async () => {
    isInstalled = true;
    await upgradeReplica(0);
    await changeVms(0);
    await expect(requestBackup('create', BACKUP)).rejects.toThrow('on every replica');
    await expect(getCluster().replica(0).mutate('projects.create', { name: 'shop' })).rejects.toThrow(
      'on every replica',
    );
    await changeVms(2, earlierExecutable('quorate'));
    await changeVms(2);
  });

  it('keep running and can be changed when all replicas are upgraded, but the separate node is not', async () => {
    await upgradeReplica(1);
    await upgradeReplica(2);
    await changeVms(1);
    await expect(requestBackup('create', BACKUP)).rejects.toThrow(`or newer on node ${HOST}`);
  });

  it('belong to the default project, and a VM of another project cannot run on the earlier node', async () => {
    const replica = getCluster().replica(0);
    expect(await replica.query('projects.get', { name: 'default' })).toMatchObject({ used: { vms: pids.size } });
    await replica.mutate('projects.create', { name: 'shop' });
    const vm = { name: 'web.shop', node: HOST, image: 'tiny', memoryBytes: 2 ** 24, nics: [] };
    await expect(vms().task('create', vm)).rejects.toThrow('0.4.0');
  });

  it('migrate to and from the earlier node through a replica', async () => {
    for (const node of [HOST, REPLICA_NODE])
      expect(await migrate('changed-on-replica', node)).toBe(`node ${HOST} runs a Quorate version before 0.4.0`);
  });

  it('keep running and can be changed when the node is upgraded', async () => {
    await expectSameProcesses();
    await host.agent().stop();
    host.start();
    const restartedAtMs = Date.now();
    await waitForNodeVersion(HOST);
    await expectSameProcesses();
    await changeVms(2);
    // An HA VM that outlives the last lease of the earlier agent must have been renewed by the new agent.
    await expect.poll(() => Date.now() - restartedAtMs, POLL).toBeGreaterThan(LEASE_SECONDS * 1_000);
    await expectSameProcesses();
  });

  it('can be backed up without a restart, and restored from a backup of the earlier release', async () => {
    await requestBackup('create', BACKUP);
    const [created, earlier] = await listBackups();
    expect(created).toMatchObject({ snapshotId: expect.any(String), verification: { outcome: 'passed' } });
    expect(earlier).toMatchObject({ snapshotId: null, isAuthenticated: true });
    const id = earlier?.id ?? '';
    await requestBackup('verify', { id });
    await requestBackup('restore', { id, as: 'restored', node: HOST, start: true });
    await expect
      .poll(() => getCluster().replica(0).query('vms.consoleLog', { name: 'restored' }), POLL)
      .toMatchObject({ text: expect.stringContaining('Hello from the tiny guest') });
    await vms().task('delete', { name: 'restored', confirm: 'restored' });
    const listFiles = () => readdirSync(path.join(getCluster().replica(0).dataDir, 'node/pools/local')).join();
    expect(listFiles()).toContain(id);
    await requestBackup('delete', { id, confirm: BACKUP.vm });
    expect(listFiles()).not.toContain(id);
    await expectSameProcesses();
  });

  it('migrate directly from a QEMU process that the earlier release started', async () => {
    for (const node of [REPLICA_NODE, HOST]) expect(await migrate('plain-on-host', node)).toBeNull();
  });

  it('fail over from the upgraded node', async () => {
    const { vm } = vms();
    await host.kill();
    await expect
      .poll(() => vm('ha-on-host'), { ...POLL, timeout: 120_000 })
      .toMatchObject({ state: 'running', node: REPLICA_NODE });
  });
});

/** Returns the guest memory of a QEMU process in whole MiB. Its `-m` option is in bytes. */
const readMemoryMib = (pid: number): number => {
  const args = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
  return Math.floor(Number.parseInt(args[args.indexOf('-m') + 1] ?? '', 10) / 2 ** 20);
};
