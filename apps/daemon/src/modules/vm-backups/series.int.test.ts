// Tests to which VM and project a backup belongs after a rename, a deletion or a move, against real etcd.

import { randomUUID } from 'node:crypto';
import { vmBackupPolicyKind } from '@quorate/core/api/vm-backup-policies';
import { ListVmBackupsInputSchema } from '@quorate/core/api/vm-backups';
import { toFullName } from '@quorate/core/resources/names';
import { VmSpecSchema } from '@quorate/core/vms/vm';
import { getAllDisks, withDisks } from '@quorate/core/vms/vm-disks';
import type { Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createResources } from '../../platform/resources/resource-store';
import { ALL_PROJECTS } from '../../platform/rpc/project-scope';
import { keys } from '../../platform/store/keys';
import type { CommittingRun } from '../jobs/job-kind';
import { getBuiltInFields } from '../resources/api/writer';
import { createVmsStore } from '../resources/definitions/vm';
import { createVmBackupsStore } from '../resources/definitions/vm-backup';
import { getVmBackupIndex, summarizeVmBackups, toSeries } from '../resources/definitions/vm-backup-index';
import { createPoliciesStore } from '../resources/definitions/vm-backup-policy';
import type { SiteDeps } from '../site-recovery/deps';
import { readVmInventory } from '../site-recovery/inventory';
import { createRestoreInPlaceOperations } from '../vms/restore/restore-in-place';
import type { VmsDeps } from '../vms/state/deps';
import { startReplica } from '../vms/testing/fake-nodes';
import { createVmBackups } from './api';
import { runBackupJob } from './backup-jobs';
import { listVmsRestoringFrom } from './backup-users';
import type { BackupsDeps } from './deps';
import { cleanUpBackups } from './maintenance';
import { readCoverage } from './policies/coverage';
import type { PoliciesDeps } from './policies/deps';
import { readDestinations, readRetentionCandidates } from './qualities';
import { onBackupSettled } from './report-outcome';
import { createRestoreOperations } from './restore';
import { findExpiredBackups } from './retention';
import { createTestAssessor } from './testing/assess';
import { createBackupRecord } from './testing/backup-record';

type Identity = { readonly id: string; readonly name: string; readonly project: string };

const { signal } = new AbortController();
const assess = createTestAssessor();
const NOW_MS = Date.UTC(2026, 1, 1);
const NODES = ['n1', 'n2', 'n3', 'down'];
const POOLS = ['local', 'vault', 'nfs'];
const KEEP_ONE = { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };

const createDeps = () => {
  const etcd = server.client;
  const resources = createResources({ etcd });
  return {
    etcd,
    resources,
    generation: 2,
    clock: { now: () => NOW_MS },
    events: { record: vi.fn() },
    store: createVmBackupsStore(etcd),
    index: getVmBackupIndex(resources),
    vms: createVmsStore(resources),
    queue: { jobs: { show: async () => ({ createdBy: 'ada', createdAt: new Date(NOW_MS).toISOString() }) } },
    policy: {
      rules: async () => ({ retention: KEEP_ONE }),
      bucket: async () => ({ current: { place: 's3:backups@example.com' }, former: [] }),
    },
    nodes: async () => NODES.map((name) => ({ name, isAlive: name !== 'down' })),
    pools: { known: async () => POOLS.map((name) => ({ place: { name }, isShared: name === 'nfs', nodes: NODES })) },
    links: { connectedNodes: () => [] },
    findUnmanagedReader: () => undefined,
  } as unknown as BackupsDeps;
};

let server: ServiceEtcd;
let deps: BackupsDeps;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.16' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  deps = createDeps();
});

