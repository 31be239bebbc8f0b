/** Tests starts, stops and edits that nodes converge on, against real etcd and with fake nodes. */
import { createHash, randomUUID } from 'node:crypto';
import type { VmChange } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { VmSpec } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch } from '@quorate/kit/abort';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import { createReceipts } from '../../../platform/idempotency/receipts';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore, type VmRecord, type VmResource } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import { startTask } from '../state/tasks';
import { type FakeNode, fakeNode, runSignedVm, SHARED_POOL, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const POLL_OPTIONS = { timeout: 45_000, interval: 20 };
const WEB = { name: 'web' };
const GRACEFUL = { ...WEB, force: false };
const FORCED = { ...WEB, force: true };
type Replica = ReturnType<typeof startReplica>;

let server: ServiceEtcd;
let n1: FakeNode;
let n2: FakeNode;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.15' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  n2 = fakeNode('n2');
});

const request = (key: string = randomUUID()) => {
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return { actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false } };
};
/** Returns an attempt of a request that has an idempotency key. */
const attempt = (key: string, isRetry: boolean) => {
  const { idempotency, ...context } = request(key);
  const receipts = createReceipts(server.client, { lease: 0n, isRetry });
  return { ...context, idempotency: { ...idempotency, isRetry, receipts } };
};
const store = () => createVmsStore(createResources({ etcd: server.client }));
const readRecord = async () => (await store().get('web', signal))?.value;
const writeRecord = (record: VmRecord) => server.client.txn({ compares: [], then: [store().put(record)] }, { signal });
const readEventTypes = async () =>
  (await createEventsStore(server.client).page({ limit: 100 })).events.map(({ type }) => type).sort();
const start = (options: { generation?: number } = {}) => startReplica(server.client, { nodes: [n1, n2], ...options });
const waitFor = ({ vms }: Replica, { name, generation }: Pick<VmChange, 'name' | 'generation'>, waitMs = 45_000) =>
  vms.wait({ name, generation, waitMs }, { signal });
const readConverged = async ({ vms }: Replica) =>
  (await vms.get('web', signal)).status.conditions.find(({ type }) => type === 'Converged');

