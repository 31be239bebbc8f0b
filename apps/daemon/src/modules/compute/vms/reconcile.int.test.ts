/** What records become of what nodes tell, against a real etcd. */

import { randomUUID } from 'node:crypto';
import type { VmSpec } from '@quorate/core/compute/vm';
import { ConfigSchema } from '@quorate/core/config/schema';
import type { Op } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createFenceOffsetStore } from '../../jobs/fencing/store';
import { unconfirmVmRecords } from '../recovery/undone-recovery';
import { createClaimsStore } from './claims-store';
import type { VmsDeps } from './deps';
import { requireQuota, usedAmounts } from './quota';
import { reconcile } from './reconcile';
import { createVmsStore, type VmRecord, type VmRow } from './store';
import { type Asking, beginTask } from './tasks';

const { signal } = new AbortController();
const GENERATION = 2;
let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.52.11' });
});
afterAll(() => server?.stop());

const specOf = (name: string): VmSpec => {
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
  return { id: randomUUID(), name, cpus: 1, memoryBytes: 2 ** 24, disks: [], ...rest };
};
const record = (spec: VmSpec, node: string, generation: number) => {
  const row: VmRow = { v: 1, spec, node, wanted: 'running', task: null, generation };
  return server.client.txn({ compares: [], then: [createVmsStore(server.client).put(row)] }, { signal });
};

/** Compares `node` with the records, where each node has these machines and never forgets one; others are silent. Resolves to who was told to forget what. */
const compare = async (
  node: string,
  has: Readonly<Record<string, readonly VmSpec[]>>,
  state = 'running',
): Promise<string[]> => {
  const forgotten: string[] = [];
  const call = async (to: { node: string; call: { name: string } }, { id }: { id?: string }) => {
    const kept = has[to.node]?.map((spec) => ({
      spec,
      status: { id: spec.id, state },
      fence: String(1e9 + spec.cpus),
    }));
    if (kept === undefined) throw new Error('silent');
    if (to.call.name === 'vm.undefine') forgotten.push(`${to.node} ${id}`);
    return { vms: to.call.name === 'vm.list' ? kept.map(({ status }) => status) : kept };
  };
  const events = { toPut: async () => ({ kind: 'put', key: 'told', value: Buffer.alloc(0) }) };
  const deps = {
    etcd: server.client,
    store: createVmsStore(server.client),
    generation: GENERATION,
    signal,
    events,
    fencing: { raiseAbove: async () => 0n },
    claims: createClaimsStore(server.client),
    nodes: async () => [],
    links: { call, linked: () => Object.keys(has) },
  };
  await reconcile(deps as unknown as VmsDeps, node);
  return forgotten;
};
const nodeOf = async (name: string) => (await createVmsStore(server.client).get(name, signal))?.value.node;

