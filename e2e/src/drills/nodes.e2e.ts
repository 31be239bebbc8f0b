/**
 * Tests that agent-only nodes (hosts without etcd) stay in the cluster through a restore, a CA rotation and a quorum
 * recovery. A restore must not stop an HA VM or cause it to run twice.
 */
import { X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';

const POLL = { timeout: 60_000, interval: 100 };
if (!hasQemu()) process.stderr.write('skipped: the nodes drill needs QEMU\n');

describe.runIf(hasQemu())('agent-only nodes', { timeout: 180_000 }, () => {
  const config = { node: { heartbeat: '2s', lease: '24s' }, workers: { backup: { enabled: false, copies: false } } };
  const getCluster = useCluster('nodes', { count: 3, founders: 3, block: 152, story: true, config });
  const nodeHosts = createNodeHosts();
  afterAll(() => nodeHosts.close());
  const hosts = new Map<string, NodeHost>();
  const host = (name: string) => hosts.get(name) as NodeHost;
  const vmApi = (index = 0) => createVmHelpers(getCluster().replica(index));
  const runCli = async (args: string) =>
    expectSuccess(args, await getCluster().replica(0).quorate(args.split(' '), { timeoutMs: 150_000 })).stdout;
  const add = async (name: string): Promise<void> => {
    hosts.set(name, await nodeHosts.add(getCluster(), name));
    await vmApi().waitForNodeState(name, 'ready');
  };
  const readNodeFile = (name: string) => JSON.parse(readFileSync(path.join(host(name).dir, 'node/node.json'), 'utf8'));
  const countEvents = async (name: string, type: string) =>
    (await vmApi().events(name)).filter((event) => event.type === type).length;

  /** Freezes and resumes an agent. Asserts that each state change records one event and is visible on all replicas. */
  const freezeAndResume = async (name: string, label: string): Promise<void> => {
    const measureTransitionMs = async (signal: NodeJS.Signals, state: string): Promise<number> => {
      const type = `node.${state}`;
      const count = (await countEvents(name, type)) + 1;
      const signalledMs = Date.now();
      host(name).agent().signal(signal);
      const event = await vmApi().waitForEvent(name, type, count);
      expect(await Promise.all([0, 1, 2].map((index) => vmApi(index).getNodeState(name)))).toEqual([
        state,
        state,
        state,
      ]);
      expect(await countEvents(name, type)).toBe(count);
      return Date.parse(event.at) - signalledMs;
    };
    const silentMs = await measureTransitionMs('SIGSTOP', 'not-ready');
    const backMs = await measureTransitionMs('SIGCONT', 'ready');
    process.stderr.write(`${label}, heartbeat 2 s: not ready after ${silentMs} ms, ready again after ${backMs} ms\n`);
  };

  it('are reported as not ready while frozen', async () => {
    await getCluster().bootstrap();
    await Promise.all(['one', 'other', 'gone'].map(add));
    await freezeAndResume('one', 'at first');
    expect(await runCli('node list')).toMatch(/one +ready .* emulated/);
  });

  it('keep their latest membership after a restore, and an HA VM fails over only once its node is confirmed as off', async () => {
    const pool = path.join(getCluster().dir, 'pool');
    mkdirSync(pool);
    await vmApi().createSharedPool('shared', { path: pool, nodes: ['one', 'other'] });
    for (const node of ['one', 'other'])
      await vmApi().createVm(`on-${node}`, { ...TINY_GUEST, node, nics: [], ha: true });
    const stayingVm = await vmApi().vmStatus('on-one');
    const leavingVm = await vmApi().vmStatus('on-other');
    await runCli('cluster backup create --replica quorate-0 --wait');
    await add('late');
    await runCli('host remove gone --yes');
    host('one').agent().signal('SIGKILL');
    await host('one').agent().exited;
    host('one').start();
    host('other').agent().signal('SIGSTOP');
    await runCli(
      `cluster restore apply ${JSON.parse(await runCli('cluster backup list --json')).snapshots[0].name} --yes`,
    );

    await Promise.all([vmApi().waitForNodeState('late', 'ready'), vmApi().waitForNodeState('other', 'not-ready')]);
    expect(readNodeFile('late').generation).toBe(2);
    await expect.poll(() => isAlive(leavingVm.pid ?? 0), POLL).toBe(false);
    expect(await runCli('cluster restore status')).toMatch(/reported\s+their\s+VMs:\s+other\./);
    await runCli('host confirm-off other --yes');
    await vmApi().waitForEvent('on-other', 'vm.restarted');
    await vmApi().waitForEvent('on-other', 'vm.started');
    expect([await vmApi().vmStatus('on-one'), await vmApi().getNodeState('gone')]).toMatchObject([
      { pid: stayingVm.pid, state: 'running' },
      undefined,
    ]);
    await freezeAndResume('late', 'after a restore');
  });

  it('follow a CA rotation, and a node that missed it rejoins with a new invitation and keeps its key', async () => {
    const before = readNodeFile('other');
    await host('other').kill();
    await runCli('cluster rotate --ca --yes');
    const ca = new X509Certificate(readFileSync(path.join(getCluster().replica(0).dataDir, 'ca/cluster-ca.crt')));
    const isSignedByNewCa = (name: string): boolean =>
      new X509Certificate(readNodeFile(name).certPem.split(/(?=-----BEGIN)/)[1]).verify(ca.publicKey);
    await expect
      .poll(() => [isSignedByNewCa('late'), readNodeFile('late').trustPem], POLL)
      .toEqual([true, ca.toString()]);
    await host('other').rejoin();
    await Promise.all(['one', 'other', 'late'].map((name) => vmApi().waitForNodeState(name, 'ready')));
    expect([readNodeFile('other').keyPem === before.keyPem, isSignedByNewCa('other')]).toEqual([true, true]);
  });

  it('follow the surviving replica into the new generation after a quorum recovery', async () => {
    const survivor = getCluster().replica(0);
    await Promise.all([1, 2].map((index) => getCluster().replica(index).killAll()));
    await survivor.stop();
    const recover = ['recover', 'apply', '--confirm', 'quorate-0-g3', '--config', survivor.configFile];
    expectSuccess('quorated recover', await survivor.quorated(recover, { timeoutMs: 60_000 }));
    survivor.start();
    await survivor.waitReady();
    await expect
      .poll(() => readNodeFile('late'), POLL)
      .toMatchObject({ generation: 3, replicaUrls: [survivor.replicaUrl] });
    await expect.poll(() => new X509Certificate(readNodeFile('late').certPem).subject, POLL).toMatch(/node-g3-t\d{13}/);
    await expect
      .poll(() => survivor.query('nodes.get', { name: 'late' }), POLL)
      .toMatchObject({ status: { state: 'ready', freeDiskBytes: expect.any(Number) } });
  });
});
