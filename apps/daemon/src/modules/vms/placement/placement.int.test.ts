/** Tests how VMs are placed, against real etcd and with fake nodes. */

import { createHash } from 'node:crypto';
import { PlanVmImportInputSchema } from '@quorate/core/api/vm-import';
import { vmKind } from '@quorate/core/api/vms';
import { parseOvf } from '@quorate/core/ova/ovf';
import { buildOvf } from '@quorate/core/ova/testing/ovf-fixtures';
import { exampleCephState } from '@quorate/core/storage/example-state';
import { MIB } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import type * as z from 'zod';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import { fakeNode, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.41' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

type Replica = ReturnType<typeof startReplica>;
const store = () => createVmsStore(createResources({ etcd: server.client }));
const requestWithKey = (key: string) => {
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return { actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false } };
};
type NewVm = z.input<typeof vmKind.spec> & { readonly name: string; readonly labels?: Record<string, string> };
const create = (replica: Replica, { name, labels, ...spec }: NewVm) => {
  const input = vmKind.createSchema.parse({ metadata: { name, labels }, spec: { pool: 'nas', nics: [], ...spec } });
  return replica.vms.create(input, requestWithKey(name));
};
const readRecord = async (name: string) => (await store().get(name, signal))?.value;
const untilApplied = (name: string) =>
  expect.poll(() => readRecord(name), { timeout: 45_000 }).toMatchObject({ change: { state: 'applied' } });
const untilIdle = (name: string) =>
  expect.poll(() => readRecord(name), { timeout: 45_000 }).toMatchObject({ task: { isDone: true } });

describe('creating VMs', () => {
  const expectNodesFilledExactly = async (vmsPerNode: number): Promise<void> => {
    const nodes = ['n1', 'n2', 'n3', 'n4'].map(fakeNode);
    const first = startReplica(server.client, { nodes });
    const second = startReplica(server.client, { nodes });
    // Each node has 3,584 MiB for VMs.
    const memory = `${3_500 / vmsPerNode}MiB`;
    const requestCount = vmsPerNode * nodes.length;
    await Promise.all(
      Array.from({ length: requestCount }, (_, index) =>
        create(index % 2 === 0 ? first : second, { name: `vm${index}`, memory, ha: true }),
      ),
    );
    const cache = await store().read(signal);
    expect(nodes.map(({ name }) => cache.find('node', name).length)).toEqual(nodes.map(() => vmsPerNode));
    await expect(create(first, { name: 'extra', memory })).rejects.toMatchObject({ code: 'NODE_UNSCHEDULABLE' });
    // Without the queue, each request would compete with all the others.
    expect(first.commitAttempts() + second.commitAttempts()).toBeLessThan(5 * requestCount);
  };

  it('fills the nodes exactly when 20 requests reach two replicas concurrently', () => expectNodesFilledExactly(5));

  it('fills the nodes exactly with 100 concurrent requests', { tags: ['extended'], timeout: 180_000 }, () =>
    expectNodesFilledExactly(25),
  );

  it('rejects a stopped VM that is too large for every node, also in an edit', async () => {
    const large = { ...fakeNode('large'), memoryBytes: 8_192 * MIB, isAlive: false };
    const replica = startReplica(server.client, { nodes: [fakeNode('small'), large] });
    const tooLarge = { memory: '8000MiB' };
    const message = 'VM db requires 8000 MiB of memory, but the largest host provides 7680 MiB';
    await expect(create(replica, { name: 'db', ...tooLarge, powerState: 'stopped' })).rejects.toThrow(message);
    await create(replica, { name: 'db', memory: '7680MiB', powerState: 'stopped' });
    await untilIdle('db');
    await expect(replica.vms.update({ name: 'db', spec: tooLarge }, requestWithKey('grow'))).rejects.toThrow(message);
    // A VM that has become too large can still be edited.
    large.memoryBytes = 4_096 * MIB;
    await replica.vms.update({ name: 'db', spec: { startOrder: 1 } }, requestWithKey('reorder'));
    expect((await readRecord('db'))?.spec).toMatchObject({ memoryBytes: 7_680 * MIB, startOrder: 1 });
  });

  it('rejects high availability if any node has an unsafe mount of the pool', async () => {
    const replica = startReplica(server.client, { nodes: [fakeNode('n1'), { ...fakeNode('n2'), haProblem: 'NFS 3' }] });
    const rejection = { code: 'POOL_UNSAFE_FOR_HA', message: expect.stringContaining('NFS 3') };
    await expect(create(replica, { name: 'a', ha: true })).rejects.toMatchObject(rejection);
    await create(replica, { name: 'a', powerState: 'stopped' });
    await untilIdle('a');
    await expect(replica.vms.update({ name: 'a', spec: { ha: true } }, requestWithKey('edit'))).rejects.toMatchObject(
      rejection,
    );
  });

  it('asks only the best node for its free space, and other nodes if its pool is full', async () => {
    const getFreeBytes = vi.fn((_node: string) => 2 ** 40);
    const nodes = ['n1', 'n2', 'n3'].map((name) => ({ ...fakeNode(name), getFreeBytes: () => getFreeBytes(name) }));
    const replica = startReplica(server.client, { nodes });
    expect(await create(replica, { name: 'a', ha: true })).toMatchObject({ node: 'n1' });
    expect(new Set(getFreeBytes.mock.calls.flat())).toEqual(new Set(['n1']));
    getFreeBytes.mockReturnValueOnce(0);
    expect(await create(replica, { name: 'b', ha: true })).toMatchObject({ node: 'n3' });
    getFreeBytes.mockReturnValue(0);
    await expect(create(replica, { name: 'c' })).rejects.toMatchObject({ code: 'POOL_FULL' });
  });
});

