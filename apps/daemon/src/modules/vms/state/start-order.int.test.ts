/** Tests the start order across nodes, against real etcd and with fake nodes. */
import { randomUUID } from 'node:crypto';
import type { VmSpec, VmStatus } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createOperationStore } from '../../../platform/operations/store';
import { exampleOperation } from '../../../platform/operations/testing/manual-operations';
import { createResources } from '../../../platform/resources/resource-store';
import { SHUTDOWN_KIND, type ShutdownData } from '../../resources/definitions/shutdown';
import { createVmsStore } from '../../resources/definitions/vm';
import { type FakeNode, fakeNode, SHARED_POOL, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const POLL = { timeout: 45_000 };
const NOW = new Date().toISOString();

let server: ServiceEtcd;
let n1: FakeNode;
let n2: FakeNode;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.66' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  n2 = fakeNode('n2');
});

const vms = () => createVmsStore(createResources({ etcd: server.client }));
const readRecord = async ({ name }: VmSpec) => (await vms().get(name, signal))?.value;

/** Records a VM that should run, and that its node reports as stopped. */
const recordVm = async (node: FakeNode, overrides: Partial<VmSpec> & { readonly name: string }) => {
  const volume = { pool: SHARED_POOL, name: `${overrides.name}.qcow2`, format: 'qcow2' } as const;
  const spec: VmSpec = {
    ...{ id: randomUUID(), project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null, nics: [] },
    ...{ disks: [{ volume, sizeBytes: 2 ** 20, image: null }], snapshots: [], createdAt: '', createdBy: 'ada' },
    ...{ ha: false, startOrder: 100, ...overrides },
  };
  node.vms.set(spec.id, { spec, fence: '1', state: 'stopped' });
  const record = { v: 1, spec, node: node.name, desired: 'running', task: null, generation: 1 } as const;
  await server.client.txn({ compares: [], then: [vms().put(record)] }, { signal });
  return spec;
};
const recordShutdown = async ({ phase = 'starting-vms', generation = 1, awaitedNodes = [] as string[] }) => {
  const data: ShutdownData = {
    ...{ coordinator: 'r1', updatedAtMs: 0, isEmergency: false, deadline: NOW, currentGroup: null, outcome: null },
    ...{ remainingVms: 0, forcedVms: [], failedVms: [], failedHosts: [], replicaBoots: [], awaitedNodes },
  };
  const record = exampleOperation({ kind: SHUTDOWN_KIND, group: 'shutdown', step: phase, generation, data });
  const { then } = createOperationStore({ etcd: server.client, generation }).planWrite(record, 0n);
  await server.client.txn({ compares: [], then }, { signal });
};
const start = () => {
  const replica = startReplica(server.client, { nodes: [n1, n2] });
  return {
    ...replica,
    /** Returns the start order for which a VM of n2 waits. */
    findEarlier: async ({ id }: VmSpec) => (await replica.getStartTurns('n2', [id])).waiting[0]?.startOrder,
    setState: (node: FakeNode, { id }: VmSpec, fields: { state: VmStatus['state']; isBooting?: boolean }) => {
      Object.assign(node.vms.get(id) ?? {}, fields);
      replica.checkStatuses(node.name);
    },
  };
};

it('makes a VM wait until an earlier VM on another node is ready, unless another project owns that VM', async () => {
  const db = await recordVm(n1, { name: 'db', startOrder: 10, startDelay: 60 });
  await recordVm(n1, { name: 'db.shop', project: 'shop', startOrder: 20 });
  const web = await recordVm(n2, { name: 'web' });
  const replica = start();
  expect(await replica.findEarlier(web)).toBe(10);

  replica.setState(n1, db, { state: 'running', isBooting: true });
  await expect.poll(async () => (await replica.vms.get('db', signal)).status.state, POLL).toBe('running');
  expect(await replica.findEarlier(web)).toBe(10);
  replica.setState(n1, db, { state: 'running', isBooting: false });
  await expect.poll(() => replica.findEarlier(web), POLL).toBeUndefined();
});

