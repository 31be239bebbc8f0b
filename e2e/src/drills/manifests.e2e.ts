/** Applies examples/shop.yaml with the built CLI on three replicas that run Linux guests, and runs its tutorial. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { runDocument } from '../documents/run-document';
import { addLinuxImage, hasLinuxImage } from '../harness/linux-guests';
import { createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { childEnv, repoRoot } from '../harness/paths';
import { type CommandOptions, expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { labCommandDir, writeLabCommands } from '../lab/lab-command';
import { enableNodes } from '../lab/lab-vms';
import { dieAt } from './failpoints';

const EXAMPLE = readFileSync(path.join(repoRoot(), 'examples/shop.yaml'), 'utf8');
const POLL = { timeout: 120_000, interval: 1_000 };

describe.runIf(hasQemu() && hasLinuxImage() && canRunOverlay())('manifests', { timeout: 240_000 }, () => {
  const getCluster = useCluster('manifests', { count: 3, founders: 3, block: 202, overlay: true, story: true });

  /** The first replica is the first endpoint. */
  const quorate = (line: string, options: Partial<CommandOptions>) =>
    runCommand([path.join(labCommandDir(getCluster()), 'quorate'), ...line.split(' ')], {
      env: childEnv(),
      timeoutMs: 120_000,
      ...options,
    });
  const outputOf = async (line: string, stdin = '') => expectSuccess(line, await quorate(line, { stdin })).stdout;
  const listVms = () => createVmHelpers(getCluster().replica(1)).listVms();
  const listQemuPids = () => findNodeProcesses(getCluster().dir).flatMap(({ isVm, pid }) => (isVm ? [pid] : []));
  const fetchPages = async () => {
    const url = `http://${getCluster().replica(1).address.host}:8001`;
    const { stdout } = await runCommand(['curl', '-s', '-m', '5', url, url, url, url], { env: childEnv() });
    return [...new Set(stdout.trim().split('\n'))].sort();
  };

  it('finishes an apply on another replica if its replica is killed after creating a VM', async () => {
    const cluster = getCluster();
    enableNodes(cluster, 'tcg');
    const first = await cluster.bootstrap();
    writeLabCommands(cluster);
    await expect.poll(async () => (await outputOf('node list')).match(/ ready /g)?.length, POLL).toBe(3);
    await addLinuxImage(first);
    // With these resources in place, the next change is the creation of a VM.
    const prerequisites = EXAMPLE.split('---').filter((text) =>
      /kind: (Network|SecurityGroup|LoadBalancer)/.test(text),
    );
    await outputOf('apply -f - --set shop', prerequisites.join('---'));
    await outputOf(`host set --unschedulable ${first.name}`);
    await first.stop();
    first.start(dieAt('manifest-after-step'));
    await first.waitReady();

    expect(await outputOf('apply -f - --set shop --wait', EXAMPLE)).toContain('Done: 4 created, 4 unchanged.');

    expect(first.exit()).toMatchObject({ signal: 'SIGKILL' });
    expect((await listVms()).map(({ status }) => status.state)).toEqual(['running', 'running', 'running']);
    expect(listQemuPids()).toHaveLength(3);
    expect(JSON.parse(await outputOf('job list --kind vm.create -o json')).jobs).toHaveLength(3);
    first.start();
    await first.waitReady();
    await outputOf(`host set --schedulable ${first.name}`);
  });

  it('serves the data of the database from both web VMs through the load balancer', async () => {
    await expect
      .poll(fetchPages, POLL)
      .toEqual(['shop-web1 sells apples and pears', 'shop-web2 sells apples and pears']);
    expect(JSON.parse(await outputOf('network explain @proxy shop-db:5432 -o json')).isAllowed).toBe(false);
  });

  it('changes nothing when the example or an export is applied', async () => {
    const readVersions = async () => (await listVms()).map(({ metadata }) => metadata.resourceVersion);
    const versions = await readVersions();
    expect(versions).toHaveLength(3);
    for (const manifest of [EXAMPLE, await outputOf('export --set shop')])
      expect(await outputOf('apply -f - --set shop --prune --wait', manifest)).toBe('No changes to 8 resources.\n');
    expect(await readVersions()).toEqual(versions);
  });

  it('stops waiting after a timeout or Ctrl-C, and continues in the next run', async () => {
    const stdin = '{ apiVersion: quorate/v1, kind: VM, metadata: { name: other }, spec: { image: tiny, memory: 16M } }';
    const queue = JSON.parse(await outputOf('job list --kind vm.create -o json')).jobs[0].queue;
    await outputOf(`job queue set --pause ${queue}`);
    expect(await quorate('apply -f - --wait --timeout 2s', { stdin })).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('timed out waiting for VM other'),
    });
    const ctrlC = new AbortController();
    const interrupted = await quorate('apply -f - --wait', {
      stdin,
      interrupt: ctrlC.signal,
      onStdout: () => ctrlC.abort(),
    });
    expect(interrupted).toMatchObject({ code: 130, stderr: expect.stringContaining('Run the same command again') });
    await outputOf(`job queue set --resume ${queue}`);
    await outputOf('apply -f - --wait', stdin);
    expect(listQemuPids()).toHaveLength(4);
  });

  it('prunes a VM of the set only with --allow-data-loss, and keeps other VMs', async () => {
    const stdin = EXAMPLE.split('---')
      .filter((text) => !text.includes('shop-web2'))
      .join('---');
    const prune = 'apply -f - --set shop --prune --yes --wait';
    expect((await quorate(prune, { stdin })).stderr).toContain('DATA_LOSS_NOT_ALLOWED');
    expect(await outputOf(`${prune} --allow-data-loss`, stdin)).toContain('- delete VM shop-web2  [DESTROYS DATA]');
    expect((await listVms()).map(({ metadata }) => metadata.name)).toEqual(['other', 'shop-db', 'shop-web1']);
    await expect.poll(fetchPages, POLL).toEqual(['shop-web1 sells apples and pears']);
  });

  it('deletes all resources of a manifest', async () => {
    expect(await outputOf('delete -f - --yes --wait', EXAMPLE)).toContain('Done: 7 deleted, 1 unchanged.');
    expect(await outputOf('export --set shop')).toBe('');
    expect(listQemuPids()).toHaveLength(1);
  });

  it('runs the tutorial', async () => {
    const tour = 'docs/getting-started/manifest-tour.md';
    const { stdout } = expectSuccess(tour, await runDocument(getCluster(), tour));
    expect(stdout).toMatch(
      /8 created.*sells apples and pears.*No changes to 8.*requires restart.*status 1.*8 deleted/s,
    );
  });
});