describe('placement rules', () => {
  const labeledNodes = () =>
    ['n1', 'n2', 'n3', 'n4'].map((name) => ({ ...fakeNode(name), labels: { disk: name === 'n2' ? 'hdd' : 'ssd' } }));
  const placement = { requiredNodeSelectors: ['disk=ssd'], requiredAntiAffinity: ['app=db'] };

  /** Puts db1 on n1, db2 on n3 and a large VM on n4. Without its rules, db1 would prefer n2 and n3 to n4. */
  const startCluster = async () => {
    const nodes = labeledNodes();
    const replica = startReplica(server.client, { nodes });
    await create(replica, { name: 'large', ha: true, memory: '2GiB', node: 'n4' });
    expect(await create(replica, { name: 'db1', ha: true, placement })).toMatchObject({ node: 'n1' });
    await create(replica, { name: 'db2', ha: true, labels: { app: 'db' }, node: 'n3' });
    await Promise.all(['large', 'db1', 'db2'].map(untilIdle));
    return { nodes, replica };
  };

  it('hold at creation and migration, and are explained', async () => {
    const { replica } = await startCluster();
    await expect(create(replica, { name: 'db3', labels: { app: 'db' }, node: 'n1' })).rejects.toThrow(
      'db1 has the anti',
    );
    await expect(create(replica, { name: 'db3', placement, node: 'n3' })).rejects.toThrow('n3 has VM db2');
    await expect(replica.vms.migrate({ name: 'db1', node: 'n2' }, requestWithKey('a'))).rejects.toThrow('disk=ssd');
    expect((await replica.vms.explain('db1', signal)).nodes).toMatchObject([
      { node: 'n1', verdict: 'chosen', rank: 1 },
      { node: 'n4', verdict: 'suitable', rank: 2 },
      { node: 'n2', verdict: 'rejected', reasons: ['n2 does not match the host selector "disk=ssd"'] },
      { node: 'n3', verdict: 'rejected', reasons: [expect.stringContaining('n3 has VM db2')] },
    ]);
    expect(await replica.vms.migrate({ name: 'db1' }, requestWithKey('b'))).toMatchObject({ node: 'n4' });
  });

  it('hold when a node is drained', async () => {
    const { replica } = await startCluster();
    const { tasks } = await replica.drain({ name: 'n1' }, requestWithKey('drain'));
    expect(tasks).toMatchObject([{ name: 'db1', node: 'n4' }]);
  });

  it('hold at failover, as the simulation predicts', async () => {
    const { nodes, replica } = await startCluster();
    expect(
      await replica.vms.simulateFailure({ nodes: ['n1'], replicas: [], isQuorumLost: false }, signal),
    ).toMatchObject({
      vms: [{ name: 'db1', restartsOn: 'n4' }],
      canRestartAllHaVms: true,
    });
    expect((await replica.predictFailovers(undefined, signal)).vms).toContainEqual(
      expect.objectContaining({ name: 'db1', hasSharedDisks: true, failover: { kind: 'restart', node: 'n4' } }),
    );
    for (const node of nodes) node.isAlive = node.name !== 'n1';
    const claims = createClaimsStore(server.client);
    const claim = await claims.get((await readRecord('db1'))?.spec.id ?? '', signal);
    await server.client.leaseRevoke(claim?.lease ?? 0n);
    await expect.poll(() => readRecord('db1'), { timeout: 45_000 }).toMatchObject({ node: 'n4' });
  });

  it('do not hide the loss of replicated storage from the simulation and the prediction', async () => {
    const replicatedPool = { name: 'nas', state: exampleCephState() };
    const replica = startReplica(server.client, { nodes: labeledNodes(), replicatedPool });
    await create(replica, { name: 'db', ha: true, node: 'n4' });
    await untilIdle('db');
    const simulate = (...nodes: string[]) =>
      replica.vms.simulateFailure({ nodes, replicas: [], isQuorumLost: false }, signal);
    expect(await simulate('n1', 'n4')).toMatchObject({ canRestartAllHaVms: true });
    const cut = async (from: string, ...others: string[]) => {
      const links = others.map((to) => ({ from, to }));
      return (await replica.vms.simulateFailure({ nodes: [], replicas: [], isQuorumLost: false, links }, signal)).vms;
    };
    expect(await cut('n1', 'n2')).toEqual([]);
    expect(await cut('n4', 'n1', 'n2')).toMatchObject([{ restartsOn: null, problem: expect.stringContaining('link') }]);
    expect(await cut('n1', 'n2', 'n3')).toEqual([]);
    expect(await cut('n4', 'n1', 'n2', 'n3')).toMatchObject([{ name: 'db', restartsOn: expect.any(String) }]);
    expect(await simulate('n1', 'n2')).toMatchObject({
      vms: [{ name: 'db', restartsOn: null, problem: expect.stringContaining('no quorum') }],
      canRestartAllHaVms: false,
    });
    expect((await replica.predictFailovers(undefined, signal)).vms).toMatchObject([{ criticalHosts: [] }]);
    replicatedPool.state = exampleCephState({ down: ['n3'] });
    expect((await replica.predictFailovers(undefined, signal)).vms).toMatchObject([{ criticalHosts: ['n1', 'n2'] }]);
  });

  it('do not hide a full pool from the simulation and the prediction', async () => {
    const { nodes, replica } = await startCluster();
    for (const node of nodes) Object.assign(node, { getFreeBytes: () => 0 });
    const problem = expect.stringContaining('n4 has 0 MiB free in storage pool nas');
    const input = { nodes: ['n1'], replicas: [], isQuorumLost: false };
    expect((await replica.vms.simulateFailure(input, signal)).vms).toMatchObject([{ restartsOn: null, problem }]);
    expect((await replica.predictFailovers(undefined, signal)).vms).toContainEqual(
      expect.objectContaining({ name: 'db1', failover: { kind: 'no-target', problem } }),
    );
  });

  it('are reported if a later change violates them', async () => {
    const { replica } = await startCluster();
    await create(replica, { name: 'cache', ha: true, node: 'n3' });
    await untilIdle('cache');
    expect((await replica.vms.get('db2', signal)).status.placementProblem).toBeUndefined();
    await replica.vms.update(
      { name: 'cache', spec: { placement: { requiredAntiAffinity: ['app=db'] } } },
      requestWithKey('a'),
    );
    expect((await replica.vms.get('db2', signal)).status.placementProblem).toContain(
      'cache has the anti-affinity rule',
    );
  });

  it('can be edited to exclude the current node, which a rebalance then plans to fix', async () => {
    const { replica } = await startCluster();
    await replica.vms.update(
      { name: 'db1', spec: { placement: { requiredNodeSelectors: ['disk=hdd'] } } },
      requestWithKey('a'),
    );
    await untilApplied('db1');
    expect((await replica.vms.get('db1', signal)).spec.placement).toMatchObject({ requiredAntiAffinity: ['app=db'] });
    const { migrations } = await replica.vms.planRebalance({ maxMigrations: 1, includeLocalDisks: false }, signal);
    expect(migrations).toMatchObject([{ name: 'db1', from: 'n1', to: 'n2' }]);
  });
});

