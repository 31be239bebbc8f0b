// Tests the maintenance and the update of hosts with a real replica, a real agent and QEMU. The host services are fake.

import { setMaxListeners } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createNodeMembership, joinAsNode } from '@quorate/agent/node-membership';
import { startAgent } from '@quorate/agent/run-agent';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { HostOperationPlanSchema } from '@quorate/core/api/host-operations';
import { HostSchema } from '@quorate/core/api/hosts';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { type Task, TaskListSchema } from '@quorate/core/api/tasks';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { parseInvitation } from '@quorate/core/join/invitation';
import { exampleCephState } from '@quorate/core/storage/example-state';
import { QUORATE_VERSION } from '@quorate/core/version';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { type FakeHost, startFakeHost } from '@quorate/host/testing/fake-host';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { silentLogger } from '@quorate/kit/logger';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createApiHelpers, POLL_OPTIONS, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

const NODE = { enabled: true, accel: 'tcg', heartbeat: '2s', allow_shared_user: true };
const stopAgent = new AbortController();
const closer = createCloser();
/** What the hosts were asked to do, in order. */
const actions: string[] = [];
let replica: LocalReplica;
let run: Run;
let hosts: Record<'r0' | 'n1', FakeHost>;

const { query, mutate, getVm, listNodes, expectJobSucceeds, waitForReadyNodes } = createApiHelpers(() => replica);
const serve = async () => {
  run = await replica.serve({ node: NODE, host: { service_dir: hosts.r0.dir } });
};
const getOperation = async () =>
  (await query(TaskListSchema, 'tasks.list', {})).items.find(({ kind }) => kind.startsWith('host.'));
const waitForOperation = (expected: object) =>
  vi.waitFor(async () => {
    const operation = await getOperation();
    expect(operation).toMatchObject(expected);
    return operation as Task;
  }, POLL_OPTIONS);
const getNodeStates = async () =>
  Object.fromEntries((await listNodes()).map(({ metadata, status }) => [metadata.name, status.state]));
const listHealthChecks = async () =>
  (await query(ClusterStatusSchema, 'cluster.status')).healthChecks.map(({ code }) => code);

const startHost = async (name: string): Promise<FakeHost> => {
  const host = await startFakeHost(name);
  const { system, updates } = host.report;
  const finished = new Set<string>();
  host.handlers.runUpdate = async ({ id, action }) => {
    if (action === 'install' && !finished.has(id)) {
      finished.add(id);
      actions.push(`install ${name}`);
      updates.pending = 0;
    }
    return { state: 'succeeded', log: '' };
  };
  host.handlers.power = async ({ bootId }) => {
    if (bootId !== system.bootId) return { isStarted: false };
    actions.push(`reboot ${name} while web is ${await describeVm()}`);
    system.bootId += '+';
    return { isStarted: true };
  };
  closer.push(name, host.close);
  return host;
};
const describeVm = async (): Promise<string> => {
  const { state, node } = (await getVm('web')).status;
  return `${state} on ${node}`;
};

