/**
 * Tests VMs on three real replicas that are also nodes. Each VM must exist exactly once whichever replica crashes, and
 * a cluster restore must not lose any VM.
 */

import { describe, expect, it } from 'vitest';
import { createVmHelpers } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { runVmRequest, TINY_GUEST, toNewVm } from '../harness/vm-requests';
import { waitUntilHoldEnds } from './restore-helpers';

const POLL = { timeout: 60_000, interval: 200 };
const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };
const SMALL_VM = { ...TINY_GUEST, nics: [] };

describe.skipIf(!hasQemu())('VMs', () => {
  const getCluster = useCluster('vms', { count: 3, founders: 3, block: 181, story: true, config });
  const replicaAt = (index: number) => getCluster().replica(index);
  const runCli = async (index: number, args: string) =>
    expectSuccess(args, await replicaAt(index).quorate(args.split(' '))).stdout;
  const apiAt = (index: number) => createVmHelpers(replicaAt(index));
  const listVms = (index: number) => apiAt(index).listVms();
  const states = async (index: number) =>
    Object.fromEntries(
      (await listVms(index)).map(({ metadata, status: { state, task, isStale } }) => [
        metadata.name,
        isStale ? 'stale' : (task?.kind ?? state),
      ]),
    );
  const pids = async (index: number) => (await listVms(index)).flatMap(({ status }) => status.pid ?? []).sort();
  const runTask = (index: number, procedure: string, input: object) =>
    runVmRequest(replicaAt(index), { procedure, input });
  const qemuPids = () =>
    findNodeProcesses(getCluster().dir)
      .flatMap(({ pid, isVm }) => (isVm ? [pid] : []))
      .sort();
  const countReadyNodes = () => apiAt(0).countReadyNodes();

  it('are spread across the nodes, whichever replica receives the request', async () => {
    await getCluster().bootstrap();
    await expect.poll(countReadyNodes, POLL).toBe(3);
    await Promise.all(['a', 'b', 'c'].map((name, index) => apiAt(index).createVm(name, SMALL_VM)));
    expect((await listVms(0)).map(({ status }) => status.node).sort()).toEqual(['quorate-0', 'quorate-1', 'quorate-2']);
    await expect.poll(() => pids(1), POLL).toEqual(qemuPids());
  });

  it('are created exactly once when the replica that creates them, and hosts some of them, crashes', async () => {
    const before = qemuPids();
    const nodes = ['quorate-0', 'quorate-1', 'quorate-0', 'quorate-2'];
    await Promise.all(
      nodes.map((node, index) => replicaAt(0).mutate('vms.create', toNewVm(`cut${index}`, { ...SMALL_VM, node }))),
    );
    await replicaAt(0).killAll();
    await expect.poll(() => states(1), POLL).toMatchObject({ cut1: 'running', cut3: 'running' });
    const listStale = async () => (await listVms(1)).map(({ status }) => status).filter(({ isStale }) => isStale);
    await expect.poll(listStale, POLL).toMatchObject(Array(3).fill({ node: 'quorate-0' }));
    // The first VM in the list existed before the crash, so it has a last known state.
    expect((await listStale())[0]).toMatchObject({ state: 'running', reportedAt: expect.any(String) });
    replicaAt(0).start();
    await expect.poll(async () => Object.values(await states(1)), POLL).toEqual(Array(7).fill('running'));
    await expect.poll(() => pids(1), POLL).toEqual(qemuPids());
    expect(qemuPids()).toEqual(expect.arrayContaining(before));
    for (const name of ['cut1', 'cut2', 'cut3']) await runTask(1, 'vms.delete', { name, confirm: name });
  });

  it('keep running through a restore, which changes no VM', {
    timeout: 180_000,
  }, async () => {
    await runCli(1, 'cluster backup create --replica quorate-1 --wait');
    await apiAt(1).createVm('late', SMALL_VM);
    await runCli(1, 'vm set late --require-node !retired');
    await runCli(1, 'vm label late tier=db');
    await runTask(1, 'vms.snapshot', { name: 'a', snapshot: 'late' });
    await runTask(1, 'vms.delete', { name: 'b', confirm: 'b' });
    await apiAt(1).createVm('b', { ...SMALL_VM, powerState: 'stopped' });
    const before = qemuPids();
    const [snapshot] = JSON.parse(await runCli(1, 'cluster backup list --json')).snapshots;
    await runCli(1, `cluster restore apply ${snapshot.name} --yes`);
    await expect
      .poll(
        async () =>
          (await listVms(2)).map(({ metadata, status }) => [metadata.name, status.state, status.snapshots.length]),
        POLL,
      )
      .toEqual([
        ['a', 'running', 1],
        ['b', 'stopped', 0],
        ['c', 'running', 0],
        ['cut0', 'running', 0],
        ['late', 'running', 0],
      ]);
    expect([qemuPids(), await pids(0)]).toEqual([before, before]);
    expect((await listVms(2)).at(-1)).toMatchObject({
      metadata: { labels: { tier: 'db' } },
      spec: { placement: { requiredNodeSelectors: ['!retired'] } },
    });
    await waitUntilHoldEnds(getCluster().replica(0));
    await runTask(0, 'vms.stop', { name: 'late' });
  });

  it('block the removal of their node, and are adopted again if the node returns after a forced removal', async () => {
    const listVmsOnNode = async () =>
      (await listVms(0))
        .filter(({ status }) => status.node === 'quorate-2')
        .map(({ metadata, status }) => ({ name: metadata.name, pid: status.pid }));
    const vmsOnNode = await listVmsOnNode();
    await replicaAt(2).stop();
    await expect.poll(countReadyNodes, POLL).toBe(2);
    await expect(replicaAt(0).mutate('nodes.delete', { name: 'quorate-2' })).rejects.toThrow(
      /quorate-2 still has these VMs/,
    );
    const removed = await replicaAt(0).mutate('nodes.delete', { name: 'quorate-2', force: true, confirm: 'quorate-2' });
    expect(removed).toMatchObject({ removedVms: vmsOnNode.map(({ name }) => name) });
    replicaAt(2).start();
    await expect.poll(listVmsOnNode, POLL).toEqual(vmsOnNode);
  });
});