it.each([
  ['a VM that does not start', () => undefined],
  ['a node that does not return', () => Object.assign(n1, { isAlive: false, since: new Date().toISOString() })],
])('waits for %s only for a limited time', async (_, prepare) => {
  await recordVm(n1, { name: 'db', startOrder: 10 });
  const web = await recordVm(n2, { name: 'web' });
  prepare();
  const replica = start();
  const responses: (number | undefined)[] = [];
  for (let elapsedMs = 0; elapsedMs <= 320_000; elapsedMs += 20_000) {
    responses.push(await replica.findEarlier(web));
    replica.skipTime(20_000);
  }
  expect([responses[0], responses[10], responses.at(-1)]).toEqual([10, 10, undefined]);
});

it.each(['crashed', 'powered-off'] as const)('does not wait for a VM without HA in the state %s', async (state) => {
  const db = await recordVm(n1, { name: 'db', startOrder: 10 });
  const web = await recordVm(n2, { name: 'web' });
  const replica = start();
  replica.setState(n1, db, { state });
  await expect.poll(() => replica.findEarlier(web), POLL).toBeUndefined();
  expect(await readRecord(db)).toMatchObject({ desired: 'running' });
});

it('does not wait for a VM that is still being imported', async () => {
  const db = await recordVm(n1, { name: 'db', startOrder: 10 });
  const web = await recordVm(n2, { name: 'web' });
  const replica = start();
  expect(await replica.findEarlier(web)).toBe(10);

  const record = (await readRecord(db)) ?? expect.unreachable();
  const task = { jobId: '1', kind: 'vm.import', isDone: false, requestId: '', generation: 1 } as const;
  await server.client.txn({ compares: [], then: [vms().put({ ...record, task })] }, { signal });
  await expect.poll(() => replica.findEarlier(web), { timeout: 10_000 }).toBeUndefined();
});

it('shares one time limit among the start orders, and then gives each order the time to start', async () => {
  await recordVm(n1, { name: 'dns', startOrder: 10 });
  await recordVm(n1, { name: 'db', startOrder: 20 });
  const web = await recordVm(n2, { name: 'web' });
  const replica = start();
  const responses: (number | undefined)[] = [];
  for (let elapsedMs = 0; elapsedMs <= 360_000; elapsedMs += 10_000) {
    responses.push(await replica.findEarlier(web));
    replica.skipTime(10_000);
  }
  expect([...new Set(responses)]).toEqual([10, 20, undefined]);
});

it('starts HA VMs after a shutdown in order, on their own nodes, and without counting a restart', async () => {
  await recordShutdown({ phase: 'stopping-vms' });
  const db = await recordVm(n1, { name: 'db', startOrder: 10, ha: true });
  const web = await recordVm(n2, { name: 'web', ha: true });
  const cache = await recordVm(n2, { name: 'cache', startOrder: 10, ha: true });
  n1.isAlive = false;
  const replica = start();
  expect(await replica.getStartTurns('n2', [])).toMatchObject({ isShuttingDown: true });
  const request = replica.vms.start({ name: 'web' }, { actor: { name: 'ada' }, signal });
  await expect(request).rejects.toMatchObject({ code: 'CLUSTER_SHUTTING_DOWN' });

  await recordShutdown({ awaitedNodes: ['n1'] });
  const started = { restartsMs: [], change: { power: { cause: 'failover' }, state: 'applied' } };
  await expect.poll(() => readRecord(cache), POLL).toMatchObject({ node: 'n2', ...started });
  expect([await readRecord(db), await readRecord(web)]).toMatchObject([{ node: 'n1', task: null }, { task: null }]);

  n1.isAlive = true;
  replica.reconnect(n1);
  await recordShutdown({ awaitedNodes: [] });
  await expect.poll(() => readRecord(web), POLL).toMatchObject({ node: 'n2', ...started });
  expect(await readRecord(db)).toMatchObject({ node: 'n1', ...started });
});

it('ignores the shutdown of an earlier generation', async () => {
  await recordShutdown({ phase: 'stopping-vms', generation: 0 });
  expect(await start().getStartTurns('n1', [])).toMatchObject({ isShuttingDown: false });
});
