/** Tests the cluster's side of the HA suspension against real etcd, with the real VM service and fake nodes. */

import { randomUUID } from 'node:crypto';
import type { FencingOrder, FencingReport } from '@quorate/core/vms/ha-suspension';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { keys, keysForKind } from '../../../platform/store/keys';
import type { Receipts } from '../../../platform/store/txn';
import { createNoHold } from '../../../platform/testing/no-hold';
import { beginReview, reviewDataSwitch } from '../../cluster-restore/review/apply-review';
import { createHaSuspensionStore } from '../../resources/definitions/ha-suspension';
import { createVmsStore } from '../../resources/definitions/vm';
import { createClaims } from '../leases/claims';
import { createClaimsStore } from '../leases/claims-store';
import { type FakeNode, fakeNode, LEASE_SECONDS, SHARED_POOL, startReplica } from '../testing/fake-nodes';
import { type HaDeps, putPermit } from './deps';
import { createHaOperations, type HaSuspension } from './operations';
import { findHaProblems } from './status';
import { syncFencing } from './sync';

const { signal } = new AbortController();
const POLL_OPTIONS = { timeout: 45_000 };
const ADMIN = { holder: 'administrator', reason: 'cabling' };
const ARMED = { token: null, suspensionId: null, roster: null, isDisarmed: false, processes: [] };

let server: ServiceEtcd;
let n1: FakeNode;
let nodes: FakeNode[];
let newNodes: string[];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.201' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  nodes = [n1, fakeNode('n2')];
  newNodes = [];
});

const vms = () => createVmsStore(createResources({ etcd: server.client }));
const claims = () => createClaimsStore(server.client);
const readPins = async (id: string) => (await claims().getAll(id, signal)).filter(({ isPin }) => isPin);
const expireLease = async (id: string) => server.client.leaseRevoke((await claims().get(id, signal))?.lease ?? 0n);

const openCluster = (generation = 1) => {
  const deps: HaDeps = {
    ...{ etcd: server.client, clock: systemClock, logger: silentLogger, generation, signal, clusterId: 'own' },
    events: {
      toPut: async () => ({ kind: 'put', key: keys.event(randomUUID()), value: Buffer.from('{}') }),
    },
    untilServing: async () => undefined,
    restoreHold: createNoHold(),
    store: createHaSuspensionStore(server.client),
    hostMounts: { listUnconfirmed: async () => new Map(), planConfirmation: async () => null },
    nodes: async () => nodes,
    listNewNodes: async () => newNodes,
  };
  const ha = createHaOperations(deps);
  const send = (node: string, report: FencingReport) => syncFencing(deps, report, { node, signal });
  /** Sends a report with the current token. */
  const sync = async (node: string, fields: Partial<FencingReport> = {}): Promise<FencingOrder> => {
    const report = { ...ARMED, agentId: node, ...fields };
    const order = await send(node, report);
    return order.action === 'retry' ? sync(node, { ...report, token: order.token }) : order;
  };
  /** Disarms a node as its agent would, and returns the report with which it has confirmed. */
  const disarm = async (node: string, ids: readonly string[] = []) => {
    const toProcesses = (isDisarmed: boolean) => ids.map((id) => ({ id, run: 'first', isDisarmed }));
    const order = await sync(node, { processes: toProcesses(false) });
    if (order.action !== 'disarm') throw new Error(`${node} was ordered to ${order.action}`);
    expect(order.pinnedIds).toEqual(ids);
    const confirmation = { suspensionId: order.suspensionId, isDisarmed: true, processes: toProcesses(true) };
    await sync(node, confirmation);
    return confirmation;
  };
  const readStates = async () => {
    const status = await ha.status(signal);
    return [status.state, ...status.nodes.map(({ state }) => state)];
  };
  return { ha, send, sync, disarm, readStates };
};

const recordVm = async (name: string, { node = 'n1', startOrder = 100 } = {}): Promise<string> => {
  const volume = { pool: SHARED_POOL, name: `${name}.qcow2`, format: 'qcow2' } as const;
  const spec: VmSpec = {
    ...{ id: randomUUID(), name, project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null, nics: [] },
    ...{ ha: true, startOrder, snapshots: [], createdAt: '', createdBy: 'ada' },
    disks: [{ volume, sizeBytes: 2 ** 20, image: null }],
  };
  nodes.find((candidate) => candidate.name === node)?.vms.set(spec.id, { spec, fence: '1', state: 'running' });
  const record = { v: 1, spec, node, desired: 'running', task: null } as const;
  await server.client.txn({ compares: [], then: [vms().put(record)] });
  return spec.id;
};

