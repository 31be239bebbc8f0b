/** Hosts without etcd stay nodes over a restore, a new CA and a recovery; and a machine with ha neither ends for a restore nor runs twice after one. */
import { X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { hasQemu } from '../harness/machines';
import { createNodeHosts, machinesAt, type NodeHost } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const SOON = { timeout: 60_000, interval: 100 };
if (!hasQemu()) process.stderr.write('skipped: the drill of nodes takes QEMU\n');

describe.runIf(hasQemu())('nodes that are no replicas', { timeout: 180_000 }, () => {
  const config = { node: { heartbeat: '2s', lease: '24s' }, workers: { backup: { enabled: false, copies: false } } };
  const present = useCluster('nodes', { count: 3, founders: 3, block: 152, story: true, config });
  const world = createNodeHosts();
  afterAll(() => world.close());
  const hosts = new Map<string, NodeHost>();
  const host = (name: string) => hosts.get(name) as NodeHost;
  const at = (index = 0) => machinesAt(present().replica(index));
  const said = async (args: string) =>
    expectSuccess(args, await present().replica(0).quorate(args.split(' '), { timeoutMs: 150_000 })).stdout;
  const add = async (name: string): Promise<void> => {
    hosts.set(name, await world.add(present(), name));
    await at().untilNode(name, 'ready');
  };
  const kept = (name: string) => JSON.parse(readFileSync(path.join(host(name).dir, 'node/node.json'), 'utf8'));
  const countOf = async (name: string, type: string) =>
    (await at().events(name)).filter((event) => event.type === type).length;

  /** Each change is one event, and all replicas show it. */
  const freezeAndWake = async (name: string, when: string): Promise<void> => {
    const tookMs = async (signal: NodeJS.Signals, state: string): Promise<number> => {
      const type = `node.${state}`;
      const count = (await countOf(name, type)) + 1;
      const signalledMs = Date.now();
      host(name).agent().signal(signal);
      const told = await at().untilEvent(name, type, count);
      expect(await Promise.all([0, 1, 2].map((index) => at(index).stateOf(name)))).toEqual([state, state, state]);
      expect(await countOf(name, type)).toBe(count);
      return Date.parse(told.at) - signalledMs;
    };
    const silentMs = await tookMs('SIGSTOP', 'not-ready');
    const backMs = await tookMs('SIGCONT', 'ready');
    process.stderr.write(`${when}, heartbeat 2 s: not ready after ${silentMs} ms, ready again after ${backMs} ms\n`);
  };

  it('are not ready while they are frozen', async () => {
    await present().found();
    await Promise.all(['one', 'other', 'gone'].map(add));
    await freezeAndWake('one', 'at first');
    expect(await said('node list')).toMatch(/one +ready .* emulated/);
  });

  it('come back after a restore as they were last; a machine goes on where its holder answers, and waits where it does not', async () => {
    const pool = path.join(present().dir, 'pool');
    mkdirSync(pool);
    await at().sharePool('shared', { path: pool, nodes: ['one', 'other'] });
    for (const node of ['one', 'other'])
      await at().task('create', { name: `on-${node}`, node, image: 'tiny', memoryBytes: 2 ** 24, nics: [], ha: true });
    const stays = await at().vm('on-one');
    const leaves = await at().vm('on-other');
    await said('backup create --replica quorate-0 --wait');
    await add('late');
    await said('node delete gone --yes');
    host('one').agent().signal('SIGKILL');
    await host('one').agent().exited;
    host('one').start();
    host('other').agent().signal('SIGSTOP');
    await said(`restore apply ${JSON.parse(await said('backup list --json')).snapshots[0].name} --yes`);

    await Promise.all([
      at().untilNode('late', 'ready'),
      at().untilNode('gone', 'not-ready'),
      at().untilNode('other', 'not-ready'),
    ]);
    expect(kept('late').generation).toBe(2);
    await at().untilEvent('on-other', 'vm.restarted');
    expect(isAlive(leaves.pid ?? 0)).toBe(false);
    await at().untilEvent('on-other', 'vm.started');
    expect([await at().vm('on-one'), await at().stateOf('gone')]).toMatchObject([
      { pid: stays.pid, state: 'running' },
      'not-ready',
    ]);
    await freezeAndWake('late', 'after a restore');
  });

  it('follow a new CA; one that has missed it stays itself with a new invitation', async () => {
    const before = kept('other');
    await host('other').kill();
    await said('ca rotate start --yes');
    const ca = new X509Certificate(readFileSync(path.join(present().replica(0).dataDir, 'ca/cluster-ca.crt')));
    const isOfNewCa = (name: string): boolean =>
      new X509Certificate(kept(name).certPem.split(/(?=-----BEGIN)/)[1]).verify(ca.publicKey);
    await expect.poll(() => [isOfNewCa('late'), kept('late').trustPem], SOON).toEqual([true, ca.toString()]);
    await host('other').joinAgain();
    await Promise.all(['one', 'other', 'late'].map((name) => at().untilNode(name, 'ready')));
    expect([kept('other').keyPem === before.keyPem, isOfNewCa('other')]).toEqual([true, true]);
  });

  it('follow a survivor into its generation', async () => {
    const survivor = present().replica(0);
    await Promise.all([1, 2].map((index) => present().replica(index).killAll()));
    await survivor.stop();
    const recover = ['recover', 'apply', '--confirm', 'quorate-0-g3', '--config', survivor.configFile];
    expectSuccess('recover', await survivor.quorated(recover, { timeoutMs: 60_000 }));
    survivor.start();
    await survivor.waitReady();
    await expect.poll(() => kept('late'), SOON).toMatchObject({ generation: 3, replicaUrls: [survivor.replicaUrl] });
    await expect.poll(() => new X509Certificate(kept('late').certPem).subject, SOON).toContain('node-g3');
    await expect
      .poll(() => survivor.ask('nodes.get', { name: 'late' }), SOON)
      .toMatchObject({ state: 'ready', freeDiskBytes: expect.any(Number) });
  });
});
