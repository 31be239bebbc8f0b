/** Tests how VM statuses are stored and read, against real etcd, with fake nodes that use the agent's reporter. */
import { createHash, randomUUID } from 'node:crypto';
import { ListVmsInputSchema, UpdateVmInputSchema, type Vm, vmKind } from '@quorate/core/api/vms';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { type ProcessState, VmSpecSchema } from '@quorate/core/vms/vm';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch } from '@quorate/kit/abort';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createConsent } from '../../../platform/consent/consent';
import { createResources } from '../../../platform/resources/resource-store';
import { keysForResource } from '../../../platform/store/keys';
import { buildNodeRecord, createNodesStore } from '../../resources/definitions/node';
import { createVmsStore } from '../../resources/definitions/vm';
import { type FakeNode, fakeNode, runSignedVm, SHARED_POOL, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const BY_ADA = { actor: { name: 'ada' }, signal };
const POLL = { timeout: 30_000, interval: 20 };
const SILENT_SINCE = '2026-01-01T00:00:00.000Z';
type Replica = ReturnType<typeof startReplica>;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.47' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const openStore = () => createVmsStore(createResources({ etcd: server.client }));
const readStatus = async (name: string) => (await openStore().read(signal)).status(name);
const storeNode = (name: string, isAlive: boolean) => {
  const facts = { cpus: 8, memoryBytes: 2 ** 32, arch: 'x64', accel: null, qemuVersion: null, quorateVersion: '0.5.0' };
  const nodes = createNodesStore(server.client, createResources({ etcd: server.client }));
  const put = nodes.put({ ...buildNodeRecord({ name, publicKeyPem: null, facts }, Date.parse(SILENT_SINCE)), isAlive });
  return server.client.txn({ compares: [], then: [put] }, { signal });
};
const createVm = async (replica: Replica, name: string) => {
  const input = vmKind.createSchema.parse({ metadata: { name }, spec: { node: 'n1', ha: true, nics: [] } });
  const seed = (label: string) => createHash('sha256').update(`${name} ${label}`).digest();
  await replica.vms.create(input, { actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false } });
  await expect.poll(async () => (await openStore().get(name, signal))?.value.task?.isDone, POLL).toBe(true);
};
/** Starts a replica with the nodes n1 and n2, and creates the VM `web` on n1. */
const setUp = async () => {
  const node = fakeNode('n1');
  const other = fakeNode('n2');
  await Promise.all([storeNode('n1', true), storeNode('n2', true)]);
  const replica = startReplica(server.client, { nodes: [node, other] });
  await createVm(replica, 'web');
  const [vm] = node.vms.values();
  if (vm === undefined) throw new Error('the VM was not created');
  const changeState = (state: ProcessState): void => {
    vm.state = state;
    replica.checkStatuses('n1');
  };
  return { node, other, replica, vm, changeState };
};
const list = (replica: Replica, input: object = {}) => replica.vms.list(ListVmsInputSchema.parse(input), signal);

