/**
 * Tests the cluster's side of HA leases and failover, against real etcd and with fake nodes. Needs neither QEMU nor
 * root.
 */
import { randomUUID } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { MAX_CLAIMS_PER_RENEWAL, RESTART_LIMIT } from '@quorate/core/vms/claims';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import { createResources } from '../../../platform/resources/resource-store';
import { changeQueue, ensureQueue, findQueue } from '../../jobs/store/queues-store';
import { createVmsStore, type VmRecord } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import { type FakeNode, fakeNode, LEASE_SECONDS, runSignedVm, SHARED_POOL, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const POLL_OPTIONS = { timeout: 45_000 };
const REQUEST_CONTEXT = { actor: { name: 'ada' }, signal };

let server: ServiceEtcd;
let n1: FakeNode;
let n2: FakeNode;
let nodes: FakeNode[];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.12' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  n2 = fakeNode('n2');
  nodes = [n1, n2];
});

const vms = () => createVmsStore(createResources({ etcd: server.client }));
const claims = () => createClaimsStore(server.client);
const readRecord = async ({ name }: VmSpec) => (await vms().get(name, signal))?.value;
const readClaimHolder = async ({ id }: VmSpec) => (await claims().get(id, signal))?.value.node;
const readLease = async ({ id }: { readonly id: string }) => (await claims().get(id, signal))?.lease ?? 0n;
const readScheduled = async ({ name }: VmSpec) =>
  (await vms().read(signal)).status(name).conditions.find(({ type }) => type === 'Scheduled');
const readEvents = async (type: string) =>
  (await createEventsStore(server.client).page({ limit: 100 })).events.flatMap((event) =>
    event.type === type ? [event.detail] : [],
  );

/** Records a high-availability VM that n1 runs, without a lease. */
const recordVm = async (overrides: Partial<VmRecord> = {}, specOverrides: Partial<VmSpec> = {}): Promise<VmSpec> => {
  const disks = [
    { volume: { pool: SHARED_POOL, name: 'web.qcow2', format: 'qcow2' } as const, sizeBytes: 2 ** 20, image: null },
  ];
  const hardware = { cpus: 1, memoryBytes: 2 ** 30, disks, iso: null, seed: null, nics: [] };
  const spec: VmSpec = {
    id: randomUUID(),
    name: 'web',
    project: 'default',
    ...hardware,
    ha: true,
    startOrder: 100,
    snapshots: [],
    createdAt: '',
    createdBy: 'ada',
    ...specOverrides,
  };
  n1.vms.set(spec.id, { spec, fence: '1', state: 'running' });
  const record: VmRecord = {
    v: 1,
    spec,
    node: 'n1',
    desired: 'running',
    task: null,
    ...overrides,
  };
  await server.client.txn({ compares: [], then: [vms().put(record)] }, { signal });
  return spec;
};
const FENCED = { state: 'stopped', pid: null, detail: "the VM's host did not respond within the HA failover delay" };
const getStatus = async (replica: ReturnType<typeof startReplica>, name: string) =>
  (await replica.vms.get(name, signal)).status;
const firstRun = ({ id }: VmSpec, isHeld = false) => ({ id, run: 'first', isHeld });

/** Revokes a VM's lease, which has the same effect in etcd as an expiry. */
const expireLease = async ({ id }: VmSpec): Promise<void> => server.client.leaseRevoke(await readLease({ id }));

/** Starts a replica, and gives n1 the lease of a VM. */
const runVm = async (
  options: Omit<Parameters<typeof startReplica>[1], 'nodes'> = {},
  overrides: Partial<VmRecord> = {},
) => {
  const spec = await recordVm(overrides);
  const replica = startReplica(server.client, { nodes, ...options });
  await replica.hold('n1', firstRun(spec));
  return { spec, replica };
};
const untilRestartedOn = (node: string, spec: VmSpec) =>
  expect
    .poll(async () => [await readRecord(spec), await readClaimHolder(spec)], POLL_OPTIONS)
    .toMatchObject([{ node, change: { power: { cause: 'failover' }, state: 'applied' } }, node]);

it('does not fail over to a node whose mount of the pool is unsafe', async () => {
  n2.haProblem = 'NFS 3';
  nodes.push(fakeNode('n3'));
  const { spec } = await runVm();
  n1.isAlive = false;
  await expireLease(spec);
  await untilRestartedOn('n3', spec);
});

