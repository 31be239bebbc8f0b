/**
 * Tests VMs on three real replicas that are also nodes. Each VM must exist exactly once whichever replica crashes, and
 * a cluster restore must not lose any VM.
 */
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { describe, expect, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { runVmRequest } from '../harness/vm-requests';

const POLL = { timeout: 60_000, interval: 200 };
const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };
const SMALL_VM = { image: 'tiny', memoryBytes: 16 * 2 ** 20, nics: [] };

describe.skipIf(!hasQemu())('VMs', () => {
  const getCluster = useCluster('vms', { count: 3, founders: 3, block: 181, story: true, config });
  const replicaAt = (index: number) => getCluster().replica(index);
  const runCli = async (index: number, args: string) =>
    expectSuccess(args, await replicaAt(index).quorate(args.split(' '))).stdout;
  const listVms = async (index: number) => ListVmsOutputSchema.parse(await replicaAt(index).query('vms.list', {})).vms;
  const states = async (index: number) =>
    Object.fromEntries(
      (await listVms(index)).map(({ name, state, task, isStale }) => [name, isStale ? 'stale' : (task?.kind ?? state)]),
    );
  const pids = async (index: number) => (await listVms(index)).flatMap(({ pid }) => pid ?? []).sort();
  const runTask = (index: number, procedure: string, input: object) =>
    runVmRequest(replicaAt(index), { procedure, input });
  const qemuPids = () =>
    findNodeProcesses(getCluster().dir)
      .flatMap(({ pid, isVm }) => (isVm ? [pid] : []))
      .sort();
  const countReadyNodes = async () =>
    ListNodesOutputSchema.parse(await replicaAt(0).query('nodes.list', {})).nodes.filter(
      ({ state }) => state === 'ready',
    ).length;

  it('are spread across the nodes, whichever replica receives the request', async () => {
    await getCluster().bootstrap();
    await expect.poll(countReadyNodes, POLL).toBe(3);
    await Promise.all(['a', 'b', 'c'].map((name, index) => runTask(index, 'vms.create', { name, ...SMALL_VM })));
    expect((await listVms(0)).map(({ node }) => node).sort()).toEqual(['quorate-0', 'quorate-1', 'quorate-2']);
    await expect.poll(() => pids(1), POLL).toEqual(qemuPids());
  });

  it('are created exactly once when the replica that creates them, and hosts some of them, crashes', async () => {
    const before = qemuPids();
    const nodes = ['quorate-0', 'quorate-1', 'quorate-0', 'quorate-2'];
    await Promise.all(
      nodes.map((node, index) => replicaAt(0).mutate('vms.create', { name: `cut${index}`, node, ...SMALL_VM })),
    );
    await replicaAt(0).killAll();
    await expect.poll(() => states(1), POLL).toMatchObject({ cut1: 'running', cut3: 'running' });
    const listStale = async () => (await listVms(1)).filter(({ isStale }) => isStale);
    await expect.poll(listStale, POLL).toMatchObject(Array(3).fill({ node: 'quorate-0' }));
    // The first VM in the list existed before the crash, so it has a last known state.
    expect((await listStale())[0]).toMatchObject({ state: 'running', reportedAt: expect.any(String) });
    replicaAt(0).start();
    await expect.poll(async () => Object.values(await states(1)), POLL).toEqual(Array(7).fill('running'));
    await expect.poll(() => pids(1), POLL).toEqual(qemuPids());
    expect(qemuPids()).toEqual(expect.arrayContaining(before));
    for (const name of ['cut1', 'cut2', 'cut3']) await runTask(1, 'vms.delete', { name, confirm: name });
  });

  it('keep running through a restore, and VMs that are missing from the snapshot are adopted', {
    timeout: 180_000,
  }, async () => {
    await runCli(1, 'backup create --replica quorate-1 --wait');
    await runTask(1, 'vms.create', { name: 'late', ...SMALL_VM });
    await runCli(1, 'vm set late --require-node !retired');
    await runTask(1, 'vms.snapshot', { name: 'a', snapshot: 'late' });
    await runTask(1, 'vms.delete', { name: 'b', confirm: 'b' });
    await runTask(1, 'vms.create', { name: 'b', ...SMALL_VM, start: false });
    const before = qemuPids();
    const [snapshot] = JSON.parse(await runCli(1, 'backup list --json')).snapshots;
    await runCli(1, `restore apply ${snapshot.name} --yes`);
    await expect
      .poll(
        async () =>
          (await listVms(2)).map(({ name, state, snapshots }) => [
            name.replace(/-.{8}$/, '-…'),
            state,
            snapshots.length,
          ]),
        POLL,
      )
      .toEqual([
        ['a', 'running', 1],
        ['b', 'missing', 0],
        ['b-…', 'stopped', 0],
        ['c', 'running', 0],
        ['cut0', 'running', 0],
        ['late', 'running', 0],
      ]);
    expect([qemuPids(), await pids(0)]).toEqual([before, before]);
    expect((await listVms(2)).at(-1)).toMatchObject({ placement: { requiredNodeSelectors: ['!retired'] } });
    // The deletion asks every node for the VM. A node reports its free memory once it has connected to this replica.
    await expect
      .poll(() => replicaAt(0).query('nodes.list', {}), POLL)
      .toMatchObject({ nodes: Array(3).fill({ freeMemoryBytes: expect.any(Number) }) });
    await runTask(0, 'vms.delete', { name: 'b', confirm: 'b' });
    await runTask(0, 'vms.stop', { name: 'late' });
    expect(await runCli(0, 'cluster events --json')).toContain('vm.adopted');
  });

  it('block the removal of their node, and are adopted again if the node returns after a forced removal', async () => {
    const vmsOnNode = (await listVms(0))
      .filter(({ node }) => node === 'quorate-2')
      .map(({ name, pid }) => ({ name, pid }));
    await replicaAt(2).stop();
    await expect.poll(countReadyNodes, POLL).toBe(2);
    await expect(replicaAt(0).mutate('nodes.remove', { name: 'quorate-2' })).rejects.toThrow(
      /quorate-2 still hosts these VMs/,
    );
    const removed = await replicaAt(0).mutate('nodes.remove', { name: 'quorate-2', force: true, confirm: 'quorate-2' });
    expect(removed).toMatchObject({ forgotten: vmsOnNode.map(({ name }) => name) });
    replicaAt(2).start();
    // A VM that was renamed after the restore gets its original name back, because that name is free again.
    const expected = vmsOnNode.map(({ name, pid }) => ({ name: name.replace(/-.{8}$/, ''), pid }));
    await expect
      .poll(async () => (await listVms(0)).filter(({ node }) => node === 'quorate-2'), POLL)
      .toMatchObject(expected);
  });
});