describe.skipIf(installedQemu === null)('host operations', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    hosts = { r0: await startHost('r0'), n1: await startHost('n1') };
    replica = await createLocalReplica('127.0.166.11', 'r0');
    await serve();
    const dir = await mkdtemp(join(tmpdir(), 'quorate-node-'));
    closer.push('node directory', () => {
      killQemusUnder(dir);
      return rm(dir, { recursive: true, force: true, maxRetries: 3 });
    });
    const token = CreateJoinTokenOutputSchema.parse(await mutate('joinTokens.create', { kind: 'node' }));
    const { signal } = stopAgent;
    setMaxListeners(0, signal);
    const joined = await joinAsNode({ dir, name: 'n1', invitation: parseInvitation(token.invitation) }, signal);
    const context = { dir, searchPath: testPath(), logger: silentLogger, clock: systemClock, closer, signal };
    const config = ConfigSchema.parse({ node: NODE }).node;
    const membership = createNodeMembership(context, joined);
    (await startAgent(context, { config, membership, hostServiceDir: hosts.n1.dir }))(joined.replicaUrls);
    await waitForReadyNodes(2);
    await expectJobSucceeds(
      'vms.create',
      toCreateInput('web', { image: 'tiny', memory: '16MiB', node: 'n1', nics: [] }),
    );
  }, 120_000);
  afterAll(async () => {
    stopAgent.abort();
    await closer.close();
    await run?.stop();
    killQemusUnder(replica.dataDir);
    await replica.remove();
  }, 120_000);

  it("reaches a replica's own host, and a node's host through its agent", async () => {
    for (const name of ['r0', 'n1'])
      expect(await query(HostSchema, 'hosts.get', { name })).toMatchObject({
        problem: null,
        quorateVersion: QUORATE_VERSION,
        report: { system: { hostname: name } },
      });
  });

  it('lists a stopped VM in the plan of a maintenance, as one that stays', async () => {
    const spec = { image: 'tiny', memory: '16MiB', node: 'n1', nics: [], powerState: 'stopped' };
    await expectJobSucceeds('vms.create', toCreateInput('idle', spec));
    const { hosts } = await query(HostOperationPlanSchema, 'hostOperations.plan', { kind: 'maintenance', name: 'n1' });
    expect(hosts[0]?.vms).toMatchObject([{ name: 'web' }, { name: 'idle', method: 'stay', to: null }]);
    await expectJobSucceeds('vms.delete', { name: 'idle', confirm: 'idle' });
  });

  it('moves the VMs away for a maintenance, locks out other hosts, and restores the previous state', async () => {
    await mutate('nodes.cordon', { name: 'n1' });
    await mutate('hostOperations.start', { kind: 'maintenance', name: 'n1' });
    await expect(mutate('hostOperations.start', { kind: 'maintenance', name: 'r0' })).rejects.toThrow(
      'OPERATION_IN_PROGRESS',
    );
    const { id } = await waitForOperation({ state: 'paused' });
    expect(await describeVm()).toBe('running on r0');
    await mutate('tasks.resume', { id });
    await waitForOperation({ state: 'succeeded' });
    expect(await describeVm()).toBe('running on n1');
    expect(await getNodeStates()).toEqual({ n1: 'cordoned', r0: 'ready' });
    await mutate('nodes.uncordon', { name: 'n1' });
  });

  it('stops an update at the first failure, and continues after a resume and a restart of the replica', async () => {
    for (const host of Object.values(hosts)) host.report.updates.pending = 1;
    const { runUpdate } = hosts.n1.handlers;
    hosts.n1.handlers.runUpdate = async ({ action }) =>
      action === 'install' ? { state: 'failed', log: 'dpkg: error' } : { state: 'succeeded', log: '' };
    await expect(mutate('hostOperations.start', { kind: 'update' })).rejects.toThrow('no quorum without r0');
    await mutate('hostOperations.start', { kind: 'update', allowQuorumLoss: true });
    const failure = { message: 'apt failed to install the updates', log: 'dpkg: error' };
    const { id } = await waitForOperation({ state: 'stopped', failure });
    await expect.poll(listHealthChecks, POLL_OPTIONS).toContain('HOST_OPERATION_FAILED');
    expect(actions).toEqual([]);

    hosts.n1.handlers.runUpdate = runUpdate;
    const { power } = hosts.r0.handlers;
    const rebooted = new Promise<void>((resolve) => {
      hosts.r0.handlers.power = async (input) => (await power?.(input).finally(resolve)) ?? { isStarted: false };
    });
    await mutate('tasks.resume', { id });
    await rebooted;
    await run.stop();
    await serve();
    await waitForOperation({ state: 'succeeded' });
    expect(actions.splice(0)).toEqual([
      'install n1',
      'reboot n1 while web is running on r0',
      'install r0',
      'reboot r0 while web is running on n1',
    ]);
    expect(await getNodeStates()).toEqual({ n1: 'ready', r0: 'ready' });
    expect(await listHealthChecks()).not.toContain('HOST_OPERATION_FAILED');
    // The operation does not need n1 after the restart, so it can end before the agent has connected again.
    await vi.waitFor(
      async () => expect(await query(HostSchema, 'hosts.get', { name: 'n1' })).toMatchObject({ problem: null }),
      POLL_OPTIONS,
    );
  });

  it('stops a VM that fits nowhere only with consent, and starts it again', { tags: ['extended'] }, async () => {
    await mutate('nodes.cordon', { name: 'r0' });
    const input = { kind: 'reboot', name: 'n1' };
    await expect(mutate('hostOperations.start', input)).rejects.toThrow('DOWNTIME_NOT_ALLOWED');
    await mutate('hostOperations.start', { ...input, confirmed: [{ name: 'web', method: 'stop' }] });
    await waitForOperation({ kind: 'host.reboot', state: 'succeeded' });
    expect(actions.splice(0)).toEqual(['reboot n1 while web is stopped on n1']);
    expect(await describeVm()).toBe('running on n1');
    await mutate('nodes.uncordon', { name: 'r0' });
  });

  it('reports a host that is in use again, returns its VMs after a cancellation, and skips a host without updates', {
    tags: ['extended'],
  }, async () => {
    await mutate('hostOperations.start', { kind: 'maintenance', name: 'n1' });
    const { id } = await waitForOperation({ state: 'paused' });
    await mutate('nodes.uncordon', { name: 'n1' });
    await expectJobSucceeds('vms.migrate', { name: 'web', node: 'n1' });
    await waitForOperation({
      state: 'paused',
      detail: 'the host must not be shut down now. These VMs run on the host: web.',
    });
    await expectJobSucceeds('vms.migrate', { name: 'web', node: 'r0' });
    await mutate('tasks.cancel', { id });
    await waitForOperation({ state: 'canceled' });
    expect(await describeVm()).toBe('running on n1');
    await mutate('hostOperations.start', { kind: 'update', name: 'n1' });
    await waitForOperation({
      state: 'succeeded',
      notes: ['n1: The host is up to date.'],
    });
    expect(actions).toEqual([]);
  });

  it('does not call a host up to date if a source has failed or a package is kept back', {
    tags: ['extended'],
  }, async () => {
    Object.assign(hosts.n1.report.updates, { pending: 0, checkError: 'Failed to fetch' });
    await mutate('hostOperations.start', { kind: 'update', name: 'n1' });
    const notes = ['n1: Updates may be missing, because a package source failed: Failed to fetch'];
    await waitForOperation({ state: 'succeeded', notes });
    Object.assign(hosts.n1.report.updates, { checkError: null, keptBack: { total: 2, security: 1 } });
    await mutate('hostOperations.start', { kind: 'update', name: 'n1' });
    await waitForOperation({ state: 'succeeded', notes: [expect.stringContaining('2 kept back (1 security)')] });
    hosts.n1.report.updates.keptBack = undefined;
  });

  it('reports why no host has started a check for updates', async () => {
    for (const { handlers } of Object.values(hosts)) {
      const { runUpdate } = handlers;
      onTestFinished(() => void Object.assign(handlers, { runUpdate }));
      handlers.runUpdate = () => Promise.reject(new AppError('HOST_SERVICE_UNREACHABLE', { message: 'too slow' }));
    }
    await expect(mutate('hostOperations.checkUpdates', {})).rejects.toThrow('HOST_SERVICE_UNREACHABLE');
  });

  it('installs only the confirmed release, on the node first, and continues after a failure', {
    tags: ['extended'],
  }, async () => {
    const version = QUORATE_VERSION;
    for (const [name, { handlers, report }] of Object.entries(hosts)) {
      report.updates.release = { version, isInstalled: false, upgradesFrom: version, etcdVersion: null };
      handlers.runUpdate = async (request) => {
        if (request.action !== 'install-quorate') return { state: 'succeeded', log: '' };
        actions.push(`install ${request.version} on ${name}`);
        return { state: name === 'r0' && request.id.includes('-1-') ? 'failed' : 'succeeded', log: '' };
      };
    }
    await mutate('hostOperations.checkUpdates', {});
    await expect(mutate('hostOperations.start', { kind: 'upgrade', version: '90.0.0' })).rejects.toThrow(
      'CONFIRMATION_REQUIRED',
    );
    await mutate('hostOperations.start', { kind: 'upgrade', version });
    const { id } = await waitForOperation({
      failure: { message: `apt failed to install Quorate ${version}`, log: '' },
    });
    await mutate('tasks.resume', { id });
    const notes = [expect.stringMatching(/^n1: The cluster backup \S+ was created first/)];
    await waitForOperation({
      state: 'succeeded',
      notes,
      result: { hosts: ['n1', 'r0'].map((name) => ({ name, state: 'done' })) },
    });
    expect(actions.splice(0)).toEqual(['n1', 'r0', 'r0'].map((name) => `install ${version} on ${name}`));
  });

  it('keeps the hosts of replicated storage in the cluster, and does not block them on a detached Ceph that is down', async () => {
    const state = exampleCephState({ hosts: ['r0', 'n1'], pool: null });
    const membership = { fsid: state.fsid, address: '10.0.0.11', hasMonitor: true, osds: [], reservedMemoryBytes: 0 };
    let responds = false;
    for (const { report, handlers } of Object.values(hosts)) {
      report.ceph = membership;
      report.updates.pending = 0;
      handlers.readCephMembership = async () => ({ membership });
      handlers.readCeph = async () =>
        responds ? state : Promise.reject(new AppError('STORAGE_UNAVAILABLE', { message: 'no quorum' }));
    }
    // An update that has nothing to install only stores the host's new report.
    await mutate('hostOperations.start', { kind: 'update', name: 'n1' });
    await waitForOperation({ state: 'succeeded' });
    const listBlockers = async () =>
      (await query(HostOperationPlanSchema, 'hostOperations.plan', { kind: 'reboot', name: 'n1' })).hosts[0]?.blockers;
    expect(await listBlockers()).toEqual([]);
    responds = true;
    expect(await listBlockers()).toEqual([expect.stringContaining('storage enable --attach')]);

    await mutate('storage.attach', {});
    for (const force of [false, true])
      await expect(mutate('nodes.delete', { name: 'n1', force, confirm: 'n1' })).rejects.toThrow('STORAGE_AT_RISK');
    const [member] = (await query(ClusterStatusSchema, 'cluster.status')).members;
    await expect(mutate('cluster.removeMember', { id: member?.id, force: true })).rejects.toThrow('STORAGE_AT_RISK');
    expect(Object.keys(await getNodeStates()).sort()).toEqual(['n1', 'r0']);
  });
});
