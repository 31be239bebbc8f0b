/** Tests what a compromised node achieves with forged and outdated copies, against real etcd and with fake nodes. */
import { createHash, randomUUID } from 'node:crypto';
import { registerMigrationLimits } from '@quorate/agent/vms/migration-slots';
import { AppError } from '@quorate/core/errors/app-error';
import { migrationCalls } from '@quorate/core/vms/migration-calls';
import type { ProcessState, VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import {
  FAKE_CLUSTER_KEY,
  type FakeNode,
  fakeNode,
  LEASE_SECONDS,
  runSignedVm,
  SHARED_POOL,
  startReplica,
} from '../testing/fake-nodes';
import { hasEnded } from './former-nodes';
import { readPlacementKey, storePlacementKey } from './placement-key';
import { signVm, type VerifiedVm, verifyVm, withPlacementSignature } from './vm-signature';

const { signal } = new AbortController();
const POLL = { timeout: 45_000, interval: 20 };
const UNKNOWN_KEY = clusterKeyFromBytes(Buffer.alloc(32, 3));
const ORDER = 2_000_000n;
/** The order of a copy that an adoption has signed again. */
const RESIGNED_ORDER = 500_000_000n;
/** The VM was started on n1, and then migrated to n2. */
const BEFORE_MOVE = { placedAtMs: 100 };
const AFTER_MOVE = { placedAtMs: 200, formerNodes: [{ node: 'n1', placedAtMs: 200 }] };

let server: ServiceEtcd;
let former: FakeNode;
let host: FakeNode;
let third: FakeNode;
let spec: VmSpec;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.165' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  former = fakeNode('n1');
  host = fakeNode('n2');
  third = fakeNode('n3');
  const volume = { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' } as const;
  spec = {
    ...{ id: randomUUID(), name: 'web', project: 'default', cpus: 1, memoryBytes: 2 ** 28, iso: null, seed: null },
    ...{ nics: [], ha: true, startOrder: 100, snapshots: [], createdAt: '', createdBy: 'ada' },
    disks: [{ volume, sizeBytes: 2 ** 20, image: null }],
  };
});

const vms = () => createVmsStore(createResources({ etcd: server.client }));
const readRecord = async () => (await vms().get('web', signal))?.value;
const readClaims = () => createClaimsStore(server.client).getAll(spec.id, signal);
const readCopy = ({ name, vms: copies }: FakeNode) =>
  verifyVm(FAKE_CLUSTER_KEY, { id: spec.id, node: name, signed: copies.get(spec.id)?.signed });
const buildRecord = ({ name }: FakeNode, fields: Partial<VmRecord>): VmRecord => ({
  ...{ v: 1, spec, node: name, desired: 'running', task: null, generation: 1 },
  ...fields,
});
const putRecord = (node: FakeNode, fields: Partial<VmRecord>) =>
  server.client.txn({ compares: [], then: [vms().put(buildRecord(node, fields))] });
const giveCopy = (
  node: FakeNode,
  fields: Partial<VmRecord>,
  { order = ORDER, key = FAKE_CLUSTER_KEY, state = 'running' as ProcessState } = {},
) => {
  const signed = signVm(key, buildRecord(node, fields), { order, projectId: null, generation: 1 });
  return Object.assign(runSignedVm(node, spec), { signed, state });
};
const seed = (label: string) => createHash('sha256').update(label).digest();
const requestContext = () => ({ actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false } });
const start = (generation: number) => {
  const restored = { generation, fenceOffset: 10n ** 9n, ...(generation > 1 && { generationSinceMs: Date.now() }) };
  const replica = startReplica(server.client, { nodes: [former, host, third], ...restored });
  const hold = ({ name }: FakeNode) => replica.hold(name, { id: spec.id, run: name, isHeld: true });
  return { replica, hold };
};

