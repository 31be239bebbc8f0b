/** Tests the limits of projects under concurrent requests on several replicas, against real etcd and with a fake node. */

import { createHash, randomUUID } from 'node:crypto';
import { projectKind } from '@quorate/core/api/projects';
import { vmKind } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { MIB } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { commit } from '../../../platform/store/txn';
import { requireEmpty } from '../../projects/contents';
import { fakeNode, startReplica } from '../../vms/testing/fake-nodes';
import { createProjectsStore } from '../definitions/project';
import { createVmsStore } from '../definitions/vm';

const POLL = { timeout: 30_000 };
const EXTENDED = { tags: ['extended'] };
const { signal } = new AbortController();
type Replica = ReturnType<typeof startReplica>;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.145' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const request = (key: string = randomUUID()) => {
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return { actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false }, audit: { change: () => undefined } };
};
const shop = (quota: object) => ({ name: 'shop', spec: projectKind.spec.parse({ quota, pools: ['nas'] }) });
const createVm = ({ vms }: Replica, name: string, key?: string) => {
  const metadata = { name: `${name}.shop`, project: 'shop' };
  const spec = { cpus: 2, memory: '32MiB', diskSize: '1MiB', nics: [], powerState: 'stopped' };
  return vms.create(vmKind.createSchema.parse({ metadata, spec }), request(key));
};
const toOutcome = (call: Promise<unknown>) =>
  call.then(
    () => 'accepted',
    (error: unknown) => toAppError(error).code,
  );
const openResources = () => createResources({ etcd: server.client });
const waitForJobs = () =>
  expect
    .poll(
      async () => (await createVmsStore(openResources()).read(signal)).all().every(({ value }) => value.task?.isDone),
      POLL,
    )
    .toBe(true);

const setUp = async (quota: object, poolBytes?: number) => {
  const node = fakeNode('n1');
  if (poolBytes !== undefined)
    node.registerHandlers = ({ handle }) =>
      handle(poolCalls.space, async () => ({ freeBytes: poolBytes, totalBytes: poolBytes, volumes: 0 }));
  const addReplica = (beforeCommit = async (): Promise<unknown> => undefined) =>
    startReplica(server.client, { nodes: [node], beforeCommit });
  const replica = addReplica();
  await replica.projects.create({ metadata: { name: 'shop' }, spec: shop(quota).spec }, request());
  return { node, replica, addReplica, readUsed: async () => (await replica.projects.get('shop', signal)).status.used };
};

describe('the quota of a project', () => {
  const expectAccepted = async (quota: object, count: number) => {
    const { replica, addReplica, readUsed } = await setUp(quota);
    const replicas = [replica, addReplica(), addReplica()];
    const calls = Array.from({ length: 20 }, (_, index) => createVm(replicas[index % 3] as Replica, `vm${index}`));
    const outcomes = await Promise.all(calls.map(toOutcome));
    expect(outcomes.filter((outcome) => outcome !== 'accepted')).toEqual(Array(20 - count).fill('QUOTA_EXCEEDED'));
    expect(await readUsed()).toEqual({
      vms: count,
      cpus: 2 * count,
      memoryBytes: 32 * MIB * count,
      diskBytes: MIB * count,
    });
  };

  // The replicas plan in step, so a multiple of three would pass even without the allocation guard.
  it('admits exactly as many of 20 concurrent VMs on three replicas as fit', () => expectAccepted({ vms: 4 }, 4));

  describe('under 20 concurrent requests', EXTENDED, () => {
    it.each([
      [{ vms: 20 }, 20],
      [{ cpus: 9 }, 4],
      [{ memory: '64MiB' }, 2],
      [{ disk: '5MiB' }, 5],
    ])('with %j admits %i VMs', expectAccepted);
  });

  it('applies to a request that was planned before the quota was set', async () => {
    const { replica, addReplica } = await setUp({});
    const slow = addReplica(() => replica.projects.update(shop({ vms: 0 }), request()));
    expect(await toOutcome(createVm(slow, 'web'))).toBe('QUOTA_EXCEEDED');
  });

  it('reserves the space of a resize before the disk grows, and releases the space after a failure', async () => {
    const { node, replica, addReplica, readUsed } = await setUp({ disk: '6MiB' });
    await Promise.all([createVm(replica, 'web'), createVm(replica, 'db')]);
    await waitForJobs();
    let isPoolFull = false;
    node.beforeResize = () => {
      throw new AppError(isPoolFull ? 'POOL_FULL' : 'NODE_UNREACHABLE', { message: 'the resize failed' });
    };
    const resize = ({ vms }: Replica, name: string) => vms.resize({ name, disk: 0, sizeBytes: 4 * MIB }, request());
    const slow = addReplica(() => resize(replica, 'db.shop'));
    expect(await toOutcome(resize(slow, 'web.shop'))).toBe('QUOTA_EXCEEDED');
    expect(await readUsed()).toMatchObject({ diskBytes: 5 * MIB });
    isPoolFull = true;
    await expect.poll(readUsed, POLL).toMatchObject({ diskBytes: 2 * MIB });
  });

  it('rejects a snapshot that could exceed the disk quota', async () => {
    const { replica } = await setUp({ disk: '1MiB' });
    await createVm(replica, 'web');
    await waitForJobs();
    await expect(replica.vms.snapshot({ name: 'web.shop', snapshot: 'first' }, request())).rejects.toThrow(
      'disk space quota',
    );
  });

  it('admits only one of two concurrent edits, and never prevents downsizing', EXTENDED, async () => {
    const { replica, addReplica, readUsed } = await setUp({ cpus: 5 });
    await Promise.all([createVm(replica, 'web'), createVm(replica, 'db')]);
    await waitForJobs();
    const edit = ({ vms }: Replica, name: string, cpus: number) =>
      toOutcome(vms.update({ name, spec: { cpus } }, request()));
    const outcomes = await Promise.all([edit(replica, 'web.shop', 3), edit(addReplica(), 'db.shop', 3)]);
    expect(outcomes.sort()).toEqual(['QUOTA_EXCEEDED', 'accepted']);
    await replica.projects.update(shop({ vms: 0, cpus: 0 }), request());
    await Promise.all([edit(replica, 'web.shop', 1), edit(replica, 'db.shop', 1)]);
    expect(await readUsed()).toMatchObject({ cpus: 2 });
  });

  it('counts a retried request once', EXTENDED, async () => {
    const { replica, addReplica } = await setUp({ vms: 1 });
    const [first, second] = await Promise.all([replica, addReplica()].map((entry) => createVm(entry, 'web', 'same')));
    expect(second).toEqual(first);
  });
});

