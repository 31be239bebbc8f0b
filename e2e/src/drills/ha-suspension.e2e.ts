/**
 * Tests that no HA VM stops or runs twice while HA is suspended, and that failover works again afterward. The drill
 * `vm-ha` is the control experiment: without a suspension, a frozen agent or a partition kills the VM.
 */
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HaStatusSchema } from '@quorate/core/api/ha';
import { RestoreStartedOutputSchema } from '@quorate/core/api/restore';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import {
  acceptRestore,
  drillBackupDir,
  saveSnapshot,
  startRestore,
  waitForRestoreOutcome,
  waitUntilHoldEnds,
} from './restore-helpers';

const LEASE_MS = 9_000;
const POLL_OPTIONS = { timeout: 60_000, interval: 300 };
const backupDir = drillBackupDir('ha-suspension');

describe.runIf(hasQemu())('a suspension of HA', { timeout: 240_000 }, () => {
  const config = { node: { heartbeat: '2s', lease: `${LEASE_MS / 1_000}s` }, workers: { backup: { dir: backupDir } } };
  const getCluster = useCluster('ha-suspension', { count: 3, founders: 3, block: 154, story: true, config });
  const nodeHosts = createNodeHosts();
  afterAll(() => nodeHosts.close());
  let a: NodeHost;
  let b: NodeHost;
  let pid = 0;
  let backup = '';
  let restoreId = '';

  const replica = () => getCluster().replica(0);
  const vmApi = () => createVmHelpers(replica());
  const quorate = async (...args: string[]) => expectSuccess(`quorate ${args[0]}`, await replica().quorate(args));
  const expectStates = () =>
    expect.poll(async () => {
      const { state, nodes } = HaStatusSchema.parse(await replica().query('ha.status'));
      return [state, ...nodes.map((node) => node.state)].join(' ');
    }, POLL_OPTIONS);
  const expectChecks = () =>
    expect.poll(async () => (await getCluster().status(replica())).healthChecks.map(({ code }) => code), POLL_OPTIONS);
  const waitForProcess = (node: string) =>
    waitFor(
      async () => {
        const status = await vmApi().vmStatus('db');
        return status.node === node && status.state === 'running' && isAlive(status.pid ?? 0) ? status.pid : null;
      },
      { timeoutMs: 90_000, description: `db to run on ${node}` },
    );
  /** The absence of a failover is no condition that can be awaited, so this waits longer than any failover takes. */
  const outlastLease = () => sleep(2 * LEASE_MS);
  const expectUndisturbed = async (node: string): Promise<void> => {
    expect(isAlive(pid)).toBe(true);
    await expect.poll(async () => (await vmApi().vmStatus('db')).node, POLL_OPTIONS).toBe(node);
    expect((await vmApi().events('db')).map(({ type }) => type)).not.toContain('vm.restarted');
  };

  it('becomes active when all nodes have disarmed, and raises a health check', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    a = await nodeHosts.add(cluster, 'host-a');
    b = await nodeHosts.add(cluster, 'host-b');
    const nodes = [a.name, b.name];
    await Promise.all(nodes.map((name) => vmApi().waitForNodeState(name, 'ready')));
    const pool = path.join(cluster.dir, 'pool');
    mkdirSync(pool);
    await quorate('storage', 'create', 'shared', '--node', a.name, '--node', b.name, '--path', pool, '--shared');
    await vmApi().createVm('db', { ...TINY_GUEST, node: b.name, nics: [], ha: true });
    await waitForProcess(b.name);
    backup = await saveSnapshot(cluster, backupDir);

    expect((await quorate('cluster', 'ha', '--suspend', '--reason', 'new switch')).stdout).toContain('HA is suspended');
    await expectChecks().toContain('HA_SUSPENDED');
  });

  it('keeps a migrated VM running without quorum, also across a restart of its agent', async () => {
    await vmApi().task('migrate', { name: 'db', node: a.name });
    pid = await waitForProcess(a.name);
    await expectStates().toBe('suspended disarmed disarmed');
    const others = getCluster().replicas.slice(1);
    await Promise.all(others.map((other) => other.killAll()));
    a.agent().signal('SIGKILL');
    await a.agent().exited;
    a.start();
    await outlastLease();
    for (const other of others) other.start();
    for (const other of others) await other.waitReady();
    await expectStates().toBe('suspended disarmed disarmed');
    await expectUndisturbed(a.name);
  });

  it('survives the restore of an earlier backup while no node is reachable', async () => {
    const cluster = getCluster();
    for (const host of [a, b]) host.agent().signal('SIGSTOP');
    restoreId = await startRestore(cluster, backup);
    await waitForRestoreOutcome(cluster.replicas, restoreId, 120_000);
    await expectStates().toBe('suspending unknown unknown');
    await acceptRestore(replica());
    b.agent().signal('SIGCONT');
    await expectStates().toBe('suspending unknown disarmed');
    await outlastLease();
    expect(b.watchdogPids()).toEqual([]);
    a.agent().signal('SIGCONT');
    await expectStates().toBe('suspended disarmed disarmed');
    await expectUndisturbed(a.name);
  });

  it('survives the undo of the restore', async () => {
    a.agent().signal('SIGSTOP');
    const started = await replica().mutate('restore.undo', { id: restoreId, confirm: restoreId });
    await waitForRestoreOutcome(getCluster().replicas, RestoreStartedOutputSchema.parse(started).id, 120_000);
    await expectStates().toBe('suspending unknown disarmed');
    a.agent().signal('SIGCONT');
    await expectStates().toBe('suspended disarmed disarmed');
    await expectUndisturbed(a.name);
  });

  it('survives a quorum recovery', async () => {
    const others = getCluster().replicas.slice(1);
    // The frozen agents stay disarmed, so the VM survives although the old data has no hold.
    for (const host of [a, b]) host.agent().signal('SIGSTOP');
    await quorate('cluster', 'ha', '--resume', '--no-wait');
    await Promise.all(others.map((other) => other.killAll()));
    await replica().stop();
    const args = ['recover', 'apply', '--confirm', 'quorate-0-g4', '--config', replica().configFile];
    expectSuccess('quorated recover apply', await replica().quorated(args, { timeoutMs: 60_000 }));
    replica().start();
    await expectStates().toBe('resuming unknown unknown');
    await quorate('cluster', 'ha', '--suspend', '--no-wait');
    await acceptRestore(replica());
    for (const host of [a, b]) host.agent().signal('SIGCONT');
    await waitUntilHoldEnds(replica());
    await expectStates().toBe('suspended disarmed disarmed');
    await expectUndisturbed(a.name);
  });

  it('ends for a node only when that node has re-armed', async () => {
    a.agent().signal('SIGSTOP');
    await quorate('cluster', 'ha', '--resume', '--no-wait');
    await expectStates().toBe('resuming rearming armed');
    await expectChecks().toContain('HA_NODE_NOT_REARMED');
    await outlastLease();
    await expectUndisturbed(a.name);
    a.agent().signal('SIGCONT');
    await expectStates().toBe('armed armed armed');
    await expectChecks().not.toEqual(expect.arrayContaining([expect.stringMatching(/^HA_/)]));
    await expectUndisturbed(a.name);
  });

  it('is followed by self-fencing and failover', async () => {
    a.agent().signal('SIGSTOP');
    await vmApi().waitForEvent('db', 'vm.restarted');
    expect(isAlive(pid)).toBe(false);
    pid = await waitForProcess(b.name);
    a.agent().signal('SIGCONT');
    await vmApi().waitForNodeState(a.name, 'ready');
  });

  it('fails over the VM of a dead node after an administrator has confirmed that it is off', async () => {
    await quorate('cluster', 'ha', '--suspend');
    await b.kill();
    await vmApi().waitForNodeState(b.name, 'not-ready');
    await outlastLease();
    expect((await vmApi().vmStatus('db')).node).toBe(b.name);
    await quorate('host', 'confirm-off', b.name, '--yes');
    await waitForProcess(a.name);
    b.start();
    await expectStates().toBe('suspended disarmed disarmed');
    expect((await quorate('cluster', 'ha', '--resume')).stdout).toContain('HA is armed');
  });
});