describe('a former node', () => {
  it('is named in the signed copy of the node to which its VM fails over', async () => {
    await putRecord(former, BEFORE_MOVE);
    former.isAlive = false;
    third.memoryBytes = 0;
    start(1);
    const formerNodes = [{ node: 'n1', ...BEFORE_MOVE, isFailover: true }];
    await expect.poll(() => readCopy(host), POLL).toMatchObject({ formerNodes });
    expect((await readRecord())?.placedAtMs).toBeGreaterThan(BEFORE_MOVE.placedAtMs);
  });

  it('is recorded only after the target of its migration has taken over', async () => {
    spec = { ...spec, ha: false };
    await putRecord(former, { ...BEFORE_MOVE, desired: 'stopped' });
    giveCopy(former, BEFORE_MOVE, { state: 'stopped' });
    const beforeTakeover: (VmRecord | undefined)[] = [];
    const stopped = { isRunning: false, isPaused: false, process: null, consoleLog: '', pausesGuest: false };
    for (const node of [former, host])
      node.registerHandlers = (agent) => {
        registerMigrationLimits(agent, { max_migrations: 1, migration_bytes_per_second: 0 });
        agent.handle(migrationCalls.expect, async () => ({}));
        agent.handle(migrationCalls.prepare, async () => ({}));
        agent.handle(migrationCalls.leave, async () => stopped);
        agent.handle(migrationCalls.settle, async () => {
          if (node === host) beforeTakeover.push(await readRecord());
          return { isSettled: true, resumedAgoMs: null };
        });
      };
    const { replica } = start(1);
    await expect.poll(async () => (await replica.vms.get('web', signal)).status.state, POLL).toBe('stopped');
    await replica.vms.migrate({ name: 'web', node: 'n2' }, { actor: { name: 'ada' }, signal });
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n2', formerNodes: [{ node: 'n1' }] });
    expect([beforeTakeover.at(-1)?.node, beforeTakeover.at(-1)?.formerNodes]).toEqual(['n2', undefined]);
  });

  it('gets no later placement from the copies that follow an adoption', async () => {
    giveCopy(former, BEFORE_MOVE);
    const { replica } = start(2);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n1' });
    former.vms.set(spec.id, { spec, fence: '1', state: 'running' });
    replica.reconnect(former);
    await expect.poll(() => readCopy(former), POLL).toMatchObject({ generation: 2, ...BEFORE_MOVE });
  });
});

describe('after a second restore, a former node with the higher order', () => {
  beforeEach(() => void giveCopy(former, BEFORE_MOVE, { order: RESIGNED_ORDER }));

  it.each([
    ['no record', () => undefined],
    ['a record on the real node', () => putRecord(host, AFTER_MOVE)],
    ['a record on the former node', () => putRecord(former, { ...BEFORE_MOVE, validUpToFence: `${RESIGNED_ORDER}` })],
  ])('gets neither the record nor a claim if the backup has %s', async (_name, restore) => {
    await restore();
    giveCopy(host, AFTER_MOVE);
    const { replica, hold } = start(3);
    await hold(host);
    await expect
      .poll(async () => (await replica.vms.listUnmanaged(signal)).items, POLL)
      .toMatchObject([{ node: 'n1', reason: 'duplicate' }]);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n2', generation: 3 });
    await expect(hold(former)).rejects.toThrow('node n2 holds the HA lease');
  });

  it.each([
    ['running', 'running'],
    ['stopped', 'running'],
    ['running', 'migrating'],
  ] as const)('loses the record and its claim to a %s VM that connects later (reports %s)', async (state, reported) => {
    giveCopy(host, AFTER_MOVE, { state });
    host.isAlive = false;
    const { replica, hold } = start(3);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n1' });
    await hold(former);
    giveCopy(former, BEFORE_MOVE, { order: RESIGNED_ORDER, state: reported });

    host.isAlive = true;
    replica.reconnect(host);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n2' });
    // The claim still excludes a new process, but the former node can no longer renew it.
    await expect.poll(readClaims, POLL).toMatchObject([{ node: 'n1', isRival: true }]);
    await expect(hold(former)).rejects.toThrow('has not shown a current record');
    expect(await replica.renew('n1', [{ id: spec.id, run: 'n1' }])).toEqual({ renewed: [] });
    expect(await hold(host)).toEqual({ ttlSeconds: LEASE_SECONDS });
  });
});

