/** Tests that operations keep their progress and leave no record behind, against real etcd and with fake nodes. */
import { randomUUID } from 'node:crypto';
import { registerMigrationLimits } from '@quorate/agent/vms/migration-slots';
import { vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { type MigrationMark, migrationCalls, migrationRequests } from '@quorate/core/vms/migration-calls';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore } from '../../resources/definitions/vm';
import type { Progress } from '../../resources/definitions/vm-operation';
import { type FakeNode, fakeNode, SHARED_POOL, startReplica } from '../testing/fake-nodes';

type Replica = ReturnType<typeof startReplica>;

const { signal } = new AbortController();
const POLL = { timeout: 20_000 };
const CONTEXT = { actor: { name: 'ada' }, signal };
const WEB = { name: 'web' };
const DISK = { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' } as const;

let server: ServiceEtcd;
let n1: FakeNode;
let n2: FakeNode;
let removedVolumes: string[];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.146' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  n2 = fakeNode('n2');
  removedVolumes = [];
  n1.onRemoveVolume = (name) => removedVolumes.push(name);
});

const store = () => createVmsStore(createResources({ etcd: server.client }));
const readRecord = async () => (await store().get('web', signal))?.value;
const readSteps = async () => (await store().operations.all(signal)).map(({ value }) => value.progress.step);
const untilSteps = (...steps: Progress['step'][]) => expect.poll(readSteps, POLL).toEqual(steps);
const untilPhase = ({ jobs }: Replica, jobId: string, phase: string) =>
  expect.poll(async () => (await jobs.show(jobId, signal)).phase, POLL).toBe(phase);

/** Records the VM `web`, which n1 has in the given state. */
const recordVm = async (state: 'running' | 'stopped', { ha = false } = {}): Promise<VmSpec> => {
  const hardware = { cpus: 1, memoryBytes: 2 ** 30, iso: null, seed: null, nics: [] };
  const disks = [{ volume: DISK, sizeBytes: 2 ** 20, image: null }];
  const history = { snapshots: [], createdAt: '', createdBy: 'ada' };
  const spec: VmSpec = {
    id: randomUUID(),
    ...WEB,
    project: 'default',
    ...hardware,
    disks,
    ha,
    startOrder: 100,
    ...history,
  };
  n1.vms.set(spec.id, { spec, fence: '1', state });
  const put = store().put({ v: 1, spec, node: 'n1', desired: state, task: null });
  await server.client.txn({ compares: [], then: [put] }, { signal });
  return spec;
};
const writeOperation = (vmId: string, progress: Progress) =>
  server.client.txn({ compares: [], then: [store().operations.write({ vmId, jobId: 'gone' }, progress)] }, { signal });

describe('the creation of an HA VM', () => {
  const INPUT = vmKind.createSchema.parse({ metadata: WEB, spec: { ha: true, memory: '1GiB', nics: [], node: 'n1' } });

  it('is not failed over before its disks exist, and has no operation afterward', async () => {
    const created = createLatch<Record<string, never>>();
    n1.registerHandlers = ({ handle }) => handle(volumeCalls.create, (_, call) => created.wait(call.signal));
    const replica = startReplica(server.client, { nodes: [n1, n2] });
    const { jobId } = await replica.vms.create(INPUT, CONTEXT);
    expect(await readSteps()).toEqual(['creating-disks']);
    n1.isAlive = false;
    // The failover of a VM with a higher start order shows that the loop has examined the first VM.
    const { spec: web } = (await readRecord()) ?? expect.unreachable();
    const spec = { ...web, id: randomUUID(), name: 'db', startOrder: web.startOrder + 1 };
    const put = store().put({ v: 1, spec, node: 'n1', desired: 'running', task: null });
    await server.client.txn({ compares: [], then: [put] }, { signal });
    await expect.poll(() => n2.vms.has(spec.id), POLL).toBe(true);
    expect(await readRecord()).toMatchObject({ node: 'n1', task: { jobId } });
    n1.isAlive = true;
    created.resolve({});
    await untilPhase(replica, jobId, 'succeeded');
    expect(await readSteps()).toEqual([]);
  });

  it('is rolled back with its operation if its pool is unusable', async () => {
    const fail = () => Promise.reject(new AppError('POOL_UNUSABLE', { message: 'no pool', data: { isFinal: true } }));
    n1.registerHandlers = ({ handle }) => {
      handle(volumeCalls.create, fail);
      handle(volumeCalls.remove, fail);
    };
    const replica = startReplica(server.client, { nodes: [n1] });
    await untilPhase(replica, (await replica.vms.create(INPUT, CONTEXT)).jobId, 'failed');
    expect([await readRecord(), await readSteps()]).toEqual([undefined, []]);
  });
});

