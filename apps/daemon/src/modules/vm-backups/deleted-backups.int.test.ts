// Tests the recovery period of VM backups, with a real etcd and a fake node that stores the side files.

import { randomBytes } from 'node:crypto';
import { DAY_MS } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { createResources } from '../../platform/resources/resource-store';
import type { Actor } from '../../platform/rpc/actor';
import type { AuditedMutationContext } from '../../platform/store/txn';
import type { CommittingRun } from '../jobs/job-kind';
import { createVmsStore } from '../resources/definitions/vm';
import {
  createRepositoriesStore,
  createVmBackupsStore,
  ManifestSchema,
  type RepositoryRecord,
  type VmBackupRecord,
} from '../resources/definitions/vm-backup';
import { getVmBackupIndex } from '../resources/definitions/vm-backup-index';
import { purgeBackup, removeExpiredBackups, undeleteBackup } from './deleted-backups';
import type { BackupsDeps } from './deps';
import { completeBackup, deleteBackup, recoverBackup } from './maintenance';
import { encryptManifest, encryptPassword } from './manifest';
import { getRepository, locateRepository, openRepository } from './repositories';
import { scanBackups } from './scan';
import { createBackupRecord } from './testing/backup-record';

type Call = { readonly call: { readonly name: string } };
type CallInput = { name: string; text: string; names: string[]; prefix: string };

const { signal } = new AbortController();
const REPOSITORY = '0123456789ab';
const run = { id: 'job', signal, log: () => undefined, commit: async () => true } as unknown as CommittingRun;
const mutation = {
  actor: { role: 'admin' },
  audit: { change: () => undefined },
  idempotency: { isRetry: false },
  signal,
} as unknown as AuditedMutationContext<Actor>;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.164' });
});
afterAll(() => server?.stop());

/** Stores a backup, and deletes it. */
const setUp = async () => {
  await server.clear();
  const record = createBackupRecord(1, { repository: REPOSITORY });
  const key = clusterKeyFromBytes(randomBytes(32));
  const manifest = encryptManifest(ManifestSchema.parse(record), { key, project: 'default' });
  const sideFiles = new Map([[`manifest-${record.content?.snapshotId}`, manifest]]);
  const state = { nowMs: Date.UTC(2026, 5, 1), hasSnapshot: true, isNeeded: false };
  const call = async ({ call: { name: callName } }: Call, { name, text, names, prefix }: CallInput) => {
    if (callName === 'repository.writeSideFile') sideFiles.set(name, text);
    if (callName === 'repository.removeSideFiles') for (const removed of names) sideFiles.delete(removed);
    if (callName === 'repository.forget') state.hasSnapshot = false;
    const files = [...sideFiles].filter(([key]) => key.startsWith(prefix));
    return { files: files.map(([key, value]) => ({ name: key, text: value })), next: null };
  };
  const etcd = server.client;
  const store = createVmBackupsStore(etcd);
  const repositories = createRepositoriesStore(etcd);
  const repository: RepositoryRecord = {
    v: 1,
    id: REPOSITORY,
    project: 'default',
    lineage: '',
    place: record.place,
    url: 's3:https://example.com/backups/restic/default',
    password: encryptPassword('c'.repeat(64), { key, project: 'default' }),
    createdAt: new Date(state.nowMs).toISOString(),
    sizeBytes: 0,
    prunedAt: null,
    lastCheck: null,
  };
  await etcd.txn({ compares: [], then: [repositories.put(REPOSITORY, repository)] }, { signal });
  const bucket = {
    current: { place: 's3:backups@example.com', folder: '' },
    former: [],
    readSettings: async () => ({ endpoint: 'https://example.com', bucket: 'backups' }),
    open: async () => ({ close: () => undefined }),
    claim: async () => undefined,
    lockObjects: vi.fn(async () => undefined),
  };
  const deps = {
    etcd,
    store,
    repositories,
    index: getVmBackupIndex(createResources({ etcd })),
    vms: createVmsStore(createResources({ etcd })),
    links: { call, connectedNodes: () => [] },
    nodes: async () => [],
    gate: { pass: () => signal },
    suspension: { lineage: async () => ({ lineage: repository.lineage }) },
    findUnmanagedReader: () => (state.isNeeded ? 'n1' : undefined),
    clock: { now: () => state.nowMs },
    clusterKey: () => key,
    policy: { recoveryPeriodMs: 7 * DAY_MS, bucket: async () => bucket, rules: async () => ({}) },
    events: { record: () => undefined },
    failpoint: () => undefined,
    queue: { jobFactory: { enqueue: async () => undefined } },
  } as unknown as BackupsDeps;
  const write = (change: Partial<VmBackupRecord>) =>
    etcd.txn({ compares: [], then: [store.put(record.id, { ...record, ...change })] }, { signal });
  const pruneAfter = async (days: number) => {
    state.nowMs += days * DAY_MS;
    await removeExpiredBackups(deps, REPOSITORY, run);
    return [(await store.get(record.id, signal))?.value.phase, state.hasSnapshot];
  };
  await write({ phase: 'deleting' });
  await deleteBackup(deps, record.id, run);
  return { id: record.id, deps, bucket, sideFiles, state, write, pruneAfter };
};

it('removes a deleted backup at the deadline in its repository, whatever its record says', async () => {
  const { sideFiles, write, pruneAfter } = await setUp();
  await write({ phase: 'deleted', recoverableUntilMs: 1 });
  expect(await pruneAfter(6)).toEqual(['deleted', true]);
  expect(await pruneAfter(1)).toEqual([undefined, false]);
  expect(sideFiles.size).toBe(0);
});