describe('a record that a user has changed before the real node connects', () => {
  const AFTER_FAILOVER = { placedAtMs: 200, formerNodes: [{ node: 'n1', ...BEFORE_MOVE, isFailover: true }] };
  /** Restores a record on n1, and stops the VM there while n2 is disconnected. */
  const restoreAndStop = async () => {
    await putRecord(former, BEFORE_MOVE);
    host.isAlive = false;
    const started = start(2);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n1', generation: 2 });
    await started.replica.vms.stop({ name: 'web', force: true }, requestContext());
    expect((await readRecord())?.provisional).toBeUndefined();
    return started;
  };
  const connectHost = ({ replica }: ReturnType<typeof start>): void => {
    host.isAlive = true;
    replica.reconnect(host);
  };
  const expectUnmanagedOnHost = async ({ replica }: ReturnType<typeof start>) => {
    await expect
      .poll(async () => (await replica.vms.listUnmanaged(signal)).items, POLL)
      .toMatchObject([{ node: 'n2', reason: 'duplicate' }]);
    expect(await readRecord()).toMatchObject({ node: 'n1' });
  };

  it.each([
    ['its outdated copy', 'running', FAKE_CLUSTER_KEY],
    ['its outdated copy', 'stopped', FAKE_CLUSTER_KEY],
    ['a forged copy', 'running', UNKNOWN_KEY],
  ] as const)('leaves the source of a lost migration that showed %s (VM: %s)', async (_copy, state, key) => {
    spec = { ...spec, ha: false };
    giveCopy(former, BEFORE_MOVE, { order: 1n, key });
    giveCopy(host, AFTER_MOVE, { state });
    connectHost(await restoreAndStop());
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n2', desired: state });
    await expect.poll(() => readCopy(host), POLL).toMatchObject({ generation: 2 });
  });

  it('follows a lost failover whose process has kept its claim', async () => {
    giveCopy(former, BEFORE_MOVE, { order: 1n, state: 'stopped' });
    giveCopy(host, AFTER_FAILOVER);
    const started = await restoreAndStop();
    host.isAlive = true;
    await started.hold(host);
    connectHost(started);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n2', desired: 'running' });
  });

  it('stays on its node if the late node has no claim, because the VM may have been restarted since', async () => {
    giveCopy(former, BEFORE_MOVE, { order: 1n, state: 'stopped' });
    giveCopy(host, AFTER_FAILOVER);
    const started = await restoreAndStop();
    connectHost(started);
    await expectUnmanagedOnHost(started);
  });

  it('stays on a source that may have kept its copy because the target was unknown', async () => {
    spec = { ...spec, ha: false };
    giveCopy(former, BEFORE_MOVE, { order: 1n });
    giveCopy(host, AFTER_MOVE);
    const started = await restoreAndStop();
    host.joinedAt = new Date().toISOString();
    connectHost(started);
    await expectUnmanagedOnHost(started);
  });

  it('stays on a node to which the VM had returned', async () => {
    spec = { ...spec, ha: false };
    giveCopy(former, { ...AFTER_MOVE, placedAtMs: 300 }, { order: 2n * ORDER });
    giveCopy(host, AFTER_MOVE);
    const started = await restoreAndStop();
    connectHost(started);
    await expectUnmanagedOnHost(started);
  });
});

