/**
 * Replaces a dead node, a dead replica that is a node, and a dead standby. The new host must take over the name and the
 * roles but none of the data, and the old host must stay locked out when it is switched on again.
 */
import { cpSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import {
  HostReplacementPlanSchema,
  HostReplacementSchema,
  StartHostReplacementOutputSchema,
} from '@quorate/core/api/host-replacements';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { afterAll, describe, expect, it } from 'vitest';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { cutPower, hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';

const POLL_OPTIONS = { timeout: 120_000, interval: 500 };

describe.runIf(hasQemu())('the replacement of a host', { timeout: 400_000 }, () => {
  const config = { rejoin: 'automatic', node: { enabled: true, accel: 'tcg', heartbeat: '2s' } } as const;
  const getCluster = useCluster('host-replacement', { count: 4, founders: 3, block: 219, story: true, config });
  const nodeHosts = createNodeHosts();
  afterAll(() => nodeHosts.close());
  let oldNode: NodeHost;
  let newNode: NodeHost;

  const first = () => getCluster().replica(0);
  const vmApi = () => createVmHelpers(first());
  const quorate = async (...args: string[]) => expectSuccess(`quorate ${args.join(' ')}`, await first().quorate(args));
  const getReplacement = async (name: string) =>
    HostReplacementSchema.parse(await first().query('hostReplacements.get', { name }));
  const expectState = (name: string) => expect.poll(async () => (await getReplacement(name)).state, POLL_OPTIONS);
  const waitForPlan = async (name: string) => {
    const read = async () => HostReplacementPlanSchema.parse(await first().query('hostReplacements.plan', { name }));
    await expect.poll(read, POLL_OPTIONS).toMatchObject({ name });
    return read();
  };
  const replace = async (name: string) =>
    StartHostReplacementOutputSchema.parse(
      JSON.parse((await quorate('host', 'replace', name, '--yes', '--json')).stdout),
    );
  const getVmStates = async () =>
    Object.fromEntries((await vmApi().listVms()).map(({ metadata, status }) => [metadata.name, status.state]));
  const listBackedUpVms = async () =>
    ListVmBackupsOutputSchema.parse(await first().query('vmBackups.list', {}))
      .backups.map(({ vm }) => vm)
      .sort();
  const getNode = async (name: string) => (await vmApi().listNodes()).find(({ metadata }) => metadata.name === name);
  const getMember = async (name: string) =>
    (await getCluster().status(first())).members.find((member) => member.name === name);
  const createVm = (name: string, spec: object) => vmApi().createVm(name, { ...TINY_GUEST, nics: [], ...spec });
  const powerOff = async (replica: Replica): Promise<void> => {
    await replica.killAll();
    await cutPower(replica.dir);
  };
  const joinBlank = async (replica: Replica, invitation: string, name = replica.name) => {
    replica.ensureConfig();
    return replica.quorated([
      'join',
      '--config',
      replica.configFile,
      '--invite',
      invitation,
      '--name',
      name,
      '--no-restart',
    ]);
  };

  it('is refused while the host is online, and changes nothing without a confirmation', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    oldNode = await nodeHosts.add(cluster, 'worker');
    await expect.poll(vmApi().countReadyNodes, POLL_OPTIONS).toBe(4);
    const pool = path.join(cluster.dir, 'pool');
    mkdirSync(pool);
    await vmApi().createSharedPool('shared', { path: pool, nodes: ['worker', first().name] });
    await vmApi().trustNodes(['worker']);
    await quorate('host', 'set', 'worker', '--label', 'rack=7');
    for (const name of ['db', 'scratch']) await createVm(name, { node: 'worker' });
    await createVm('files', { node: 'worker', pool: 'shared' });
    await quorate('backup', 'create', 'db', '--node', first().name, '--no-verify');
    await quorate('backup', 'create', 'scratch', '--node', 'worker', '--no-verify');
    for (const name of ['worker', cluster.replica(2).name])
      await expect(first().mutate('hostReplacements.start', { name, confirm: name })).rejects.toThrow('HOST_ONLINE');

    await oldNode.kill();
    const plan = await waitForPlan('worker');
    expect(plan.vms.map(({ name, recovery }) => `${name} ${recovery}`).sort()).toEqual([
      'db backup',
      'files shared-disks',
      'scratch none',
    ]);
    expect(plan.warnings.join()).toContain('1 VM backup of scratch');
    await expect(first().mutate('hostReplacements.start', { name: 'worker' })).rejects.toThrow('CONFIRMATION_REQUIRED');
    expect(await listBackedUpVms()).toEqual(['db', 'scratch']);
    expect((await getNode('worker'))?.status.state).toBe('not-ready');
  });

  it('admits a new node only with the latest invitation, and does not credit it with the old data', async () => {
    const cluster = getCluster();
    const canceled = await replace('worker');
    await quorate('task', 'cancel', 'host.replace');
    const superseded = await replace('worker');
    const { invitation } = await replace('worker');
    await expect
      .poll(async () => (await cluster.status(first())).healthChecks.map(({ code }) => code), POLL_OPTIONS)
      .toContain('HOST_REPLACEMENT_UNFINISHED');
    for (const [name, attempt, error] of [
      ['worker', canceled.invitation, 'JOIN_TOKEN_INVALID'],
      ['worker', superseded.invitation, 'JOIN_TOKEN_INVALID'],
      ['worker', undefined, 'already named worker'],
      ['other', invitation, 'replacement of host worker'],
    ] as const) {
      const host = await nodeHosts.add(cluster, { name, dirName: 'rejected', invitation: attempt });
      await host.agent().exited;
      expect(host.readLog()).toContain(error);
      rmSync(`${host.dir}.log`);
    }

    newNode = await nodeHosts.add(cluster, { name: 'worker', dirName: 'worker-2', invitation });
    await expectState('worker').toBe('joined');
    expect(await getNode('worker')).toMatchObject({
      metadata: { labels: { rack: '7' } },
      status: { state: 'cordoned' },
    });
    expect(await getVmStates()).toEqual({ db: 'missing', files: 'missing', scratch: 'missing' });
    expect(await listBackedUpVms()).toEqual(['db']);
    await expect(vmApi().task('start', { name: 'db' })).rejects.toThrow('was lost with host worker');
  });

  it('restores the VMs as themselves, and keeps the record of a VM without a backup', async () => {
    const { id } = (await vmApi().vm('db')).metadata;
    const finish = (...args: string[]) => first().quorate(['host', 'replace', '--finish', 'worker', ...args]);
    expect((await finish()).stderr).toContain('--restore-vms');
    expectSuccess('finish', await finish('--no-restore-vms'));
    expect(await getVmStates()).toEqual({ db: 'missing', files: 'missing', scratch: 'missing' });
    expect((await getNode('worker'))?.status.state).toBe('ready');

    expect(expectSuccess('finish', await finish('--restore-vms')).stdout).toContain('VM scratch was not restored');
    await expect.poll(getVmStates, POLL_OPTIONS).toEqual({ db: 'running', files: 'running', scratch: 'missing' });
    expect(await vmApi().vm('db')).toMatchObject({ metadata: { id }, status: { node: 'worker' } });
    await quorate('backup', 'create', 'files', '--node', 'worker', '--no-verify');
    await quorate('vm', 'delete', 'scratch', '--yes');
    expect(await first().query('hostReplacements.list')).toEqual({ items: [] });
  });

  it('rejects the agent of the old host', async () => {
    await newNode.kill();
    await vmApi().waitForNodeState('worker', 'not-ready');
    oldNode.start();
    await expect.poll(oldNode.readLog, POLL_OPTIONS).toContain('host worker was removed from the cluster');
    expect(await vmApi().getNodeState('worker')).toBe('not-ready');
    await oldNode.kill();
  });

  it('continues after a crash, and locks out an old replica that the policy would admit', async () => {
    const cluster = getCluster();
    const coordinator = cluster.replica(1);
    const victim = cluster.replica(2);
    const { name } = victim;
    const oldId = (await getMember(name))?.id;
    await quorate('host', 'set', name, '--label', 'rack=9');
    await createVm('web', { node: name });
    await quorate('backup', 'create', 'web', '--node', name, '--no-verify');
    await coordinator.killAll();
    coordinator.start({ env: { QUORATE_FAILPOINT: 'host-replacement.vacated' } });
    await coordinator.waitReady();
    await first().mutate('cluster.setMember', { id: oldId, leadership: 'preferred' });
    await powerOff(victim);
    await waitForPlan(name);
    // The leader removes the old host.
    await quorate('cluster', 'leader', '--transfer', coordinator.name, '--yes');
    await expect.poll(async () => (await getMember(coordinator.name))?.isLeader, POLL_OPTIONS).toBe(true);
    await expect.poll(() => coordinator.query('hostReplacements.plan', { name }), POLL_OPTIONS).toBeDefined();
    await expect(coordinator.mutate('hostReplacements.start', { name, confirm: name })).rejects.toThrow();
    await coordinator.killAll();
    coordinator.start();
    await coordinator.waitReady();
    await expectState(name).toBe('waiting');

    const { invitation, joinCommand } = await replace(name);
    expect(joinCommand).toContain(`--name ${name} && sudo quorated node enable`);
    expect(await listBackedUpVms()).not.toContain('web');
    victim.start();
    await expect.poll(() => victim.logTail(200), POLL_OPTIONS).toContain(`has replaced ${name} with another host`);
    await powerOff(victim);
    expect(await getMember(name)).toBeUndefined();

    // The new host gets the data disk of the old one, with the VM's volume and its backup.
    const oldDir = `${victim.dir}-old`;
    renameSync(victim.dir, oldDir);
    expect((await joinBlank(victim, invitation, 'other')).stderr).toContain(`replacement of host ${name}`);
    victim.wipe();
    expectSuccess('quorated join', await joinBlank(victim, invitation));
    victim.start();
    await expectState(name).toBe('joined');
    const pool = path.join('data', 'node', 'pools');
    cpSync(path.join(oldDir, pool), path.join(victim.dir, pool), { recursive: true });
    const { stdout } = await quorate('host', 'replace', '--finish', name, '--restore-vms');
    expect(stdout).toContain('VM web uses its existing disks');
    expect(await listBackedUpVms()).toContain('web');
    expect(await getVmStates()).toMatchObject({ web: 'running' });
    expect(await getNode(name)).toMatchObject({ metadata: { labels: { rack: '9' } }, status: { state: 'ready' } });
    expect(await getMember(name)).toMatchObject({ role: 'voter', leadership: 'preferred' });
    expect((await getMember(name))?.id).not.toBe(oldId);
  });

  it('replaces a standby that is not a node with a standby', async () => {
    const standby = getCluster().replica(3);
    const env = { QUORATE_NODE__ENABLED: 'false' };
    const { invitation } = JSON.parse((await quorate('host', 'add', '--standby', '--json')).stdout);
    expectSuccess('quorated join', await joinBlank(standby, invitation));
    standby.start({ env });
    await expect.poll(() => getMember(standby.name), POLL_OPTIONS).toMatchObject({ role: 'standby', phase: 'ready' });
    await powerOff(standby);
    expect(await waitForPlan(standby.name)).toMatchObject({ replica: 'standby', isNode: false });
    const started = await replace(standby.name);
    standby.wipe();
    expectSuccess('quorated join', await joinBlank(standby, started.invitation));
    standby.start({ env });
    await expectState(standby.name).toBe('joined');
    await quorate('host', 'replace', '--finish', standby.name);
    expect(await getMember(standby.name)).toMatchObject({ role: 'standby' });
    await expectState(standby.name).toBe('finished');
  });
});
