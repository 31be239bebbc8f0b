/** Tests the restore of a backup that is older than a move, against real etcd and with fake nodes. */
import { createHash, randomUUID } from 'node:crypto';
import { projectKind } from '@quorate/core/api/projects';
import { AppError } from '@quorate/core/errors/app-error';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { findLockReason, findRestartProblem } from '@quorate/core/vms/unmet-spec';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createProjectsStore } from '../../resources/definitions/project';
import { createVmsStore, requireCurrentRecord, type VmRecord } from '../../resources/definitions/vm';
import { type FakeNode, fakeNode, LEASE_SECONDS, runSignedVm, SHARED_POOL, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const POLL = { timeout: 45_000, interval: 20 };
const MOVED = 'an administrator must choose its project';
const TO_SHOP = { name: 'web', toProject: 'shop' };
const SITE_OPTIONS = { backup: null, lostNodes: ['n1'], start: false, scan: true, includeDeleted: false };

let server: ServiceEtcd;
let n1: FakeNode;
let n2: FakeNode;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.177' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  n2 = { ...fakeNode('n2'), moveMarks: n1.moveMarks };
  const { spec } = projectKind.createSchema.parse({ metadata: { name: 'shop' }, spec: { pools: ['*'] } });
  const shop = { v: 1, id: randomUUID(), name: 'shop', createdAt: null, createdBy: null, spec } as const;
  await write(createProjectsStore(resources()).put(shop));
});

const request = (key: string = randomUUID()) => {
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return { actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false } };
};
const resources = () => createResources({ etcd: server.client });
const write = (op: Op) => server.client.txn({ compares: [], then: [op] });
const readVm = (name: string) => createVmsStore(resources()).get(name, signal);
const startRestored = () => startReplica(server.client, { nodes: [n1, n2], generation: 2, fenceOffset: 10n ** 9n });

const buildDisk = (name: string) =>
  ({ volume: { pool: SHARED_POOL, name, format: 'qcow2' }, sizeBytes: 2 ** 20, image: null }) as const;
const buildSpec = (fields: Partial<VmSpec>): VmSpec => ({
  ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null },
  disks: [buildDisk('system')],
  unusedDisks: [{ ...buildDisk('detached'), slot: 1 }],
  ...{ nics: [], ha: true, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada', ...fields },
});
const recordVm = async (fields: Partial<VmSpec>, desired: VmRecord['desired'] = 'stopped') => {
  const spec = buildSpec(fields);
  await write(createVmsStore(resources()).put({ v: 1, spec, node: 'n1', desired, task: null, generation: 1 }));
  return (await readVm('web')) ?? expect.unreachable();
};
/** Records a VM as a cluster backup has it. The VM was then moved, and its node has died. */
const recordMovedVm = async (fields: Partial<VmSpec>, desired?: VmRecord['desired']) => {
  const vm = await recordVm(fields, desired);
  n1.moveMarks.set('detached', { order: String(vm.modRevision), node: 'n1', project: 'shop' });
  n1.isAlive = false;
  return vm;
};
const failToRead: NonNullable<FakeNode['registerHandlers']> = ({ handle }) =>
  handle(volumeCalls.readMoveMark, () => Promise.reject(new AppError('POOL_UNUSABLE', { message: 'not mounted' })));

describe('a move', () => {
  it('marks all volumes with an order that only the earlier records do not exceed', async () => {
    const { value, modRevision } = await recordVm({});
    n1.vms.set(value.spec.id, { spec: value.spec, fence: '1', state: 'stopped' });
    await startReplica(server.client, { nodes: [n1, n2] }).vms.move(TO_SHOP, request());
    const mark = { order: String(modRevision), node: 'n1', project: 'shop' };
    expect(Object.fromEntries(n1.moveMarks)).toEqual({ system: mark, detached: mark });

    n1.isAlive = false;
    const change = await startRestored().vms.stop({ name: 'web.shop', force: true }, request());
    expect(change.name).toBe('web.shop');
  });

  it('does not happen if a volume cannot be marked', async () => {
    const { value } = await recordVm({});
    n1.vms.set(value.spec.id, { spec: value.spec, fence: '1', state: 'stopped' });
    n1.registerHandlers = ({ handle }) =>
      handle(volumeCalls.writeMoveMark, () => Promise.reject(new AppError('POOL_FULL', { message: 'full' })));
    const { vms } = startReplica(server.client, { nodes: [n1, n2] });
    await expect(vms.move(TO_SHOP, request())).rejects.toMatchObject({ code: 'POOL_FULL' });
    expect(await readVm('web.shop')).toBeNull();
  });

  it('does not lock a VM on its node after a restore if it failed after the marks were written', async () => {
    const { value, modRevision } = await recordVm({});
    runSignedVm(n1, value.spec, { order: modRevision }).state = 'stopped';
    n1.moveMarks.set('system', { order: String(modRevision), node: 'n1', project: 'shop' });
    startRestored();
    await expect.poll(async () => (await readVm('web'))?.value.generation, POLL).toBe(2);
    expect((await readVm('web'))?.value.laterMove).toBeUndefined();
  });
});