describe('after a restore, the claim of a running HA VM', () => {
  it('is not ended by a failover in a generation that was abandoned', async () => {
    await putRecord(former, { ...BEFORE_MOVE, provisional: { order: '1' } });
    giveCopy(former, BEFORE_MOVE, { order: 1n });
    const formerNodes = [{ node: 'n1', ...BEFORE_MOVE, isFailover: true }];
    const failedOver = buildRecord(host, { placedAtMs: 200, placedIn: 2, formerNodes });
    const signed = signVm(FAKE_CLUSTER_KEY, failedOver, { order: ORDER, projectId: null, generation: 2 });
    Object.assign(runSignedVm(host, spec), { signed, state: 'stopped' });
    host.isAlive = false;
    const { replica, hold } = start(1);
    await hold(former);
    host.isAlive = true;
    replica.reconnect(host);
    await expect
      .poll(async () => (await replica.vms.listUnmanaged(signal)).items, POLL)
      .toMatchObject([{ node: 'n2', reason: 'duplicate' }]);
    expect(await readRecord()).toMatchObject({ node: 'n1' });
    expect(await replica.renew('n1', [{ id: spec.id, run: 'n1' }])).toMatchObject({ renewed: [{ id: spec.id }] });
  });

  it('is ended by a failover in a lost cluster whose generation had a higher number', async () => {
    await putRecord(former, BEFORE_MOVE);
    giveCopy(former, BEFORE_MOVE, { order: 1n });
    const formerNodes = [{ node: 'n1', ...BEFORE_MOVE, isFailover: true }];
    const failedOver = buildRecord(host, { placedAtMs: 200, placedIn: 3, formerNodes });
    runSignedVm(host, spec).signed = signVm(FAKE_CLUSTER_KEY, failedOver, {
      order: ORDER,
      projectId: null,
      generation: 3,
    });
    start(2);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n2', formerNodes });
  });

  it('is not ended by a lost migration if the clock is behind', async () => {
    const future = Date.now() + 3_600_000;
    await putRecord(former, BEFORE_MOVE);
    giveCopy(former, BEFORE_MOVE, { order: 1n });
    giveCopy(host, { placedAtMs: future, formerNodes: [{ node: 'n1', placedAtMs: future }] }, { state: 'stopped' });
    host.isAlive = false;
    const { replica } = start(2);
    await expect.poll(readRecord, POLL).toMatchObject({ generation: 2 });
    await replica.vms.stop({ name: 'web', force: true }, requestContext());
    await expect.poll(() => readCopy(former), POLL).toMatchObject({ placedIn: 2 });
    expect(hasEnded(readCopy(former) as VerifiedVm, readCopy(host) as VerifiedVm)).toBe(false);
  });

  it('keeps the record on a node to which the VM has returned with a lost key', async () => {
    await putRecord(former, BEFORE_MOVE);
    const vm = giveCopy(former, { ...AFTER_MOVE, placedAtMs: 300 }, { key: UNKNOWN_KEY });
    vm.signed = withPlacementSignature(FAKE_CLUSTER_KEY.deriveKey('vm placement'), vm.signed);
    host.isAlive = false;
    giveCopy(host, AFTER_MOVE, { state: 'stopped' });
    const { replica, hold } = start(2);
    await hold(former);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n1', generation: 2 });
    // The new copy replaces the only evidence of the return, so it must keep the time.
    await expect.poll(() => readCopy(former), POLL).toMatchObject({ placedAtMs: 300 });
    host.isAlive = true;
    replica.reconnect(host);
    await expect
      .poll(async () => (await replica.vms.listUnmanaged(signal)).items, POLL)
      .toMatchObject([{ node: 'n2', reason: 'duplicate' }]);
    expect(await readRecord()).toMatchObject({ node: 'n1' });
  });

  it('is denied to a forged copy', async () => {
    await putRecord(host, AFTER_MOVE);
    const vm = giveCopy(third, {}, { key: UNKNOWN_KEY });
    vm.signed = withPlacementSignature(Buffer.alloc(32), vm.signed);
    await expect(start(2).hold(third)).rejects.toThrow('not assigned');
  });

  it('is granted to a former node to which the VM has returned', async () => {
    await putRecord(host, AFTER_MOVE);
    giveCopy(former, { ...AFTER_MOVE, placedAtMs: 300 });
    const { hold } = start(2);
    await hold(former);
    await expect.poll(readRecord, POLL).toMatchObject({ node: 'n1' });
    await hold(former);
  });

  it('is granted to a copy that was signed after the cluster key of the backup was deleted', async () => {
    const withKey = (byte: number) => ({
      etcd: server.client,
      clusterKey: () => clusterKeyFromBytes(Buffer.alloc(32, byte)),
    });
    await storePlacementKey(withKey(2), signal);
    await storePlacementKey(withKey(3), signal);
    const placementKey = (await readPlacementKey(withKey(3), signal)) as Buffer;
    const vm = giveCopy(third, {}, { key: UNKNOWN_KEY });
    vm.signed = withPlacementSignature(placementKey, vm.signed);
    former.vms.set(spec.id, vm);
    const { hold } = start(2);
    await expect(hold(former)).rejects.toThrow('not assigned');
    await hold(third);
  });
});

