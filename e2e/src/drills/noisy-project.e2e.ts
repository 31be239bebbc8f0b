/**
 * Tests that a project which uses up all of its default budgets, and keeps sending requests, cannot harm the HA VM of
 * another project. The VMs of both projects share two nodes.
 */
import { setMaxListeners } from 'node:events';
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { projectKind } from '@quorate/core/api/projects';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { BUDGET_NAMES } from '@quorate/core/projects/budgets';
import { afterAll, describe, expect, it } from 'vitest';
import { runInGuest } from '../harness/guest-shell';
import { addLinuxImage, hasLinuxImage, LINUX_GUEST } from '../harness/linux-guests';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { isAlive } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { waitForJob } from '../harness/vm-requests';
import { type Caller, createDeveloper, createNoisyProject, mutate, NOISY, type NoisyProject } from './noisy-client';
import {
  exceedPoolSpace,
  fillNetworkState,
  fillOtherRecords,
  fillRecordBytes,
  fillVms,
  fillWaitingJobs,
  NODES,
  toVmName,
} from './noisy-records';
import { fillCpuTime, fillOpenRequests, fillWrites, startFlood } from './noisy-requests';

const VM = 'web.shop';
const POLL = { timeout: 90_000, interval: 500 };
const config = { node: { heartbeat: '4s', lease: '12s' } };

describe.runIf(hasQemu() && hasLinuxImage() && canRunOverlay())('a noisy project', { timeout: 600_000 }, () => {
  const getCluster = useCluster('noisy-project', {
    count: 3,
    founders: 3,
    block: 162,
    overlay: true,
    story: true,
    config,
  });
  const nodeHosts = createNodeHosts();
  const noise = new AbortController();
  setMaxListeners(0, noise.signal);
  afterAll(() => {
    noise.abort();
    return nodeHosts.close();
  });
  const hosts = new Map<string, NodeHost>();
  let noisy: NoisyProject;
  let shop: Caller;
  let quietFailoverMs: number;
  let pid: number | null;

  const replica = () => getCluster().replica(0);
  const vms = () => createVmHelpers(replica());
  const expectPing = async (received: number): Promise<void> => {
    const { metadata, status } = await vms().vm(VM);
    const dir = path.join(getCluster().dir, status.node, 'node/vms', metadata.id);
    const ping = () => runInGuest(dir, `ping -c 1 -W 4 ${getCluster().networks?.router.address}`);
    await expect.poll(ping, POLL).toContain(`${received} packets received`);
  };
  const setOutbound = (outbound: readonly object[]) =>
    mutate(shop, 'securityGroups.update', { name: 'web', spec: { selector: '', outbound } });
  /** Kills the VM's node, and returns the time until the VM has started on the other node, in milliseconds. */
  const failOver = async (): Promise<number> => {
    const { node } = await vms().vmStatus(VM);
    const starts = (await vms().events(VM)).filter(({ type }) => type === 'vm.started').length;
    const killedAtMs = Date.now();
    await hosts.get(node)?.kill();
    const started = await vms().waitForEvent(VM, 'vm.started', starts + 1);
    expect(await vms().vmStatus(VM)).toMatchObject({ state: 'running', node: NODES.find((other) => other !== node) });
    return Date.parse(started.at) - killedAtMs;
  };

  it('starts next to an HA VM that has failed over in a quiet cluster', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    for (const node of NODES) hosts.set(node, await nodeHosts.add(cluster, node));
    for (const node of NODES) await vms().waitForNodeState(node, 'ready');
    // The backup policies of the noisy project need a trusted destination.
    await vms().trustNodes(NODES);
    const pool = path.join(cluster.dir, 'pool');
    mkdirSync(pool);
    await vms().createSharedPool('shared', { path: pool, nodes: NODES });
    await addLinuxImage(replica());
    expectSuccess('image set', await replica().quorate(['image', 'set', LINUX_GUEST.image, '--public']));
    await replica().mutate('projects.create', { metadata: { name: 'shop' }, spec: { pools: ['shared'] } });
    shop = await createDeveloper(replica(), 'shop');
    await mutate(shop, 'securityGroups.create', { metadata: { name: 'web' }, spec: { selector: '', outbound: [] } });
    await vms().createVm(VM, { ...LINUX_GUEST, node: 'a', pool: 'shared', ha: true });

    quietFailoverMs = await failOver();
    hosts.get('a')?.start();
    await vms().waitForNodeState('a', 'ready');
    pid = (await vms().vmStatus(VM)).pid;
    noisy = await createNoisyProject(cluster);
  });

  it('uses up its budgets on pool space, records, network state and jobs', async () => {
    await exceedPoolSpace(noisy);
    await Promise.all([fillVms(noisy), fillOtherRecords(noisy)]);
    await fillNetworkState(noisy);
    await fillRecordBytes(noisy);
    await fillOpenRequests(noisy, await fillWaitingJobs(noisy), noise.signal);
    const { status } = projectKind.resourceSchema.parse(await replica().query('projects.get', { name: NOISY }));
    for (const budget of ['vms', 'resourcesPerKind', 'networkEntries'] as const)
      expect(status.budgets[budget]?.used, budget).toBe(status.budgets[budget]?.limit);
  });

  it('uses up its budgets on writes, CPU time and requests, and keeps flooding every replica', async () => {
    await fillWrites(noisy);
    await fillCpuTime(noisy);
    await startFlood(noisy, noise.signal);
  });

  it('has exceeded every budget', () => {
    getCluster();
    expect([...noisy.exceeded].sort()).toEqual([...BUDGET_NAMES].sort());
  });

  it('does not keep the rule changes of another project from being enforced', async () => {
    await expectPing(0);
    await setOutbound([{ protocol: 'icmp', peer: { type: 'any' } }]);
    await expectPing(1);
    await setOutbound([]);
    await expectPing(0);
  });

  it('has not restarted the HA VM, and does not prevent its failover', async () => {
    expect(await vms().vmStatus(VM)).toMatchObject({ state: 'running', node: 'b', pid });
    expect(isAlive(pid ?? Number.NaN)).toBe(true);
    const noisyFailoverMs = await failOver();
    const format = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`;
    process.stderr.write(
      `failover next to a noisy project: ${format(noisyFailoverMs)}; in a quiet cluster: ${format(quietFailoverMs)}\n`,
    );
  });

  it('can still stop and delete its own VMs', async () => {
    const developer = await createDeveloper(replica(), NOISY);
    await mutate(developer, 'vms.stop', { name: toVmName(1), force: true });
    await expect.poll(async () => (await vms().vmStatus(toVmName(1))).state, POLL).toBe('stopped');
    const name = toVmName(2);
    const task = await mutate(developer, 'vms.delete', { name, confirm: name });
    await waitForJob(replica(), VmTaskSchema.parse(task).jobId);
  });
});