describe('the status of a VM', { timeout: 60_000 }, () => {
  it('is stored before a task is marked as done', async () => {
    await setUp();
    expect(await readStatus('web')).toMatchObject({
      report: { node: 'n1', state: 'running' },
      observedGeneration: 1,
      conditions: [{ type: 'Ready', status: 'true', reason: 'Running' }],
    });
  });

  it('is `creating` until the node has a new VM, and `unknown` if that node is silent', async () => {
    const release = createLatch<true>();
    const node = fakeNode('n1');
    node.afterCall = async (call) => {
      if (call === volumeCalls.create) await release.wait(signal);
    };
    await storeNode('n1', true);
    const replica = startReplica(server.client, { nodes: [node] });
    onTestFinished(() => release.resolve(true));
    const created = createVm(replica, 'web');
    await expect.poll(async () => (await list(replica)).total, POLL).toBe(1);
    const getStatus = async () => (await replica.vms.get('web', signal)).status;

    const { conditions, ...status } = await getStatus();
    expect(status).toMatchObject({ state: 'creating', detail: null, task: { kind: 'vm.create' } });
    expect(conditions).toContainEqual(expect.objectContaining({ type: 'Ready', status: 'false', reason: 'Creating' }));
    expect((await list(replica, { state: 'creating' })).total).toBe(1);
    expect((await replica.vms.summary(signal)).byState).toEqual({ creating: 1 });
    expect(await replica.metricsText()).toContain('quorate_vm_state{vm="web",node="n1",state="creating"} 1');

    await storeNode('n1', false);
    expect(await getStatus()).toMatchObject({ state: 'unknown', isStale: true });
    await storeNode('n1', true);
    release.resolve(true);
    await created;
    expect((await getStatus()).state).toBe('running');
  });

  it('follows the changes that its node announces, and is read without querying the node', async () => {
    const { node, replica, changeState } = await setUp();
    changeState('panicked');
    await expect.poll(() => readStatus('web'), POLL).toMatchObject({ conditions: [{ reason: 'Panicked' }] });
    node.vms.clear();
    expect((await replica.vms.get('web', signal)).status).toMatchObject({ state: 'panicked', isStale: false });
  });

  it('is announced again after a failed attempt to store it', { tags: ['extended'] }, async () => {
    const { node, changeState } = await setUp();
    node.afterList = async () => {
      node.afterList = undefined;
      throw new Error('the response was lost');
    };
    changeState('paused');
    await expect.poll(() => readStatus('web'), POLL).toMatchObject({ report: { state: 'paused' } });
  });

  it('is not replaced by a delayed report, even if the VM has returned to its earlier state', async () => {
    const { node, replica, vm } = await setUp();
    const held = createLatch<true>();
    const release = createLatch<true>();
    node.afterList = async () => {
      node.afterList = undefined;
      vm.state = 'running';
      held.resolve(true);
      await release.wait(signal);
    };
    vm.state = 'paused';
    const delayed = replica.announce('n1', [vm.spec.id]);
    await held.wait(signal);
    await replica.announce('n1', [vm.spec.id]);
    const newest = await readStatus('web');
    release.resolve(true);
    await delayed;
    expect(newest.report?.state).toBe('running');
    expect(await readStatus('web')).toEqual(newest);
  });

  it('cannot be reported by another node', async () => {
    const { other, replica, vm } = await setUp();
    other.vms.set(vm.spec.id, { ...vm, state: 'crashed' });
    await replica.announce('n2', [vm.spec.id]);
    expect((await readStatus('web')).report).toMatchObject({ node: 'n1', state: 'running' });
  });

  it('is rebuilt when its node connects after a restore', async () => {
    const { node } = await setUp();
    await server.client.txn({ compares: [], then: openStore().remove('web').slice(1) }, { signal });
    startReplica(server.client, { nodes: [node] });
    await expect.poll(() => readStatus('web'), POLL).toMatchObject({ report: { state: 'running' } });
  });

  it('is kept and marked as stale while its node is silent', async () => {
    const { replica } = await setUp();
    expect((await list(replica, { state: 'unreachable' })).total).toBe(0);
    await storeNode('n1', false);
    expect((await list(replica, { state: 'unreachable' })).total).toBe(1);
    expect((await replica.vms.get('web', signal)).status).toMatchObject({
      state: 'running',
      isStale: true,
      reportedAt: SILENT_SINCE,
      usage: null,
      conditions: [
        { type: 'Converged', status: 'true' },
        { type: 'Ready', status: 'unknown', reason: 'NodeNotReady' },
      ],
    });
    expect(await replica.metricsText()).toContain('quorate_vm_state_stale{vm="web",node="n1"} 1');
  });
});