describe('storage that cannot reject an old writer', () => {
  const FUSE = { rejectsFencedWrites: false, isLocal: false };
  const failAndWait = async (message: string) => {
    const { spec, replica } = await runVm();
    n1.isAlive = false;
    await expireLease(spec);
    await expect
      .poll(() => readScheduled(spec), POLL_OPTIONS)
      .toMatchObject({ reason: 'OldHostMayWrite', message: expect.stringContaining(message) });
    const busy = { code: 'VM_BUSY', message: expect.stringContaining(message) };
    await expect(replica.vms.start({ name: 'web' }, REQUEST_CONTEXT)).rejects.toMatchObject(busy);
    await expect(replica.vms.delete({ name: 'web', confirm: 'web' }, REQUEST_CONTEXT)).rejects.toMatchObject(busy);
    expect(await readRecord(spec)).toMatchObject({ node: 'n1' });
    return spec;
  };

  it.each([
    ['a cluster file system', { mount: { ...FUSE, directoryId: 'one' } }],
    ['an unsafe NFS mount', { haProblem: 'nfs.recover_lost_locks' }],
  ])('keeps the VM of a silent node in %s until the node is confirmed to be off', async (_, fields) => {
    Object.assign(n1, fields);
    n2.mount = { ...FUSE, directoryId: 'two' };
    const spec = await failAndWait('host n1 may still write to its disks');
    n1.isOff = true;
    await untilRestartedOn('n2', spec);
  });

  it('fails over on one kernel as soon as the old guest has released its lock', async () => {
    for (const node of nodes) node.mount = { ...FUSE, directoryId: 'one' };
    n2.checkUse = () => 'open';
    const spec = await failAndWait('its old guest on host n1 still has volume web.qcow2 open');
    n2.checkUse = () => 'closed';
    await untilRestartedOn('n2', spec);
  });

  it('does not take a failed check of the lock for a released lock', async () => {
    for (const node of nodes) node.mount = { ...FUSE, directoryId: 'one' };
    n2.checkUse = () => {
      throw new AppError('POOL_UNUSABLE', { message: 'the pool hangs' });
    };
    await failAndWait('no host can check');
  });
});

describe('a snapshot revert without a result', () => {
  /** Cancels a revert, and lets the node fail that many milliseconds later. */
  const failAfterRevert = async (delayMs: number) => {
    const spec = await recordVm({}, { snapshots: [{ name: 'before', createdAt: '', hasMemory: false, disks: [] }] });
    const error = new AppError('NODE_UNREACHABLE', { message: 'n1 did not finish', data: { isFinal: true } });
    n1.registerHandlers = ({ handle }) => handle(vmCalls.revert, () => Promise.reject(error));
    const replica = startReplica(server.client, { nodes });
    await replica.hold('n1', firstRun(spec));
    await expect.poll(() => getStatus(replica, spec.name), POLL_OPTIONS).toMatchObject({ state: 'running' });
    const { jobId } = await replica.vms.revert({ name: spec.name, snapshot: 'before' }, REQUEST_CONTEXT);
    await expect
      .poll(() => replica.jobs.show(jobId, signal), POLL_OPTIONS)
      .toMatchObject({ phase: 'failed', error: { message: expect.stringContaining('may be partly reverted') } });
    Object.assign(n1, { isAlive: false, since: new Date(Date.now() + delayMs).toISOString() });
    await expireLease(spec);
    return { spec, replica };
  };

  it('keeps the VM stopped and says why if the node failed during the revert', async () => {
    const { spec, replica } = await failAfterRevert(0);
    await expect.poll(() => readRecord(spec), POLL_OPTIONS).toMatchObject({ node: 'n1', desired: 'stopped' });
    expect(await readEvents('vm.failed')).toEqual([expect.stringContaining('failed during a snapshot revert')]);
    await expect.poll(() => readScheduled(spec)).toMatchObject({ status: 'false', reason: 'RevertInterrupted' });
    expect(await getStatus(replica, spec.name)).toMatchObject(FENCED);
    await replica.vms.start({ name: spec.name }, REQUEST_CONTEXT);
    await expect.poll(() => readClaimHolder(spec), POLL_OPTIONS).toBe('n2');
    await expect.poll(() => readScheduled(spec)).toBeUndefined();
  });

  it('shows the VM as stopped while the revert waits for the lost node', async () => {
    const spec = await recordVm({}, { snapshots: [{ name: 'before', createdAt: '', hasMemory: false, disks: [] }] });
    const replica = startReplica(server.client, { nodes });
    await replica.hold('n1', firstRun(spec));
    await expect.poll(() => getStatus(replica, spec.name), POLL_OPTIONS).toMatchObject({ state: 'running' });
    const { jobId } = await replica.vms.revert({ name: spec.name, snapshot: 'before' }, REQUEST_CONTEXT);
    await expect.poll(() => replica.jobs.show(jobId, signal), POLL_OPTIONS).toMatchObject({ isCancelable: false });
    n1.isAlive = false;
    await expireLease(spec);
    await expect
      .poll(() => getStatus(replica, spec.name), POLL_OPTIONS)
      .toMatchObject({ ...FENCED, task: { kind: 'vm.revert' } });
  });

  it('does not prevent a failover if the node outlived the revert', async () => {
    await untilRestartedOn('n2', (await failAfterRevert(2 * LEASE_SECONDS * 1000)).spec);
  });
});