/** Runs the VM `web` on n1, and suspends HA. */
const suspendWithVm = async () => {
  const id = await recordVm('web');
  const replica = startReplica(server.client, { nodes });
  await replica.hold('n1', { id, run: 'first', isHeld: false });
  const cluster = openCluster();
  await cluster.ha.suspend(ADMIN, { signal });
  return { id, replica, ...cluster, confirmation: await cluster.disarm('n1', [id]) };
};
/** Runs the check that precedes a start, a deletion or a revert of `web` on its node. */
const mayOpenDisks = async (node: string): Promise<void> => {
  const config = { node: { lease: LEASE_SECONDS * 1_000 } };
  const gate = { opened: async () => undefined };
  const deps = {
    etcd: server.client,
    clock: systemClock,
    config,
    gate,
    restoreHold: createNoHold(),
    generation: 1,
    signal,
  };
  const stored = await vms().get('web', signal);
  if (stored === null) throw new Error('the VM has no record');
  const { requireUnclaimed } = createClaims(deps as unknown as Parameters<typeof createClaims>[0]);
  await requireUnclaimed(stored.value, { exceptNode: node, signal });
};
const untilClaimedBy = (node: string, id: string) =>
  expect.poll(async () => (await claims().get(id, signal))?.value.node, POLL_OPTIONS).toBe(node);

it('writes nothing for a node of a cluster that was never suspended', async () => {
  expect(await openCluster().sync('n1', { suspensionId: 'forged' })).toEqual({ action: 'rearm', token: null });
  expect((await server.client.range({ prefix: keys.root })).kvs).toEqual([]);
});

it('is active once every node has confirmed, and lasts until the last holder releases it', async () => {
  const { ha, sync, disarm, readStates } = openCluster();
  await ha.suspend(ADMIN, { signal });
  await ha.suspend({ holder: 'job', reason: 'network change' }, { signal });
  await disarm('n1');
  await expect(ha.waitUntilActive({ signal, timeoutMs: 0 })).rejects.toThrow(/: n2$/);
  await disarm('n2');
  await ha.waitUntilActive({ signal, timeoutMs: 0 });
  nodes.push(fakeNode('n3'));
  expect(await readStates()).toEqual(['suspending', 'disarmed', 'disarmed', 'disarming']);
  nodes.pop();
  expect(await ha.resume(ADMIN, { signal })).toMatchObject({ state: 'suspended', holds: [{ holder: 'job' }] });
  await ha.resume({ holder: 'job' }, { signal });
  await sync('n1');
  expect(await readStates()).toEqual(['resuming', 'armed', 'rearming']);
  await ha.suspend(ADMIN, { signal });
  expect(await readStates()).toEqual(['suspending', 'disarming', 'disarming']);
});

it('does not end a later suspension when a request to resume is retried', async () => {
  const { ha } = openCluster();
  const getKey = (id: string) => `${keys.root}receipts/${id}`;
  const receipts: Receipts = {
    find: async (id) => (await server.client.get(getKey(id))) ?? undefined,
    absent: (id) => ({ kind: 'create-revision', key: getKey(id), equals: 0n }),
    put: (id) => ({ kind: 'put', key: getKey(id), value: Buffer.from('{}') }),
  };
  const request = { signal, idempotency: { receipts, seed: () => Buffer.alloc(32, 1) } };
  await ha.suspend(ADMIN, { signal });
  await ha.resume(ADMIN, request);
  await ha.suspend(ADMIN, { signal });
  expect((await ha.resume(ADMIN, request)).holds).toHaveLength(1);
});

it('keeps a disarmed VM from starting after its lease has expired, until its node is confirmed to be off', async () => {
  const { id, replica, ha, sync, confirmation } = await suspendWithVm();
  await expect(ha.confirmOff({ name: 'n1', confirm: 'n1' }, { signal })).rejects.toMatchObject({ code: 'CONFLICT' });
  n1.isAlive = false;
  await expireLease(id);
  await ha.resume(ADMIN, { signal });
  await expect(replica.vms.start({ name: 'web' }, { actor: { name: 'ada' }, signal })).rejects.toMatchObject({
    code: 'VM_BUSY',
    hint: expect.stringContaining('quorate host confirm-off n1'),
  });
  await expect(replica.hold('n1', { id, run: 'second', isHeld: false })).rejects.toMatchObject({ code: 'VM_BUSY' });
  expect(findHaProblems(await ha.status(signal)).HA_NODE_NOT_REARMED).toMatchObject([{ node: 'n1', isAlive: false }]);

  await expect(ha.confirmOff({ name: 'n1' }, { signal })).rejects.toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
  await ha.confirmOff({ name: 'n1', confirm: 'n1' }, { signal });
  await untilClaimedBy('n2', id);
  expect(await sync('n1', confirmation)).toMatchObject({ action: 'power-off' });
});

