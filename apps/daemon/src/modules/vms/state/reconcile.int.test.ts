/** Tests how VM records are reconciled with what nodes report, against real etcd and with stubbed nodes. */

import { randomUUID } from 'node:crypto';
import { omitIfUnchanged } from '@quorate/agent/client/copies-digest';
import { getDefaultNetwork } from '@quorate/core/networks/network';
import { NO_PLACEMENT_RULES } from '@quorate/core/vms/placement-rules';
import { VmNicSchema, type VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createNoHold } from '../../../platform/testing/no-hold';
import { getUsedAmounts } from '../../resources/admission/vm-quota';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import { FAKE_CLUSTER_KEY, fakeNode, runSignedVm } from '../testing/fake-nodes';
import { createAllocations } from './allocations';
import type { VmsDeps } from './deps';
import { createVmLocator } from './locator';
import { reconcile } from './reconcile';
import { createUnmanagedVms } from './unmanaged-vms';

const { signal } = new AbortController();
const GENERATION = 2;
let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.11' });
});
afterAll(() => server?.stop());

const buildSpec = (name: string, project = 'default'): VmSpec => {
  const rest = {
    iso: null,
    seed: null,
    nics: [],
    ha: false,
    startOrder: 100,
    snapshots: [],
    createdAt: '2026-01-01T00:00:00.000Z',
    createdBy: 'ada',
  };
  return { id: randomUUID(), name, project, cpus: 1, memoryBytes: 2 ** 24, disks: [], ...rest };
};
const storeVm = (spec: VmSpec, node: string, unconfirmedAbove?: string) => {
  const record: VmRecord = { v: 1, spec, node, desired: 'running', task: null, unconfirmedAbove };
  return server.client.txn(
    { compares: [], then: [createVmsStore(createResources({ etcd: server.client })).put(record)] },
    { signal },
  );
};

/** Adds the stores, the key and the locator to the stubs of a test. */
const buildDeps = (stubs: object): VmsDeps => {
  const resources = createResources({ etcd: server.client });
  const store = createVmsStore(resources);
  const claims = createClaimsStore(server.client);
  const deps = {
    ...{ etcd: server.client, resources, store, generation: GENERATION, signal, clock: systemClock },
    clusterKey: () => FAKE_CLUSTER_KEY,
    events: { toPut: async () => ({ kind: 'put', key: 'notified', value: Buffer.alloc(0) }) },
    fencing: { raiseAbove: async () => 0n },
    claims: { ...claims, isClaimed: async (id: string) => (await claims.get(id, signal)) !== null },
    allocations: createAllocations(store),
    unmanaged: createUnmanagedVms(store, () => undefined),
    nodes: async () => [],
    restoreHold: createNoHold(),
    ...stubs,
  } as unknown as VmsDeps;
  const links = { ...deps.links, onConnected: () => undefined };
  return { ...deps, locateVm: createVmLocator({ clock: deps.clock, links }) };
};

/**
 * Reconciles `node`. `vmsByNode` lists the signed VMs of each node, and unlisted nodes do not respond. A copy with more
 * CPUs is newer. Returns "NODE ID" for each `vm.undefine` call.
 */
const reconcileNode = async (
  node: string,
  vmsByNode: Readonly<Record<string, readonly VmSpec[]>>,
  state = 'running',
): Promise<string[]> => {
  const undefineCalls: string[] = [];
  const call = async (to: { node: string; call: { name: string } }, { id }: { id?: string }) => {
    const reported = vmsByNode[to.node]?.map((spec) => ({
      ...runSignedVm(fakeNode(to.node), spec, { order: BigInt(1e9 + spec.cpus) }),
      status: { id: spec.id, state },
    }));
    if (reported === undefined) throw new Error('silent');
    if (to.call.name === 'vm.undefine') undefineCalls.push(`${to.node} ${id}`);
    return { skippedIds: [], vms: to.call.name === 'vm.list' ? reported.map(({ status }) => status) : reported };
  };
  await reconcile(buildDeps({ links: { call, connectedNodes: () => Object.keys(vmsByNode) } }), node);
  return undefineCalls;
};
const readNodeName = async (name: string) =>
  (await createVmsStore(createResources({ etcd: server.client })).get(name, signal))?.value.node;
const readSpec = async (name: string) =>
  (await createVmsStore(createResources({ etcd: server.client })).get(name, signal))?.value.spec;

it('rejects a record whose name or network does not match its project', () => {
  expect(() => storeVm(buildSpec('web.shop', 'blog'), 'n1')).toThrow('cannot be stored in project blog');
  const nic = { network: getDefaultNetwork('shop'), mac: '52:54:00:00:00:01', address: null, forwards: [] };
  expect(VmNicSchema.safeParse(nic).success).toBe(true);
  expect(VmNicSchema.safeParse({ ...nic, network: { ...nic.network, project: 'default' } }).success).toBe(false);
});