describe('reading VMs', { timeout: 60_000 }, () => {
  it('pages, filters and summarizes them, with their usage', async () => {
    const { replica, vm } = await setUp();
    await createVm(replica, 'db');
    vm.state = 'paused';
    await replica.announce('n1', [vm.spec.id]);
    expect(await list(replica, { limit: 1 })).toMatchObject({
      items: [{ metadata: { name: 'db' } }],
      total: 2,
      nextCursor: 'db',
      used: { vms: 2, cpus: 2 },
    });
    expect(await list(replica, { cursor: 'db' })).toMatchObject({
      items: [{ metadata: { name: 'web' } }],
      nextCursor: null,
    });
    expect(await list(replica, { state: 'paused' })).toMatchObject({
      items: [{ metadata: { name: 'web' } }],
      total: 1,
      used: { vms: 1, cpus: 1 },
    });
    expect([await list(replica, { selector: 'app' }), await list(replica, { node: 'n2' })]).toMatchObject([
      { total: 0 },
      { total: 0 },
    ]);
    await expect
      .poll(() => replica.vms.summary(signal), POLL)
      .toMatchObject({ total: 2, byState: { running: 1, paused: 1 }, cpus: { allocated: 2, used: 0.5, total: 16 } });
  });

  it('streams all of them, and then changes, staleness and deletions', async () => {
    const { replica, changeState } = await setUp();
    const stop = new AbortController();
    const seen = new Map<string, Vm['status']>();
    const following = (async () => {
      for await (const { changed, deleted } of replica.vms.watch(stop.signal)) {
        for (const { metadata, status } of changed) seen.set(metadata.fullName, status);
        for (const name of deleted) seen.delete(name);
      }
    })().catch((error: unknown) => expect(error).toBe(stop.signal.reason));
    onTestFinished(() => {
      stop.abort();
      return following;
    });
    await expect.poll(() => seen.get('web'), POLL).toMatchObject({ state: 'running' });
    changeState('paused');
    await expect.poll(() => seen.get('web'), POLL).toMatchObject({ state: 'paused', isStale: false });
    await storeNode('n1', false);
    await expect.poll(() => seen.get('web'), POLL).toMatchObject({ state: 'paused', isStale: true });
    const { byState, stale } = await replica.vms.summary(signal);
    expect({ byState, stale }).toEqual({ byState: {}, stale: 1 });
    await server.client.txn({ compares: [], then: openStore().remove('web') }, { signal });
    await expect.poll(() => seen.size, POLL).toBe(0);
  });

  it('omits idle VMs from the start of a stream with `changesOnly`, and streams their changes', async () => {
    const { replica, changeState } = await setUp();
    await expect.poll(() => replica.vms.get('web', signal), POLL).toMatchObject({ status: { state: 'running' } });
    for await (const { isReset, changed } of replica.vms.watch(signal, { changesOnly: true })) {
      if (changed.some(({ status }) => status.state === 'paused')) return;
      if (!isReset) continue;
      expect(changed).toEqual([]);
      changeState('paused');
    }
    expect.unreachable('the stream ended before it reported the change');
  });

  it('counts an unreadable record in the metrics', async () => {
    const { replica } = await setUp();
    expect(await replica.metricsText()).toContain('quorate_vm_records_unreadable 0');
    const put = { kind: 'put', key: keysForResource('vms').getKey('broken'), value: Buffer.from('{') } as const;
    await server.client.txn({ compares: [], then: [put] }, { signal });
    expect(await replica.metricsText()).toContain('quorate_vm_records_unreadable 1');
  });

  it('streams only the named VM', async () => {
    const { replica } = await setUp();
    const readNames = async (name: string) => {
      for await (const { changed } of replica.vms.watch(signal, { name }))
        return changed.map((vm) => vm.metadata.fullName);
      return null;
    };
    expect([await readNames('web'), await readNames('other')]).toEqual([['web'], []]);
  });

  it('keeps them in the metrics, which are marked as outdated, when etcd cannot be read', async () => {
    await setUp();
    let isDown = false;
    const range: ServiceEtcd['client']['range'] = (...request) =>
      isDown ? Promise.reject(new Error('etcd is down')) : server.client.range(...request);
    const replica = startReplica({ ...server.client, range }, { nodes: [] });
    expect(await replica.metricsText()).toContain('quorate_vm_metrics_current 1');
    isDown = true;
    const text = await replica.metricsText();
    isDown = false;
    expect(text).toContain('quorate_vm_metrics_current 0');
    expect(text).toContain('quorate_vm_state{vm="web",node="n1",state="running"} 1');
  });
});

it('rejects a new VM that has the ID of another VM', async () => {
  const { replica } = await setUp();
  const idempotency = { seed: () => Buffer.alloc(32), isRetry: false };
  const create = (name: string) =>
    replica.vms.create(vmKind.createSchema.parse({ metadata: { name }, spec: { ha: true, nics: [] } }), {
      ...BY_ADA,
      idempotency,
    });
  await create('first');
  await expect(create('second')).rejects.toThrow('another VM has the ID');
});

