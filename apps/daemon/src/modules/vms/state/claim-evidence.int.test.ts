/** Tests two nodes that both report a running HA VM after a restore, against real etcd and with fake nodes. */
import { randomUUID } from 'node:crypto';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import {
  FAKE_CLUSTER_KEY,
  type FakeNode,
  fakeNode,
  LEASE_SECONDS,
  runSignedVm,
  startReplica,
} from '../testing/fake-nodes';
import { signVm, withPlacementSignature } from './vm-signature';

const { signal } = new AbortController();
const POLL = { timeout: 45_000, interval: 20 };

let server: ServiceEtcd;
let attacker: FakeNode;
let host: FakeNode;
let spec: VmSpec;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.162' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  attacker = fakeNode('n1');
  host = fakeNode('n2');
  spec = {
    ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null },
    ...{ disks: [], nics: [], ha: true, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada' },
  };
});

const vms = () => createVmsStore(createResources({ etcd: server.client }));
const claims = () => createClaimsStore(server.client);
const readNode = async () => (await vms().read(signal)).get('web')?.value.node;
const buildRecord = ({ name }: FakeNode): VmRecord => ({ v: 1, spec, node: name, desired: 'running', task: null });
const runWithUnknownKey = (node: FakeNode): void => {
  const key = clusterKeyFromBytes(Buffer.alloc(32, 3));
  const signed = signVm(key, buildRecord(node), { order: 5n, projectId: null, generation: 1 });
  runSignedVm(node, spec).signed = withPlacementSignature(FAKE_CLUSTER_KEY.deriveKey('vm placement'), signed);
};
const startRestored = (etcd: EtcdClient = server.client) => {
  const replica = startReplica(etcd, { nodes: [attacker, host], generation: 2, fenceOffset: 10n ** 9n });
  const hold = ({ name }: FakeNode) => replica.hold(name, { id: spec.id, run: name, isHeld: true });
  return { replica, hold };
};

it('grants no lease to a new process after a restore until the cluster settings are read', async () => {
  await server.client.txn({ compares: [], then: [vms().put(buildRecord(host))] });
  runSignedVm(host, spec);
  const lease = { grantedSeconds: LEASE_SECONDS, longestSeconds: LEASE_SECONDS, isConfirmed: false };
  const replica = startReplica(server.client, { nodes: [host], generation: 2, fenceOffset: 10n ** 9n, lease });
  const hold = () => replica.hold('n2', { id: spec.id, run: 'new', isHeld: false });
  await expect(hold()).rejects.toThrow('was restored');
  replica.skipTime(LEASE_SECONDS * 1_000);
  await expect(hold()).rejects.toThrow('was restored');
  expect(await claims().isOpen(2, signal)).toBe(false);

  lease.isConfirmed = true;
  await hold();
});

describe('after a restore, a node that asks first for the lease of a running HA VM', () => {
  it.each(['lost', 'restored'])('loses the record to a newer signed copy (%s record)', async (record) => {
    if (record === 'restored') await server.client.txn({ compares: [], then: [vms().put(buildRecord(attacker))] });
    runSignedVm(attacker, spec, { order: 1_000_000n });
    runSignedVm(host, spec, { order: 2_000_000n });
    host.isAlive = false;
    const { replica, hold } = startRestored();
    await expect.poll(async () => (await vms().read(signal)).get('web')?.value.generation, POLL).toBe(2);
    await hold(attacker);

    host.isAlive = true;
    await hold(host);
    replica.reconnect(host);
    await expect.poll(readNode, POLL).toBe('n2');
    await hold(host);
    await replica.release('n1', { id: spec.id, run: 'n1' });
    await hold(host);
    expect(await replica.renew('n2', [{ id: spec.id, run: 'n2' }])).toMatchObject({ renewed: [{ id: spec.id }] });
  });

  it.each([
    ['a copy whose key is lost', 'a signed VM', runWithUnknownKey, (node: FakeNode) => void runSignedVm(node, spec)],
    ['a copy whose key is lost', 'a VM whose key is lost', runWithUnknownKey, runWithUnknownKey],
    ['an old copy', 'a VM whose key is lost', (node: FakeNode) => void runSignedVm(node, spec), runWithUnknownKey],
  ])('cannot use %s to stop %s, or to start it twice', async (_copy, _vm, runOnAttacker, runOnHost) => {
    runOnAttacker(attacker);
    runOnHost(host);
    const { replica, hold } = startRestored();
    for (const node of [attacker, host, attacker, host]) await hold(node);
    await expect.poll(async () => (await replica.vms.listUnmanaged(signal)).items.length, POLL).toBeGreaterThan(0);

    // The attacker's claim ends, and the rival claim alone must exclude a new process.
    await server.client.leaseRevoke((await claims().get(spec.id, signal))?.lease ?? 0n);
    const newProcess = { id: spec.id, run: 'new' };
    await expect(replica.hold('n1', { ...newProcess, isHeld: false })).rejects.toThrow('node n2 holds the HA lease');
    expect(await claims().take({ ...newProcess, node: 'n1', ttlSeconds: 30 }, signal)).toBe(false);
    await hold(host);
    expect((await claims().get(spec.id, signal))?.value.node).toBe('n2');
  });
});

