// Tests the statuses of resources, and how label updates interact with other operations, against real etcd.

import { hash, randomBytes, randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { imageKind } from '@quorate/core/api/images';
import type { Pool } from '@quorate/core/api/pools';
import { type RestoreSiteInput, SITE_RESTORE_CONFIRMATION } from '@quorate/core/api/site';
import { vmKind } from '@quorate/core/api/vms';
import type { Compare, Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock as clock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import { createResources } from '../../../platform/resources/resource-store';
import { keysForResource } from '../../../platform/store/keys';
import { createNoHold } from '../../../platform/testing/no-hold';
import { createNodesApi } from '../../hosts/nodes/api';
import { defineJobKind } from '../../jobs/job-kind';
import { createJobsEngine } from '../../jobs/queue/engine';
import { createJobFactory, toEnqueueOptions } from '../../jobs/queue/job-factory';
import { createJobsService } from '../../jobs/queue/jobs-service';
import { toNodeInfo } from '../../nodes/info';
import { createProjectsService } from '../../projects/service';
import type { SiteDeps } from '../../site-recovery/deps';
import { startSiteService } from '../../site-recovery/service';
import type { PoolsDeps } from '../../storage/pools/deps';
import { createImages } from '../../storage/pools/images';
import { createVmBackups } from '../../vm-backups/api';
import type { BackupsDeps } from '../../vm-backups/deps';
import { fakeNode, startReplica } from '../../vms/testing/fake-nodes';
import { admitToProject } from '../admission/admission';
import { prepareRedactPool } from '../admission/shared-resources';
import { buildNodeRecord, createNodesStore, type NodeRecord } from '../definitions/node';
import { createPoolsStore } from '../definitions/pool';
import { createVmsStore } from '../definitions/vm';
import { buildVmJob } from '../vm-job';

const { signal } = new AbortController();
const actor = { name: 'ada' };
const idempotency = { seed: () => randomBytes(32), isRetry: false };
const mutation = { actor, audit: { change: () => undefined }, idempotency, signal };
const CREATED = { id: randomUUID(), createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'ada' };
const IMPORTING = {
  ...CREATED,
  v: 1,
  phase: 'importing',
  jobId: 'job',
  sha256: 'a'.repeat(64),
  file: 'disk.raw',
  url: null,
  content: null,
} as const;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.73' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const open = () => {
  const etcd = server.client;
  const resources = createResources({ etcd });
  const vms = createVmsStore(resources);
  const store = createPoolsStore(resources);
  const events = { record: () => undefined };
  return {
    /** The dependencies that the services of all kinds have in common. */
    context: { etcd, resources, events, signal, store, vms, clock: { now: () => 0, monotonic: () => 0 } },
    nodes: createNodesStore(etcd, resources),
    vms,
    store,
    write: (op: Op) => etcd.txn({ compares: [], then: [op] }),
  };
};

const createVm = async () => {
  const metadata = { name: 'web', labels: { app: 'web' } };
  const replica = startReplica(server.client, { nodes: [fakeNode('n1')] });
  await replica.vms.create(vmKind.createSchema.parse({ metadata, spec: { ha: true, nics: [] } }), { actor, signal });
  const { vms } = open();
  await expect.poll(async () => (await vms.get('web', signal))?.value.task?.isDone, { timeout: 45_000 }).toBe(true);
  return replica.vms;
};

const buildNode = (isAlive: boolean): NodeRecord => {
  const facts = { cpus: 1, memoryBytes: 1, arch: 'x64', accel: null, qemuVersion: null, quorateVersion: '0.5.0' };
  return { ...buildNodeRecord({ name: 'n1', publicKeyPem: 'PUBLIC KEY', facts }, 0), isAlive };
};

describe('a VM', () => {
  it('is sent to a watch with unknown readiness when its node stops responding', async () => {
    const service = await createVm();
    const { nodes, write } = open();
    await write(nodes.put(buildNode(true)));
    const readiness: unknown[] = [];
    for await (const { isReset, changed } of service.watch(signal, { selector: 'app=web' })) {
      const ready = changed[0]?.status.conditions.find(({ type }) => type === 'Ready');
      if (isReset || ready?.status !== 'true') readiness.push(ready);
      if (ready?.status !== 'true') break;
      if (isReset) await write(nodes.put(buildNode(false)));
    }
    expect(readiness).toMatchObject([{ status: 'true' }, { status: 'unknown', reason: 'NodeNotReady' }]);
  });

  it('is in the audit entry of a retry that finds its creation, update or rename applied', async () => {
    const { vms } = startReplica(server.client, { nodes: [fakeNode('n1')] });
    const auditRetry = async (send: (context: typeof mutation) => Promise<unknown>) => {
      const seed = randomBytes(32);
      const change = vi.fn();
      await send({ ...mutation, idempotency: { seed: () => seed, isRetry: false } });
      await send({ ...mutation, idempotency: { seed: () => seed, isRetry: true }, audit: { change } });
      return Object.assign({}, ...change.mock.calls.flat()).after;
    };
    const input = vmKind.createSchema.parse({ metadata: { name: 'web' }, spec: { cpus: 1, ha: true, nics: [] } });
    expect(await auditRetry((context) => vms.create(input, context))).toMatchObject({ spec: { cpus: 1 } });
    const store = open().vms;
    await expect.poll(async () => (await store.get('web', signal))?.value.task?.isDone, { timeout: 45_000 }).toBe(true);
    const update = { name: 'web', spec: { startOrder: 7 } };
    expect(await auditRetry((context) => vms.update(update, context))).toMatchObject({ spec: update.spec });
    const rename = { name: 'web', newName: 'api' };
    expect(await auditRetry((context) => vms.rename(rename, context))).toMatchObject({ metadata: { name: 'api' } });
  });

  it('is removed from a watch when it no longer matches the selector', async () => {
    const service = await createVm();
    for await (const { isReset, deleted } of service.watch(signal, { selector: 'app=web' })) {
      if (deleted.includes('web')) return;
      if (isReset) await service.setMetadata({ name: 'web', labels: { app: null } }, mutation);
    }
    expect.unreachable('the stream ended before it reported the removal');
  });

  it('names the project of a public image only if an image of its own project hides that image', async () => {
    const service = await createVm();
    const { store, vms, write } = open();
    const { value } = (await vms.get('web', signal)) ?? expect.unreachable();
    const disks = value.spec.disks.map((disk) => ({ ...disk, image: 'base' }));
    const spec = { ...value.spec, id: randomUUID(), name: 'web.shop', project: 'shop', disks };
    await write(vms.put({ ...value, spec, desired: 'stopped', task: null }));
    const readImage = async () => (await service.get('web.shop', signal)).spec.disks[0]?.image;
    expect(await readImage()).toBe('base');
    await write(store.images.put({ ...IMPORTING, name: 'base@shop', project: 'shop' }));
    expect(await readImage()).toBe('base@default');
  });
});

describe('the project default with an unreadable record', () => {
  it('admits nothing, and shows its members no storage pool', async () => {
    const { context, write } = open();
    const projects = createProjectsService(context as unknown as Parameters<typeof createProjectsService>[0]);
    const caller = {
      services: { projects, vms: { readProjects: async () => () => undefined } },
      projects: { isRestricted: true, includes: (name: string) => name === 'default' },
    } as unknown as Parameters<typeof prepareRedactPool>[0];
    const pool = { metadata: { name: 'local' }, spec: {}, status: { nodes: [], vms: [] } } as unknown as Pool;
    expect((await prepareRedactPool(caller, signal))(pool)).toBeDefined();
    await write({ kind: 'put', key: keysForResource('projects').getKey('default'), value: Buffer.from('{') });
    expect((await prepareRedactPool(caller, signal))(pool)).toBeUndefined();
    await expect(admitToProject(context.resources, { project: 'default' }, signal)).rejects.toMatchObject({
      code: 'RECORD_UNREADABLE',
    });
  });
});

describe('a node', () => {
  it('has a Ready condition, and does not expose its key', async () => {
    const { context, nodes, write } = open();
    await write(nodes.put(buildNode(false)));
    const service = createNodesApi({
      ...context,
      store: nodes,
      links: { connectedNodes: () => [], statusTimeoutMs: () => 45_000, call: () => Promise.reject(new Error('down')) },
      getPoolsByNode: async () => () => [],
      getNetworksByNode: async () => () => [],
      describeNodeNetwork: () => undefined,
      countUnmanagedVms: () => 0,
    } as unknown as Parameters<typeof createNodesApi>[0]);
    const node = await service.setMetadata({ name: 'n1', labels: { zone: 'a' } }, mutation);
    expect(node.status.conditions).toMatchObject([{ type: 'Ready', status: 'false', reason: 'HeartbeatMissed' }]);
    expect(JSON.stringify(node)).not.toContain('PUBLIC KEY');
    expect((await nodes.list(signal)).map(toNodeInfo)).toMatchObject([{ labels: { zone: 'a' } }]);
  });
});

describe('the deletion of an image', () => {
  it('returns the same job to a retry, although the first attempt has changed the version', async () => {
    const { context, store, write } = open();
    await write(store.images.put({ ...IMPORTING, name: 'disk', project: 'default', phase: 'ready' }));
    const enqueue = vi.fn(async ({ compares, ops }: { compares: Compare[]; ops: (jobId: string) => Op[] }) => {
      await server.client.txn({ compares, then: ops('deletion') });
      return 'deletion';
    });
    const jobFactory = { isFinished: async () => false, prepare: async () => ({ enqueue }) };
    const images = createImages({ ...context, queue: { jobFactory } } as unknown as PoolsDeps);
    const { resourceVersion } = (await images.get('disk', signal)).metadata;
    const input = { name: 'disk', confirm: 'disk', resourceVersion };
    const attempt = (isRetry: boolean) =>
      images.delete(input, { ...mutation, idempotency: { seed: () => Buffer.alloc(32), isRetry } });
    const task = { name: 'disk', jobId: 'deletion' };
    expect([await attempt(false), await attempt(true), enqueue.mock.calls.length]).toEqual([task, task, 1]);
    await expect(images.delete(input, mutation)).rejects.toMatchObject({ code: 'CONFLICT' });
  });
});

describe('a retry whose checks would now fail', () => {
  const seed = (label: string) => hash('sha256', label, 'buffer');
  const first = { ...mutation, idempotency: { seed, isRetry: false } };
  const retry = { ...mutation, idempotency: { seed, isRetry: true } };
  /** Returns a queue without a worker. */
  const openQueue = (kind: string) => {
    const etcd = server.client;
    const stopping = new AbortController();
    setMaxListeners(0, stopping.signal);
    onTestFinished(() => stopping.abort());
    const kinds = [defineJobKind({ kind, schema: z.unknown(), run: () => null, undo: null })];
    const engine = createJobsEngine(
      { etcd, clock, logger, random: Math.random, signal: stopping.signal },
      { replica: 'n1', concurrency: 1, ttlSeconds: 60, kinds },
    );
    const service = createJobsService({ etcd, clock, engine, replica: 'n1' });
    return { jobFactory: createJobFactory({ engine, service, etcd, clock }) };
  };
  /** Enqueues a job as the first attempt does. */
  const enqueueFirst = async (kind: Parameters<typeof buildVmJob>[0], payload: Record<string, string>) => {
    const queue = openQueue(kind);
    const { job } = await queue.jobFactory.enqueue(buildVmJob(kind, payload), toEnqueueOptions(kind, first));
    return { queue, jobId: job.id };
  };

  it('returns the backup job of a deleted VM, and audits that VM', async () => {
    const { queue, jobId } = await enqueueFirst('vm.backup', { vm: 'web', vmId: 'id', project: 'default' });
    const backups = createVmBackups({ ...open().context, queue } as unknown as BackupsDeps);
    const input = { vm: 'web' } as Parameters<typeof backups.create>[0];
    const change = vi.fn();
    await expect(backups.create(input, first)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(await backups.create(input, { ...retry, audit: { change } })).toEqual({ id: jobId, jobId });
    expect(change).toHaveBeenCalledWith({ target: 'web', subject: { id: 'id', project: 'default', jobId } });
  });

  it('returns the copy job of a deleted VM backup', async () => {
    const input = { id: 'backup000001', node: 'n1', pool: 'local' };
    const { queue, jobId } = await enqueueFirst('vm.backup-copy', input);
    const backups = createVmBackups({ store: { get: async () => null }, queue } as unknown as BackupsDeps);
    await expect(backups.copy(input, first)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(await backups.copy(input, retry)).toEqual({ id: jobId, jobId });
  });

  it('returns the site restore whose fallback pool was deleted', async () => {
    const { queue, jobId } = await enqueueFirst('backup.site-restore', { fallbackPool: 'fast' });
    // The aborted signal keeps the upload loop from running.
    const background = { logger, signal: AbortSignal.abort(), restoreHold: createNoHold() };
    const deps = { ...background, generation: 2, pools: { known: async () => [] }, queue } as unknown as SiteDeps;
    const { api } = startSiteService(deps, { ...deps, reportMissing: () => undefined });
    const input = { confirm: SITE_RESTORE_CONFIRMATION, fallbackPool: 'fast' } as RestoreSiteInput;
    await expect(api.restore(input, first)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(await api.restore(input, retry)).toEqual({ jobId });
  });

  it('returns the copy job of an image whose node was removed', async () => {
    const nodes = [{ name: 'n1' }];
    const deps = { ...open().context, queue: openQueue('image.copy'), nodes: async () => nodes };
    const images = createImages(deps as unknown as PoolsDeps);
    const input = { name: 'tiny', node: 'n1' };
    const task = await images.copy(input, first);
    nodes.pop();
    expect(await images.copy(input, retry)).toEqual(task);
  });

  it('returns the import job of an image whose source was deleted', async () => {
    const find = vi.fn().mockResolvedValue({ isComplete: true, sha256: IMPORTING.sha256 });
    const enqueue = async ({ compares, ops }: { compares: Compare[]; ops: (jobId: string) => Op[] }) =>
      server.client.txn({ compares, then: ops('import') }).then(() => 'import');
    const queue = { jobFactory: { prepare: async () => ({ enqueue }) } };
    const deps = { ...open().context, queue, files: { find }, nodes: async () => [] };
    const images = createImages(deps as unknown as PoolsDeps);
    const input = imageKind.createSchema.parse({ metadata: { name: 'disk' }, spec: { file: 'disk.raw' } });
    const task = await images.create(input, first);
    find.mockResolvedValue(null);
    expect(await images.create(input, retry)).toEqual(task);
  });
});
