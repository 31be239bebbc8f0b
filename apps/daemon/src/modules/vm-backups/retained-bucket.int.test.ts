// Tests that an instant restore keeps its bucket, with a real etcd and a fake node that records the access it gets.

import { randomBytes } from 'node:crypto';
import type { RepositoryAccess } from '@quorate/core/vm-backups/repository-calls';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { JobRun } from '../jobs/job-kind';
import {
  createRepositoriesStore,
  createVmBackupsStore,
  type RepositoryRecord,
} from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { encryptPassword } from './manifest';
import { getRepository, openRepository } from './repositories';
import { createRestoreOperations } from './restore';
import { maintainRetainedBucket } from './retained-bucket';
import { createBackupRecord } from './testing/backup-record';
import { createFakeCaches } from './testing/fake-caches';

type Bucket = { readonly bucket: string; readonly secretAccessKey: string };

const { signal } = new AbortController();
const ORIGINAL: Bucket = { bucket: 'backups', secretAccessKey: 'original-secret' };
const ROTATED: Bucket = { bucket: 'backups', secretAccessKey: 'rotated-secret' };
const OTHER: Bucket = { bucket: 'other', secretAccessKey: 'other-secret' };
const ADDRESS = { endpoint: 'https://example.com', region: 'r', accessKeyId: 'AK', pathStyle: true, caPem: null };

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.231' });
});
afterAll(() => server?.stop());

const toPolicyBucket = (configured: Bucket) => ({
  current: { place: `s3:${configured.bucket}@example.com`, folder: 'cluster.vms/' },
  former: [],
  readSettings: async () => ({ ...ADDRESS, ...configured }),
});

const setUp = async () => {
  await server.clear();
  const etcd = server.client;
  const record = createBackupRecord(1);
  const { repository: id, place } = record;
  const key = clusterKeyFromBytes(randomBytes(32));
  const repository: RepositoryRecord = {
    v: 1,
    id,
    project: 'default',
    lineage: '',
    place,
    url: 's3:https://example.com/backups',
    createdAt: '2026-01-01T00:00:00.000Z',
    sizeBytes: 0,
    prunedAt: null,
    lastCheck: null,
    password: encryptPassword('c'.repeat(64), { key, project: 'default' }),
  };
  const store = createVmBackupsStore(etcd);
  const repositories = createRepositoriesStore(etcd);
  await etcd.txn({ compares: [], then: [repositories.put(id, repository), store.put(record.id, record)] }, { signal });
  const state = { configured: ORIGINAL as Bucket | null, isJobFinished: false };
  const call = vi.fn(async (_target: unknown, _input: { readonly repository: RepositoryAccess }) => ({}));
  const caches = createFakeCaches({ trusted: ['own'] });
  const deps = {
    ...caches.deps,
    etcd,
    store,
    repositories,
    links: { call, connectedNodes: () => ['own'] },
    clusterKey: () => key,
    policy: {
      bucket: async () => state.configured && toPolicyBucket(state.configured),
      rules: async () => ({ bytesPerSecond: 0 }),
    },
    queue: { jobFactory: { isFinished: async () => state.isJobFinished } },
    findUnmanagedReader: () => undefined,
    logger: { debug: () => undefined },
    failpoint: () => undefined,
  } as unknown as BackupsDeps;
  const operations = createRestoreOperations(deps);
  const spec = { disks: [], restore: { id: 'restore', backup: record.id, slots: [] } } as unknown as VmSpec;
  const run = { id: 'job', signal, log: () => undefined } as unknown as JobRun;
  return {
    deps,
    id,
    state,
    caches,
    start: () => operations.restoreDisks({ id: record.id, node: 'own', volumes: [], spec }, run),
    /** Returns the destination that the node gets. */
    copy: async () => {
      await operations.copyRestore({ id: record.vm.id, restoreId: 'restore', backup: record.id, node: 'own' }, signal);
      return call.mock.lastCall?.[1].repository.destination;
    },
    maintain: () => maintainRetainedBucket(deps, id, signal),
    readRetained: async () => (await getRepository(deps, id, signal)).retainedBucket,
  };
};

it.each([OTHER, null])('copies from the original bucket after the object store has changed to %j', async (next) => {
  const { deps, id, state, start, copy, maintain } = await setUp();
  await start();
  state.configured = next;
  await maintain();
  expect(await copy()).toMatchObject({ ...ORIGINAL, prefix: 'cluster.vms/restic/default' });
  expect(JSON.stringify(await getRepository(deps, id, signal))).not.toContain(ORIGINAL.secretAccessKey);
  await expect(openRepository(deps, { id }, signal)).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(start()).rejects.toMatchObject({ code: 'CONFLICT' });
});

it('keeps the bucket if the object store changes while the restore starts', async () => {
  const { deps, state, start, copy } = await setUp();
  vi.spyOn(deps.policy, 'bucket').mockImplementationOnce(async () => {
    state.configured = OTHER;
    return toPolicyBucket(ORIGINAL) as never;
  });
  await start();
  expect(await copy()).toMatchObject(ORIGINAL);
});

it('prefers a new key for the same bucket', async () => {
  const { state, start, copy, readRetained } = await setUp();
  await start();
  const before = await readRetained();
  state.configured = ROTATED;
  expect(await copy()).toMatchObject(ROTATED);
  await expect.poll(readRetained).not.toEqual(before);
});

it('retains a new key while the copy is not interrupted', async () => {
  const { state, start, copy, maintain } = await setUp();
  await start();
  state.configured = ROTATED;
  await maintain();
  state.configured = null;
  expect(await copy()).toMatchObject(ROTATED);
});

it('deletes the settings when neither a job nor a VM needs them', async () => {
  const { state, caches, start, maintain, readRetained } = await setUp();
  await start();
  const retained = await readRetained();
  expect(retained).toBeDefined();
  await caches.change({ vmNode: null });
  await maintain();
  expect(await readRetained()).toEqual(retained);
  await caches.change({ vmNode: 'own' });
  state.isJobFinished = true;
  await maintain();
  expect(await readRetained()).toEqual(retained);
  await caches.change({ vmNode: null });
  await maintain();
  expect(await readRetained()).toBeUndefined();
});

it('keeps the settings of a restore that starts during their deletion', async () => {
  const { deps, state, start, maintain, readRetained } = await setUp();
  await start();
  state.isJobFinished = true;
  vi.spyOn(deps.vms, 'read').mockImplementationOnce(async () => {
    await start();
    return { find: () => [] } as never;
  });
  await maintain();
  expect(await readRetained()).toBeDefined();
});