describe('a restored VM that its recorded node does not have', { timeout: 60_000 }, () => {
  const spec = VmSpecSchema.parse({
    ...{
      id: randomUUID(),
      name: 'web',
      project: 'default',
      cpus: 1,
      memoryBytes: 2 ** 24,
      iso: null,
      seed: null,
      nics: [],
      ha: false,
    },
    ...{ startOrder: 100, snapshots: [], createdAt: SILENT_SINCE, createdBy: 'ada' },
    disks: [{ volume: { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' }, sizeBytes: 2 ** 20, image: null }],
  });
  /** Restores a record that names n1 and a canceled job. The node n2 was wrongly confirmed as off, and then returns. */
  const restore = async () => {
    const task = { jobId: '000000000001', kind: 'vm.snapshot', isDone: false, requestId: '', generation: 1 };
    const put = openStore().put({ v: 1, spec, node: 'n1', desired: 'running', task });
    await server.client.txn({ compares: [], then: [put] }, { signal });
    await Promise.all([storeNode('n1', true), storeNode('n2', true)]);
    const other: FakeNode = { ...fakeNode('n2'), isAlive: false };
    const nodes = [fakeNode('n1'), other];
    const replica = startReplica(server.client, { nodes, generation: 2, confirmedOff: ['n2'] });
    await replica.restoreHold.untilEnded(signal);
    const remove = () => replica.vms.delete({ name: 'web', confirm: 'web' }, BY_ADA);
    const getState = async () => (await replica.vms.get('web', signal)).status.state;
    expect(await getState()).toBe('unknown');
    other.isAlive = true;
    const runOnOther = () => runSignedVm(other, spec);
    return { nodes, other, replica, remove, getState, runOnOther };
  };

  it('gets the status from the node that it was migrated to', async () => {
    const { other, replica, runOnOther } = await restore();
    runOnOther();
    replica.reconnect(other);
    await expect.poll(() => readStatus('web'), POLL).toMatchObject({ report: { node: 'n2', state: 'running' } });
  });

  it('is not deleted if the deletion finds it on another node', async () => {
    const { replica, remove, runOnOther } = await restore();
    runOnOther();
    const { jobId } = await remove();
    const failed = { phase: 'failed', error: { message: expect.stringContaining('is running on host n2') } };
    await expect.poll(() => replica.jobs.show(jobId, signal), POLL).toMatchObject(failed);
  });

  it('is not deleted without consent while its node does not respond', async () => {
    const { nodes, replica } = await restore();
    for (const node of nodes) node.isAlive = false;
    const consent = createConsent({ protection: { read: vi.fn() }, confirmation: undefined, onAccepted: vi.fn() });
    await expect(replica.vms.delete({ name: 'web', confirm: 'web' }, { ...BY_ADA, consent })).rejects.toMatchObject({
      code: 'CONSEQUENCES_NOT_ACCEPTED',
      data: { consequences: [{ subject: 'web' }] },
    });
  });

  it.each(['start', 'stop', 'delete'] as const)('needs consent to %s while it is missing', async (action) => {
    const { nodes, replica, getState } = await restore();
    for (const node of nodes) replica.reconnect(node);
    await expect.poll(getState, POLL).toBe('missing');
    const request = (confirmation?: string) => {
      const consent = createConsent({ protection: { read: vi.fn() }, confirmation, onAccepted: vi.fn() });
      return replica.vms[action]({ name: 'web', confirm: 'web', force: false }, { ...BY_ADA, consent });
    };
    await expect(request()).rejects.toMatchObject({
      code: 'CONSEQUENCES_NOT_ACCEPTED',
      data: { consequences: [{ type: 'vm-may-be-running', message: expect.stringContaining('after the backup') }] },
    });
    expect((await openStore().get('web', signal))?.value.unconfirmedAbove).toBeDefined();
    await expect(request('all')).resolves.toMatchObject({ name: 'web' });
  });

  it('cannot be edited while it is missing, because a later start would no longer ask', async () => {
    const { nodes, replica, getState } = await restore();
    for (const node of nodes) replica.reconnect(node);
    await expect.poll(getState, POLL).toBe('missing');
    const edit = UpdateVmInputSchema.parse({ name: 'web', spec: { cpus: 2 } });
    await expect(replica.vms.update(edit, BY_ADA)).rejects.toMatchObject({ code: 'VM_STATE' });
  });

  it('is missing once every node has responded, and can then be deleted', async () => {
    const { nodes, replica, remove, getState } = await restore();
    for (const node of nodes) replica.reconnect(node);
    await expect.poll(getState, POLL).toBe('missing');
    await expect(remove()).resolves.toMatchObject({ name: 'web' });
  });

  it.each([
    ['has its disk open', { checkUse: () => 'open' }],
    ['could use its disk without a visible lock', { hasLocalLocks: true }],
  ])('is left unchanged if an unknown host %s', async (_title, storage) => {
    const { nodes, remove } = await restore();
    for (const node of nodes) Object.assign(node, storage);
    await expect(remove()).rejects.toMatchObject({ code: 'IN_USE' });
    expect((await openStore().get('web', signal))?.value).toMatchObject({ desired: 'running' });
  });

  it('is no longer missing when a node reports it later', { tags: ['extended'] }, async () => {
    const { other, replica, getState, runOnOther } = await restore();
    await expect.poll(getState, POLL).toBe('missing');
    runOnOther();
    replica.reconnect(other);
    await expect.poll(getState, POLL).toBe('running');
  });
});