describe('a migration', () => {
  /** Starts the migration of a stopped VM, which waits before its commit until `prepared` is resolved. */
  const migrate = async () => {
    const { id } = await recordVm('stopped');
    const prepared = createLatch<Record<string, never>>();
    let marked: { mark: MigrationMark; getVerdict: () => Promise<{ kind: string }> } | undefined;
    for (const node of [n1, n2])
      node.registerHandlers = (agent) => {
        const { handle, callReplica } = agent;
        registerMigrationLimits(agent, { max_migrations: 1, migration_bytes_per_second: 0 });
        handle(migrationCalls.settle, async () => ({ isSettled: true, resumedAgoMs: null }));
        handle(migrationCalls.expect, async ({ mark }) => {
          marked = { mark, getVerdict: () => callReplica(migrationRequests.verdict, { id, mark }, signal) };
          return {};
        });
        const stopped = { isRunning: false, isPaused: false, process: null, consoleLog: '', pausesGuest: false };
        handle(migrationCalls.leave, async () => stopped);
        handle(migrationCalls.prepare, (_, call) => prepared.wait(call.signal));
      };
    const replica = startReplica(server.client, { nodes: [n1, n2] });
    const { jobId } = await replica.vms.migrate({ ...WEB, node: 'n2' }, CONTEXT);
    await expect.poll(() => marked, POLL).toBeDefined();
    return { id, replica, jobId, prepared, ...(marked ?? expect.unreachable()) };
  };

  it('is undecided until one write moves the VM and deletes the operation', async () => {
    const { replica, jobId, prepared, mark, getVerdict } = await migrate();
    expect(await getVerdict()).toEqual({ kind: 'open' });
    expect([(await readRecord())?.task?.targetNode, await readSteps()]).toEqual(['n2', ['migrating']]);
    prepared.resolve({});
    await untilPhase(replica, jobId, 'succeeded');
    expect(await readRecord()).toMatchObject({ node: 'n2', lastMigration: { attempt: mark.attempt } });
    expect([(await readRecord())?.task?.targetNode, await readSteps()]).toEqual([undefined, []]);
    expect(await getVerdict()).toMatchObject({ kind: 'keep' });
  });

  it('releases the target and deletes the operation when it is canceled', async () => {
    const { replica, jobId, getVerdict } = await migrate();
    await replica.jobs.cancel(jobId, signal);
    await expect.poll(getVerdict, POLL).toMatchObject({ kind: 'remove' });
    expect([(await readRecord())?.task?.targetNode, await readSteps()]).toEqual([undefined, []]);
  });

  it('cannot commit an attempt that was abandoned', async () => {
    const { id, jobId, prepared, mark, getVerdict, replica } = await migrate();
    await server.client.txn({ compares: [], then: [store().operations.removeForVm(id)] }, { signal });
    expect(await getVerdict()).toMatchObject({ kind: 'remove' });
    prepared.resolve({});
    await expect.poll(async () => (await replica.jobs.show(jobId, signal)).endedAt, POLL).not.toBeNull();
    expect((await readRecord())?.lastMigration?.attempt).not.toBe(mark.attempt);
  });
});

describe('an in-place restore', () => {
  const restore = async (restoreDisks: (input: unknown, run: { signal: AbortSignal }) => Promise<unknown>) => {
    const { id } = await recordVm('stopped');
    const contents = { disks: [{ virtualBytes: 2 ** 20 }], devices: { disks: [{}] }, firmwareVolumes: [] };
    const template = { id, ...WEB, project: 'default', ...contents, savedDisks: [], settings: {} };
    const backups = { locateBackup: async () => ({}), getVmTemplate: async () => template, restoreDisks };
    const replica = startReplica(server.client, { nodes: [n1], backups });
    const input = { id: 'backup', confirm: 'web', start: false, deleteSnapshots: false, copyFirst: true };
    return { replica, ...(await replica.vms.restoreInPlace(input, CONTEXT)) };
  };

  it('deletes the old volumes and then its operation', async () => {
    const { replica, jobId } = await restore(async () => undefined);
    await untilPhase(replica, jobId, 'succeeded');
    await untilSteps();
    expect([...new Set(removedVolumes)]).toEqual([DISK.name]);
  });

  it('is shown as a failure only if it was canceled as obsolete, which undoes nothing', async () => {
    const { replica, jobId } = await restore((_, run) =>
      untilAborted(run.signal).then(() => run.signal.throwIfAborted()),
    );
    await untilSteps('writing-volumes');
    await replica.jobs.cancel(jobId, signal);
    await untilPhase(replica, jobId, 'cancelled');
    const readFailure = async (generation: number) => {
      const task = { jobId, kind: 'vm.restore-in-place', isDone: false, requestId: '', generation };
      await store().modify('web', (found) => found && { record: { ...found.value, task } }, { signal });
      return (await replica.vms.get('web', signal)).status.failure;
    };
    expect(await readFailure(1)).toBeNull();
    expect(await readFailure(0)).toMatchObject({ jobId, code: 'CANCELLED' });
  });

  it('keeps deleting the new volumes for a while after a cancellation', async () => {
    const { replica, jobId } = await restore((_, run) =>
      untilAborted(run.signal).then(() => run.signal.throwIfAborted()),
    );
    await untilSteps('writing-volumes');
    await replica.jobs.cancel(jobId, signal);
    await expect.poll(() => removedVolumes.length, POLL).toBeGreaterThan(0);
    await untilSteps('deleting-volumes');
    replica.skipTime(90_000);
    await untilSteps();
    expect(removedVolumes).not.toContain(DISK.name);
  });
});

describe('an operation that a replica finds when it starts', () => {
  const volumes = [{ ...DISK, name: 'other.qcow2' }];
  const deleting: Progress = { step: 'deleting-volumes', node: 'n1', volumes, untilMs: 0 };

  it('is cleaned up, even if its VM has no record', async () => {
    await writeOperation((await recordVm('stopped')).id, deleting);
    await writeOperation(randomUUID(), { step: 'restarting' });
    startReplica(server.client, { nodes: [n1] });
    await untilSteps();
    expect(removedVolumes).toEqual(['other.qcow2']);
  });

  it('is dropped without deleting a volume after a cluster restore', async () => {
    await writeOperation((await recordVm('stopped')).id, deleting);
    startReplica(server.client, { nodes: [n1], generation: 2 });
    await untilSteps();
    expect(removedVolumes).toEqual([]);
  });
});