describe('the machines that a node tells of', () => {
  it('get records, each under a name of its own', async () => {
    const first = specOf('twin');
    const second = specOf('twin');
    await compare('n1', { n1: [first, second] });
    expect([await nodeOf('twin'), await nodeOf(`twin-${second.id.slice(0, 8)}`)]).toEqual(['n1', 'n1']);
  });

  it('cannot name a user as their creator or use up the quota, whether they are new or restored', async () => {
    const planted = { ...specOf('planted'), cpus: 500 };
    const restored = specOf('inflated');
    await record(restored, 'n3', GENERATION - 1);
    await compare('n3', { n3: [planted, { ...restored, cpus: 500, createdBy: 'grace' }] });
    const look = await createVmsStore(server.client).look(signal);
    const specs = look.vms.filter(({ value }) => value.node === 'n3').map(({ value }) => value.spec);
    expect(specs).toMatchObject([
      { name: 'inflated', createdBy: 'ada', cpus: 500 },
      { name: 'planted', createdBy: 'node:n3', cpus: 500 },
    ]);
    const config = ConfigSchema.parse({ vms: { quota_count: 1, quota_cpus: 1 } });
    const ofNode = { ...look, vms: look.vms.filter(({ value }) => value.node === 'n3') };
    expect(() => requireQuota(config, ofNode, specOf('new'))).not.toThrow();
    expect(() => requireQuota(config, ofNode, { ...planted, cpus: 499 })).not.toThrow();
    expect(() => requireQuota(config, ofNode, { ...planted, cpus: 501 })).toThrow(
      expect.objectContaining({ code: 'QUOTA_EXCEEDED' }),
    );
  });

  it('count toward the quota once a user starts them, but not after a failover', async () => {
    const store = createVmsStore(server.client);
    await compare('n4', { n4: [specOf('accepted')] });
    const enqueue = async ({ ops }: { ops: (id: string) => Op[] }) =>
      server.client.txn({ compares: [], then: ops('job1') }, { signal }).then(() => 'job1');
    const queue = { maker: { prepare: async () => ({ enqueue }) } };
    const deps = {
      store,
      generation: GENERATION,
      observer: { feed: { get: () => ({ members: [] }) } },
      queue,
    } as unknown as VmsDeps;
    const countAfterStart = async (asking: Asking) => {
      await beginTask(
        deps,
        { name: 'accepted', kind: 'vm.start', plan: async (found) => ({ records: [found as VmRecord] }) },
        asking,
      );
      return usedAmounts((await store.look(signal)).vms.map(({ value }) => value).filter(({ node }) => node === 'n4'))
        .vms;
    };
    expect(await countAfterStart({ actor: { name: 'quorate' }, signal })).toBe(0);
    expect(
      await countAfterStart({
        actor: { name: 'ada' },
        once: { seed: () => Buffer.alloc(32), isRepeat: false },
        signal,
      }),
    ).toBe(1);
  });

  it('are not taken from another node on its word', async () => {
    const spec = specOf('theirs');
    await record(spec, 'n1', GENERATION);
    await compare('n2', { n1: [], n2: [spec] });
    expect(await nodeOf('theirs')).toBe('n1');
  });

  it('give a restored record the node and the spec of whoever worked on them last', async () => {
    const spec = { ...specOf('moved'), ha: true };
    await record(spec, 'n1', GENERATION - 1);
    expect(await compare('n1', { n1: [spec], n2: [{ ...spec, cpus: 2 }] }, 'stopped')).toEqual([`n1 ${spec.id}`]);
    const { value } = (await createVmsStore(server.client).get('moved', signal)) ?? {};
    expect(value).toMatchObject({ node: 'n2', spec: { cpus: 2 }, generation: GENERATION });
  });

  it('are waited for: nothing is done on a restored record while a node that may have the machine is silent', async () => {
    await record(specOf('hidden'), 'n1', GENERATION - 1);
    const links = {
      linked: () => ['n1'],
      call: async ({ node }: { node: string }) => (node === 'n1' ? { vms: [] } : Promise.reject(new Error('silent'))),
    };
    const observer = { feed: { get: () => ({ members: [] }) } };
    const deps = {
      etcd: server.client,
      store: createVmsStore(server.client),
      generation: GENERATION,
      links,
      observer,
      nodes: async () => [{ name: 'n2' }],
    };
    const wish = {
      name: 'hidden',
      kind: 'vm.delete',
      plan: () => Promise.reject(new Error('it was planned')),
    } as const;
    await expect(beginTask(deps as unknown as VmsDeps, wish, { actor: { name: 'ada' }, signal })).rejects.toThrow(
      'cannot locate VM hidden after the cluster was restored or recovered, because these nodes have not reported their VMs yet: n2',
    );
  });

  it('are to be forgotten where they are left over, and the node is told so once', async () => {
    const spec = specOf('left');
    await record(spec, 'n1', GENERATION);
    expect(await compare('n2', { n1: [spec], n2: [spec] }, 'stopped')).toEqual([`n2 ${spec.id}`]);
  });

  it('do not take a restored record with a token from before the record was written', async () => {
    const offsets = createFenceOffsetStore(server.client);
    await offsets.replace(
      await offsets.read(signal),
      { generation: GENERATION - 1, offset: 2_000_000_000n, floor: 2_000_000_000n },
      signal,
    );
    await offsets.replace(
      await offsets.read(signal),
      { generation: GENERATION, offset: 1n, floor: 3_000_000_000n },
      signal,
    );
    const spec = { ...specOf('left-before'), ha: true };
    await record(spec, 'n1', GENERATION - 1);
    await compare('n2', { n2: [spec] }, 'stopped');
    expect(await nodeOf('left-before')).toBe('n1');
  });

  it('take their record back after an undone recovery, during which they were moved', async () => {
    const spec = specOf('moved-meanwhile');
    await record(spec, 'n1', GENERATION);
    await unconfirmVmRecords(server.client, { generation: GENERATION, recoveredAtMs: 1_000, claimSeconds: 60 }, signal);
    await compare('n2', { n1: [], n2: [spec] }, 'stopped');
    expect(await nodeOf('moved-meanwhile')).toBe('n2');
    expect(await createClaimsStore(server.client).isClosed(signal)).toBe(true);
  });
});