describe('the lease of a VM', () => {
  it('is renewed for its holder through any replica, and denied to other nodes and processes', async () => {
    const { spec } = await runVm();
    const other = startReplica(server.client, { nodes });
    expect(await other.hold('n1', firstRun(spec, true))).toEqual({ ttlSeconds: LEASE_SECONDS });
    await expect(other.hold('n2', firstRun(spec, true))).rejects.toMatchObject({ code: 'VM_BUSY' });
    await expect(other.hold('n1', { id: spec.id, run: 'second', isHeld: false })).rejects.toMatchObject({
      code: 'VM_BUSY',
    });
  });

  it('is granted to exactly one of several processes that ask two replicas concurrently', async () => {
    const { id } = await recordVm();
    const replicas = [startReplica(server.client, { nodes }), startReplica(server.client, { nodes })];
    const requests = replicas.flatMap((replica) =>
      [1, 2, 3].map(() => replica.hold('n1', { id, run: randomUUID(), isHeld: false })),
    );
    const outcomes = (await Promise.allSettled(requests)).map((outcome) =>
      outcome.status === 'fulfilled' ? 'granted' : outcome.reason.code,
    );
    expect(outcomes.sort()).toEqual([...Array(5).fill('VM_BUSY'), 'granted']);
  });

  it('is released only by the process that holds it', async () => {
    const { spec, replica } = await runVm();
    await replica.release('n1', { id: spec.id, run: 'earlier' });
    await replica.release('n2', { id: spec.id, run: 'first' });
    expect(await readClaimHolder(spec)).toBe('n1');
    await replica.release('n1', { id: spec.id, run: 'first' });
    expect(await readClaimHolder(spec)).toBeUndefined();
  });

  it('is denied to a node that the record does not name, for an unknown VM, and for a VM that must stay stopped', async () => {
    const spec = await recordVm({ desired: 'stopped' });
    const replica = startReplica(server.client, { nodes });
    await expect(replica.hold('n2', firstRun(spec, true))).rejects.toMatchObject({ code: 'JOB_LEASE_LOST' });
    await expect(replica.hold('n1', { id: randomUUID(), run: 'first', isHeld: true })).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    await expect(replica.hold('n1', firstRun(spec))).rejects.toMatchObject({ code: 'JOB_LEASE_LOST' });
    expect(await readClaimHolder(spec)).toBeUndefined();
  });

  it('is not granted on a record that changed after the replica had read it', async () => {
    const spec = await recordVm({ desired: 'stopped' });
    const record = (await readRecord(spec)) as VmRecord;
    let isArmed = false;
    // The replica asks etcd for a lease after it has read the record and before it writes the claim.
    const leaseGrant: typeof server.client.leaseGrant = async (ttlSeconds, options) => {
      if (isArmed && ttlSeconds === LEASE_SECONDS)
        await server.client.txn({ compares: [], then: [vms().put({ ...record, node: 'n2' })] }, { signal });
      return server.client.leaseGrant(ttlSeconds, options);
    };
    const replica = startReplica({ ...server.client, leaseGrant }, { nodes });
    isArmed = true;
    await expect(replica.hold('n1', firstRun(spec, true))).rejects.toMatchObject({ code: 'JOB_LEASE_LOST' });
    expect(await readClaimHolder(spec)).toBeUndefined();
  });
});