const write = (op: Op) => server.client.txn({ compares: [], then: [op] }, { signal });
const createVm = async (name: string, diskPools: readonly string[] = ['local']): Promise<Identity> => {
  const disks = diskPools.map((pool) => ({
    volume: { pool: { name: pool, type: 'dir', path: null }, name: 'd', format: 'qcow2' },
    image: null,
    sizeBytes: 1,
  }));
  const spec = VmSpecSchema.parse({
    ...{ id: randomUUID(), name, project: 'default', cpus: 1, memoryBytes: 2 ** 24, nics: [], snapshots: [] },
    ...{ disks, iso: null, seed: null, ha: false, startOrder: 100 },
    ...{ createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'ada' },
  });
  await write(deps.vms.put({ v: 1, spec, node: 'n1', desired: 'stopped', task: null }));
  return { id: spec.id, name, project: spec.project };
};
const relocate = async (vm: Identity, localName: string, project = vm.project): Promise<Identity> => {
  const next = { id: vm.id, name: toFullName(localName, project), project };
  await deps.vms.modify(
    vm.name,
    async (found) => found && { record: { ...found.value, spec: { ...found.value.spec, ...next } } },
    { signal },
  );
  return next;
};
const createPolicy = (createdAt: string) => {
  const spec = vmBackupPolicyKind.responseSpec.parse({
    ...vmBackupPolicyKind.example.spec,
    verify: true,
    isPaused: false,
  });
  const fields = { ...getBuiltInFields(vmBackupPolicyKind, 'nightly'), project: 'default', activeSinceMs: 0 };
  return write(createPoliciesStore(deps.resources).put({ ...fields, createdAt, spec }));
};
const deleteVm = ({ name }: Identity) => deps.vms.modify(name, async () => ({ record: null }), { signal });
const backUp = async (vm: Identity, day: number) => {
  const sample = createBackupRecord(day);
  const record = { ...sample, vm: { ...sample.vm, ...vm } };
  await write(deps.store.put(record.id, record));
  return record;
};
const list = async (input: object) =>
  (await createVmBackups(deps).list(ListVmBackupsInputSchema.parse(input), signal)).backups;
const findExpired = async (vm: Identity, day: number) => {
  const latest = await backUp(vm, day);
  const backups = await deps.index.readSeries(toSeries(vm), signal);
  return findExpiredBackups(backups, { latest, retention: KEEP_ONE, assess, nowMs: NOW_MS }).map(({ id }) => id);
};
const readVmCoverage = async ({ name }: Identity) => {
  const stores = { schedules: { all: async () => [] } };
  const policiesDeps = { ...deps, stores, store: createPoliciesStore(deps.resources) } as unknown as PoliciesDeps;
  const rows = await readCoverage(
    { ...policiesDeps, readDestinations: () => readDestinations(deps, signal) },
    { selector: '', projects: ALL_PROJECTS },
    signal,
  );
  return rows.find((row) => row.name === name);
};
const readLastBackupAt = async (vm: Identity) => (await readVmCoverage(vm))?.lastBackupAt;
const planInPlace = (id: string) => {
  const vmsDeps = { backups: createRestoreOperations(deps), store: deps.vms } as unknown as VmsDeps;
  return createRestoreInPlaceOperations(vmsDeps).planRestoreInPlace(id, signal);
};
const getTemplate = (id: string) => createRestoreOperations(deps).getVmTemplate(id, signal);

it('locates a backup for a restore, unless the host that stores it is down', async () => {
  const locate = async (node: string, pool: string) => {
    const place = { kind: 'node', node, pool: { name: pool, type: 'dir', path: null } } as const;
    const record = createBackupRecord(1, { place });
    await write(deps.store.put(record.id, record));
    return createRestoreOperations(deps).locateBackup(record.id, signal);
  };
  expect(await locate('n2', 'local')).toEqual({ soleNode: 'n2' });
  expect(await locate('down', 'nfs')).toEqual({});
  await expect(locate('down', 'local')).rejects.toThrow('the hosts that store it are down');
});

