/** Machines on three replicas that are nodes: each exists once, whoever dies, and a restore of the cluster costs none. */
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { ListVmsOutputSchema, VmTaskSchema } from '@quorate/core/api/vms';
import { describe, expect, it } from 'vitest';
import { hasQemu, nodeProcessesBelow } from '../harness/machines';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

const SOON = { timeout: 60_000, interval: 200 };
const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };
const small = { image: 'tiny', memoryBytes: 16 * 2 ** 20, nics: [] };

describe.skipIf(!hasQemu())('machines', () => {
  const present = useCluster('machines', { count: 3, founders: 3, block: 181, story: true, config });
  const at = (index: number) => present().replica(index);
  const said = async (index: number, args: string) =>
    expectSuccess(args, await at(index).quorate(args.split(' '))).stdout;
  const listed = async (index: number) => ListVmsOutputSchema.parse(await at(index).ask('vms.list', {})).vms;
  const states = async (index: number) =>
    Object.fromEntries((await listed(index)).map(({ name, state, task }) => [name, task?.kind ?? state]));
  const pids = async (index: number) => (await listed(index)).flatMap(({ pid }) => pid ?? []).sort();
  const done = async (index: number, procedure: string, input: object) =>
    said(index, `job wait ${VmTaskSchema.parse(await at(index).tell(procedure, input)).jobId}`);
  const processes = () =>
    nodeProcessesBelow(present().dir)
      .flatMap(({ pid, isMachine }) => (isMachine ? [pid] : []))
      .sort();
  const ready = async () =>
    ListNodesOutputSchema.parse(await at(0).ask('nodes.list', {})).nodes.filter(({ state }) => state === 'ready')
      .length;

  it('are spread over the nodes, whichever replica is asked', async () => {
    await present().found();
    await expect.poll(ready, SOON).toBe(3);
    await Promise.all(['a', 'b', 'c'].map((name, index) => done(index, 'vms.create', { name, ...small })));
    expect((await listed(0)).map(({ node }) => node).sort()).toEqual(['quorate-0', 'quorate-1', 'quorate-2']);
    await expect.poll(() => pids(1), SOON).toEqual(processes());
  });

  it('are made once when the replica that makes them dies, which is the node of some', async () => {
    const before = processes();
    const nodes = ['quorate-0', 'quorate-1', 'quorate-0', 'quorate-2'];
    await Promise.all(nodes.map((node, index) => at(0).tell('vms.create', { name: `cut${index}`, node, ...small })));
    await at(0).killAll();
    await expect.poll(() => states(1), SOON).toMatchObject({ cut1: 'running', cut3: 'running' });
    expect((await listed(1)).filter(({ node }) => node === 'quorate-0').map(({ state }) => state)).toEqual([
      'unknown',
      'unknown',
      'unknown',
    ]);
    at(0).start();
    await expect.poll(async () => Object.values(await states(1)), SOON).toEqual(Array(7).fill('running'));
    await expect.poll(() => pids(1), SOON).toEqual(processes());
    expect(processes()).toEqual(expect.arrayContaining(before));
    for (const name of ['cut1', 'cut2', 'cut3']) await done(1, 'vms.delete', { name, confirm: name });
  });

  it('go on through a restore, and those that its snapshot does not know get their records again', {
    timeout: 180_000,
  }, async () => {
    await said(1, 'backup create --replica quorate-1 --wait');
    await done(1, 'vms.create', { name: 'late', ...small });
    await done(1, 'vms.snapshot', { name: 'a', snapshot: 'late' });
    await done(1, 'vms.delete', { name: 'b', confirm: 'b' });
    await done(1, 'vms.create', { name: 'b', ...small, start: false });
    const before = processes();
    const [snapshot] = JSON.parse(await said(1, 'backup list --json')).snapshots;
    await said(1, `restore apply ${snapshot.name} --yes`);
    await expect
      .poll(
        async () =>
          (await listed(2)).map(({ name, state, snapshots }) => [
            name.replace(/-.{8}$/, '-…'),
            state,
            snapshots.length,
          ]),
        SOON,
      )
      .toEqual([
        ['a', 'running', 1],
        ['b', 'unknown', 0],
        ['b-…', 'stopped', 0],
        ['c', 'running', 0],
        ['cut0', 'running', 0],
        ['late', 'running', 0],
      ]);
    expect([processes(), await pids(0)]).toEqual([before, before]);
    await done(0, 'vms.delete', { name: 'b', confirm: 'b' });
    await done(0, 'vms.stop', { name: 'late' });
    expect(await said(0, 'cluster events --json')).toContain('vm.adopted');
  });

  it('keep their node from being removed; forgotten with it by force, they are found again when it returns', async () => {
    const there = (await listed(0)).filter(({ node }) => node === 'quorate-2').map(({ name, pid }) => ({ name, pid }));
    await at(2).stop();
    await expect.poll(ready, SOON).toBe(2);
    await expect(at(0).tell('nodes.remove', { name: 'quorate-2' })).rejects.toThrow(/quorate-2 still hosts these VMs/);
    const removed = await at(0).tell('nodes.remove', { name: 'quorate-2', force: true, confirm: 'quorate-2' });
    expect(removed).toMatchObject({ forgotten: there.map(({ name }) => name) });
    at(2).start();
    // One that was given another name after the restore has its own again: that is free by now.
    const found = there.map(({ name, pid }) => ({ name: name.replace(/-.{8}$/, ''), pid }));
    await expect
      .poll(async () => (await listed(0)).filter(({ node }) => node === 'quorate-2'), SOON)
      .toMatchObject(found);
  });
});