it('fails over no VM of a lost node, but restarts a VM that crashes on a live node', async () => {
  const lostId = await recordVm('lost', { startOrder: 1 });
  const crashedId = await recordVm('crashed', { node: 'n2' });
  const { ha } = openCluster();
  await ha.suspend(ADMIN, { signal });
  n1.isAlive = false;
  nodes[1]?.vms.delete(crashedId);
  const replica = startReplica(server.client, { nodes });
  await untilClaimedBy('n2', crashedId);
  expect((await vms().get('lost', signal))?.value.node).toBe('n1');
  expect((await replica.predictFailovers(undefined, signal)).vms[0]?.failover).toMatchObject({ kind: 'suspended' });
  await ha.resume(ADMIN, { signal });
  await untilClaimedBy('n2', lostId);
});

it('removes a pin only after the process has a deadline again', async () => {
  const { id, replica, ha, sync, confirmation, readStates } = await suspendWithVm();
  await expireLease(id);
  await ha.resume(ADMIN, { signal });
  expect(await sync('n1', confirmation)).toMatchObject({ action: 'rearm' });
  expect(await readPins(id)).toHaveLength(1);
  await replica.hold('n1', { id, run: 'first', isHeld: true });
  await sync('n1', { processes: [{ id, run: 'first', isDisarmed: false }] });
  expect([await readPins(id), await readStates()]).toEqual([[], ['armed', 'armed', 'armed']]);
});

it('ignores a report that was sent before the process was disarmed', async () => {
  const { id, ha, send, sync } = await suspendWithVm();
  // The node has re-armed the process, and HA is suspended again before its pin is removed.
  const armed = { ...ARMED, agentId: 'n1', processes: [{ id, run: 'first', isDisarmed: false }] };
  const delayed = { ...armed, token: (await sync('n1', armed)).token };
  expect(await send('n1', delayed)).toMatchObject({ action: 'disarm', pinnedIds: [id] });
  await ha.resume(ADMIN, { signal });
  expect(await send('n1', delayed)).toMatchObject({ action: 'retry' });
  expect(await readPins(id)).toHaveLength(1);
});

it("pins no process without a claim, and releases a pin with its process's claim", async () => {
  const { id, replica, sync } = await suspendWithVm();
  expect(await sync('n2', { processes: [{ id, run: 'first', isDisarmed: true }] })).toMatchObject({ pinnedIds: [] });
  await replica.release('n1', { id, run: 'first' });
  expect(await readPins(id)).toEqual([]);
});

it('learns the suspension from one node after a restore, and starts no HA VM until all nodes have reported', async () => {
  const id = await recordVm('web');
  const { ha, sync, readStates } = openCluster(2);
  const disarmed = { suspensionId: 'lost-in-the-restore', isDisarmed: true };
  await sync('n2', disarmed);
  expect(await readStates()).toEqual(['suspending', 'unknown', 'disarmed']);

  await claims().open(2, signal);
  const replica = startReplica(server.client, { nodes, generation: 2 });
  const expectBlocked = () =>
    expect(replica.hold('n1', { id, run: 'second', isHeld: false })).rejects.toThrow('has not reported');
  await expectBlocked();
  const report = { ...disarmed, processes: [{ id, run: 'first', isDisarmed: true }] };
  await sync('n1', report);
  await expectBlocked();
  await replica.hold('n1', { id, run: 'first', isHeld: true });
  await sync('n1', report);
  expect([(await ha.status(signal)).state, (await readPins(id)).length]).toEqual(['suspended', 1]);
});

/** Reviews data whose newer state is not known. The fake nodes have records only during the review. */
const reviewLostState = async (options: { readonly keepsData?: boolean; readonly isPartial?: boolean } = {}) => {
  const { getKey } = keysForKind('compute/nodes');
  const nodeKeys = nodes.map(({ name }) => getKey(name));
  const toRecord = (agentId: string) => Buffer.from(JSON.stringify({ facts: { agentId } }));
  await server.client.txn({
    compares: [],
    then: nodes.map(({ name }) => ({ kind: 'put', key: getKey(name), value: toRecord(name) })),
  });
  const context = { etcd: server.client, clock: systemClock, logger: silentLogger };
  await reviewDataSwitch(
    context,
    { id: '00112233445566aa', previousDatabase: null, acceptedBy: 'ada', ...options },
    signal,
  );
  await server.client.txn({ compares: [], then: nodeKeys.map((key) => ({ kind: 'delete', key })) });
};

