/** Tests renames and moves against real etcd and with fake nodes. `main/vm-move.int.test.ts` covers networks. */
import { createHash, randomUUID } from 'node:crypto';
import { projectKind } from '@quorate/core/api/projects';
import type { VmChange } from '@quorate/core/api/vms';
import { NO_PLACEMENT_RULES } from '@quorate/core/vms/placement-rules';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch } from '@quorate/kit/abort';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import { createResources } from '../../../platform/resources/resource-store';
import { createProjectsStore } from '../../resources/definitions/project';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import { verifyVm } from '../state/vm-signature';
import {
  FAKE_CLUSTER_KEY,
  type FakeNode,
  fakeNode,
  runSignedVm,
  SHARED_POOL,
  startReplica,
} from '../testing/fake-nodes';

const { signal } = new AbortController();
const POLL_OPTIONS = { timeout: 45_000, interval: 20 };
const TO_API = { name: 'web', newName: 'api' };
const TO_SHOP = { name: 'web', toProject: 'shop' };
type Replica = ReturnType<typeof startReplica>;

let server: ServiceEtcd;
let n1: FakeNode;
let n2: FakeNode;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.163' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  n2 = fakeNode('n2');
});

const request = (key: string = randomUUID()) => {
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return { actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false } };
};
const resources = () => createResources({ etcd: server.client });
const start = (options: { generation?: number } = {}) => startReplica(server.client, { nodes: [n1, n2], ...options });
const listRecords = async () => (await createVmsStore(resources()).read(signal)).all().map(({ value }) => value);
const listNames = async () => (await listRecords()).map(({ spec }) => spec.name);
const readEvents = async () => (await createEventsStore(server.client).page({ limit: 100 })).events;
const expectApplied = async ({ vms }: Replica, { name, generation }: VmChange) =>
  expect(await vms.wait({ name, generation, waitMs: 45_000 }, { signal })).toMatchObject({ state: 'applied' });

const buildSpec = (fields: Partial<VmSpec> = {}): VmSpec => ({
  ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null },
  disks: [{ volume: { pool: SHARED_POOL, name: 'disk.qcow2', format: 'qcow2' }, sizeBytes: 2 ** 20, image: null }],
  ...{ nics: [], ha: false, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada', ...fields },
});
/** Records a VM that n1 has in the given state. */
const recordVm = async (state: 'running' | 'stopped', fields: Partial<VmSpec> = {}, more: Partial<VmRecord> = {}) => {
  const spec = buildSpec(fields);
  n1.vms.set(spec.id, { spec, fence: '1', state });
  const record: VmRecord = { v: 1, spec, node: 'n1', desired: state, task: null, ...more };
  await server.client.txn({ compares: [], then: [createVmsStore(resources()).put(record)] });
  return spec;
};
const recordShop = (limits: object = {}) => {
  const { spec } = projectKind.createSchema.parse({ metadata: { name: 'shop' }, spec: { pools: ['*'], ...limits } });
  const record = { v: 1, id: randomUUID(), name: 'shop', createdAt: null, createdBy: null, spec } as const;
  return server.client.txn({ compares: [], then: [createProjectsStore(resources()).put(record)] });
};