describe('the lease of a node', () => {
  /** Starts a replica, and gives n1 the claims of two VMs. */
  const runTwoVms = async (
    etcd = server.client,
    lease = { grantedSeconds: LEASE_SECONDS, longestSeconds: LEASE_SECONDS },
  ) => {
    const web = firstRun(await recordVm());
    const db = firstRun(await recordVm({}, { name: 'db' }));
    const replica = startReplica(etcd, { nodes, lease });
    for (const process of [web, db]) await replica.hold('n1', process);
    const renewUntilShared = () =>
      expect
        .poll(async () => {
          await replica.renew('n1', [web, db]);
          return (await readLease(web)) === (await readLease(db));
        }, POLL_OPTIONS)
        .toBe(true);
    return { web, db, replica, renewUntilShared };
  };

  it('takes over the claims of running VMs, and is then renewed with one keep-alive', async () => {
    const leaseKeepAliveOnce = vi.fn(server.client.leaseKeepAliveOnce);
    const { web, db, replica, renewUntilShared } = await runTwoVms({ ...server.client, leaseKeepAliveOnce });
    const ownLeases = [await readLease(web), await readLease(db)];
    await renewUntilShared();
    for (const lease of ownLeases) await server.client.leaseRevoke(lease);
    leaseKeepAliveOnce.mockClear();
    const { renewed } = await replica.renew('n1', [web, db]);
    expect(renewed).toEqual([web, db].map(({ id }) => ({ id, ttlSeconds: LEASE_SECONDS })));
    expect(leaseKeepAliveOnce.mock.calls.map(([lease]) => lease)).toEqual([await readLease(web)]);
  });

  it('renews no claim of another node or process, and keeps the other claims when one is released', async () => {
    const { web, db, replica, renewUntilShared } = await runTwoVms();
    await renewUntilShared();
    expect(await replica.renew('n2', [web, db])).toEqual({ renewed: [] });
    expect(await replica.renew('n1', [{ ...web, run: 'second' }])).toEqual({ renewed: [] });
    await replica.release('n1', web);
    expect(await replica.renew('n1', [web, db])).toEqual({ renewed: [{ id: db.id, ttlSeconds: LEASE_SECONDS }] });
  });

  it('leaves a claim that is no longer renewed to expire, and does not delete it early', async () => {
    const { web, db, replica, renewUntilShared } = await runTwoVms();
    await renewUntilShared();
    const oldLease = await readLease(web);
    await expect.poll(() => replica.renew('n1', [db]).then(() => readLease(db)), POLL_OPTIONS).not.toBe(oldLease);
    expect(await readLease(web)).toBe(oldLease);
    await server.client.leaseRevoke(oldLease);
    expect([await readLease(web), (await replica.renew('n1', [db])).renewed.length]).toEqual([0n, 1]);
  });

  it('is renewed with a claim that a delayed move may still attach to it', async () => {
    const leaseKeepAliveOnce = vi.fn(server.client.leaseKeepAliveOnce);
    const { web, replica, renewUntilShared } = await runTwoVms({ ...server.client, leaseKeepAliveOnce });
    await renewUntilShared();
    const mail = firstRun(await recordVm({}, { name: 'mail' }));
    await replica.hold('n1', mail);
    leaseKeepAliveOnce.mockClear();
    await replica.hold('n1', { ...mail, isHeld: true });
    expect(leaseKeepAliveOnce.mock.calls.map(([lease]) => lease)).toEqual([
      await readLease(mail),
      await readLease(web),
    ]);
  });

  it('follows a change of the setting, and is never shorter than what a node may hold', async () => {
    const lease = { grantedSeconds: LEASE_SECONDS, longestSeconds: LEASE_SECONDS };
    const { web, db, replica, renewUntilShared } = await runTwoVms(server.client, lease);
    await renewUntilShared();
    /** Returns the lease that the node gets, and the TTL that its claim had in etcd before the renewal. */
    const renew = async () => {
      const { ttlSeconds } = await server.client.leaseKeepAliveOnce(await readLease(web));
      return [(await replica.renew('n1', [web, db])).renewed[0]?.ttlSeconds, ttlSeconds];
    };
    Object.assign(lease, { grantedSeconds: 300, longestSeconds: 300 });
    expect(await renew()).toEqual([LEASE_SECONDS, LEASE_SECONDS]);
    await expect.poll(renew, POLL_OPTIONS).toEqual([300, 300]);
    const longLease = await readLease(web);
    lease.grantedSeconds = LEASE_SECONDS;
    // A new claim is moved after any replacement of the node lease.
    const mail = firstRun(await recordVm({}, { name: 'mail' }));
    await replica.hold('n1', mail);
    await expect
      .poll(() => replica.renew('n1', [web, db, mail]).then(() => readLease(mail)), POLL_OPTIONS)
      .toBe(longLease);
    expect(await renew()).toEqual([LEASE_SECONDS, 300]);
    lease.longestSeconds = LEASE_SECONDS;
    await expect.poll(renew, POLL_OPTIONS).toEqual([LEASE_SECONDS, LEASE_SECONDS]);
  });

  it('accepts a renewal of the largest size', async () => {
    const { web, replica } = await runTwoVms();
    const others = Array.from({ length: MAX_CLAIMS_PER_RENEWAL - 1 }, () => ({
      id: randomUUID(),
      run: 'r'.repeat(80),
    }));
    expect((await replica.renew('n1', [...others, web])).renewed).toMatchObject([{ id: web.id }]);
  });
});