it.each([
  ['a restore on a new host', {}],
  ['a recovery that may have lost writes', { keepsData: true, isPartial: true }],
])('starts no HA VM after %s until every node has reported or is confirmed to be off', async (_, options) => {
  const id = await recordVm('web', { node: 'n2' });
  await reviewLostState(options);
  await claims().open(2, signal);
  n1.isAlive = false;
  const { ha, sync, readStates } = openCluster(2);
  await sync('n2');
  expect(await readStates()).toEqual(['resuming', 'unknown', 'armed']);
  expect(findHaProblems(await ha.status(signal)).HA_NODE_NOT_REARMED).toMatchObject([{ blocksAllVms: true }]);
  // The VM may have migrated to n1 after the backup.
  const replica = startReplica(server.client, { nodes, generation: 2 });
  const start = () => replica.hold('n2', { id, run: 'second', isHeld: false });
  await expect(start()).rejects.toMatchObject({ hint: expect.stringContaining('quorate host confirm-off n1') });
  await ha.confirmOff({ name: 'n1', confirm: 'n1' }, { signal });
  await replica.restoreHold.untilEnded(signal);
  await start();
});

it.each([
  ['an administrator', (ha: HaSuspension) => ha.confirmOff({ name: 'n1', confirm: 'n1' }, { signal })],
  ['a site restore', (ha: HaSuspension) => ha.confirmSiteOff(['deleted'], { signal })],
])('waits for the former host after a restore on a blank host of its name, until %s confirms', async (_, confirm) => {
  const id = await recordVm('web');
  await reviewLostState();
  await claims().open(2, signal);
  const { ha, sync, readStates } = openCluster(2);
  await sync('n1', { agentId: 'blank' });
  await sync('n2');
  expect((await ha.status(signal)).nodes[0]).toMatchObject({ state: 'unknown', isReplaced: true });
  const replica = startReplica(server.client, { nodes, generation: 2 });
  const start = () => replica.hold('n1', { id, run: 'second', isHeld: false });
  await expect(start()).rejects.toMatchObject({ hint: expect.stringContaining('quorate host confirm-off n1') });
  await confirm(ha);
  await sync('n1', { agentId: 'blank' });
  expect(await readStates()).toEqual(['armed', 'armed', 'armed']);
  await replica.restoreHold.untilEnded(signal);
  await start();
});

it('restores a hold that was lost with the data, but not after an administrator has released it', async () => {
  await recordVm('web');
  await reviewLostState();
  const { ha, sync } = openCluster(2);
  const disarmed = { suspensionId: 'lost-in-the-restore', isDisarmed: true };
  expect(await sync('n1', disarmed)).toMatchObject({ action: 'disarm', suspensionId: disarmed.suspensionId });
  await ha.resume(ADMIN, { signal });
  expect(await sync('n2', disarmed)).toMatchObject({ action: 'rearm' });
});

it('waits for no node after a restore of data without HA VMs, or if the newer state is known', async () => {
  await reviewLostState();
  expect(await openCluster(2).readStates()).toEqual(['armed', 'armed', 'armed']);
  await server.clear();
  await recordVm('web');
  await reviewLostState({ keepsData: true });
  expect(await openCluster(2).readStates()).toEqual(['armed', 'armed', 'armed']);
});

it('starts no HA VM before the review of a restore has copied the permits', async () => {
  const id = await recordVm('web');
  const context = { etcd: server.client, clock: systemClock, logger: silentLogger };
  await beginReview(context, { id: '00112233445566aa', acceptedBy: null }, signal);
  await claims().open(2, signal);
  const replica = startReplica(server.client, { nodes, generation: 2 });
  await expect(replica.hold('n1', { id, run: 'first', isHeld: false })).rejects.toMatchObject({ code: 'VM_BUSY' });
  await replica.hold('n1', { id, run: 'first', isHeld: true });
});

it('keeps the pins of a host whose name a blank host has taken, until the former host is confirmed to be off', async () => {
  const { id, replica, ha, sync, disarm, readStates } = await suspendWithVm();
  await disarm('n2');
  await expireLease(id);
  await mayOpenDisks('n1');
  expect(await sync('n1', { agentId: 'blank' })).toMatchObject({ action: 'rearm' });
  expect(await readPins(id)).toHaveLength(1);
  expect(await readStates()).toEqual(['suspending', 'disarming', 'disarmed']);
  expect(findHaProblems(await ha.status(signal)).HA_NODE_NOT_REARMED).toMatchObject([{ node: 'n1', isAlive: false }]);
  await expect(replica.hold('n1', { id, run: 'second', isHeld: false })).rejects.toMatchObject({ code: 'VM_BUSY' });
  await expect(mayOpenDisks('n1')).rejects.toThrow('has not re-armed');

  await ha.confirmOff({ name: 'n1', confirm: 'n1' }, { signal });
  expect(await readPins(id)).toEqual([]);
  expect(await sync('n1', { agentId: 'blank' })).toMatchObject({ action: 'disarm' });
  await expect(ha.confirmOff({ name: 'n1', confirm: 'n1' }, { signal })).rejects.toMatchObject({ code: 'CONFLICT' });
});