describe('a rename', () => {
  it('does not redirect a confirmed deletion to the VM that takes the name', async () => {
    const intended = await recordVm('stopped', { name: 'api' });
    const other = await recordVm('stopped');
    const { vms } = start();
    await expect.poll(async () => (await vms.get('web', signal)).status.state, POLL_OPTIONS).toBe('stopped');
    const input = { name: 'web', confirm: 'web' };
    await expect(vms.delete({ ...input, expectedId: intended.id }, request())).rejects.toThrow(
      'another VM has its name',
    );
    expect((await listRecords()).map(({ task }) => task)).toEqual([null, null]);
    expect(await vms.delete({ ...input, expectedId: other.id }, request())).toMatchObject({ name: 'web' });
  });

  it('keeps the status while the node is offline, and takes effect once', async () => {
    const { id } = await recordVm('running', {}, { metadata: { createdBySet: 'site', labels: { app: 'web' } } });
    const replica = start();
    const { resourceVersion } = (await replica.vms.get('web', signal)).metadata;
    await expect.poll(async () => (await replica.vms.get('web', signal)).status.state, POLL_OPTIONS).toBe('running');
    n1.isAlive = false;
    const change = await replica.vms.rename({ ...TO_API, resourceVersion }, request('once'));
    expect(change).toMatchObject({ name: 'api', jobId: null, warnings: [{ code: 'LEFT_MANIFEST_SET' }] });
    expect(await replica.vms.get('api', signal)).toMatchObject({
      metadata: { id, labels: { app: 'web' } },
      status: { state: 'running' },
    });
    expect((await listRecords())[0]?.metadata?.createdBySet).toBeUndefined();

    await recordVm('stopped');
    const retried = await replica.vms.rename({ ...TO_API, resourceVersion }, request('once'));
    expect(retried.generation).toBe(change.generation);
    n1.isAlive = true;
    replica.reconnect(n1);
    await expectApplied(replica, change);
    expect(n1.vms.get(id)).toMatchObject({ state: 'running', spec: { name: 'api' } });
    expect(await listNames()).toEqual(['api', 'web']);
    expect(await readEvents()).toMatchObject([{ type: 'vm.renamed', subject: 'api', subjectId: id }]);
  });

  it('is rejected for a taken name, an outdated version and a VM with an active job', async () => {
    await recordVm('running');
    await recordVm('stopped', { name: 'db' });
    const { vms } = start();
    const rename = (input: object) => expect(vms.rename({ ...TO_API, ...input }, request())).rejects;
    await rename({ newName: 'db' }).toMatchObject({ code: 'CONFLICT', message: 'VM db already exists' });
    await rename({ resourceVersion: '1' }).toMatchObject({ code: 'CONFLICT' });
    const resize = createLatch<void>();
    n1.beforeResize = () => resize.wait(signal);
    await vms.resize({ name: 'web', disk: 0, sizeBytes: 2 ** 21 }, request());
    await rename({}).toMatchObject({ code: 'VM_BUSY' });
    resize.resolve();
  });

  it('keeps the claim of an HA VM, which then fails over under its new name', async () => {
    const { id } = await recordVm('running', { ha: true });
    const replica = start();
    await replica.hold('n1', { id, run: 'first', isHeld: true });
    const claim = await createClaimsStore(server.client).get(id, signal);
    n1.isAlive = false;
    await replica.vms.rename(TO_API, request());
    expect(await createClaimsStore(server.client).get(id, signal)).toEqual(claim);
    await replica.release('n1', { id, run: 'first' });
    await expect.poll(() => n2.vms.get(id), POLL_OPTIONS).toMatchObject({ state: 'running', spec: { name: 'api' } });
    await expect.poll(listRecords, POLL_OPTIONS).toMatchObject([{ change: { state: 'applied' } }]);

    n1.vms.set(id, { spec: buildSpec({ id, ha: true }), fence: '1', state: 'crashed' });
    n1.isAlive = true;
    replica.reconnect(n1);
    await expect.poll(() => n1.vms.has(id), POLL_OPTIONS).toBe(false);
    expect(await listRecords()).toMatchObject([{ node: 'n2', spec: { id, name: 'api' } }]);
  });

  it('is followed by spread rules, also by one that is older than the VM', async () => {
    await recordVm('stopped', { name: 'early', placement: { ...NO_PLACEMENT_RULES, spread: ['web'] } });
    await recordVm('stopped', { name: 'late' });
    await recordVm('running');
    const replica = start();
    const { vms } = replica;
    await expectApplied(replica, await vms.update({ name: 'late', spec: { spread: ['web'] } }, request()));
    await vms.rename(TO_API, request());
    await recordVm('stopped');
    for (const name of ['early', 'late']) expect((await vms.get(name, signal)).spec.spread).toEqual(['api']);
    expect(JSON.stringify(await vms.explain('early', signal))).toContain('early should not share a host with api');
  });
});