describe('backups from a wrong clock', () => {
  const store = async (vm: Identity, day: number, fields: Parameters<typeof createBackupRecord>[1]) => {
    const record = createBackupRecord(day, { ...fields, vm: { ...createBackupRecord(day).vm, ...vm } });
    await write(deps.store.put(record.id, record));
    return record;
  };

  it.each([
    ['is in the future', 50],
    ['has passed', 31],
  ])('are neither the latest nor recent if their date %s', async (_, day) => {
    const vm = await createVm('web');
    const older = await store(vm, day, { fence: '10' });
    const newer = await store(vm, 2, { fence: '11' });
    const copy = await store(vm, day, { id: 'backup0000099', fence: '12', copyOf: older.id });
    expect((await list({})).map(({ id }) => id)).toEqual([newer.id, older.id, copy.id]);
    expect(await readVmCoverage(vm)).toMatchObject({ lastBackupAt: '2026-01-02T00:00:00.000Z', gap: 'outdated' });
    const site = await readVmInventory({ ...deps, nodes: async () => [] } as unknown as SiteDeps, signal);
    expect(site.vms[0]?.backup?.name).toBe(newer.id);
  });

  it('are newer than an earlier copy of version 0.5.0 whose original has expired', async () => {
    const vm = await createVm('web');
    await store(vm, 20, { fence: '10', copyOf: 'backup0000099' });
    const newer = await store(vm, 2, { fence: '11' });
    const site = await readVmInventory({ ...deps, nodes: async () => [] } as unknown as SiteDeps, signal);
    expect(site.vms[0]?.backup?.name).toBe(newer.id);
  });

  it('do not count as recent without a newer backup', async () => {
    const vm = await createVm('web');
    await store(vm, 50, {});
    expect(await readVmCoverage(vm)).toMatchObject({ gap: 'outdated' });
  });

  it('expire in the order of their data, even if the fencing tokens have decreased', async () => {
    const vm = await createVm('web');
    const oldest = await store(vm, 30, { fence: '900' });
    await store(vm, 2, { sequence: await deps.index.getNextSequence(vm.id, '7', signal) });
    const latest = await store(vm, 3, { sequence: await deps.index.getNextSequence(vm.id, '8', signal) });
    const backups = await deps.index.readSeries(toSeries(vm), signal);
    const retention = { ...KEEP_ONE, newest: 2 };
    expect(findExpiredBackups(backups, { latest, retention, assess, nowMs: NOW_MS })).toMatchObject([
      { id: oldest.id },
    ]);
  });
});

it('does not give the backups of a deleted policy to a new policy with its name', async () => {
  const vm = await createVm('web');
  const older = await backUp(vm, 1);
  const latest = { ...(await backUp(vm, 3)), policy: 'nightly' };
  expect(await readRetentionCandidates(deps, latest, signal)).toBeNull();
  await createPolicy(new Date(older.takenAtMs + 1).toISOString());
  expect((await readRetentionCandidates(deps, latest, signal))?.backups).toMatchObject([{ id: latest.id }]);
});

describe('a backup that is restored', () => {
  it('reports that it is corrupt', async () => {
    const damage = { at: '2026-01-02T00:00:00.000Z', reason: 'missing-data' } as const;
    const record = createBackupRecord(1, { damage });
    await write(deps.store.put(record.id, record));
    expect(await getTemplate(record.id)).toMatchObject({ damage });
  });

  it.each(['', '#g2-1f0a9c'])('keeps its object store in use, with the lineage suffix "%s"', async (suffix) => {
    const location = 's3:backups@example.com';
    const listVms = (bucket: string) => listVmsRestoringFrom(deps.resources, bucket, signal);
    const record = createBackupRecord(1, { place: { kind: 'object-store', bucket: location + suffix } });
    await write(deps.store.put(record.id, record));
    const { id, name } = await createVm('web');
    expect(await listVms(location)).toEqual([]);
    const restore = { id, backup: record.id, slots: [0] };
    await deps.vms.modify(
      name,
      async (found) => found && { record: { ...found.value, spec: { ...found.value.spec, restore } } },
      { signal },
    );
    expect(await listVms(location)).toEqual(['web']);
    expect(await listVms('s3:backups@example.co')).toEqual([]);
  });
});