describe('a default pool in Ceph', () => {
  const place = { name: 'ceph', type: 'rbd', path: 'vms' } as const;
  const pools = [{ place, nodes: ['n1'], isShared: true, supportsLocks: null, isDefault: true }];
  const start = () => startReplica(server.client, { nodes: [fakeNode('n1')], pools });

  it('gives an imported VM high availability, unless the request declines it or names a pool', async () => {
    const { vms } = start();
    const hardware = parseOvf(buildOvf({ memoryMib: 64, nics: [] }));
    const plan = (options: object) => {
      const input = PlanVmImportInputSchema.parse({ name: 'erp', hardware, ...options });
      return vms.planImport({ ...input, project: 'default' }, requestWithKey('erp'));
    };
    expect(await plan({})).toMatchObject({ pool: 'ceph', ha: true });
    expect(await plan({ ha: false })).toMatchObject({ pool: 'ceph', ha: false });
    expect(await plan({ pool: 'nas' })).toMatchObject({ pool: 'nas', ha: false });
    expect(await plan({ pool: 'nas', ha: true })).toMatchObject({ pool: 'nas', ha: true });
  });

  it('is not chosen for an import whose images do not fit into the local pool twice', async () => {
    const local = { place: { name: 'local', type: 'dir', path: null } as const, nodes: ['n1'], isShared: false };
    const node = Object.assign(fakeNode('n1'), { getFreeBytes: () => 15 * 2 ** 30 });
    const { vms } = startReplica(server.client, {
      nodes: [node],
      pools: [...pools, { ...local, supportsLocks: null }],
    });
    const hardware = parseOvf(buildOvf({ memoryMib: 64, nics: [] }));
    const plan = (format: string) => {
      const parts = [{ id: 'disk0.vmdk', format, sizeBytes: 10 * 2 ** 30 }];
      const input = PlanVmImportInputSchema.parse({ name: 'erp', hardware, parts });
      return vms.planImport({ ...input, project: 'default' }, requestWithKey('erp'));
    };
    expect(await plan('raw')).toMatchObject({ pool: 'ceph' });
    await expect(plan('vmdk')).rejects.toMatchObject({ code: 'POOL_FULL', message: expect.stringContaining('local') });
  });

  it('is rejected in the plan of a migration if the VM has snapshots', async () => {
    const replica = start();
    await create(replica, { name: 'web', powerState: 'stopped' });
    await untilIdle('web');
    const plan = () => replica.vms.planMigration({ name: 'web', pool: 'ceph' }, signal);
    expect(await plan()).toMatchObject({ method: 'offline' });

    const record = await readRecord('web');
    if (record === undefined) throw new Error('the VM has no record');
    const snapshots = [{ name: 'kept', createdAt: '2026-01-01T00:00:00.000Z', hasMemory: false, disks: [] }];
    const put = store().put({ ...record, spec: { ...record.spec, snapshots } });
    await server.client.txn({ compares: [], then: [put] }, { signal });
    await expect(plan()).rejects.toMatchObject({ code: 'VM_STATE', message: expect.stringContaining('snapshots') });
  });
});