describe('VMs that a node reports', () => {
  it('get records, with a new name if theirs is taken', async () => {
    const first = buildSpec('twin');
    const second = buildSpec('twin');
    await reconcileNode('n1', { n1: [first, second] });
    expect([await readNodeName('twin'), await readNodeName(`twin-${second.id.slice(0, 8)}`)]).toEqual(['n1', 'n1']);
  });

  it('stay in their project if they get a new name', async () => {
    const second = buildSpec('twin.shop', 'shop');
    await reconcileNode('n20', { n20: [buildSpec('twin.shop', 'shop'), second] });
    expect(await readSpec(`twin-${second.id.slice(0, 8)}.shop`)).toMatchObject({ project: 'shop' });
  });

  it('keep their placement rules and their creator when they are adopted, and count toward the quota', async () => {
    const placement = { ...NO_PLACEMENT_RULES, requiredAntiAffinity: ['app=db'] };
    await reconcileNode('n9', { n9: [{ ...buildSpec('with-rules'), placement }] });
    const adopted = await createVmsStore(createResources({ etcd: server.client })).get('with-rules', signal);
    expect(adopted?.value.spec).toMatchObject({ placement, createdBy: 'ada' });
    expect(getUsedAmounts(adopted ? [adopted.value] : [])).toMatchObject({ vms: 1, cpus: 1 });
  });

  it('are adopted from the node with the newest copy, even if a former node reports first', async () => {
    const spec = buildSpec('migrated');
    await reconcileNode('n5', { n5: [spec], n6: [{ ...spec, cpus: 2 }] });
    expect(await readNodeName('migrated')).toBe('n6');
  });

  it('do not take over a confirmed record from another node', async () => {
    const spec = buildSpec('theirs');
    await storeVm(spec, 'n1');
    await reconcileNode('n2', { n1: [], n2: [spec] });
    expect(await readNodeName('theirs')).toBe('n1');
  });

  it('give a restored record the node and spec of the newest signed copy', async () => {
    const spec = { ...buildSpec('moved'), ha: true };
    await storeVm(spec, 'n1', '1');
    expect(await reconcileNode('n1', { n1: [spec], n2: [{ ...spec, cpus: 2 }] }, 'stopped')).toEqual([`n1 ${spec.id}`]);
    const { value } = (await createVmsStore(createResources({ etcd: server.client })).get('moved', signal)) ?? {};
    expect(value).toMatchObject({ node: 'n2', spec: { cpus: 2 } });
    expect(value?.unconfirmedAbove).toBeUndefined();
  });

  it('are undefined exactly once on a node that has a leftover copy', async () => {
    const spec = buildSpec('left');
    await storeVm(spec, 'n1');
    expect(await reconcileNode('n2', { n1: [spec], n2: [spec] }, 'stopped')).toEqual([`n2 ${spec.id}`]);
  });

  it('are fetched only if their signed copies differ from settled records', async () => {
    const spec = buildSpec('settled');
    await storeVm(spec, 'n30');
    const node = fakeNode('n30');
    const copy = { ...runSignedVm(node, spec, { order: 77n }), status: { id: spec.id, state: 'running' } };
    const raised: bigint[] = [];
    const raiseAbove = async (token: bigint) => {
      raised.push(token);
      return 0n;
    };
    const countFetched = async (vms: (typeof copy)[]): Promise<number> => {
      let count = 0;
      const call = async (to: { call: { name: string } }, input: { id?: string; unlessDigest?: string }) => {
        if (to.call.name !== 'vm.specs') return { skippedIds: [], vms: vms.map(({ status }) => status) };
        const response = omitIfUnchanged(vms, input.unlessDigest);
        count += response.vms.length;
        return response;
      };
      await reconcile(buildDeps({ fencing: { raiseAbove }, links: { call, connectedNodes: () => ['n30'] } }), 'n30');
      return count;
    };
    expect(await countFetched([copy])).toBe(0);
    expect(raised).toContain(77n);
    expect(await countFetched([{ ...copy, ...runSignedVm(node, { ...spec, cpus: 2 }, { order: 77n }) }])).toBe(1);
    await storeVm(spec, 'n30', '100');
    expect(await countFetched([copy])).toBeGreaterThan(0);
  });

  it('are not compared with a record that was written after the node was queried', async () => {
    const spec = { ...buildSpec('failed-over'), ha: true };
    const store = createVmsStore(createResources({ etcd: server.client }));
    const calls: string[] = [];
    const call = async (to: { call: { name: string } }) => {
      calls.push(to.call.name);
      await storeVm(spec, 'n1');
      await store.read(signal);
      return { vms: [{ spec, status: { id: spec.id, state: 'stopped' }, fence: '1' }] };
    };
    await expect(reconcile(buildDeps({ store, links: { call } }), 'n2')).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(calls).toEqual(['vm.specs']);
  });

  it('do not take over a restored record if their signed copy is older than the record', async () => {
    const spec = { ...buildSpec('left-before'), ha: true };
    await storeVm(spec, 'n1', '2000000000');
    await reconcileNode('n2', { n2: [spec] }, 'stopped');
    expect(await readNodeName('left-before')).toBe('n1');
  });
});
