/** Tests signed records, adoption and unmanaged VMs against real etcd and with fake nodes. */
import { createHash, randomUUID } from 'node:crypto';
import { projectKind } from '@quorate/core/api/projects';
import { vmKind } from '@quorate/core/api/vms';
import { getDefaultNetwork } from '@quorate/core/networks/network';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { createProjectsStore } from '../../resources/definitions/project';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import {
  FAKE_CLUSTER_KEY,
  type FakeNode,
  fakeNode,
  runSignedVm,
  SHARED_POOL,
  startReplica,
} from '../testing/fake-nodes';
import { isMissing } from './status';
import { trimTombstones } from './trim-tombstones';
import { signVm, verifyVm } from './vm-signature';

const { signal } = new AbortController();
const POLL = { timeout: 45_000, interval: 20 };
type Replica = ReturnType<typeof startReplica>;

let server: ServiceEtcd;
let n1: FakeNode;
let n2: FakeNode;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.241' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  n2 = fakeNode('n2');
});

const request = (key: string = randomUUID()) => {
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  const context = { actor: { name: 'ada' }, signal, audit: { change: () => undefined } };
  return { ...context, idempotency: { seed, isRetry: false } } as unknown as AuditedMutationContext;
};
const resources = () => createResources({ etcd: server.client });
const readVms = () => createVmsStore(resources()).read(signal);
const readRecord = async (name: string) => (await readVms()).get(name)?.value;
const start = (generation = 1, confirmedOff: readonly string[] = []) =>
  startReplica(server.client, {
    nodes: [n1, n2],
    generation,
    confirmedOff,
    fenceOffset: generation === 1 ? 0n : 10n ** 9n,
  });
const readCopy = (node: FakeNode, id: string) =>
  verifyVm(FAKE_CLUSTER_KEY, { id, node: node.name, signed: node.vms.get(id)?.signed });
const listUnmanaged = async ({ vms }: Replica) =>
  (await vms.listUnmanaged(signal)).items.map(({ node, name, reason }) => `${node} ${name} ${reason}`).sort();
const waitForJob = ({ jobs }: Replica, { jobId }: { readonly jobId: string }) =>
  expect.poll(async () => (await jobs.show(jobId, signal)).phase, POLL).toBe('succeeded');

const buildSpec = (fields: Partial<VmSpec> = {}): VmSpec => ({
  ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null },
  ...{ disks: [], nics: [], ha: false, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada', ...fields },
});
const buildNic = (mac: string, project = 'default') => {
  const { range: _, ...network } = getDefaultNetwork(project);
  return { network, mac, address: '10.92.0.7', forwards: [] };
};
const buildDisk = (name: string) =>
  ({ volume: { pool: SHARED_POOL, name, format: 'qcow2' }, sizeBytes: 2 ** 20, image: null }) as const;
const recordVm = async (spec: VmSpec, fields: Partial<VmRecord> = {}) => {
  const record: VmRecord = { v: 1, spec, node: 'n1', desired: 'running', task: null, ...fields };
  await server.client.txn({ compares: [], then: [createVmsStore(resources()).put(record)] });
  return spec;
};
const recordShop = async (): Promise<string> => {
  const { spec } = projectKind.createSchema.parse({ metadata: { name: 'shop' }, spec: { pools: ['*'] } });
  const record = { v: 1, id: randomUUID(), name: 'shop', createdAt: null, createdBy: null, spec } as const;
  await server.client.txn({ compares: [], then: [createProjectsStore(resources()).put(record)] });
  return record.id;
};