describe('the coverage of a VM', () => {
  it('has a gap until a recent backup has passed its boot test', async () => {
    const vm = await createVm('web');
    expect(await readVmCoverage(vm)).toMatchObject({ gap: 'missing' });
    const record = await backUp(vm, 1);
    for (const [day, outcome, gap] of [
      [1, 'passed', 'outdated'],
      [30, 'failed', 'missing'],
      [30, 'inconclusive', 'unverified'],
      [30, 'passed', null],
    ] as const) {
      const verification = { at: '2026-01-31T00:00:00.000Z', outcome, message: '', consoleText: '' };
      await write(deps.store.put(record.id, { ...record, takenAtMs: Date.UTC(2026, 0, day), verification }));
      expect(await readVmCoverage(vm), outcome).toMatchObject({ gap });
    }
  });

  it('has a gap while a disk is in no backup, and names what the backups leave out', async () => {
    const vm = await createVm('web', ['local', 'local']);
    const record = await backUp(vm, 30);
    const verification = { at: '2026-01-31T00:00:00.000Z', outcome: 'passed', message: '', consoleText: '' } as const;
    await write(deps.store.put(record.id, { ...record, verification }));
    expect(await readVmCoverage(vm)).toMatchObject({ gap: 'incomplete' });
    await deps.vms.modify(
      vm.name,
      async (found) =>
        found && { record: { ...found.value, spec: withDisks(found.value.spec, getAllDisks(found.value.spec), [0]) } },
      { signal },
    );
    expect(await readVmCoverage(vm)).toMatchObject({ gap: null, isCrashConsistent: true, omits: { disks: [1] } });
  });

  it.each([
    [['local'], 'local', 'n1', 'same-location'],
    [['local'], 'vault', 'n1', 'same-location'],
    [['local'], 'local', 'n2', null],
    [['local'], 'local', 'down', 'unavailable'],
    [['local'], 'local', 'removed', 'unavailable'],
    [['local'], 'nfs', 'n1', null],
    [['local'], 'nfs', 'down', null],
    [['nfs'], 'local', 'n1', null],
    [['nfs', 'local'], 'vault', 'n1', 'same-location'],
    // In a shared pool, the node that the backup names does not matter.
    [['local', 'nfs'], 'nfs', 'n2', 'same-location'],
  ] as const)('on n1 with disks in %j and a backup in %s on %s has the gap %s', async (diskPools, pool, node, gap) => {
    const toPlace = (name: string) => ({ name, type: 'dir', path: null }) as const;
    const vm = await createVm('web', diskPools);
    const record = await backUp(vm, 30);
    const verification = { at: '2026-01-31T00:00:00.000Z', outcome: 'passed', message: '', consoleText: '' } as const;
    const place = { kind: 'node', node, pool: toPlace(pool) } as const;
    const backedUp = { ...record.vm, devices: { ...record.vm.devices, disks: diskPools.map(() => ({})) } };
    await write(deps.store.put(record.id, { ...record, vm: backedUp, place, verification }));
    expect(await readVmCoverage(vm)).toMatchObject({ gap });
    expect((await readVmCoverage(vm))?.onlyOn).toBe(pool === 'nfs' ? undefined : node);
    const second = await backUp(vm, 29);
    await write(deps.store.put(second.id, { ...second, place: { ...place, node: 'n3' } }));
    expect(await readVmCoverage(vm)).not.toHaveProperty('onlyOn');
  });
});

describe('the backups of a renamed VM', () => {
  it('are listed under its new name, count as coverage, can be restored in place, and expire', async () => {
    const original = await createVm('web');
    const { id } = await backUp(original, 1);
    const renamed = await relocate(original, 'api');
    expect(await list({ vm: 'api' })).toMatchObject([{ id, vm: 'api', vmId: original.id, isOrphaned: false }]);
    expect(await list({ vm: 'web' })).toEqual([]);
    expect(await readLastBackupAt(renamed)).toBe('2026-01-01T00:00:00.000Z');
    expect(await planInPlace(id)).toMatchObject({ vm: 'api' });
    expect(await findExpired(renamed, 2)).toEqual([id]);
  });

  it('keep the last name after the VM is deleted', async () => {
    const original = await createVm('web');
    const { id } = await backUp(original, 1);
    const { vms } = startReplica(server.client, { nodes: [] });
    await vms.rename({ name: 'web', newName: 'api' }, { actor: { name: 'ada' }, signal });
    await deleteVm({ ...original, name: 'api' });
    expect(await list({ vm: 'api' })).toMatchObject([{ id, isOrphaned: true }]);
    expect(await getTemplate(id)).toMatchObject({ id: original.id, name: 'api', hasMoved: false });
  });
});