describe('a move', () => {
  it('lists all blockers, and changes nothing', async () => {
    await recordShop({ pools: ['local'], quota: { cpus: 1 } });
    const disks = buildSpec().disks.map((disk) => ({ ...disk, image: 'private' }));
    await recordVm('running', { cpus: 2, disks });
    await recordVm('stopped', { name: 'web.shop', project: 'shop' });
    const { vms } = start();
    const { blockers, quotas } = await vms.planMove(TO_SHOP, signal);
    const codes = ['VM_STATE', 'CONFLICT', 'IN_USE', 'PROJECT_RESTRICTED', 'QUOTA_EXCEEDED'];
    expect(blockers.map(({ id }) => id)).toEqual(codes);
    expect(quotas).toMatchObject([
      { project: 'default', before: { cpus: 2 }, after: { cpus: 0 } },
      { project: 'shop', before: { cpus: 1 }, after: { cpus: 3 }, limits: { cpus: 1 } },
    ]);
    await expect(vms.move(TO_SHOP, request())).rejects.toMatchObject({ code: 'VM_STATE' });
    n1.isAlive = false;
    expect((await vms.planMove(TO_SHOP, signal)).blockers[0]?.id).toBe('NODE_UNREACHABLE');
    expect(await listNames()).toEqual(['web', 'web.shop']);
  });

  it('cannot exceed a quota together with a move on another replica', async () => {
    await recordShop({ quota: { vms: 1 } });
    for (const name of ['a', 'b']) await recordVm('stopped', { name });
    const moves = ['a', 'b'].map((name) => start().vms.move({ ...TO_SHOP, name }, request()));
    const rejected = (await Promise.allSettled(moves)).filter(({ status }) => status === 'rejected');
    expect(rejected).toMatchObject([{ reason: { code: 'QUOTA_EXCEEDED' } }]);
  });

  it('leaves no reference between the two projects', async () => {
    await recordShop();
    const db = await recordVm('stopped', { name: 'db', placement: { ...NO_PLACEMENT_RULES, spread: ['web'] } });
    const iso = { image: 'installer', volume: { pool: SHARED_POOL, name: 'installer.iso', format: 'raw' } } as const;
    const { id } = await recordVm('stopped', { iso, placement: { ...NO_PLACEMENT_RULES, spread: [db.id] } });
    const replica = start();
    const { vms } = replica;
    const input = { ...TO_SHOP, newName: 'front' };
    const notes = (await vms.planMove(input, signal)).notes.join('\n');
    expect(notes).toMatch(/no longer kept apart from VM db\.\nISO image installer is ejected/);
    const readRevision = async (name: string) =>
      (await createVmsStore(resources()).get(name, signal))?.modRevision ?? 0n;
    const revisionBefore = await readRevision('web');
    const change = await vms.move(input, request('once'));
    expect(await vms.move(input, request('once'))).toEqual(change);
    await expectApplied(replica, change);

    const moved = await vms.get('front.shop', signal);
    expect(moved).toMatchObject({ metadata: { id, project: 'shop' }, status: { state: 'stopped' } });
    expect([moved.spec.iso, moved.spec.spread, (await vms.get('db', signal)).spec.spread]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect(n1.vms.get(id)?.spec).toMatchObject({ name: 'front.shop', project: 'shop' });
    const onNode = verifyVm(FAKE_CLUSTER_KEY, { id, node: 'n1', signed: n1.vms.get(id)?.signed });
    expect(onNode).toMatchObject({
      spec: { project: 'shop' },
      order: expect.toSatisfy((order) => order > revisionBefore),
    });
    const details = Object.fromEntries((await readEvents()).map(({ project, detail }) => [project, detail]));
    expect(details).toEqual({
      default: 'VM web was moved to another project by ada',
      shop: 'VM front.shop was moved here from another project by ada',
    });
  });
});

describe('a restored record', () => {
  const restore = async (expected: Record<string, string>, unmanagedCount = 0) => {
    await start({ generation: 2 }).restoreHold.untilEnded(signal);
    expect(Object.fromEntries((await listRecords()).map(({ spec }) => [spec.name, spec.id]))).toEqual(expected);
    const running = Array(Object.keys(expected).length + unmanagedCount).fill('running');
    expect([...n1.vms.values()].map(({ state }) => state)).toEqual(running);
  };
  const moveToShop = (spec: VmSpec) => ({ ...spec, name: `${spec.name}.shop`, project: 'shop' });

  it('follows a later rename, next to a VM that was created later', async () => {
    const web = await recordVm('running');
    const later = buildSpec({ name: 'later' });
    runSignedVm(n1, { ...web, name: 'api' });
    runSignedVm(n1, later);
    await restore({ api: web.id, later: later.id });
  });

  it('follows two VMs that have swapped their names', async () => {
    const web = await recordVm('running');
    const db = await recordVm('running', { name: 'db' });
    runSignedVm(n1, { ...web, name: 'db' });
    runSignedVm(n1, { ...db, name: 'web' });
    await restore({ db: web.id, web: db.id });
  });

  it('follows a later move, even if a newer VM has the name in that project', async () => {
    const web = await recordVm('running');
    const other = await recordVm('running', { name: 'web.shop', project: 'shop' });
    runSignedVm(n1, moveToShop(web));
    await restore({ [`web-${web.id.slice(0, 8)}.shop`]: web.id, 'web.shop': other.id });
  });

  it('gets no other project unless the cluster has signed a later move of that VM to that project', async () => {
    const unsigned = await recordVm('running', { name: 'unsigned' });
    const earlier = await recordVm('running', { name: 'earlier' });
    const borrowed = await recordVm('running', { name: 'borrowed' });
    const redirected = await recordVm('running', { name: 'redirected' });
    n1.vms.set(unsigned.id, { spec: moveToShop(unsigned), fence: '1000000', state: 'running' });
    runSignedVm(n1, moveToShop(earlier), { order: 1n });
    const { signed } = runSignedVm(fakeNode('n1'), moveToShop(unsigned));
    n1.vms.set(borrowed.id, { spec: moveToShop(borrowed), fence: '1000000', state: 'running', signed });
    const forged = runSignedVm(n1, moveToShop(redirected));
    forged.signed = forged.signed && { ...forged.signed, content: forged.signed.content.replaceAll('shop', 'blog') };
    // An invalid signature may be a real one with an unknown key, so the old project does not keep those VMs either.
    await restore({ unsigned: unsigned.id, earlier: earlier.id }, 2);
  });

  it('keeps a name and a project that the node has not received', async () => {
    const api = await recordVm('running', { name: 'api' });
    const db = await recordVm('running', { name: 'db.shop', project: 'shop' });
    runSignedVm(n1, { ...api, name: 'web' }, { order: 1n });
    runSignedVm(n1, { ...db, name: 'db', project: 'default' }, { order: 1n });
    await restore({ api: api.id, 'db.shop': db.id });
  });
});
