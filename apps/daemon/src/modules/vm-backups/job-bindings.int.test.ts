/** Tests that jobs and schedules stay with their VM and their project, against real etcd and with a fake node. */

import { createHash, randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { PutScheduleInputSchema } from '@quorate/core/api/schedules';
import { type VmBackupDestination, VmBackupPayloadSchema } from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import { HOUR_MS } from '@quorate/core/units';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock as clock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { createResources } from '../../platform/resources/resource-store';
import { defineJobKind } from '../jobs/job-kind';
import { createJobsApi } from '../jobs/jobs-api';
import { createJobsEngine } from '../jobs/queue/engine';
import { createJobFactory } from '../jobs/queue/job-factory';
import { createJobsService } from '../jobs/queue/jobs-service';
import { fireDue } from '../jobs/schedules/fire';
import { createSchedules } from '../jobs/schedules/schedules';
import { createSchedulesStore } from '../jobs/schedules/store';
import { createVmsStore } from '../resources/definitions/vm';
import { fakeNode, SHARED_POOL, startReplica } from '../vms/testing/fake-nodes';
import { withVmBindings } from './job-bindings';

const { signal } = new AbortController();
const POLL_OPTIONS = { timeout: 45_000, interval: 20 };

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.191' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const request = () => {
  const key = randomUUID();
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return {
    actor: { name: 'ada', role: 'admin', scopes: null } as const,
    signal,
    idempotency: { seed, isRetry: false },
  };
};
const store = () => createVmsStore(createResources({ etcd: server.client }));
const putVm = async (name: string, project = 'default'): Promise<VmSpec> => {
  const volume = { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' } as const;
  const hardware = { cpus: 1, memoryBytes: 2 ** 24, disks: [{ volume, sizeBytes: 2 ** 20, image: null }], nics: [] };
  const rest = { iso: null, seed: null, ha: false, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada' };
  const spec: VmSpec = { id: randomUUID(), name, project, ...hardware, ...rest };
  const put = store().put({ v: 1, spec, node: 'n1', desired: 'stopped', task: null });
  await server.client.txn({ compares: [], then: [put] }, { signal });
  return spec;
};
/** Changes the name or the project in a VM's record. Null deletes the record. */
const changeVm = (name: string, change: Partial<VmSpec> | null) =>
  store().modify(name, (vm) => vm && { record: change && { ...vm.value, spec: { ...vm.value.spec, ...change } } }, {
    signal,
  });

/** Starts a queue without a worker, so that jobs stay queued. */
const startQueue = () => {
  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  onTestFinished(() => stopping.abort());
  const etcd = server.client;
  const resources = createResources({ etcd, clock, background: { signal: stopping.signal, logger } });
  const kind = defineJobKind({
    kind: 'vm.backup',
    schema: VmBackupPayloadSchema.strict(),
    run: () => null,
    undo: null,
  });
  const backups = {
    readDefaultRetention: async () => ({ newest: 7, hourly: 0, daily: 14, weekly: 0, monthly: 0 }),
    checkDestination: async ({ pool }: VmBackupDestination) => {
      if (pool === 'unmounted') throw new AppError('POOL_UNUSABLE', { message: 'the pool is not mounted' });
    },
    requireTrustedDestination: async (_: unknown, { node }: VmBackupDestination) => {
      if (node === 'untrusted') throw new AppError('BACKUP_LOCATION_UNTRUSTED', { message: 'the host is not trusted' });
    },
  };
  const engine = createJobsEngine(
    { etcd, clock, logger, random: Math.random, signal: stopping.signal },
    { replica: 'n1', concurrency: 1, ttlSeconds: 60, kinds: withVmBindings({ etcd, resources }, backups, [kind]) },
  );
  const service = createJobsService({ etcd, clock, engine, replica: 'n1' });
  const factory = createJobFactory({ engine, service, etcd, clock });
  const accept = async () => undefined;
  const cluster = {
    observer: { feed: { get: () => ({ members: [] }) } },
    pendingWork: { idleKinds: () => [] },
    restoreHold: { feed: { get: () => null } },
    suspension: { status: () => ({ hold: null }) },
  } as unknown as Parameters<typeof createJobsApi>[1];
  const checks = { requireReplica: accept, requireCommand: accept, kinds: engine.kinds, bind: factory.bind };
  const jobs = createJobsApi(service, cluster, checks);
  const deps = { store: createSchedulesStore(etcd), jobs: factory, requireReplica: accept, clock };
  const caller = { by: 'ada', identity: 'ada', idempotencyKey: null, signal };
  const toJob = (payload: object, secrets?: string[]) =>
    EnqueueJobSchema.parse({ kind: 'vm.backup', payload, secrets });
  return {
    jobs,
    schedules: createSchedules({ ...deps, listMembers: () => [] }),
    syncCache: () => createVmsStore(resources).read(signal),
    enqueue: async (payload: object, secrets?: string[]) =>
      (await jobs.enqueue([toJob(payload, secrets)], caller))[0]?.job,
    enqueueBatch: (payloads: object[]) =>
      jobs.enqueueBatch(
        payloads.map((payload) => ({ input: toJob(payload), idempotencyKey: null })),
        { ...caller, includeJobs: true },
      ),
    /** Fires the schedule `nightly` as if its first tick were due, and returns the number of new jobs. */
    fire: () => fireDue({ ...deps, clock: { now: () => clock.now() + HOUR_MS + 1_000 } }, 'nightly', signal),
  };
};
const toSchedule = (payload: object) =>
  PutScheduleInputSchema.parse({ name: 'nightly', timing: { every: '1h' }, job: { kind: 'vm.backup', payload } });

describe('a backup job that a user enqueues', () => {
  it("gets the ID and the project from the VM's record, whatever the request claims", async () => {
    const { enqueue, enqueueBatch } = startQueue();
    const { id } = await putVm('web.shop', 'shop');
    const forged = { vm: 'web.shop', project: 'blog' };
    const expected = { project: 'shop', payload: { vm: 'web.shop', vmId: id, project: 'shop' } };
    expect(await enqueue(forged)).toMatchObject(expected);
    expect(await enqueueBatch([forged, { vm: 'web' }, { ...forged, vmId: randomUUID() }, {}])).toMatchObject([
      { job: expected },
      { code: 'NOT_FOUND' },
      { code: 'CONFLICT' },
      { code: 'INVALID_INPUT' },
    ]);
    await expect(enqueue(forged, ['project'])).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('is rejected if its destination is not trusted, as is its schedule', async () => {
    const { enqueue, schedules } = startQueue();
    await putVm('web');
    const payload = { vm: 'web', node: 'untrusted' };
    const rejection = { code: 'BACKUP_LOCATION_UNTRUSTED' };
    await expect(enqueue(payload)).rejects.toMatchObject(rejection);
    await expect(schedules.put(toSchedule(payload), request())).rejects.toMatchObject(rejection);
  });

  it('shows the current name of its VM, but not a name in another project', async () => {
    const { enqueue, jobs, syncCache } = startQueue();
    await putVm('web');
    const jobId = (await enqueue({ vm: 'web' }))?.id ?? '';
    const show = () => syncCache().then(() => jobs.show(jobId, signal));
    await changeVm('web', { name: 'api' });
    await putVm('web');
    expect(await show()).toMatchObject({ payload: { vm: 'api' } });
    await changeVm('api', { name: 'api.shop', project: 'shop' });
    expect(await show()).toMatchObject({ project: 'default', payload: { vm: 'web' } });
  });
});

describe('a backup schedule', () => {
  it('keeps its destination if the new one does not work', async () => {
    const { schedules } = startQueue();
    await putVm('web');
    await schedules.put(toSchedule({ vm: 'web' }), request());
    const edit = schedules.put(toSchedule({ vm: 'web', pool: 'unmounted' }), request());
    await expect(edit).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
    expect((await schedules.get('nightly', signal)).job.payload).toEqual({ vm: 'web' });
  });

  it('takes the omitted rules of its retention from the cluster backups', async () => {
    const { schedules } = startQueue();
    await putVm('web');
    await schedules.put(toSchedule({ vm: 'web', retention: { monthly: 6 } }), request());
    const { job } = await schedules.run('nightly', request());
    expect(job).toMatchObject({ payload: { retention: { newest: 7, daily: 14, monthly: 6 } } });
  });

  it('follows its VM through a rename', async () => {
    const { fire, jobs, schedules } = startQueue();
    const { id } = await putVm('web');
    await schedules.put(toSchedule({ vm: 'web' }), request());
    await changeVm('web', { name: 'api' });
    await putVm('web');
    const expected = { project: 'default', payload: { vm: 'api', vmId: id } };
    expect((await schedules.run('nightly', request())).job).toMatchObject(expected);
    expect((await schedules.get('nightly', signal)).job.payload).toEqual({ vm: 'api' });
    expect((await schedules.list({ limit: 10, search: 'api' }, signal)).total).toBe(1);
    expect(await fire()).toBe(1);
    expect(await jobs.show((await schedules.get('nightly', signal)).last?.jobId ?? '', signal)).toMatchObject(expected);
  });

  it.each([
    ['deleted', null],
    ['moved', { name: 'web.shop', project: 'shop' }],
  ])('creates no job after its VM was %s, until it is saved for another VM', async (_, change) => {
    const { fire, schedules } = startQueue();
    await putVm('web');
    await schedules.put(toSchedule({ vm: 'web' }), request());
    await changeVm('web', change);
    const next = await putVm('web');
    const withProblem = { problem: { code: 'NOT_FOUND' } };
    expect(await schedules.get('nightly', signal)).toMatchObject(withProblem);
    expect((await schedules.list({ limit: 10 }, signal)).schedules).toMatchObject([withProblem]);
    expect(await fire()).toBe(0);
    await expect(schedules.run('nightly', request())).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const { job, problem } = await schedules.get('nightly', signal);
    expect(problem).toMatchObject({ code: 'NOT_FOUND' });
    await expect(schedules.put(toSchedule(job.payload), request())).rejects.toMatchObject({ code: 'CONFLICT' });
    await schedules.put(toSchedule({ vm: 'web' }), request());
    expect((await schedules.run('nightly', request())).job.payload).toMatchObject({ vmId: next.id });
  });

  it('can be planned, but not saved, before its VM exists', async () => {
    const { schedules } = startQueue();
    await schedules.check(toSchedule({ vm: 'web' }), request());
    await expect(schedules.check(toSchedule({ vm: 'web', typo: 1 }), request())).rejects.toThrow('invalid payload');
    await expect(schedules.put(toSchedule({ vm: 'web' }), request())).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});

describe('a VM task', () => {
  it('has the ID and the project of its VM, and is not retried on a VM that took the name', async () => {
    const node = fakeNode('n1');
    const spec = await putVm('web');
    node.vms.set(spec.id, { spec, fence: '1', state: 'stopped' });
    node.beforeResize = () => {
      throw new AppError('POOL_FULL', { message: 'the pool is full' });
    };
    const { jobs, vms } = startReplica(server.client, { nodes: [node] });
    const { jobId } = await vms.resize({ name: 'web', disk: 0, sizeBytes: 2 ** 21 }, request());
    const show = () => jobs.show(jobId, signal);
    await expect
      .poll(show, POLL_OPTIONS)
      .toMatchObject({ phase: 'failed', project: 'default', payload: { vmId: spec.id } });
    node.beforeResize = () => undefined;
    await changeVm('web', { name: 'api' });
    await putVm('web');
    await jobs.retry(jobId, signal);
    await expect.poll(show, POLL_OPTIONS).toMatchObject({ phase: 'failed', error: { code: 'TASK_INTERRUPTED' } });
    expect((await store().get('web', signal))?.value.spec.disks).toMatchObject([{ sizeBytes: 2 ** 20 }]);
  });
});