describe('a new VM with the name of a deleted VM', () => {
  it('inherits no backups, and the earlier backups can still be listed', async () => {
    const deleted = await createVm('web');
    const { id } = await backUp(deleted, 1);
    await deleteVm(deleted);
    const successor = await createVm('web');
    expect(await list({ vm: 'web' })).toEqual([]);
    expect(await list({ vm: 'web', orphaned: true })).toMatchObject([{ id, vmId: deleted.id }]);
    expect(await readLastBackupAt(successor)).toBeNull();
    await expect(planInPlace(id)).rejects.toThrow('no longer exists');
    expect(await findExpired(successor, 2)).toEqual([]);
  });
});

describe('the backups of a moved VM', () => {
  it('stay in the old project, and are neither used nor deleted by the new project', async () => {
    const original = await createVm('web');
    const { id } = await backUp(original, 1);
    const moved = await relocate(original, 'secret', 'shop');
    expect(await list({})).toMatchObject([{ id, project: 'default', vm: 'web', isOrphaned: true }]);
    expect(await list({ vm: moved.name })).toEqual([]);
    expect(await readLastBackupAt(moved)).toBeNull();
    expect(await summarizeVmBackups(deps.resources, toSeries(original), signal)).toMatchObject({ count: 1 });
    expect(await summarizeVmBackups(deps.resources, toSeries(moved), signal)).toEqual({ count: 0, latestAt: null });
    await expect(planInPlace(id)).rejects.toThrow('no longer exists in project default');
    expect(await findExpired(moved, 2)).toEqual([]);
    expect(await getTemplate(id)).toMatchObject({ name: 'web', hasMoved: true });
    await deleteVm(moved);
    expect(await getTemplate(id)).toMatchObject({ hasMoved: true });
  });

  it('get no addition from a job that was enqueued before the move', async () => {
    const original = await createVm('web');
    const moved = await relocate(original, 'secret', 'shop');
    const run = { id: 'backup000009', attempt: 1, signal, allowFailure: () => undefined } as unknown as CommittingRun;
    await expect(runBackupJob(deps, { vm: 'web', ...toSeries(original), verify: false }, run)).rejects.toThrow(
      'VM web no longer exists in project default',
    );
    const payload = { vm: 'web', ...toSeries(original) };
    await onBackupSettled(deps, { phase: 'failed', code: 'NOT_FOUND', reason: 'gone', payload } as never, signal);
    expect((await deps.vms.read(signal)).status(moved.name).conditions).toEqual([]);
  });
});

