// Tests how label updates interact with VM, image and pool operations, against real etcd and with fake nodes.

import { CreateVmInputSchema } from '@quorate/core/api/vms';
import type { Op } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import type { JobRun } from '../../jobs/job-kind';
import { createNodesStore, type NodeRecord } from '../definitions/node';
import { createPoolsStore } from '../definitions/pool';
import { createVmsStore } from '../definitions/vm';
import { toNodeInfo } from '../nodes/info';
import type { PoolsDeps } from '../pools/deps';
import { importImage } from '../pools/image-jobs';
import { createPools } from '../pools/pools';
import { getLastFenceBefore } from '../vms/state/confirm-restored-records';
import { fakeNode, startReplica } from '../vms/testing/fake-nodes';
import { createResourceRegistry } from './registry';

const { signal } = new AbortController();
const actor = { name: 'ada' };
const idempotency = { seed: () => Buffer.alloc(32), isRetry: false };
const mutation = { actor, audit: { change: () => undefined }, idempotency, signal };
const CREATED = { createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'ada' };

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.52.73' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const open = ({ generation = 1 } = {}) => {
  const etcd = server.client;
  const resources = createResources({ etcd });
  const nodes = createNodesStore(etcd, resources);
  const context = { etcd, generation, resources } as unknown as Parameters<typeof createResourceRegistry>[0];
  return {
    registry: createResourceRegistry(context, nodes),
    nodes,
    vms: createVmsStore(resources),
    store: createPoolsStore(resources),
    write: (op: Op) => etcd.txn({ compares: [], then: [op] }),
  };
};

const createVm = async (): Promise<void> => {
  const input = CreateVmInputSchema.parse({ name: 'web', ha: true, nics: [], labels: { app: 'web' } });
  await startReplica(server.client, { nodes: [fakeNode('n1')] }).vms.create(input, { actor, signal });
  const { vms } = open();
  await expect.poll(async () => (await vms.get('web', signal))?.value.task?.isDone, { timeout: 45_000 }).toBe(true);
};

const buildNode = (isAlive: boolean): NodeRecord => {
  const facts = { cpus: 1, memoryBytes: 1, arch: 'x64', accel: null, qemuVersion: null, quorateVersion: '0.4.0' };
  return { v: 1, name: 'n1', publicKeyPem: 'PUBLIC KEY', facts, isAlive, isDrained: false, sinceMs: 0, joinedAtMs: 0 };
};

describe('a VM as a resource', () => {
  it('is sent to a watch with unknown readiness when its node stops responding', async () => {
    await createVm();
    const { nodes, registry, write } = open();
    await write(nodes.put(buildNode(true)));
    const events = registry.vm.watch('app=web', signal)[Symbol.asyncIterator]();
    const readConditions = async () =>
      (await events.next()).value.changed[0].status.conditions.filter(({ type }: { type: string }) => type === 'Ready');
    expect(await readConditions()).toMatchObject([{ type: 'Ready', status: 'true' }]);
    await write(nodes.put(buildNode(false)));
    await nodes.read(signal);
    expect(await readConditions()).toMatchObject([{ type: 'Ready', status: 'unknown', reason: 'NodeNotReady' }]);
  });
});

describe('a node as a resource', () => {
  it('has a Ready condition, and does not expose its key', async () => {
    const { nodes, registry, write } = open();
    await write(nodes.put(buildNode(false)));
    const node = await registry.node.update({ name: 'n1', labels: { zone: 'a' } }, mutation);
    expect(node.status.conditions).toMatchObject([{ type: 'Ready', status: 'false', reason: 'HeartbeatMissed' }]);
    expect(JSON.stringify(node)).not.toContain('PUBLIC KEY');
    expect((await nodes.list(signal)).map(toNodeInfo)).toMatchObject([{ labels: { zone: 'a' } }]);
  });
});

describe('a label update', () => {
  it('does not make a restored VM record look newer than the copies on the nodes', async () => {
    await createVm();
    const { registry, vms } = open({ generation: 2 });
    const readLastFence = async () =>
      getLastFenceBefore({ etcd: server.client }, (await vms.get('web', signal)) ?? expect.unreachable(), signal);
    const before = await readLastFence();
    const { metadata } = await registry.vm.update({ name: 'web', labels: { env: 'prod' } }, mutation);
    expect([metadata.labels, await readLastFence()]).toEqual([{ app: 'web', env: 'prod' }, before]);
  });

  it('is kept by an image import that started earlier', async () => {
    const { registry, store, write } = open();
    const source = { sha256: 'a'.repeat(64), file: 'disk.raw', url: null, content: null };
    await write(store.images.put({ v: 1, name: 'disk', phase: 'importing', jobId: 'job', ...source, ...CREATED }));
    const bytes = tinyGuestImage();
    const files = {
      find: async () => ({ isComplete: true, sha256: source.sha256, sizeBytes: bytes.length }),
      read: async function* () {
        const { status } = await registry.image.update({ name: 'disk', labels: { os: 'none' } }, mutation);
        expect(status.conditions).toMatchObject([{ type: 'Ready', status: 'false' }]);
        yield bytes;
      },
    };
    const deps = {
      etcd: server.client,
      resources: createResources({ etcd: server.client }),
      events: { record: () => undefined },
      files,
      store,
      // Without a node, the replica inspects the image itself.
      nodes: async () => [],
    } as unknown as PoolsDeps;
    const run = { id: 'job', signal, progress: () => undefined } as unknown as JobRun;
    await importImage(deps, { name: 'disk', url: null, format: 'raw' }, run);
    expect(await registry.image.get('disk', signal)).toMatchObject({
      metadata: { labels: { os: 'none' } },
      status: { conditions: [{ type: 'Ready', status: 'true' }] },
    });
  });

  it('is kept by a pool edit that started earlier, and does not fail that edit', async () => {
    const { registry, store, vms, write } = open();
    const place = { name: 'fast', type: 'dir', path: '/srv/fast' } as const;
    await write(store.pools.put({ v: 1, place, nodes: ['n1'], isShared: false, supportsLocks: null, ...CREATED }));
    const deps = {
      ...{ etcd: server.client, store, vms, clock: { monotonic: () => 0 }, events: { record: () => undefined } },
      backups: { all: async () => [] },
      gate: { pass: () => signal },
      nodes: async () => [{ name: 'n1' }, { name: 'n2' }],
      links: {
        call: () => registry.pool.update({ name: 'fast', labels: { tier: 'ssd' } }, mutation),
        statusTimeoutMs: () => 45_000,
      },
    } as unknown as PoolsDeps;
    await createPools(deps).edit({ name: 'fast', nodes: ['n2'] }, mutation);
    expect(await registry.pool.get('fast', signal)).toMatchObject({
      metadata: { labels: { tier: 'ssd' }, generation: 2 },
      spec: { nodes: ['n2'] },
    });
  });
});