describe('failover', () => {
  it('restarts the VM of a lost node elsewhere when its lease expires, and then rejects the old holder', async () => {
    const spec = await recordVm();
    const precondition = vms().unchanged(spec.name, (await vms().get(spec.name, signal))?.modRevision ?? 0n);
    await claims().take({ id: spec.id, node: 'n1', run: 'first', ttlSeconds: 2, precondition }, signal);
    n1.isAlive = false;
    const replica = startReplica(server.client, { nodes });
    await untilRestartedOn('n2', spec);
    expect(await readEvents('vm.restarted')).toEqual([
      'Restarting VM web on host n2 because its host n1 is unreachable and can no longer run the VM',
    ]);
    await expect(replica.hold('n1', firstRun(spec, true))).rejects.toMatchObject({ code: 'VM_BUSY' });
  });

  it('restarts the 20 VMs of a lost node in one transaction, and fills no node beyond its memory', {
    tags: ['extended'],
  }, async () => {
    const specs = await Promise.all(
      Array.from({ length: 20 }, (_, index) => recordVm({}, { name: `vm-${index}`, memoryBytes: 2 ** 28 })),
    );
    n1.isAlive = false;
    const replica = startReplica(server.client, { nodes: [...nodes, fakeNode('n3')] });
    const readHolders = () => Promise.all(specs.map(readClaimHolder));
    await expect.poll(readHolders, POLL_OPTIONS).not.toContain(undefined);
    expect((await readHolders()).sort()).toEqual([...Array(10).fill('n2'), ...Array(10).fill('n3')]);
    expect([replica.commitAttempts(), (await readEvents('vm.restarted')).length]).toEqual([1, 20]);
  });

  it('moves the copy of an instant restore, and retries the start until the repository returns', async () => {
    const spec = await recordVm({}, { restore: { id: randomUUID(), backup: randomUUID(), slots: [0] } });
    const servedNodes = new Set<string>();
    let isRepositoryUp = true;
    let failedStarts = 0;
    const copyRestore = async ({ node }: { readonly node: string }, copySignal: AbortSignal): Promise<void> => {
      if (!isRepositoryUp) throw new AppError('REPOSITORY_UNUSABLE', { message: 'the repository is unreachable' });
      servedNodes.add(node);
      await untilAborted(copySignal);
      servedNodes.delete(node);
    };
    n1.registerHandlers = ({ handle }) => handle(backupCalls.awaitRestore, async () => ({ isComplete: false }));
    n2.registerHandlers = n1.registerHandlers;
    n2.beforeApply = () => {
      if (servedNodes.has('n2')) return;
      failedStarts += 1;
      throw new AppError('TIMEOUT', { message: 'the backup is unavailable' });
    };
    await startReplica(server.client, { nodes, backups: { copyRestore } }).hold('n1', firstRun(spec));
    await expect.poll(() => [...servedNodes], POLL_OPTIONS).toEqual(['n1']);
    isRepositoryUp = false;
    n1.isAlive = false;
    await expireLease(spec);
    await expect.poll(() => failedStarts, POLL_OPTIONS).toBeGreaterThan(2);
    isRepositoryUp = true;
    await untilRestartedOn('n2', spec);
    expect([...servedNodes]).toEqual(['n2']);
    // The failed starts belong to one restart.
    expect((await readRecord(spec))?.restartsMs).toHaveLength(1);
  });

  it('restarts a VM only after the VMs with a lower start order have their leases', async () => {
    const web = await recordVm({}, { startOrder: 2 });
    const db = await recordVm({}, { name: 'zdb', startOrder: 1 });
    n1.isAlive = false;
    const holdersOfDb: (string | undefined)[] = [];
    startReplica(server.client, { nodes, beforeCommit: async () => holdersOfDb.push(await readClaimHolder(db)) });
    await untilRestartedOn('n2', web);
    expect(holdersOfDb).toEqual([undefined, 'n2']);
  });

  it("does not wait for another project's VMs with a lower start order", async () => {
    const noisy = await recordVm({}, { name: 'db.noisy', project: 'noisy', startOrder: 1 });
    const precondition = vms().unchanged(noisy.name, (await vms().get(noisy.name, signal))?.modRevision ?? 0n);
    await claims().take({ id: noisy.id, node: 'n1', run: 'first', ttlSeconds: 600, precondition }, signal);
    const web = await recordVm({}, { startOrder: 2 });
    n1.isAlive = false;
    startReplica(server.client, { nodes });
    await untilRestartedOn('n2', web);
  });

  it("keeps capacity for a project's later VM although another project has only the lowest start order", async () => {
    // Four VMs fit.
    n2.memoryBytes = 5 * 2 ** 30;
    for (let index = 0; index < 30; index += 1)
      await recordVm({}, { name: `a${index}.noisy`, project: 'noisy', startOrder: 0 });
    const db = await recordVm({}, { name: 'db.shop', project: 'shop', startOrder: 10 });
    const web = await recordVm({}, { name: 'web.shop', project: 'shop', startOrder: 20 });
    n1.isAlive = false;
    startReplica(server.client, { nodes });
    await untilRestartedOn('n2', db);
    await untilRestartedOn('n2', web);
    await expect.poll(() => n2.vms.size, POLL_OPTIONS).toBe(4);
  });

  it('restarts a VM although another replica commits a guarded change during every plan', async () => {
    const spec = await recordVm();
    n1.isAlive = false;
    const commitGuardedChange = async () => {
      const inventory = await vms()
        .inventory(AbortSignal.timeout(1_000))
        .catch(() => null);
      if (inventory !== null) await server.client.txn(inventory.allocationGuard, { signal });
    };
    startReplica(server.client, { nodes, beforeCommit: commitGuardedChange });
    await untilRestartedOn('n2', spec);
  });

  it('cancels the waiting job of a crashed VM, and restarts the VM while the queue of VM jobs is paused', async () => {
    const { spec, replica } = await runVm();
    await ensureQueue(server.client, { queue: 'vms', kind: null, replica: null }, signal);
    const queue = (await findQueue(server.client, 'vms', signal)) ?? expect.fail('the queue does not exist');
    await changeQueue(server.client, { queue, rules: { isPaused: true } }, signal);
    const { jobId } = await replica.vms.pause({ name: spec.name }, REQUEST_CONTEXT);
    n1.vms.set(spec.id, { spec, fence: '1', state: 'crashed' });
    await replica.release('n1', firstRun(spec));
    await untilRestartedOn('n1', spec);
    expect((await replica.jobs.show(jobId, signal)).phase).toBe('cancelled');
  });

  it('restarts a crashed VM whose committed job keeps failing, and the job then finishes', async () => {
    let isBroken = true;
    n1.beforeResize = () => {
      if (isBroken) throw new AppError('TIMEOUT', { message: 'the pool does not respond' });
    };
    const { spec, replica } = await runVm();
    const { jobId } = await replica.vms.resize({ name: spec.name, disk: 0, sizeBytes: 2 ** 31 }, REQUEST_CONTEXT);
    const show = () => replica.jobs.show(jobId, signal);
    await expect.poll(show, POLL_OPTIONS).toMatchObject({ isCancelable: false, error: { code: 'TIMEOUT' } });
    n1.vms.set(spec.id, { spec, fence: '1', state: 'crashed' });
    await replica.release('n1', firstRun(spec));
    await expect.poll(() => n1.vms.get(spec.id)?.state, POLL_OPTIONS).toBe('running');
    isBroken = false;
    await expect.poll(show, POLL_OPTIONS).toMatchObject({ phase: 'succeeded' });
    expect(await readRecord(spec)).toMatchObject({ spec: { disks: [{ sizeBytes: 2 ** 31 }] } });
  });

  it('does not let an operator start the VM elsewhere while the lost node holds its lease', async () => {
    const { spec, replica } = await runVm();
    n1.isAlive = false;
    await expect(replica.vms.start({ name: spec.name }, REQUEST_CONTEXT)).rejects.toMatchObject({ code: 'VM_BUSY' });
    expect([(await readRecord(spec))?.node, n2.vms.size, replica.commitAttempts()]).toEqual(['n1', 0, 0]);
  });

  it.each([
    ['crashed', 'its QEMU process on n1 exited unexpectedly'],
    ['stopped', 'it should be running, but its host n1 reported it as stopped'],
  ] as const)('restarts a %s VM on the same node, and reports the reason', async (state, reason) => {
    const { spec, replica } = await runVm();
    n1.vms.set(spec.id, { spec, fence: '1', state });
    await replica.release('n1', firstRun(spec));
    await untilRestartedOn('n1', spec);
    expect(await readEvents('vm.restarted')).toEqual([`Restarting VM web on host n1 because ${reason}`]);
  });

  it('restarts a VM once when two replicas have both planned its restart', async () => {
    const bothPlanned = createLatch<void>();
    let plans = 0;
    const beforeCommit = () => {
      plans += 1;
      if (plans === 2) bothPlanned.resolve();
      return bothPlanned.wait(signal);
    };
    const { spec, replica } = await runVm({ beforeCommit });
    const other = startReplica(server.client, { nodes, beforeCommit });
    n1.isAlive = false;
    await expireLease(spec);
    await expect.poll(() => [replica.commitAttempts(), other.commitAttempts()], POLL_OPTIONS).not.toContain(0);
    await untilRestartedOn('n2', spec);
    expect(await readEvents('vm.restarted')).toHaveLength(1);
  });

  it('drops a planned restart when the old holder regains the lease before the transaction', async () => {
    const { spec, replica } = await runVm({
      beforeCommit: (): Promise<unknown> => replica.hold('n1', firstRun(spec, true)),
    });
    n1.isAlive = false;
    await expireLease(spec);
    // The loop plans the restart again until its watch has reported the new lease.
    await expect.poll(replica.commitAttempts, POLL_OPTIONS).toBeGreaterThan(0);
    expect([await readRecord(spec), await readClaimHolder(spec), await readEvents('vm.restarted')]).toMatchObject([
      { node: 'n1', task: null },
      'n1',
      [],
    ]);
  });

  it('reports once that no node can take the VM, and restarts it when one can', async () => {
    const { spec, replica } = await runVm();
    startReplica(server.client, { nodes });
    await expect.poll(() => getStatus(replica, spec.name), POLL_OPTIONS).toMatchObject({ state: 'running' });
    n2.memoryBytes = 2 ** 29;
    n1.isAlive = false;
    await expireLease(spec);
    await expect
      .poll(() => readRecord(spec), POLL_OPTIONS)
      .toMatchObject({ node: 'n1', desired: 'running', isStranded: true });
    await expect
      .poll(() => readScheduled(spec), POLL_OPTIONS)
      .toMatchObject({
        status: 'false',
        reason: 'NoSuitableNode',
        message: expect.stringContaining('n1 is not ready'),
      });
    expect(await getStatus(replica, spec.name)).toMatchObject({ ...FENCED, node: 'n1' });
    n2.memoryBytes = 2 ** 32;
    await untilRestartedOn('n2', spec);
    await expect.poll(() => readScheduled(spec), POLL_OPTIONS).toBeUndefined();
    expect(await readEvents('vm.failed')).toEqual([
      expect.stringMatching(
        /until a suitable host is available: .*n1 is not ready; n2 has 384 MiB of unallocated memory/,
      ),
    ]);
  });

  const atCrashLimit = () => {
    const restartsMs = Array.from({ length: RESTART_LIMIT.maxRestarts }, (_, index) => Date.now() - 100_000 + index);
    return { restartsMs, crashesMs: restartsMs };
  };

  it.each([
    ['the loss of its node', false, { state: 'running' }],
    ['a reboot of its node', true, { state: 'stopped' }],
    ['it was fenced', true, { state: 'crashed', isHostFault: true }],
  ] as const)('restarts a VM at the restart limit after %s', async (_, isAlive, status) => {
    const { spec } = await runVm({}, atCrashLimit());
    n1.vms.set(spec.id, { spec, fence: '1', ...status });
    n1.isAlive = isAlive;
    await expireLease(spec);
    // A VM returns to a host that has rebooted.
    await untilRestartedOn(status.state === 'stopped' ? 'n1' : 'n2', spec);
  });

  it('reports failing starts, and retries them beyond the restart limit', async () => {
    n2.memoryBytes = 2 ** 29;
    n1.beforeApply = () => {
      throw new AppError('QEMU_FAILED', { message: 'the storage is broken' });
    };
    const { restartsMs } = atCrashLimit();
    const { spec, replica } = await runVm({}, { restartsMs, crashesMs: restartsMs.slice(1) });
    n1.vms.set(spec.id, { spec, fence: '1', state: 'crashed' });
    await expireLease(spec);
    await expect
      .poll(() => readScheduled(spec), POLL_OPTIONS)
      .toMatchObject({ reason: 'StartFailing', message: expect.stringContaining('the storage is broken') });
    n2.memoryBytes = 2 ** 32;
    replica.skipTime(80_000);
    await untilRestartedOn('n2', spec);
    expect((await readRecord(spec))?.crashesMs).toHaveLength(RESTART_LIMIT.maxRestarts);
    await expect.poll(() => readScheduled(spec), POLL_OPTIONS).toBeUndefined();
  });

  it('repeats a start that fails with a transient error, and counts one restart', async () => {
    const errors = [new AppError('TIMEOUT', { message: 'the pool is slow' })];
    n2.beforeApply = () => (errors.length === 0 ? undefined : Promise.reject(errors.pop()));
    const { spec } = await runVm();
    n1.isAlive = false;
    await expireLease(spec);
    await untilRestartedOn('n2', spec);
    expect([errors, await readEvents('vm.restarted'), await readEvents('vm.failed')]).toEqual([
      [],
      [expect.any(String)],
      [],
    ]);
  });

  it('chooses another node if a live node never tries the start', async () => {
    const converge = vi.fn(async () => ({ staleIds: [] }));
    n1.registerHandlers = ({ handle }) => handle(vmCalls.converge, converge);
    const { spec, replica } = await runVm();
    n1.vms.set(spec.id, { spec, fence: '1', state: 'crashed' });
    await expireLease(spec);
    await expect.poll(() => converge.mock.calls.length, POLL_OPTIONS).toBeGreaterThan(1);
    replica.skipTime(30_000);
    await untilRestartedOn('n2', spec);
  });

  it('restarts a VM that version 0.5.0 has given up on', async () => {
    const task = { jobId: 'gone', kind: 'vm.start', isDone: true, requestId: '', generation: 1 };
    const spec = await recordVm({ desired: 'stopped', givenUpReason: 'RestartLimitReached', task });
    n1.isAlive = false;
    startReplica(server.client, { nodes });
    await untilRestartedOn('n2', spec);
  });

  it.each(['start', 'stop'] as const)('gives up on a VM that keeps crashing, until a user runs %s', async (action) => {
    const { spec, replica } = await runVm({}, atCrashLimit());
    n1.vms.set(spec.id, { spec, fence: '1', state: 'crashed' });
    await expireLease(spec);
    await expect.poll(() => readRecord(spec), POLL_OPTIONS).toMatchObject({ desired: 'stopped', task: null });
    expect(await readEvents('vm.failed')).toEqual([expect.stringContaining('will not be restarted again')]);
    await expect
      .poll(() => readScheduled(spec), POLL_OPTIONS)
      .toMatchObject({ status: 'false', reason: 'RestartLimitReached' });
    const input = { name: spec.name, force: true };
    await replica.vms[action](input, REQUEST_CONTEXT);
    await expect.poll(() => readScheduled(spec), POLL_OPTIONS).toBeUndefined();
  });
});

