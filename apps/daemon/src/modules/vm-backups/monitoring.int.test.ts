// Tests the schedule of the daily check, and the health checks and metrics of backup repositories, against real etcd.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { evaluatePublished } from '@quorate/core/health/evaluate';
import type { NodeInfo } from '@quorate/core/nodes/node';
import type { Compare, Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { createFeed } from '@quorate/kit/feed';
import { silentLogger as logger } from '@quorate/kit/logger';
import * as loops from '@quorate/kit/loop';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { createResources } from '../../platform/resources/resource-store';
import { startComputeHealth } from '../monitoring/health/service';
import {
  type BackupLocation,
  createRepositoriesStore,
  createVmBackupsStore,
  type VmBackupRecord,
} from '../resources/definitions/vm-backup';
import type { KnownPool } from '../storage/pools/deps';
import type { VmBackupsContext, VmBackupsServiceDeps } from './deps';
import { createVmBackupsService } from './service';
import { createBackupRecord } from './testing/backup-record';

const { signal } = new AbortController();
const FIRST = '111111111111';
const SECOND = '222222222222';
const BUCKET = 's3:backups@example.com';
const january = (day: number): number => Date.UTC(2026, 0, day);

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.243' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const write = (op: Op) => server.client.txn({ compares: [], then: [op] }, { signal });
const putBackup = (day: number, overrides: Partial<VmBackupRecord>) => {
  const record = createBackupRecord(day, overrides);
  return write(createVmBackupsStore(server.client).put(record.id, record));
};
/** Stores a repository that was created on January 1. Without `finishedAtMs`, it has never been checked. */
const putRepository = (id: string, finishedAtMs?: number, place?: BackupLocation) =>
  write(
    createRepositoriesStore(server.client).put(id, {
      v: 1,
      id,
      project: 'default',
      lineage: '',
      place: place ?? { kind: 'object-store', bucket: BUCKET },
      url: 's3:https://example.com/backups/restic/default',
      password: 'encrypted',
      createdAt: new Date(january(1)).toISOString(),
      sizeBytes: 0,
      prunedAt: null,
      lastCheck: null,
      ...(finishedAtMs !== undefined && {
        scrub: { nextStep: 0, finishedAtMs, requests: 0, suspectPacks: null, job: null },
      }),
    }),
  );

/** Returns the context of a replica that stops when the test finishes. */
const createContext = (now: () => number) => {
  const stopped = new AbortController();
  onTestFinished(() => stopped.abort());
  const etcd = server.client;
  const clock = { ...systemClock, now };
  return { etcd, resources: createResources({ etcd }), clock, logger, generation: 1, signal: stopped.signal };
};

/** Starts the backup service on January 3. `jobs` collects the jobs that the service enqueues. */
const startService = (connectedNodes: string[]) => {
  const jobs: unknown[] = [];
  const prepare = async (job: unknown) => ({
    enqueue: async ({ compares, ops }: { compares: Compare[]; ops: (id: string) => Op[] }) => {
      if (!(await server.client.txn({ compares, then: ops('job') }, { signal })).succeeded) return null;
      jobs.push(job);
      return 'job';
    },
  });
  const services = {
    links: { connectedNodes: () => connectedNodes, onConnected: () => undefined },
    policy: { bucket: async () => ({ current: { place: BUCKET, folder: '' }, former: [] }) },
    queue: { jobFactory: { prepare } },
  } as unknown as VmBackupsServiceDeps;
  const context = createContext(() => january(3)) as unknown as VmBackupsContext;
  return { jobs, service: createVmBackupsService(context, services) };
};

/** Starts the health checks. Returns a function that runs one round and lists the codes of the failing checks. */
const startHealth = (state: { nowMs: number; isNodeTrusted: boolean; searchPath: string; pools?: KnownPool[] }) => {
  let compute: Partial<PublishedFacts> = {};
  const context = {
    ...createContext(() => state.nowMs),
    config: { vms: {} },
    observer: { rebuildStatus: () => undefined, changes: createFeed(0) },
    searchPath: state.searchPath,
    self: () => ({ name: 'quorate-0' }),
    untilServing: async () => undefined,
    setComputeProblems: (problems: Partial<PublishedFacts>) => {
      compute = problems;
    },
  };
  const node = { name: 'n1', isAlive: true, isReplica: false, capabilities: ['restic'] };
  const replica = { name: 'r0', isAlive: true, isReplica: true, capabilities: [] };
  // The test runs the rounds, so that it does not have to wait for the ticks.
  const runLoop = vi.spyOn(loops, 'runLoop').mockReturnValue({ wake: () => undefined } as never);
  onTestFinished(() => void runLoop.mockRestore());
  startComputeHealth(context as never, {
    links: { connectedNodes: () => [] } as never,
    listNodes: async () => [{ ...node, isTrusted: state.isNodeTrusted }, replica] as unknown as NodeInfo[],
    listPools: async () => state.pools ?? [],
    readReplicatedPool: async () => null,
    findUnavailableImages: async () => [],
  });
  const loop = runLoop.mock.calls.find(([{ name }]) => name === 'compute-health')?.[0];
  return async () => {
    await loop?.run(signal);
    return evaluatePublished(compute).map(({ code }) => code);
  };
};

it('enqueues the daily check of each repository that has not been checked for a day', async () => {
  await putRepository(FIRST, january(3) - 3_600_000);
  await putRepository(SECOND, january(2));
  await putBackup(1, { repository: FIRST });
  await putBackup(2, { repository: SECOND });
  const { jobs } = startService(['n1']);
  await expect.poll(() => jobs).toMatchObject([{ kind: 'vm.backup-scrub', payload: { id: SECOND } }]);
});

it('reports an overdue daily check until the check has finished', async () => {
  const state = { nowMs: january(3), isNodeTrusted: true, searchPath: '' };
  const listFailingChecks = startHealth(state);
  await putRepository(FIRST);
  await putBackup(1, { repository: FIRST });
  expect(await listFailingChecks()).toEqual([]);
  state.nowMs += 1;
  expect(await listFailingChecks()).toEqual(['VM_BACKUP_MAINTENANCE_FAILING']);
  await putRepository(FIRST, state.nowMs);
  expect(await listFailingChecks()).toEqual([]);
});

it('reports that maintenance is unavailable until a trusted node or the replica has restic', async () => {
  const searchPath = mkdtempSync(join(tmpdir(), 'quorate-path-'));
  onTestFinished(() => rmSync(searchPath, { recursive: true, force: true }));
  const state = { nowMs: january(1), isNodeTrusted: false, searchPath };
  const listFailingChecks = startHealth(state);
  expect(await listFailingChecks()).toEqual([]);
  await putRepository(FIRST);
  expect(await listFailingChecks()).toEqual(['VM_BACKUP_MAINTENANCE_FAILING']);
  state.isNodeTrusted = true;
  expect(await listFailingChecks()).toEqual([]);
  state.isNodeTrusted = false;
  expect(await listFailingChecks()).toEqual(['VM_BACKUP_MAINTENANCE_FAILING']);
  writeFileSync(join(searchPath, 'restic'), '', { mode: 0o755 });
  expect(await listFailingChecks()).toEqual([]);
});

it('reports a repository while it has backups and a node that is not trusted has its directory', async () => {
  const place = { name: 'nas', type: 'dir', path: '/mnt/nas' } as const;
  const toPools = (nodes: string[], isShared: boolean) => [{ place, nodes, isShared, supportsLocks: null }];
  const state = { nowMs: january(1), isNodeTrusted: false, searchPath: '', pools: toPools(['r0', 'n1'], true) };
  const listFailingChecks = startHealth(state);
  const isExposed = async () => (await listFailingChecks()).includes('VM_BACKUP_REPOSITORY_EXPOSED');
  await putRepository(FIRST, undefined, { kind: 'node', node: 'r0', pool: place });
  expect(await isExposed()).toBe(false);
  await putBackup(1, { repository: FIRST });
  expect(await isExposed()).toBe(true);
  state.isNodeTrusted = true;
  expect(await isExposed()).toBe(false);
  state.isNodeTrusted = false;
  state.pools = toPools(['r0'], true);
  expect(await isExposed()).toBe(false);
  state.pools = toPools(['r0', 'n1'], false);
  expect(await isExposed()).toBe(false);
  await putRepository(FIRST, undefined, { kind: 'node', node: 'n1', pool: place });
  expect(await isExposed()).toBe(true);
  await putBackup(1, { repository: FIRST, phase: 'deleted' });
  expect(await isExposed(), 'a deleted backup is still recoverable').toBe(true);
});

it("exports each repository's corrupt and deleted backups and the time of its last daily check", async () => {
  const damage = { at: new Date(january(2)).toISOString(), reason: 'missing-data' } as const;
  await putRepository(FIRST, january(2));
  await putRepository(SECOND);
  await putBackup(1, { repository: FIRST });
  await putBackup(2, { repository: FIRST, damage });
  await putBackup(3, { repository: FIRST, phase: 'deleted' });
  await putBackup(4, { repository: FIRST, phase: 'deleted', damage });
  await putBackup(5, { repository: FIRST, phase: 'deleting' });
  const { service } = startService([]);
  await expect
    .poll(async () => (await service.metricsText()).split('\n'))
    .toEqual(
      expect.arrayContaining([
        `quorate_vm_backup_repository_corrupt_backups{repository="${FIRST}"} 1`,
        `quorate_vm_backup_repository_corrupt_backups{repository="${SECOND}"} 0`,
        `quorate_vm_backup_repository_deleted_backups{repository="${FIRST}"} 2`,
        `quorate_vm_backup_repository_deleted_backups{repository="${SECOND}"} 0`,
        `quorate_vm_backup_repository_checked_timestamp_seconds{repository="${FIRST}"} ${january(2) / 1_000}`,
        `quorate_vm_backup_repository_checked_timestamp_seconds{repository="${SECOND}"} ${january(1) / 1_000}`,
      ]),
    );
});