it('keeps an undeleted backup, and starts a new period for a record that claims a deletion', async () => {
  const { id, deps, write, pruneAfter } = await setUp();
  await undeleteBackup(deps, id, mutation);
  expect(await pruneAfter(8)).toEqual(['kept', true]);
  await write({ phase: 'deleted', recoverableUntilMs: 1 });
  expect(await pruneAfter(0)).toEqual(['deleted', true]);
  expect(await pruneAfter(7)).toEqual([undefined, false]);
});

it('keeps a deleted backup for as long as an unmanaged VM is being restored from it', async () => {
  const { id, deps, state, pruneAfter } = await setUp();
  state.isNeeded = true;
  expect(await pruneAfter(8)).toEqual(['deleted', true]);
  await expect(purgeBackup(deps, id, mutation)).rejects.toMatchObject({ code: 'IN_USE' });
  state.isNeeded = false;
  expect(await pruneAfter(1)).toEqual([undefined, false]);
});

it('lets a scan list a backup with a deletion marker as deleted, with the deadline of the marker', async () => {
  const { id, deps, state } = await setUp();
  const untilMs = state.nowMs + 7 * DAY_MS;
  const { vm, place, content } = createBackupRecord(1);
  const address = { project: 'default', lineage: '', place };
  const { id: repositoryId } = await locateRepository(deps, address, signal);
  const repository = { ...(await getRepository(deps, REPOSITORY, signal)), id: repositoryId };
  const then = [deps.store.remove(id), deps.repositories.put(repositoryId, repository)];
  await server.client.txn({ compares: [], then }, { signal });
  state.nowMs += 3 * DAY_MS;
  const snapshots = [{ id: content?.snapshotId, treeId: content?.treeId }];
  const enqueue = vi.fn(async () => undefined);
  const scanDeps = {
    ...deps,
    resources: createResources({ etcd: server.client }),
    events: { toPut: async () => ({ kind: 'delete', key: 'event' }) },
    pools: { known: async () => [] },
    suspension: { lineage: async () => ({ lineage: '', former: [] }) },
    queue: { jobFactory: { enqueue } },
    links: {
      ...deps.links,
      call: async (...args: Parameters<BackupsDeps['links']['call']>) => ({
        ...((await deps.links.call(...args)) as object),
        names: [],
        snapshots,
      }),
    },
  } as unknown as BackupsDeps;
  const result = await scanBackups(scanDeps, { acceptProject: vm.project }, { ...run, progress: () => undefined });
  expect(result).toMatchObject({ found: 0, ignored: 0, errors: [] });
  expect((await deps.store.get(id, signal))?.value).toMatchObject({ phase: 'deleted', recoverableUntilMs: untilMs });
  expect(enqueue).toHaveBeenCalledWith(expect.objectContaining({ kind: 'vm.backup-prune' }), expect.anything());
});

it('lets root remove a deleted backup early, but not a listed one', async () => {
  const { id, deps, write, pruneAfter } = await setUp();
  await write({ phase: 'kept' });
  await expect(purgeBackup(deps, id, mutation)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await write({ phase: 'deleted', recoverableUntilMs: Number.MAX_SAFE_INTEGER });
  await purgeBackup(deps, id, mutation);
  expect(await pruneAfter(0)).toEqual([undefined, false]);
  await expect(undeleteBackup(deps, id, mutation)).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

it('schedules the prune in the retry of an interrupted purge', async () => {
  const { id, deps } = await setUp();
  const enqueue = vi.spyOn(deps.queue.jobFactory, 'enqueue').mockRejectedValueOnce(new Error('interrupted'));
  await expect(purgeBackup(deps, id, mutation)).rejects.toThrow('interrupted');
  expect(await purgeBackup(deps, id, mutation)).toEqual({ id, repository: REPOSITORY });
  expect(enqueue).toHaveBeenCalledTimes(2);
});

it('lists a complete backup even if the Object Locks of its repository cannot be extended', async () => {
  const { id, deps, bucket, write } = await setUp();
  await write({ phase: 'creating' });
  const record = createBackupRecord(1, { repository: REPOSITORY, phase: 'creating' });
  bucket.lockObjects.mockRejectedValue(new Error('access denied'));
  const warn = vi.fn();
  const repository = await openRepository(deps, { id: REPOSITORY }, signal);
  const backup = { record, repository } as unknown as Parameters<typeof completeBackup>[1];
  await completeBackup({ ...deps, logger: { warn } } as unknown as BackupsDeps, backup, signal);
  expect((await deps.store.get(id, signal))?.value.phase).toBe('kept');
  expect(bucket.lockObjects).toHaveBeenCalledWith('restic/default/', signal);
  expect(warn).toHaveBeenCalledOnce();
});

it('lets no other record replace the manifest of a backup or remove its snapshot', async () => {
  const { deps, sideFiles, pruneAfter } = await setUp();
  const before = new Map(sideFiles);
  const forged = createBackupRecord(2, { repository: REPOSITORY, phase: 'creating' });
  await server.client.txn({ compares: [], then: [deps.store.put(forged.id, forged)] }, { signal });
  expect(await recoverBackup(deps, forged, signal)).toBeNull();
  expect([sideFiles, await deps.store.get(forged.id, signal)]).toEqual([before, null]);
  expect(await pruneAfter(0)).toEqual(['deleted', true]);
});