describe("a project's share of a storage pool", () => {
  // Each VM counts with its disk of 1 MiB and an overhead of 16 MiB, so two of them fit into half of the pool.
  const POOL_BYTES = 80 * MIB;

  it('admits as many concurrent VMs on three replicas as fit, until an administrator raises the budget', async () => {
    const { replica, addReplica } = await setUp({}, POOL_BYTES);
    const replicas = [replica, addReplica(), addReplica()];
    const calls = Array.from({ length: 6 }, (_, index) => createVm(replicas[index % 3] as Replica, `vm${index}`));
    const outcomes = await Promise.all(calls.map(toOutcome));
    expect(outcomes.filter((outcome) => outcome !== 'accepted')).toEqual(Array(4).fill('QUOTA_EXCEEDED'));
    await expect(createVm(replica, 'web')).rejects.toMatchObject({
      hint: expect.stringMatching(/storage pool nas.*--budget poolPercent=LIMIT/),
    });
    const spec = projectKind.spec.parse({ pools: ['nas'], budgets: { poolPercent: 200 } });
    await replica.projects.update({ name: 'shop', spec }, request());
    expect(await toOutcome(createVm(replica, 'web'))).toBe('accepted');
  });

  it('counts snapshots and larger disks before their jobs run', async () => {
    const { replica } = await setUp({}, POOL_BYTES);
    await Promise.all([createVm(replica, 'web'), createVm(replica, 'db')]);
    await waitForJobs();
    const resize = (sizeBytes: number) => replica.vms.resize({ name: 'web.shop', disk: 0, sizeBytes }, request());
    const exceeded = { code: 'QUOTA_EXCEEDED', data: { budget: 'poolPercent' } };
    await expect(replica.vms.snapshot({ name: 'db.shop', snapshot: 'a' }, request())).rejects.toMatchObject(exceeded);
    await expect(resize(8 * MIB)).rejects.toMatchObject(exceeded);
    expect(await toOutcome(resize(7 * MIB))).toBe('accepted');
  });
});

describe('the deletion of a project', () => {
  it('fails a concurrent request to create a VM', async () => {
    const { replica, addReplica } = await setUp({});
    const slow = addReplica(() => replica.projects.delete({ name: 'shop' }, request()));
    await expect(createVm(slow, 'web')).rejects.toThrow('project shop does not exist');
  });

  it('fails if a VM is created after the project was found empty', async () => {
    const { replica } = await setUp({});
    const resources = openResources();
    const compares = await requireEmpty(resources, 'shop', signal);
    await createVm(replica, 'web');
    expect((await commit(resources, { compares, then: createProjectsStore(resources).remove('shop') })).ok).toBe(false);
    await expect(replica.projects.checkDelete('shop', signal)).rejects.toThrow('still contains VMs (web.shop)');
    await expect(replica.projects.delete({ name: 'shop' }, request())).rejects.toThrow('still contains VMs (web.shop)');
  });
});