/** Records the VM `web`, which n1 has in the given state. */
const recordVm = async (
  state: 'running' | 'stopped',
  { ha = false, ...overrides }: Partial<VmRecord> & { ha?: boolean } = {},
) => {
  const volume = { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' } as const;
  const hardware = { cpus: 1, memoryBytes: 2 ** 30, iso: null, seed: null, nics: [] };
  const disks = [{ volume, sizeBytes: 2 ** 20, image: null }];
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
  await writeRecord({
    v: 1,
    spec,
    node: 'n1',
    desired: state,
    task: null,
    ...overrides,
  });
  return spec;
};
const failWith = (code: AppError['code'], message: string) => () => {
  throw new AppError(code, { message });
};

describe('a change of the spec', () => {
  it('is applied without a job and recorded once, with two replicas and a repeated request', async () => {
    const { id } = await recordVm('stopped');
    const first = start();
    const second = start();
    const started = await first.vms.start(WEB, request('start'));
    expect(started).toEqual({ name: 'web', node: 'n1', generation: 2, jobId: null });
    expect(await second.vms.start(WEB, request('start'))).toEqual(started);
    expect(await waitFor(second, started)).toMatchObject({ state: 'applied', error: null });
    expect(await second.vms.get('web', signal)).toMatchObject({ status: { state: 'running', task: null } });

    await waitFor(first, await second.vms.update({ ...WEB, spec: { cpus: 2 } }, request()));
    expect(n1.vms.get(id)).toMatchObject({ state: 'running', spec: { cpus: 2 } });
    expect(await waitFor(first, started)).toMatchObject({ state: 'superseded' });
    await waitFor(first, await first.vms.stop(GRACEFUL, request()));
    expect([n1.vms.get(id)?.state, (await readRecord())?.desired]).toEqual(['stopped', 'stopped']);
    expect(await readEventTypes()).toEqual(['vm.started', 'vm.stopped']);
    expect(await readConverged(second)).toMatchObject({ status: 'true', reason: 'Applied' });
    await expect(waitFor(first, { ...WEB, generation: 99 })).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('is not applied again by a retry that arrives after a later change', async () => {
    await recordVm('running');
    const replica = start();
    const stopped = await replica.vms.stop(FORCED, attempt('stop', false));
    await waitFor(replica, stopped);
    await waitFor(replica, await replica.vms.start(WEB, request()));
    expect(await replica.vms.stop(FORCED, attempt('stop', true))).toEqual(stopped);
    expect((await readRecord())?.desired).toBe('running');
  });

  it('blocks jobs while the node is offline, and is applied with a later edit when the node returns', async () => {
    const { id } = await recordVm('stopped');
    n1.isAlive = false;
    const replica = start();
    await replica.vms.start(WEB, request());
    const edited = await replica.vms.update({ ...WEB, spec: { cpus: 2 } }, request());
    expect(await waitFor(replica, edited, 0)).toMatchObject({ state: 'pending' });
    expect(await readConverged(replica)).toMatchObject({ status: 'unknown', reason: 'NodeUnreachable' });
    await expect(replica.vms.pause(WEB, request())).rejects.toMatchObject({ code: 'VM_BUSY' });

    n1.isAlive = true;
    replica.reconnect(n1);
    expect(await waitFor(replica, edited)).toMatchObject({ state: 'applied' });
    expect(n1.vms.get(id)).toMatchObject({ state: 'running', spec: { cpus: 2 } });
  });

  it('explains a failed start, keeps the memory allocated, and starts the VM once that is possible', async () => {
    const { id } = await recordVm('stopped');
    n1.beforeApply = failWith('QEMU_FAILED', 'port 2222 is taken');
    const replica = start();
    const started = await replica.vms.start(WEB, request());
    expect(await waitFor(replica, started)).toMatchObject({
      state: 'failed',
      error: { code: 'QEMU_FAILED', hint: expect.stringContaining('keeps trying to start the VM') },
    });
    const condition = { status: 'false', reason: 'StartFailed', message: 'port 2222 is taken' };
    expect(await readConverged(replica)).toMatchObject(condition);
    expect((await readRecord())?.desired).toBe('running');

    n1.beforeApply = undefined;
    await expect.poll(() => waitFor(replica, started), POLL_OPTIONS).toMatchObject({ state: 'applied' });
    expect([n1.vms.get(id)?.state, await readEventTypes()]).toEqual(['running', ['vm.failed', 'vm.started']]);
  });

  it('reports a guest that ignores a shutdown, and keeps its memory allocated', async () => {
    await recordVm('running');
    n1.beforeApply = failWith('VM_SHUTDOWN_TIMEOUT', 'VM web is still running');
    const replica = start();
    const progress = await waitFor(replica, await replica.vms.stop(GRACEFUL, request()));
    expect(progress).toMatchObject({ state: 'failed', error: { code: 'VM_SHUTDOWN_TIMEOUT' } });
    expect(await readConverged(replica)).toMatchObject({ status: 'false', reason: 'ShutdownTimeout' });
    expect((await readRecord())?.desired).toBe('running');
  });

  it('does not start a VM in a shared pool that another node runs', async () => {
    const spec = await recordVm('stopped');
    runSignedVm(n2, spec);
    const replica = start();
    const progress = await waitFor(replica, await replica.vms.start(WEB, request()));
    expect(progress.error).toMatchObject({ code: 'VM_STATE', message: 'VM web is running on host n2 instead of n1' });
    expect([n1.vms.get(spec.id)?.state, (await readRecord())?.desired]).toEqual(['stopped', 'stopped']);
  });

  it('is not sent during a job, even after a label edit, and is sent with a higher token after the job', async () => {
    const { id } = await recordVm('stopped');
    n1.beforeApply = failWith('QEMU_FAILED', 'port 2222 is taken');
    const replica = start();
    const started = await replica.vms.start(WEB, request());
    await waitFor(replica, started);
    const reached = createLatch<string>();
    const released = createLatch<true>();
    n1.beforeResize = (fence) => {
      reached.resolve(fence);
      return released.wait(signal);
    };
    await replica.vms.resize({ ...WEB, disk: 0, sizeBytes: 2 ** 21 }, request());
    const jobFence = await reached.wait(signal);
    const beforeApply = vi.fn();
    n1.beforeApply = beforeApply;
    // The retry is now due, so the label edit would cause it if the job did not own the VM.
    replica.skipTime(120_000);
    const record = (await readRecord()) as VmRecord;
    await writeRecord({ ...record, metadata: { ...record.metadata, labels: { app: 'web' } } });
    await expect(replica.vms.start(WEB, request())).rejects.toMatchObject({ code: 'VM_BUSY' });
    const other = { ...record.spec, id: randomUUID(), name: 'other' };
    await writeRecord({ v: 1, spec: other, node: 'n1', desired: 'stopped', task: null });
    await waitFor(replica, await replica.vms.stop({ name: 'other', force: true }, request()));
    expect(beforeApply.mock.calls.map(([{ spec }]) => spec.name)).toEqual(['other']);

    released.resolve(true);
    await expect.poll(() => waitFor(replica, started), POLL_OPTIONS).toMatchObject({ state: 'applied' });
    expect(n1.vms.get(id)).toMatchObject({ state: 'running', spec: { disks: [{ sizeBytes: 2 ** 21 }] } });
    expect(BigInt(n1.vms.get(id)?.fence ?? 0)).toBeGreaterThan(BigInt(jobFence));
  });

  it('fails instead of stopping the VM if it was restored from a backup', async () => {
    const power = { state: 'stopped', waitMs: 0, isForced: true } as const;
    const change = { id: 'restored', generation: 1, power, state: 'pending', error: null } as const;
    const { id } = await recordVm('running', { desired: 'stopped', change });
    const replica = start({ generation: 2 });
    await replica.restoreHold.untilEnded(signal);
    expect(await readRecord()).toMatchObject({ desired: 'running' });
    const progress = await waitFor(replica, { ...WEB, generation: 1 });
    expect(progress).toMatchObject({ state: 'failed', error: { code: 'CONFLICT' } });
    expect(n1.vms.get(id)).toMatchObject({ state: 'running', fence: '1' });
  });
});

describe('an update or a deletion', () => {
  const DELETION = { ...WEB, confirm: 'web' };

  it('is rejected for an outdated version or another ID, but a retry does not conflict with itself', async () => {
    await recordVm('stopped');
    const replica = start();
    const { vms } = replica;
    const { id, resourceVersion } = (await vms.get('web', signal)).metadata;
    const input = { ...WEB, metadata: { id, resourceVersion }, spec: { cpus: 2 } };
    const updated = await vms.update(input, request('update'));
    await waitFor(replica, updated);
    expect(await vms.update(input, request('update'))).toEqual(updated);

    const conflict = { code: 'CONFLICT', message: 'VM web was changed by another request' };
    await expect(vms.update(input, request())).rejects.toMatchObject(conflict);
    await expect(vms.delete({ ...DELETION, resourceVersion }, request())).rejects.toMatchObject(conflict);
    await expect(vms.update({ ...input, metadata: { id: 'other' } }, request())).rejects.toThrow('was replaced');
    await expect(vms.update({ ...input, metadata: { name: 'db' } }, request())).rejects.toThrow(
      'cannot change the name',
    );

    // The deletion cannot finish, so its record still exists for the retry.
    n1.checkUse = () => 'open';
    const deletion = { ...DELETION, resourceVersion: (await vms.get('web', signal)).metadata.resourceVersion };
    const task = await vms.delete(deletion, request('delete'));
    expect(await vms.delete(deletion, request('delete'))).toEqual(task);
  });

  it('does not delete a new VM of the same name when a deletion is retried', async () => {
    await recordVm('stopped');
    const { vms } = start();
    await expect.poll(async () => (await vms.get('web', signal)).status.state, POLL_OPTIONS).toBe('stopped');
    const task = await vms.delete(DELETION, attempt('delete', false));
    await expect.poll(readRecord, POLL_OPTIONS).toBeUndefined();
    await recordVm('stopped');
    expect(await vms.delete(DELETION, attempt('delete', true))).toEqual(task);
    expect(await readRecord()).toMatchObject({ task: null });
  });

  it('adds the labels, the description and the spec to the audit entry', async () => {
    await recordVm('stopped', { metadata: { labels: { app: 'web' }, description: 'Shop' } });
    const replica = start();
    const change = vi.fn();
    const input = { ...WEB, metadata: { labels: { env: 'prod' } }, spec: { memory: '2GiB' } };
    await waitFor(replica, await replica.vms.update(input, { ...request(), audit: { change } }));
    const before = { metadata: { labels: { app: 'web' }, description: 'Shop' }, spec: { memory: '1GiB' } };
    const after = { metadata: { labels: { env: 'prod' }, description: 'Shop' }, spec: { memory: '2GiB' } };
    expect(change.mock.lastCall).toMatchObject([{ before, after }]);
    expect((await replica.vms.get('web', signal)).metadata.labels).toEqual({ env: 'prod' });

    await replica.vms.delete(DELETION, { ...request(), audit: { change } });
    // The audit entry merges the calls of a request.
    expect(Object.assign({}, ...change.mock.calls.flat())).toMatchObject({ before: after, after: null });
  });
});

describe('a change of an HA VM', () => {
  it('is not undone by failover when the guest has shut down and the result is not stored yet', async () => {
    const { id } = await recordVm('stopped', { ha: true });
    const replica = start();
    await waitFor(replica, await replica.vms.start(WEB, request()));
    const run = `run-${n1.vms.get(id)?.fence}`;
    n1.beforeApply = async ({ spec, fence }) => {
      if (spec.id !== id) return;
      n1.vms.set(id, { spec, fence, state: 'stopped' });
      await replica.release('n1', { id, run });
      // Failover has examined `web` once it has restarted a VM that became unclaimed later.
      const other = { ...spec, id: randomUUID(), name: 'witness' };
      await writeRecord({ v: 1, spec: other, node: 'n2', desired: 'running', task: null });
      await vi.waitUntil(() => [n1, n2].some(({ vms }) => vms.has(other.id)), POLL_OPTIONS);
    };
    const stopped = await replica.vms.stop(GRACEFUL, request());
    expect(await waitFor(replica, stopped)).toMatchObject({ state: 'applied' });
    expect(await readRecord()).toMatchObject({ desired: 'stopped', task: null, restartsMs: [] });
  });

  it.each([GRACEFUL, FORCED])('stops the VM on a lost node only after its lease has expired: %o', async (input) => {
    const { id } = await recordVm('stopped', { ha: true });
    const replica = start();
    await waitFor(replica, await replica.vms.start(WEB, request()));
    n1.isAlive = false;
    const stopped = await replica.vms.stop(input, request());
    expect(await waitFor(replica, stopped, 200)).toMatchObject({ state: 'pending' });
    await server.client.leaseRevoke((await createClaimsStore(server.client).get(id, signal))?.lease ?? 0n);
    expect(await waitFor(replica, stopped)).toMatchObject({ state: 'applied' });
    expect([await readRecord(), n2.vms.size]).toMatchObject([{ node: 'n1', desired: 'stopped' }, 0]);
  });

  it('leaves a failed start to failover', async () => {
    const { id } = await recordVm('stopped', { ha: true });
    n1.beforeApply = ({ power }) => (power?.cause ? undefined : failWith('QEMU_FAILED', 'QEMU has exited')());
    const replica = start();
    const started = await replica.vms.start(WEB, request());
    await expect.poll(() => waitFor(replica, started), POLL_OPTIONS).toMatchObject({ state: 'applied' });
    expect(n1.vms.get(id)?.state).toBe('running');
    expect(await readConverged(replica)).toMatchObject({ status: 'true' });
  });
});

const untilJob = ({ jobs }: Replica, jobId: string, expected: object) =>
  expect.poll(() => jobs.show(jobId, signal), POLL_OPTIONS).toMatchObject(expected);

it('records who has requested a start, and when, in its event', async () => {
  await recordVm('stopped');
  const replica = start();
  await waitFor(replica, await replica.vms.start(WEB, request()));
  const { events } = await createEventsStore(server.client).page({ limit: 1 });
  expect(events).toMatchObject([{ type: 'vm.started', request: { by: 'ada', at: expect.any(String) } }]);
});

describe('a reboot', () => {
  it.each([false, true])('is one stop and one start, and keeps the VM allocated (HA: %s)', async (ha) => {
    await recordVm('running', { ha });
    const replica = start();
    start();
    const steps: unknown[] = [];
    n1.beforeApply = async ({ changeId, power }) => {
      const { spec, status } = await replica.vms.get('web', signal);
      steps.push([changeId, power?.state, (await readRecord())?.desired, spec.powerState, status.task?.kind].join());
    };
    const { jobId } = await replica.vms.reboot(WEB, request());
    await untilJob(replica, jobId, { phase: 'succeeded' });
    expect([...new Set(steps)].slice(0, 2)).toEqual([
      `${jobId},stopped,running,running,vm.reboot`,
      `${jobId}-start,running,running,running,vm.reboot`,
    ]);
    expect(await readEventTypes()).toEqual(['vm.rebooted']);
  });

  it.each([
    ['stopped', 'VM_SHUTDOWN_TIMEOUT', 'no luck', 'running'],
    ['running', 'QEMU_FAILED', 'VM web was shut down, but has not started: no luck', 'stopped'],
  ] as const)('fails its job if the VM cannot be %s', async (failing, code, message, state) => {
    const { id } = await recordVm('running');
    n1.beforeApply = ({ power }) => (power?.state === failing ? failWith(code, 'no luck')() : undefined);
    const replica = start();
    await untilJob(replica, (await replica.vms.reboot(WEB, request())).jobId, {
      phase: 'failed',
      error: { code, message },
    });
    expect([n1.vms.get(id)?.state, (await readRecord())?.desired]).toEqual([state, 'running']);
  });

  it('continues if a replica of version 0.6.0 has stored the result of its stop', async () => {
    const { id } = await recordVm('running');
    n1.beforeApply = async ({ power }) => {
      const { change, ...record } = (await readRecord()) ?? expect.unreachable();
      if (power?.state === 'stopped' && change?.power?.state === 'stopped')
        await writeRecord({ ...record, desired: 'stopped', change: { ...change, state: 'applied' } });
    };
    const replica = start();
    await untilJob(replica, (await replica.vms.reboot(WEB, request())).jobId, { phase: 'succeeded' });
    expect([n1.vms.get(id)?.state, (await readRecord())?.desired]).toEqual(['running', 'running']);
  });
});

it.each([
  ['vm.start', 'stopped', {}, 'running'],
  ['vm.stop', 'running', { waitMs: 1_000, isForced: false }, 'stopped'],
] as const)('finishes a %s job of version 0.6.0', async (kind, from, payload, to) => {
  const { id } = await recordVm(from);
  const replica = start();
  const plan = async (found: VmResource | null) => ({ records: [found ?? expect.unreachable()] as const, payload });
  const { jobId } = await startTask(replica.deps, { ...WEB, kind, plan }, request());
  await untilJob(replica, jobId, { phase: 'succeeded' });
  expect([n1.vms.get(id)?.state, await readRecord()]).toMatchObject([to, { desired: to, task: null }]);
});