describe("a node's signed copy", () => {
  it('arrives with a new VM, follows its labels and size, and recreates its record', async () => {
    const replica = start();
    const projectId = await recordShop();
    const metadata = { name: 'db.shop', project: 'shop', labels: { tier: 'db' } };
    const input = vmKind.createSchema.parse({ metadata, spec: { ha: true, nics: [], node: 'n1' } });
    await waitForJob(replica, await replica.vms.create(input, request()));
    const { id } = (await replica.vms.get('db.shop', signal)).metadata;
    expect(readCopy(n1, id)).toMatchObject({ projectId, metadata: { labels: { tier: 'db' } } });

    await replica.vms.setMetadata({ name: 'db.shop', labels: { env: 'prod' }, description: 'Orders' }, request());
    await waitForJob(replica, await replica.vms.resize({ name: 'db.shop', disk: 0, sizeBytes: 2 ** 40 }, request()));
    const expected = {
      metadata: { labels: { tier: 'db', env: 'prod' }, description: 'Orders' },
      spec: { id, project: 'shop', createdBy: 'ada', disks: [{ sizeBytes: 2 ** 40 }] },
    };
    expect(readCopy(n1, id)).toMatchObject(expected);

    await server.client.txn({ compares: [], then: [...createVmsStore(resources()).remove('db.shop')] });
    replica.reconnect(n1);
    await expect.poll(() => readRecord('db.shop'), POLL).toMatchObject(expected);
  });

  it('gets the labels that were changed while the node was offline', async () => {
    const spec = await recordVm(buildSpec());
    runSignedVm(n1, spec, { order: 1n });
    n1.isAlive = false;
    const replica = start();
    await replica.vms.setMetadata({ name: 'web', labels: { tier: 'db' } }, request());
    expect(readCopy(n1, spec.id)).toMatchObject({ order: 1n });
    n1.isAlive = true;
    replica.reconnect(n1);
    await expect.poll(() => readCopy(n1, spec.id), POLL).toMatchObject({ metadata: { labels: { tier: 'db' } } });
  });

  it('updates a restored record only if it is newer, and only with its signed content', async () => {
    const metadata = { labels: { from: 'backup' } };
    const newer = await recordVm(buildSpec({ name: 'newer' }), { metadata });
    const older = await recordVm(buildSpec({ name: 'older' }), { metadata });
    const vm = runSignedVm(n1, { ...newer, cpus: 2 }, { labels: { from: 'node' } });
    n1.vms.set(newer.id, { ...vm, spec: { ...newer, cpus: 500 } });
    runSignedVm(n1, { ...older, cpus: 2 }, { labels: { from: 'node' }, order: 1n });
    start(2);
    const expected = (from: string, cpus: number) => ({
      metadata: { labels: { from } },
      spec: { cpus },
    });
    await expect.poll(() => readRecord('newer'), POLL).toMatchObject(expected('node', 2));
    await expect.poll(() => readRecord('older'), POLL).toMatchObject(expected('backup', 1));
    await expect.poll(() => readCopy(n1, older.id), POLL).toMatchObject({ spec: { cpus: 1 } });
  });

  it('is not adopted from the first node that reports, while another node may have a newer copy', async () => {
    const spec = buildSpec();
    runSignedVm(n1, spec, { order: 1_000n });
    runSignedVm(n2, { ...spec, cpus: 2 }, { order: 2_000n });
    n2.isAlive = false;
    const replica = start(2);
    await expect.poll(replica.restoreHold.awaitedNodes.get, POLL).toEqual(['n2']);
    expect(await readRecord('web')).toBeUndefined();
    n2.isAlive = true;
    replica.reconnect(n2);
    await replica.restoreHold.untilEnded(signal);
    expect(await readRecord('web')).toMatchObject({ node: 'n2', spec: { cpus: 2 } });
    await expect.poll(() => listUnmanaged(replica), POLL).toEqual(['n1 web duplicate']);
  });

  it('cannot revive a deleted VM', async () => {
    const spec = await recordVm(buildSpec());
    const copy = runSignedVm(n1, spec, { order: 1n });
    const replica = start();
    await expect.poll(async () => (await replica.vms.get('web', signal)).status.state, POLL).toBe('running');
    await waitForJob(replica, await replica.vms.delete({ name: 'web', confirm: 'web' }, request()));
    n1.vms.set(spec.id, copy);
    replica.reconnect(n1);
    await expect.poll(() => listUnmanaged(replica), POLL).toEqual(['n1 web deleted']);
    expect(await createVmsStore(resources()).wasDeleted(spec, signal)).toBe(false);
  });

  it('cannot revive a VM whose tombstone was trimmed, which requires that no node has the VM', async () => {
    const store = createVmsStore(resources());
    const specs = [buildSpec({ name: 'old' }), buildSpec({ name: 'new' })] as const;
    for (const spec of specs) await server.client.txn({ compares: [], then: [store.putDeleted(spec)] });
    const trim = async (listVms: () => Promise<readonly VmSpec[]>) => {
      const nodes = async () => [n1];
      const links = { call: async () => ({ vms: await listVms() }) };
      const deps = { etcd: server.client, store, nodes, links, fencing: { raiseAbove: async () => 0n } };
      await trimTombstones(deps as unknown as Parameters<typeof trimTombstones>[0], 1, signal);
      return Promise.all(specs.map((spec) => store.wasDeleted(spec, signal)));
    };
    expect(await trim(() => Promise.reject(new Error('unreachable')))).toEqual([true, true]);
    expect(await trim(async () => [specs[0]])).toEqual([true, true]);
    expect(await trim(async () => [])).toEqual([false, true]);

    runSignedVm(n1, specs[0], { order: 1n });
    const replica = start();
    await expect.poll(() => listUnmanaged(replica), POLL).toEqual(['n1 old deleted']);
  });
});