it('keeps a node unknown after a restore if a new host joins under its name', async () => {
  const { sync, readStates } = openCluster(2);
  await sync('n2', { suspensionId: 'lost-in-the-restore', isDisarmed: true });
  newNodes = ['n1'];
  await sync('n1', { agentId: 'blank' });
  expect(await readStates()).toEqual(['suspending', 'unknown', 'disarmed']);
});

it('removes the pins of a node whose confirmation is from another generation', async () => {
  const { id, ha } = await suspendWithVm();
  n1.isAlive = false;
  await ha.resume(ADMIN, { signal });
  await server.client.txn({ compares: [], then: [putPermit('n1', { offInGeneration: 2 })] });
  const afterUndo = openCluster(3);
  expect(await afterUndo.readStates()).toEqual(['resuming', 'rearming', 'armed']);
  await afterUndo.ha.confirmOff({ name: 'n1', confirm: 'n1' }, { signal });
  expect(await readPins(id)).toEqual([]);
});

it('learns from a roster which hosts may be disarmed, although the restored data lacks them', async () => {
  const before = openCluster();
  nodes.push(fakeNode('n4'));
  await before.ha.suspend(ADMIN, { signal });
  for (const { name } of nodes) await before.disarm(name);
  const order = await before.sync('n1');
  if (order.action !== 'disarm') throw new Error(`n1 was ordered to ${order.action}`);

  await server.clear();
  nodes.pop();
  const { ha, sync } = openCluster(2);
  await sync('n2', { agentId: 'blank' });
  await sync('n1', { suspensionId: order.suspensionId, roster: order.roster, isDisarmed: true });
  const states = (await ha.status(signal)).nodes.map(({ name, state }) => `${name} ${state}`);
  expect(states).toEqual(['n1 disarmed', 'n2 unknown', 'n4 unknown']);
});

it('adopts no suspension from a node that has joined since the restore, or from another cluster', async () => {
  const { sync, readStates } = openCluster(2);
  newNodes = ['n1'];
  const report = { suspensionId: 'foreign', isDisarmed: true };
  expect(await sync('n1', report)).toMatchObject({ action: 'rearm' });
  expect(await sync('n2', { ...report, roster: { clusterId: 'other', nodes: [] } })).toMatchObject({ action: 'rearm' });
  expect(await readStates()).toEqual(['armed', 'armed', 'armed']);
});

it("accepts a BMC's report that a host is off, but only for the processes from before the query", async () => {
  const { id, ha, sync, confirmation, readStates } = await suspendWithVm();
  const arbiter = { pool: SHARED_POOL, owner: 'n1' };
  const takeClaim = async (vmId: string): Promise<void> => {
    await claims().take({ id: vmId, node: 'n1', run: 'first', ttlSeconds: 60, arbiter }, signal);
    for (const { kv } of await claims().getAll(vmId, signal)) await claims().removeLease(kv, signal);
  };
  const listClaimed = async () => (await claims().listArbitrated(signal)).claims.map((claim) => claim.id);
  const earlier = randomUUID();
  const later = randomUUID();
  await takeClaim(earlier);
  n1.isAlive = false;
  expect(await ha.confirmIfOff({ name: 'n1', isOff: async () => false }, signal)).toBe(false);
  expect(await listClaimed()).toEqual([earlier]);
  expect(await readPins(id)).toHaveLength(1);

  const bootDuringQuery = async (): Promise<boolean> => {
    await takeClaim(later);
    await sync('n1', { ...confirmation, processes: [{ id: later, run: 'first', isDisarmed: false }] });
    return true;
  };
  await ha.confirmIfOff({ name: 'n1', isOff: bootDuringQuery }, signal);
  expect(await listClaimed()).toEqual([later]);
  expect(await readPins(later)).toHaveLength(1);

  await ha.confirmIfOff({ name: 'n1', isOff: async () => true }, signal);
  expect(await claims().getAll(later, signal)).toEqual([]);
  expect((await readStates())[1]).toBe('off');
});