describe('after a restore of the cluster, which contains no leases', () => {
  it('a running process gets its lease back immediately, but a new process does not', async () => {
    const spec = await recordVm();
    const replica = startReplica(server.client, { nodes, generation: 2 });
    await expect(replica.hold('n1', { id: spec.id, run: 'new', isHeld: false })).rejects.toMatchObject({
      code: 'VM_BUSY',
    });
    await replica.hold('n1', firstRun(spec, true));
    expect(await readClaimHolder(spec)).toBe('n1');
  });

  it('a new process waits for the longest lease that a node may hold', async () => {
    const spec = await recordVm();
    const lease = { grantedSeconds: LEASE_SECONDS, longestSeconds: 600 };
    const replica = startReplica(server.client, { nodes, generation: 2, lease });
    await replica.restoreHold.untilEnded(signal);
    const hold = () => replica.hold('n1', { id: spec.id, run: 'new', isHeld: false });
    await expect(hold()).rejects.toMatchObject({ code: 'VM_BUSY' });
    replica.skipTime(LEASE_SECONDS * 1_000);
    await expect(hold()).rejects.toMatchObject({ code: 'VM_BUSY' });
    replica.skipTime(600_000);
    expect(await hold()).toEqual({ ttlSeconds: LEASE_SECONDS });
  });

  it('the VM of a node that is confirmed as off is restarted only after a full lease period', async () => {
    const spec = await recordVm();
    n1.isAlive = false;
    const replica = startReplica(server.client, { nodes, generation: 2, confirmedOff: ['n1'] });
    await replica.restoreHold.untilEnded(signal);
    await expect(replica.vms.start({ name: spec.name }, REQUEST_CONTEXT)).rejects.toMatchObject({ code: 'VM_BUSY' });
    expect([replica.commitAttempts(), await readClaimHolder(spec)]).toEqual([0, undefined]);
    replica.skipTime(LEASE_SECONDS * 1_000);
    await untilRestartedOn('n2', spec);
  });

  it('a VM that was deleted after the backup stays missing, and does not delay later VMs', async () => {
    const deleted = await recordVm();
    const disks = deleted.disks.map((disk) => ({ ...disk, volume: { ...disk.volume, name: 'db.qcow2' } }));
    const later = await recordVm({}, { name: 'db', disks, startOrder: 200 });
    n1.vms.clear();
    n1.checkUse = (volume) => (volume === 'db.qcow2' ? 'closed' : 'missing');
    const replica = startReplica(server.client, { nodes, generation: 2 });
    await expect.poll(() => getStatus(replica, 'web'), POLL_OPTIONS).toMatchObject({ state: 'missing' });
    replica.skipTime(LEASE_SECONDS * 1_000);
    await untilRestartedOn('n1', later);
    expect(await readRecord(deleted)).toMatchObject({ task: null, unconfirmedAbove: expect.any(String) });
    expect(await getStatus(replica, 'web')).toMatchObject({ state: 'missing' });
  });

  it('the VM of a lost node is deleted, but only when the storage has released all its disks', async () => {
    const disks = ['first', 'second'].map((name) => ({
      volume: { pool: SHARED_POOL, name, format: 'qcow2' } as const,
      sizeBytes: 2 ** 20,
      image: null,
    }));
    const spec = await recordVm({ desired: 'stopped' }, { disks });
    n1.isAlive = false;
    const checkSecond = vi.fn((): 'open' | 'closed' => 'open');
    n2.checkUse = (volume) => (volume === 'second' ? checkSecond() : 'closed');
    n2.onRemoveVolume = vi.fn();
    const replica = startReplica(server.client, { nodes, generation: 2, confirmedOff: ['n1'] });
    await replica.restoreHold.untilEnded(signal);
    const remove = () => replica.vms.delete({ name: 'web', confirm: 'web' }, REQUEST_CONTEXT);
    await expect(remove()).rejects.toMatchObject({ code: 'VM_BUSY' });
    replica.skipTime(LEASE_SECONDS * 1_000);
    await remove();
    await expect.poll(() => checkSecond.mock.calls.length, POLL_OPTIONS).toBeGreaterThan(1);
    expect(n2.onRemoveVolume).not.toHaveBeenCalled();
    checkSecond.mockReturnValue('closed');
    await expect.poll(() => readRecord(spec), POLL_OPTIONS).toBeUndefined();
    expect(n2.onRemoveVolume).toHaveBeenCalledTimes(2);
  });

  it('a stale record follows the VM to the node that runs it, and the VM is not started a second time', async () => {
    const spec = await recordVm();
    n1.vms.clear();
    runSignedVm(n2, spec);
    const replica = startReplica(server.client, { nodes, generation: 2 });
    await expect.poll(() => readRecord(spec), POLL_OPTIONS).toMatchObject({ node: 'n2' });
    await expect(replica.hold('n1', firstRun(spec, false))).rejects.toMatchObject({ code: 'JOB_LEASE_LOST' });
    await replica.hold('n2', firstRun(spec, true));
    expect([await readClaimHolder(spec), replica.commitAttempts()]).toEqual(['n2', 0]);
  });
});