describe('after a restore', () => {
  const readRevision = async () => (await readVms()).get('web')?.modRevision ?? 0n;

  it('a crash that the node reports first does not hide its newer copy', async () => {
    const spec = await recordVm(buildSpec());
    runSignedVm(n1, spec, { order: (await readRevision()) + 1n, labels: { tier: 'db' } });
    n1.isAlive = false;
    const replica = start(2);
    const crash = { state: 'crashed', since: 'now', pid: null, detail: null, isRestartNeeded: false } as const;
    await replica.reportState('n1', { id: spec.id, ...crash });
    n1.isAlive = true;
    replica.reconnect(n1);
    await expect.poll(() => readRecord('web'), POLL).toMatchObject({ metadata: { labels: { tier: 'db' } } });
  });

  it('a record gets the result that its interrupted job has sent to the node', async () => {
    const task = { jobId: '000000000001', kind: 'vm.resize', isDone: false, requestId: '', generation: 1 };
    const disk = buildDisk('web.qcow2');
    const spec = await recordVm(buildSpec({ disks: [disk] }), { task });
    runSignedVm(n1, { ...spec, disks: [{ ...disk, sizeBytes: 2 ** 21 }] }, { order: await readRevision() });
    start(2);
    await expect.poll(() => readRecord('web'), POLL).toMatchObject({ spec: { disks: [{ sizeBytes: 2 ** 21 }] } });
  });

  it('a running HA guest gets its lease without a record, but no guest can start', async () => {
    const spec = buildSpec({ ha: true });
    runSignedVm(n1, spec);
    n2.isAlive = false;
    const replica = start(2);
    await expect.poll(replica.restoreHold.awaitedNodes.get, POLL).toEqual(['n2']);
    await expect(replica.hold('n1', { id: spec.id, run: 'a', isHeld: false })).rejects.toThrow('not assigned');
    await expect(replica.hold('n1', { id: spec.id, run: 'a', isHeld: true })).resolves.toBeDefined();
    expect((await readVms()).all()).toEqual([]);
  });

  it('an HA VM that was signed after a later key rotation keeps its lease and its labels', async () => {
    const spec = buildSpec({ ha: true });
    const metadata = { labels: { tier: 'db' } };
    const record: VmRecord = { v: 1, spec, metadata, node: 'n1', desired: 'running', task: null };
    const rotatedKey = clusterKeyFromBytes(Buffer.alloc(32, 2), [FAKE_CLUSTER_KEY]);
    runSignedVm(n1, spec).signed = signVm(rotatedKey, record, { order: 5n, projectId: null });
    const replica = start(2);
    await expect.poll(() => readRecord('web'), POLL).toMatchObject({ metadata, spec: { ha: true } });
    await expect(replica.hold('n1', { id: spec.id, run: 'a', isHeld: true })).resolves.toBeDefined();
  });

  it('neither project gets a VM whose move was signed with an unknown key', async () => {
    const projectId = await recordShop();
    const spec = { ...(await recordVm(buildSpec())), name: 'web.shop', project: 'shop' };
    const record: VmRecord = { v: 1, spec, node: 'n1', desired: 'stopped', task: null };
    const unknownKey = clusterKeyFromBytes(Buffer.alloc(32, 3));
    const signed = signVm(unknownKey, record, { order: 2n ** 30n, projectId });
    Object.assign(runSignedVm(n1, spec), { state: 'stopped', signed });
    const replica = start(2);
    await expect.poll(() => listUnmanaged(replica), POLL).toEqual(['n1 web.shop invalid-signature']);
    expect((await readVms()).all()).toEqual([]);
    expect(n1.vms.has(spec.id)).toBe(true);
  });

  it('a VM that was created again keeps its name and address, and the deleted VM is missing', async () => {
    const projectId = await recordShop();
    const inShop = { name: 'web.shop', project: 'shop' };
    const dead = await recordVm(buildSpec({ ...inShop, nics: [buildNic('52:54:00:00:00:01', 'shop')] }));
    const live = buildSpec({ ...inShop, nics: [buildNic('52:54:00:00:00:02', 'shop')] });
    runSignedVm(n2, live, { projectId });
    start(2);
    const deadName = `web-${dead.id.slice(0, 8)}.shop`;
    await expect.poll(() => readRecord('web.shop'), POLL).toMatchObject({ spec: live });
    expect(await readRecord(deadName)).toMatchObject({ spec: { id: dead.id, project: 'shop', nics: [] } });
    await expect.poll(async () => isMissing((await readVms()).status(deadName)), POLL).toBe(true);
    expect(isMissing((await readVms()).status('web.shop'))).toBe(false);
  });

  it('a late VM does not take the name or the address of a VM that was created since', async () => {
    const late = buildSpec({ nics: [buildNic('52:54:00:00:00:02')] });
    runSignedVm(n2, late);
    n2.isAlive = false;
    const replica = start(2, ['n2']);
    await replica.restoreHold.untilEnded(signal);
    const current = await recordVm(buildSpec({ nics: [buildNic('52:54:00:00:00:01')] }));
    n2.isAlive = true;
    replica.reconnect(n2);
    await expect.poll(() => readRecord(`web-${late.id.slice(0, 8)}`), POLL).toMatchObject({ spec: { nics: [] } });
    expect(await readRecord('web')).toMatchObject({ spec: current });
  });

  it('a lost project returns with its VM, so that no new project can take its name', async () => {
    const projectId = randomUUID();
    runSignedVm(n1, buildSpec({ name: 'web.shop', project: 'shop' }), { projectId });
    const { projects } = start(2);
    await expect.poll(() => readRecord('web.shop'), POLL).toBeDefined();
    expect((await projects.get('shop', signal)).metadata.id).toBe(projectId);
    const input = projectKind.createSchema.parse({ metadata: { name: 'shop' } });
    await expect(projects.create(input, request())).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('another project with the same name does not get the VM, whose HA lease is still renewed', async () => {
    await recordShop();
    const spec = buildSpec({ name: 'web.shop', project: 'shop', ha: true });
    runSignedVm(n1, spec, { projectId: randomUUID() });
    const replica = start(2);
    await expect.poll(() => listUnmanaged(replica), POLL).toEqual(['n1 web.shop project-replaced']);
    expect((await readVms()).all()).toEqual([]);
    await expect(replica.hold('n1', { id: spec.id, run: 'a', isHeld: true })).resolves.toBeDefined();
  });
});

describe('an unmanaged VM', () => {
  const plant = (fields: Partial<VmSpec>) => {
    const spec = buildSpec({ name: 'planted.blog', project: 'blog', ...fields });
    n1.vms.set(spec.id, { spec, fence: '1', state: 'running' });
    return { node: 'n1', id: spec.id };
  };

  it('is left running, until an administrator adopts it into a project of their choice', async () => {
    const planted = plant({ disks: [buildDisk('own.qcow2')] });
    const stolen = buildSpec({ name: 'stolen' });
    n1.vms.set(stolen.id, runSignedVm(fakeNode('n2'), stolen));
    const projectId = await recordShop();
    const replica = start();
    await expect.poll(() => listUnmanaged(replica), POLL).toEqual(['n1 planted.blog unsigned', 'n1 stolen other-node']);
    expect((await readVms()).all()).toEqual([]);

    const input = { ...planted, toProject: 'shop', labels: { tier: 'db' } };
    const change = await replica.vms.adoptUnmanaged(input, request('once'));
    expect(await replica.vms.adoptUnmanaged(input, request('once'))).toEqual(change);
    expect(await replica.vms.wait({ ...change, waitMs: 45_000 }, { signal })).toMatchObject({ state: 'applied' });
    const expected = { projectId, spec: { name: 'planted.shop' }, metadata: { labels: { tier: 'db' } } };
    expect([readCopy(n1, planted.id), n1.vms.get(planted.id)?.state]).toMatchObject([expected, 'running']);
    expect(await listUnmanaged(replica)).toEqual(['n1 stolen other-node']);
    const discard = replica.vms.discardUnmanaged({ ...planted, confirm: planted.id }, request());
    await expect(discard).rejects.toThrow('already managed as planted.shop');
  });

  it('cannot be adopted with the disk of another VM, and is discarded without its volumes', async () => {
    await recordVm(buildSpec({ disks: [buildDisk('theirs.qcow2')] }), { node: 'n2' });
    const planted = plant({ disks: [buildDisk('theirs.qcow2')] });
    const removed: string[] = [];
    n1.onRemoveVolume = (volume) => removed.push(volume);
    const { vms } = start();
    await expect(vms.adoptUnmanaged({ ...planted, toProject: 'default' }, request())).rejects.toThrow(
      'belongs to VM web',
    );
    await expect(vms.discardUnmanaged(planted, request())).rejects.toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
    await vms.discardUnmanaged({ ...planted, confirm: planted.id }, request());
    expect([n1.vms.size, removed]).toEqual([0, []]);
  });
});