describe('a record that is older than a move', () => {
  it.each([
    ['shop', 'web.shop'],
    ['default', 'web'],
  ])('is not used until an administrator chooses project %s', async (toProject, name) => {
    const { value } = await recordMovedVm({}, 'running');
    const replica = startRestored();
    const { vms } = replica;
    await expect(vms.start({ name: 'web' }, request())).rejects.toThrow(MOVED);
    replica.skipTime(LEASE_SECONDS * 1_000);
    const readStatus = async () => (await vms.get('web', signal)).status;
    await expect.poll(async () => findRestartProblem(await readStatus()) ?? '', POLL).toContain(MOVED);
    expect(JSON.stringify(await readStatus())).not.toContain('shop');
    await expect(vms.delete({ name: 'web', confirm: 'web' }, request())).rejects.toThrow(MOVED);
    const held = (await readVm('web')) ?? expect.unreachable();
    expect(() => requireCurrentRecord(held.value, 2)).toThrow('has not been located');
    expect(n2.vms.size).toBe(0);

    const { notes, blockers } = await vms.planMove({ name: 'web', toProject }, signal);
    expect([notes[0], blockers]).toEqual([expect.stringContaining('moved to project shop'), []]);
    const change = await vms.move({ name: 'web', toProject }, request());
    expect(change.name).toBe(name);
    await expect
      .poll(() => n2.vms.get(value.spec.id), POLL)
      .toMatchObject({ state: 'running', spec: { name, project: toProject } });
  });

  it('is not used while no node can read the marks', async () => {
    await recordMovedVm({});
    n1.registerHandlers = failToRead;
    n2.registerHandlers = failToRead;
    await expect(startRestored().vms.start({ name: 'web' }, request())).rejects.toThrow('cannot be verified');
  });

  it('follows the signed copy when the node returns', async () => {
    const { value, modRevision } = await recordMovedVm({});
    const moved = { ...value.spec, name: 'web.shop', project: 'shop' };
    runSignedVm(n1, moved, { order: modRevision + 1n }).state = 'stopped';
    const replica = startRestored();
    await expect(replica.vms.start({ name: 'web' }, request())).rejects.toThrow(MOVED);
    n1.isAlive = true;
    replica.reconnect(n1);
    await expect.poll(async () => (await readVm('web.shop'))?.value.generation, POLL).toBe(2);
  });

  it('is not created from the copy on a node that the VM had left', async () => {
    runSignedVm(n2, buildSpec({}), { order: 5n }).state = 'crashed';
    n2.moveMarks.set('system', { order: '9', node: 'n1', project: 'shop' });
    const { vms } = startRestored();
    await expect.poll(async () => (await vms.listUnmanaged(signal)).items, POLL).toMatchObject([{ reason: 'moved' }]);
    expect(await readVm('web')).toBeNull();
  });

  it('does not get its surviving disks from a site restore until an administrator has moved it', async () => {
    const { value } = await recordMovedVm({ ha: false });
    n2.registerHandlers = ({ handle }) => handle(volumeCalls.inspect, async () => ({ sizeBytes: 1, freeBytes: 1 }));
    const { vms, lostVms } = startRestored();
    const readLock = async (name: string) => findLockReason((await vms.get(name, signal)).status);
    await expect.poll(async () => (await readLock('web')) ?? '', POLL).toContain('quorate vm move web --to-project');
    const recover = async (name: string) => {
      await lostVms.markLost((await readVm(name))?.value ?? expect.unreachable(), signal);
      return lostVms.recover({ ...SITE_OPTIONS, name }, { actor: { name: 'ada' }, signal });
    };
    await expect(recover('web')).rejects.toThrow(MOVED);
    // A request of the old project must not make the record look newer than the move.
    await vms.stop({ name: 'web', force: true }, request());
    await expect(recover('web')).rejects.toThrow(MOVED);
    await expect(vms.pause({ name: 'web' }, request())).rejects.toThrow(MOVED);

    const change = await vms.move(TO_SHOP, request());
    expect(await vms.wait({ ...change, waitMs: 45_000 }, { signal })).toMatchObject({ state: 'applied' });
    expect(await readLock('web.shop')).toBeNull();
    expect((await recover('web.shop')).changes).toEqual(['VM web.shop uses its existing disks, not a backup.']);
    await expect.poll(() => n2.vms.get(value.spec.id)?.spec.project, POLL).toBe('shop');
  });
});