describe.each([true, false])('the start of a VM (HA: %s) that another node reports as running', (ha) => {
  const startVm = async (fields: Partial<VmRecord> = {}) => {
    await putRecord(host, { ...AFTER_MOVE, desired: 'stopped', ...fields });
    giveCopy(host, AFTER_MOVE, { state: 'stopped' });
    const { replica } = start(1);
    const { name, generation } = await replica.vms.start({ name: 'web' }, requestContext());
    return replica.vms.wait({ name, generation, waitMs: 45_000 }, { signal });
  };
  const rejectedBy = (node: string) => ({ error: { message: `VM web is running on node ${node} instead of n2` } });
  beforeEach(() => {
    spec = { ...spec, ha };
  });

  it('ignores an outdated copy and a forged copy', async () => {
    giveCopy(former, BEFORE_MOVE, { order: RESIGNED_ORDER });
    giveCopy(third, {}, { key: UNKNOWN_KEY });
    expect(await startVm()).toMatchObject({ state: 'applied' });
  });

  it('is rejected for an old copy on a node that is not known to have given up the VM', async () => {
    giveCopy(third, BEFORE_MOVE, { order: 1n });
    // A false report must not hide the true one.
    giveCopy(former, BEFORE_MOVE);
    expect(await startVm()).toMatchObject(rejectedBy('n3'));
  });

  /** Lets the first requests for the node's copy of the VM fail. */
  const withholdCopy = (node: FakeNode, failures: number) => {
    const { signed, fence } = giveCopy(node, BEFORE_MOVE);
    const status = {
      id: spec.id,
      state: 'running',
      since: '',
      pid: null,
      detail: null,
      isRestartNeeded: false,
    } as const;
    let requests = 0;
    node.registerHandlers = (agent) =>
      agent.handle(vmCalls.specs, async ({ id }) => {
        if (id !== undefined && requests++ < failures) throw new AppError('TIMEOUT', { message: 'the node is slow' });
        return { vms: [{ spec, status, fence, signed }] };
      });
  };

  it('waits for the copy of a slow node only if no claim protects the VM', async () => {
    withholdCopy(third, 2);
    expect(await startVm()).toMatchObject(ha ? { state: 'applied' } : rejectedBy('n3'));
  });

  it("does not wait for the copy of a node outside the VM's pool", async () => {
    third.isOutsideSharedPool = true;
    withholdCopy(third, Number.POSITIVE_INFINITY);
    expect(await startVm()).toMatchObject({ state: 'applied' });
  });

  it('does not wait for the copy of a former node', async () => {
    withholdCopy(former, Number.POSITIVE_INFINITY);
    expect(await startVm()).toMatchObject({ state: 'applied' });
  });

  it('is rejected for an unsigned copy of a VM that came from another cluster', async () => {
    third.vms.set(spec.id, { spec, fence: '1', state: 'running' });
    expect(await startVm({ isForeign: true })).toMatchObject(rejectedBy('n3'));
  });
});