describe('the backup that a site restore chooses', () => {
  /** The backups that are written afterward count as found by the scan. */
  const restoreCluster = () => write({ kind: 'put', key: keys.suspensionState, value: Buffer.from('{}') });
  const readVms = async () => {
    const siteDeps = { ...deps, nodes: async () => [], generation: 2, generationSinceMs: NOW_MS };
    return (await readVmInventory(siteDeps as unknown as SiteDeps, signal)).vms;
  };

  it('can be from before a rename', async () => {
    const original = await createVm('web');
    const { id } = await backUp(original, 1);
    await relocate(original, 'api');
    await restoreCluster();
    expect(await readVms()).toMatchObject([{ name: 'api', state: 'missing', backup: { name: id } }]);
  });

  it('is not from a project that the VM has left', async () => {
    const original = await createVm('web');
    const old = await backUp(original, 1);
    const moved = await relocate(original, 'api', 'shop');
    await restoreCluster();
    const warning = expect.stringContaining(`its backup ${old.id}, which belongs to project default`);
    expect(await readVms()).toMatchObject([{ name: 'api.shop', state: 'missing', backup: null, warning }]);
    const { id } = await backUp(moved, 2);
    const [vm] = await readVms();
    expect([vm?.backup?.name, vm?.warning]).toEqual([id, undefined]);
  });

  it('is rejected if the VM has moved since the choice', async () => {
    const original = await createVm('web');
    const { id } = await backUp(original, 1);
    const { name } = await relocate(original, 'web', 'shop');
    const { lostVms } = startReplica(server.client, { nodes: [], backups: createRestoreOperations(deps) });
    await lostVms.markLost((await deps.vms.get(name, signal))?.value ?? expect.unreachable(), signal);
    const request = { name, backup: id, lostNodes: ['n1'], start: true, scan: true, includeDeleted: false };
    await expect(lostVms.recover(request, { actor: { name: 'ada' }, signal })).rejects.toThrow('replaced or moved');
  });

  it('is not from a project from which the VM has returned', async () => {
    const original = await createVm('web');
    const { id } = await backUp(original, 1);
    await backUp({ id: original.id, name: 'web.shop', project: 'shop' }, 2);
    await restoreCluster();
    const warning = expect.stringContaining('belongs to project shop');
    expect(await readVms()).toMatchObject([{ name: 'web', backup: { name: id }, warning }]);
  });

  it('is not from a project to which the VM was moved after the cluster backup', async () => {
    const original = await createVm('web');
    const { id } = await backUp(original, 1);
    await restoreCluster();
    await backUp({ id: original.id, name: 'web.shop', project: 'shop' }, 2);
    const warning = expect.stringContaining('belongs to project shop');
    expect(await readVms()).toMatchObject([{ name: 'web', backup: { name: id }, warning }]);
  });

  it('has the last name and project of a VM that is newer than the cluster backup', async () => {
    await restoreCluster();
    const id = randomUUID();
    await backUp({ id, name: 'web', project: 'default' }, 1);
    await backUp({ id, name: 'api.shop', project: 'shop' }, 2);
    expect(await readVms()).toMatchObject([{ name: 'api.shop', state: 'missing', backup: { project: 'shop' } }]);
  });
});

it('drops only the records of backups that were being created or deleted in restored data', async () => {
  const work = { jobId: 'running', generation: 1 };
  const complete = createBackupRecord(3, { work });
  const current = createBackupRecord(4, { phase: 'creating', work: { ...work, generation: 2 } });
  const incomplete = [
    createBackupRecord(1, { phase: 'creating', work }),
    createBackupRecord(2, { phase: 'deleting', work }),
  ];
  for (const record of [...incomplete, complete, current]) await write(deps.store.put(record.id, record));
  const place = { kind: 'object-store', bucket: 'backups' };
  const fakes = {
    repositories: { get: async () => ({ value: { lineage: 'former', place } }) },
    suspension: { lineage: async () => ({ lineage: '' }) },
    queue: { jobFactory: { isFinished: async () => false } },
  };
  await cleanUpBackups({ ...deps, ...fakes } as unknown as BackupsDeps, { id: 'scan', signal } as CommittingRun);
  expect((await deps.store.all(signal)).map(({ value }) => value)).toMatchObject([
    { id: complete.id, phase: 'kept', work: null },
    { id: current.id, phase: 'creating' },
  ]);
});

it('reports once that an incomplete backup cannot be cleaned up', async () => {
  const record = createBackupRecord(1, { phase: 'deleting', work: { jobId: 'ended', generation: 2 } });
  await write(deps.store.put(record.id, record));
  const withoutRepository = { repositories: { get: async () => null }, logger: silentLogger };
  const queue = { jobFactory: { isFinished: async () => true } };
  const cleanupDeps = { ...deps, ...withoutRepository, queue } as unknown as BackupsDeps;
  for (const id of ['first', 'second']) await cleanUpBackups(cleanupDeps, { id, signal } as CommittingRun);
  expect(vi.mocked(deps.events.record).mock.calls).toMatchObject([[{ type: 'vm.backup-retention-failed' }]]);
});