describe('after a second restore, a node with a copy that was signed again and that no copy shows to be outdated', () => {
  const RESIGNED_ORDER = 500_000_000n;
  const putRecord = (fields: Partial<VmRecord>) =>
    server.client.txn({ compares: [], then: [vms().put({ ...buildRecord(attacker), ...fields })] });
  const readHolders = async () => (await claims().getAll(spec.id, signal)).map(({ node }) => node).sort();
  beforeEach(() => {
    runSignedVm(attacker, spec, { order: RESIGNED_ORDER });
    runSignedVm(host, spec, { order: 2_000_000n });
  });

  it.each([
    ['the real node', { node: 'n2' }],
    ['the former node', {}],
    ['the former node, with the higher order', { validUpToFence: String(RESIGNED_ORDER) }],
  ])('cannot deny the real node its claim if the backup names %s', async (_name, fields) => {
    await putRecord(fields);
    const { hold } = startRestored();
    await expect.poll(readNode, POLL).toBe('n1');
    for (const node of [attacker, host, attacker, host]) await hold(node);
    expect(await readHolders()).toEqual(['n1', 'n2']);
  });

  it('cannot remove the claim that the real node already has', async () => {
    await putRecord({ node: 'n2' });
    attacker.isAlive = false;
    const { replica, hold } = startRestored();
    await hold(host);
    // The real node is reconciled first, so it must be reconciled again when the record leaves it.
    await expect.poll(async () => (await vms().read(signal)).get('web')?.value.generation, POLL).toBe(2);
    attacker.isAlive = true;
    await hold(attacker);
    replica.reconnect(attacker);
    await expect.poll(readNode, POLL).toBe('n1');
    await hold(attacker);
    expect(await replica.renew('n2', [{ id: spec.id, run: 'n2' }])).toMatchObject({ renewed: [{ id: spec.id }] });
    await expect
      .poll(async () => (await replica.vms.listUnmanaged(signal)).items, POLL)
      .toMatchObject([{ node: 'n2' }]);
  });

  it('cannot use a change of the record to deny the claim during the first lease period', async () => {
    await putRecord({ generation: 2 });
    const { replica, hold } = startRestored();
    for (const node of [attacker, host]) await hold(node);
    expect(await readHolders()).toEqual(['n1', 'n2']);

    // Later, the VM may have been restarted, so a process without a claim must stop.
    await replica.release('n2', { id: spec.id, run: 'n2' });
    replica.skipTime(LEASE_SECONDS * 1_000);
    await expect(hold(host)).rejects.toThrow('node n1 holds the HA lease');
  });

  it("cannot use the real node's deletion mark to deny the claim", async () => {
    await server.client.txn({ compares: [], then: [vms().deletedUpTo.put('n2', RESIGNED_ORDER)] });
    const { hold } = startRestored();
    for (const node of [attacker, host]) await hold(node);
    expect(await readHolders()).toEqual(['n1', 'n2']);
  });
});

describe('a rival claim that is the only claim of its VM', () => {
  /** No other lease of a replica has this TTL. */
  const ttlSeconds = 53;
  const takeRival = () =>
    claims().take({ id: spec.id, node: 'n2', run: 'n2', ttlSeconds, isHeld: true, isRival: true }, signal);

  it('counts as a claim for the failover loop until it ends', async () => {
    await takeRival();
    const listed = await claims().list(signal);
    expect([...listed.ids]).toEqual([spec.id]);
    await claims().take({ id: spec.id, node: 'n1', run: 'n1', ttlSeconds, isHeld: true }, signal);
    for (const { kv } of await claims().getAll(spec.id, signal)) await claims().remove(kv, signal);
    const watching = new AbortController();
    const states: boolean[] = [];
    for await (const { isClaimed } of claims().changesAfter(listed, watching.signal)) {
      states.push(isClaimed);
      if (!isClaimed) break;
    }
    watching.abort();
    expect(states).toEqual([true, true, false]);
  });

  it('is renewed even if etcd rejects the write of the free claim', async () => {
    await takeRival();
    const leaseGrant: EtcdClient['leaseGrant'] = (ttl, options) =>
      ttl === ttlSeconds ? Promise.reject(new Error('etcd is full')) : server.client.leaseGrant(ttl, options);
    const { hold } = startRestored({ ...server.client, leaseGrant });
    expect(await hold(host)).toEqual({ ttlSeconds });
    expect(await claims().get(spec.id, signal)).toBeNull();
  });
});
