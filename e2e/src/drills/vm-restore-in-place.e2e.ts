/**
 * Interrupts in-place restores of an HA VM at each step. The VM must end up with either all of its old disks or all of
 * the restored disks, and the pool must contain no other volume of the VM. The simulator has no VM backups, so
 * the extended tests cover the further interruptions.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';

const POLL = { timeout: 60_000, interval: 100 };
/** The byte that fills the test region of each disk. */
const BACKED_UP = 1;
const CURRENT = 2;
const REGION = '1M 30M';
const EXTENDED = { tags: ['extended'] };
const config = { workers: { backup: { enabled: false, copies: false } } };

describe.skipIf(!hasQemu())('restore in place', { timeout: 180_000 }, () => {
  const getCluster = useCluster('restore-in-place', { count: 1, founders: 1, block: 209, story: true, config });
  const hosts = createNodeHosts();
  afterAll(() => hosts.close());
  let node: NodeHost;
  let backupId: string;

  const replica = () => getCluster().replica(0);
  const helpers = () => createVmHelpers(replica());
  const runCli = async (args: string) =>
    expectSuccess(args, await replica().quorate(args.split(' '), { timeoutMs: 120_000 })).stdout;
  const poolPath = (...names: string[]) => path.join(getCluster().dir, 'nas', ...names);
  const listDiskFiles = () =>
    readdirSync(poolPath())
      .filter((name) => /web-.*disk/.test(name))
      .sort();
  const getVolumes = async () => (await helpers().vmStatus('web')).disks.map(({ volume }) => volume);
  const fillDisks = async (byte: number): Promise<void> => {
    for (const volume of await getVolumes())
      execFileSync('qemu-io', ['-c', `write -P ${byte} ${REGION}`, poolPath(volume)]);
  };
  const expectDisks = async (byte: number): Promise<void> => {
    await runCli('vm wait --restore web');
    const volumes = await getVolumes();
    await expect.poll(listDiskFiles, POLL).toEqual(volumes);
    const read = (volume: string) => spawnSync('qemu-io', ['-rU', '-c', `read -P ${byte} ${REGION}`, poolPath(volume)]);
    expect(volumes.map((volume) => read(volume).status)).toEqual([0, 0]);
  };
  const restartReplica = async (failpoint?: string): Promise<void> => {
    await replica().stop();
    replica().start(failpoint === undefined ? {} : { env: { QUORATE_FAILPOINT: failpoint } });
    await replica().waitReady({ timeoutMs: POLL.timeout });
  };
  const requestRestore = async (copyFirst = false): Promise<string> => {
    // The console log comes from the node, so it is available once the agent has connected.
    await expect.poll(() => replica().query('vms.consoleLog', { name: 'web' }), POLL).toBeDefined();
    await helpers().waitForNodeState(node.name, 'ready');
    await fillDisks(CURRENT);
    const input = { id: backupId, confirm: 'web', copyFirst };
    return VmTaskSchema.parse(await replica().mutate('vmBackups.restoreInPlace', input)).jobId;
  };
  /** Kills the agent as soon as the first of the two new disks is complete. */
  const killAgentWhileWriting = async (): Promise<void> => {
    await expect.poll(() => listDiskFiles().length, { ...POLL, interval: 2 }).toBeGreaterThan(2);
    await node.kill();
  };

  it('backs up a VM with two disks', async () => {
    await getCluster().bootstrap();
    node = await hosts.add(getCluster(), 'node-a');
    await hosts.add(getCluster(), 'node-b');
    for (const name of ['node-a', 'node-b']) await helpers().waitForNodeState(name, 'ready');
    await helpers().trustNodes(['node-b']);
    mkdirSync(poolPath());
    await helpers().createSharedPool('nas', { path: poolPath(), nodes: ['node-a', 'node-b'] });
    await runCli('vm create web --image tiny --memory 16M --disk 32M --ha --node node-a --user ada --no-start');
    await runCli('vm disk create web 32M');
    await fillDisks(BACKED_UP);
    backupId = JSON.parse(await runCli('backup create web --node node-b --no-verify --json')).id;
  });

  const restoreWithCrash = async (step: string): Promise<void> => {
    const countRestores = async () =>
      (await helpers().events('web')).filter(({ type }) => type === 'vm.restored').length;
    await restartReplica(step);
    const before = await countRestores();
    const jobId = await requestRestore();
    await expect.poll(() => replica().isRunning(), POLL).toBe(false);
    await restartReplica();
    await runCli(`job wait ${jobId}`);
    await expectDisks(BACKED_UP);
    expect(await countRestores()).toBe(before + 1);
  };

  it('finishes once if the daemon is killed after the disks are written', () =>
    restoreWithCrash('restore-in-place.written'));

  it.each([
    ...['recorded', 'switched', 'deleting'].map((step) => `restore-in-place.${step}`),
    'restore-copy.copying',
    'restore-copy.complete',
  ])('finishes once if the daemon is killed at "%s"', EXTENDED, restoreWithCrash);

  it('finishes if the agent is killed while it writes the disks', EXTENDED, async () => {
    const jobId = await requestRestore(true);
    await killAgentWhileWriting();
    node.start();
    await runCli(`job wait ${jobId}`);
    await expectDisks(BACKED_UP);
  });

  it('keeps the old disks if the job is canceled while the agent is down, and rejects a retry', EXTENDED, async () => {
    const jobId = await requestRestore(true);
    await killAgentWhileWriting();
    await replica().mutate('jobs.cancel', { id: jobId });
    await restartReplica();
    node.start();
    await expectDisks(CURRENT);
    expect((await replica().quorate(['job', 'retry', jobId])).stderr).toContain('restore --in-place');
  });

  it('restores and starts the VM on another node after its node and its volumes are lost', async () => {
    await node.kill();
    const files = readdirSync(poolPath()).filter((name) => name.startsWith('web-'));
    expect(files).toContainEqual(expect.stringContaining('seed'));
    for (const name of files) rmSync(poolPath(name));
    await expect.poll(() => helpers().getNodeState('node-a'), POLL).not.toBe('ready');
    await runCli(`restore ${backupId} --in-place --start --yes`);
    expect(await helpers().vm('web')).toMatchObject({
      spec: { ha: true },
      status: { node: 'node-b', state: 'running' },
    });
    await expectDisks(BACKED_UP);
  });
});
