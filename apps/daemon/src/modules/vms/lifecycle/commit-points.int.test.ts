/** Cancels each VM operation before and after its commit point, against real etcd and with fake nodes. */

import { randomUUID } from 'node:crypto';
import { registerMigrationLimits } from '@quorate/agent/vms/migration-slots';
import { projectKind } from '@quorate/core/api/projects';
import { AddVmDiskInputSchema } from '@quorate/core/api/vm-disks';
import { ImportVmInputSchema } from '@quorate/core/api/vm-import';
import { UpdateVmInputSchema, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { parseOvf } from '@quorate/core/ova/ovf';
import { buildOvf } from '@quorate/core/ova/testing/ovf-fixtures';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { MIB } from '@quorate/core/units';
import { firmwareCalls } from '@quorate/core/vms/firmware';
import { migrationCalls } from '@quorate/core/vms/migration-calls';
import { seedCalls } from '@quorate/core/vms/seed-calls';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { vmImportCalls } from '@quorate/core/vms/vm-import-calls';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { keys } from '../../../platform/store/keys';
import { createQueueSettings } from '../../jobs/queue/queue-settings';
import { createProjectsStore } from '../../resources/definitions/project';
import { createVmsStore } from '../../resources/definitions/vm';
import { createClaimsStore } from '../leases/claims-store';
import { type FakeNode, fakeNode, SHARED_POOL, startReplica } from '../testing/fake-nodes';

type Replica = ReturnType<typeof startReplica>;

const { signal } = new AbortController();
const POLL = { timeout: 20_000, interval: 10 };
const CONTEXT = { actor: { name: 'ada' }, signal };
const WEB = { name: 'web' };
const CONFIRMED = { ...WEB, confirm: 'web' };
const ID = randomUUID();
const toDisk = (name: string) =>
  ({ volume: { pool: SHARED_POOL, name, format: 'qcow2' }, sizeBytes: MIB, image: null }) as const;
const SPEC: VmSpec = {
  ...{ id: ID, ...WEB, project: 'default', cpus: 1, memoryBytes: 2 ** 30, iso: null, seed: null, nics: [] },
  disks: [toDisk('system.qcow2')],
  unusedDisks: [{ ...toDisk('data.qcow2'), slot: 1 }],
  snapshots: [{ name: 'old', createdAt: '', hasMemory: false, disks: [{ slot: 0, bus: 'virtio' }] }],
  ...{ ha: false, startOrder: 100, createdAt: '', createdBy: 'ada' },
};
const ORIGINAL_DATA = ['system.qcow2', 'data.qcow2', 'snapshot old'];
const TEMPLATE = {
  ...{ id: ID, ...WEB, project: 'default', cpus: 1, memoryBytes: 2 ** 30, settings: {}, firmwareVolumes: [] },
  ...{ disks: [{ virtualBytes: MIB }], networks: [] },
  savedDisks: [{ slot: 0, addedByMs: 0 }],
  devices: { disks: [{}], nics: [], ha: false, pools: ['nas'], guest: {} },
};

let server: ServiceEtcd;
let n1: FakeNode;
let nodes: FakeNode[];
/** The volumes and snapshots in the shared pool. */
let data: Set<string>;
/** The calls that have changed the guest or its disks. */
let effects: string[];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.182' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  n1 = fakeNode('n1');
  nodes = [n1, fakeNode('n2')];
  data = new Set(ORIGINAL_DATA);
  effects = [];
  for (const node of nodes) node.registerHandlers = registerStorage;
});

const addVolumes = (...volumes: (Volume | null | undefined)[]) => {
  for (const volume of volumes) if (volume) data.add(volume.name);
  return {};
};

const restoreDisks = async ({ volumes }: { readonly volumes: Volume[] }): Promise<void> => {
  addVolumes(...volumes);
  await n1.afterCall?.(restoreDisks);
};

const registerStorage: NonNullable<FakeNode['registerHandlers']> = (agent) => {
  const { handle } = agent;
  const recordEffect = async (name: string) => {
    effects.push(name);
    const state = n1.vms.get(ID)?.state ?? 'stopped';
    return { id: ID, state, since: '', pid: null, detail: null, isRestartNeeded: false };
  };
  const remove = async (name: string) => {
    data.delete(name);
    return {};
  };
  handle(volumeCalls.create, async ({ volume }) => addVolumes(volume));
  handle(volumeCalls.copy, async ({ to }) => addVolumes(to));
  handle(volumeCalls.remove, ({ volume }) => remove(volume.name));
  handle(volumeCalls.inspect, async () => ({ sizeBytes: MIB, freeBytes: 2 ** 40, virtualBytes: 2 * MIB }));
  handle(vmImportCalls.receive, async ({ parts }) => ({
    ...addVolumes(...parts.flatMap(({ targets }) => targets.map(({ volume }) => volume))),
    notes: [],
  }));
  handle(vmImportCalls.position, async () => ({ state: 'waiting' as const }));
  handle(vmImportCalls.discard, async () => ({}));
  handle(firmwareCalls.create, async ({ volumes }) => addVolumes(...Object.values(volumes)));
  handle(seedCalls.create, async ({ vm }) => addVolumes(vm.seed));
  handle(seedCalls.change, () => recordEffect('seed'));
  handle(vmCalls.snapshot, async ({ name }) => {
    data.add(`snapshot ${name}`);
    return { name, createdAt: '', hasMemory: false, disks: [] };
  });
  handle(vmCalls.deleteSnapshot, ({ name }) => remove(`snapshot ${name}`));
  for (const name of ['reset', 'pause', 'resume'] as const) handle(vmCalls[name], () => recordEffect(name));
  handle(vmCalls.resizeDisk, () => recordEffect('resize'));
  handle(vmCalls.revert, () => recordEffect('revert'));
  registerMigrationLimits(agent, { max_migrations: 1, migration_bytes_per_second: 0 });
  handle(migrationCalls.settle, async () => ({ isSettled: true, resumedAgoMs: null }));
  handle(migrationCalls.expect, async () => ({}));
  handle(migrationCalls.prepare, async () => ({}));
  const stopped = { isRunning: false, isPaused: false, process: null, consoleLog: '', pausesGuest: false };
  handle(migrationCalls.leave, async () => stopped);
};

const store = () => createVmsStore(createResources({ etcd: server.client }));
const queues = () => createQueueSettings({ etcd: server.client, clock: systemClock });

/** Returns everything that an operation can change. `vms` holds the records by name. */
const readWorld = async () => {
  const records = (await store().read(signal)).all().map(({ value }) => value);
  return {
    vms: Object.fromEntries(records.map(({ spec, node, desired }) => [spec.name, { spec, node, desired }])),
    names: records.map(({ spec }) => spec.name).sort(),
    states: [...n1.vms.values()].map(({ state }) => state),
    data: [...data].sort(),
    effects: [...effects],
  };
};

/** Records the VM `web` on n1, and starts a replica. */
const start = async (state: 'running' | 'stopped', diesAt?: string): Promise<Replica> => {
  n1.vms.set(ID, { spec: SPEC, fence: '1', state });
  const put = store().put({ v: 1, spec: SPEC, node: 'n1', desired: state, task: null });
  await server.client.txn({ compares: [], then: [put] }, { signal });
  await queues().change({ name: 'vms' }, signal);
  const backups = { locateBackup: async () => ({}), getVmTemplate: async () => TEMPLATE, restoreDisks };
  const replica = startReplica(server.client, { nodes, backups, diesAt });
  await expect.poll(async () => (await replica.vms.get('web', signal)).status.state, POLL).toBe(state);
  return replica;
};

/** Delays the responses to the calls that `shouldHold` selects, until `release` is called. */
const holdCalls = (shouldHold: (call: unknown) => boolean | Promise<boolean>) => {
  const held = createLatch<void>();
  const released = createLatch<void>();
  for (const node of nodes)
    node.afterCall = async (call) => {
      if (!(await shouldHold(call))) return;
      held.resolve();
      await released.wait(signal);
    };
  return { untilHeld: () => held.wait(signal), release: () => released.resolve() };
};

const untilJob = ({ jobs }: Replica, jobId: string, expected: object) =>
  expect.poll(() => jobs.show(jobId, signal), POLL).toMatchObject(expected);

const toCreateInput = (name: string) =>
  vmKind.createSchema.parse({ metadata: { name }, spec: { memory: '1GiB', nics: [], node: 'n1', pool: 'nas' } });
const replace = ({ vms }: Replica) => vms.create({ ...toCreateInput('web'), replaces: ID }, CONTEXT);
const addDisk = ({ vms }: Replica, input: object) =>
  vms.addDisk(AddVmDiskInputSchema.parse({ ...CONFIRMED, ...input }), CONTEXT);
const importVm = ({ vms }: Replica) => {
  const hardware = { ...parseOvf(buildOvf({ nics: [] })), memoryBytes: 2 ** 30 };
  const parts = [{ id: 'disk0.vmdk', format: null, sizeBytes: MIB }];
  const input = {
    name: 'db',
    hardware,
    parts,
    node: 'n1',
    pool: 'nas',
    start: true,
    sourceIsOff: true,
    bootTest: false,
  };
  return vms.import({ ...ImportVmInputSchema.parse(input), project: 'default' }, CONTEXT);
};
const newVolume = expect.stringMatching(/^web-/);

type Case = {
  readonly kind: string;
  readonly isStopped?: true;
  readonly request: (replica: Replica) => Promise<{ readonly jobId: string | null }>;
  /** The last call before the commit point. Default: the check that the node responds. */
  readonly lastCall?: unknown;
  /** A part of the world after the operation. */
  readonly result: object;
};
const CASES: readonly Case[] = [
  {
    kind: 'vm.create',
    request: ({ vms }) => vms.create(toCreateInput('db'), CONTEXT),
    lastCall: volumeCalls.create,
    result: { names: ['db', 'web'], states: ['running', 'running'] },
  },
  {
    kind: 'vm.clone',
    isStopped: true,
    request: ({ vms }) => vms.clone({ ...WEB, as: 'db', start: true }, CONTEXT),
    lastCall: volumeCalls.copy,
    result: { names: ['db', 'web'], states: ['stopped', 'running'] },
  },
  {
    kind: 'vm.restore',
    request: ({ vms }) =>
      vms.restore(
        { id: 'backup', as: 'db', project: 'default', start: true, node: 'n1', newIdentity: false, copyFirst: true },
        CONTEXT,
      ),
    lastCall: restoreDisks,
    result: { names: ['db', 'web'], states: ['running', 'running'] },
  },
  {
    kind: 'vm.import',
    request: importVm,
    lastCall: vmImportCalls.receive,
    result: { vms: { db: { spec: { disks: [{ sizeBytes: 2 * MIB }] } } }, states: ['running', 'running'], effects: [] },
  },
  {
    kind: 'vm.restore-in-place',
    isStopped: true,
    request: ({ vms }) =>
      vms.restoreInPlace({ id: 'b', confirm: 'web', start: false, deleteSnapshots: true, copyFirst: true }, CONTEXT),
    lastCall: restoreDisks,
    result: { vms: { web: { spec: { disks: [{ volume: { name: newVolume } }], snapshots: [] } } } },
  },
  {
    kind: 'vm.replace',
    request: replace,
    lastCall: volumeCalls.create,
    result: { names: ['web'], states: ['running'], data: ['snapshot old', newVolume] },
  },
  {
    kind: 'vm.delete',
    request: ({ vms }) => vms.delete(CONFIRMED, CONTEXT),
    lastCall: volumeCalls.checkUse,
    result: { names: [], states: [], data: ['snapshot old'] },
  },
  {
    kind: 'vm.migrate',
    isStopped: true,
    request: ({ vms }) => vms.migrate({ ...WEB, node: 'n2' }, CONTEXT),
    lastCall: migrationCalls.prepare,
    result: { vms: { web: { node: 'n2' } } },
  },
  {
    kind: 'vm.edit',
    isStopped: true,
    request: ({ vms }) => vms.update(UpdateVmInputSchema.parse({ ...WEB, spec: { cpus: 2, tpm: true } }), CONTEXT),
    lastCall: firmwareCalls.create,
    result: { vms: { web: { spec: { cpus: 2, tpmState: { name: newVolume } } } } },
  },
  {
    kind: 'vm.cloud-init',
    isStopped: true,
    request: ({ vms }) => vms.setCloudInit({ ...WEB, user: 'ada' }, CONTEXT),
    lastCall: seedCalls.create,
    result: { vms: { web: { spec: { seed: { name: newVolume } } } }, effects: ['seed'] },
  },
  {
    kind: 'vm.resize',
    request: ({ vms }) => vms.resize({ ...WEB, disk: 0, sizeBytes: 2 * MIB }, CONTEXT),
    result: { vms: { web: { spec: { disks: [{ sizeBytes: 2 * MIB }] } } }, effects: ['resize'] },
  },
  {
    kind: 'vm.add-disk',
    request: (replica) => addDisk(replica, {}),
    lastCall: volumeCalls.create,
    result: { vms: { web: { spec: { disks: [{}, { slot: 2 }] } } }, data: [...ORIGINAL_DATA.toSorted(), newVolume] },
  },
  {
    kind: 'vm.replace-disk',
    request: (replica) => addDisk(replica, { slot: 1, replace: true }),
    lastCall: volumeCalls.create,
    result: { data: ['snapshot old', 'system.qcow2', newVolume] },
  },
  {
    kind: 'vm.delete-disk',
    request: ({ vms }) => vms.deleteDisk({ ...CONFIRMED, disk: 1 }, CONTEXT),
    lastCall: volumeCalls.checkUse,
    result: { data: ['snapshot old', 'system.qcow2'] },
  },
  {
    kind: 'vm.snapshot',
    request: ({ vms }) => vms.snapshot({ ...WEB, snapshot: 'new' }, CONTEXT),
    lastCall: vmCalls.snapshot,
    result: { vms: { web: { spec: { snapshots: [{ name: 'old' }, { name: 'new' }] } } } },
  },
  {
    kind: 'vm.revert',
    request: ({ vms }) => vms.revert({ ...WEB, snapshot: 'old' }, CONTEXT),
    result: { effects: ['revert'] },
  },
  {
    kind: 'vm.delete-snapshot',
    request: ({ vms }) => vms.deleteSnapshot({ ...WEB, snapshot: 'old' }, CONTEXT),
    result: { vms: { web: { spec: { snapshots: [] } } }, data: ['data.qcow2', 'system.qcow2'] },
  },
  { kind: 'vm.reboot', request: ({ vms }) => vms.reboot(WEB, CONTEXT), result: { states: ['running'] } },
  { kind: 'vm.reset', request: ({ vms }) => vms.reset(WEB, CONTEXT), result: { effects: ['reset'] } },
  { kind: 'vm.pause', request: ({ vms }) => vms.pause(WEB, CONTEXT), result: { effects: ['pause'] } },
  { kind: 'vm.resume', request: ({ vms }) => vms.resume(WEB, CONTEXT), result: { effects: ['resume'] } },
];

describe.each(CASES)('$kind', ({ kind, isStopped, request, lastCall = vmCalls.specs, result }) => {
  const state = isStopped ? 'stopped' : 'running';
  /** Leaves the queue paused. */
  const enqueue = async (replica: Replica): Promise<string> => {
    await queues().pause('vms', signal);
    const jobId = (await request(replica)).jobId ?? expect.unreachable();
    await untilJob(replica, jobId, { kind, phase: 'queued', isCancelable: true });
    return jobId;
  };

  it('is undone by a cancellation while it is queued, and just before its commit point', async () => {
    const replica = await start(state);
    const before = await readWorld();
    const queuedId = await enqueue(replica);
    await replica.jobs.cancel(queuedId, signal);
    await untilJob(replica, queuedId, { phase: 'cancelled' });
    expect(await readWorld()).toEqual(before);

    const jobId = await enqueue(replica);
    const { untilHeld, release } = holdCalls((call) => call === lastCall);
    await queues().resume('vms', signal);
    await untilHeld();
    const canceling = replica.jobs.cancel(jobId, signal);
    await untilJob(replica, jobId, { isCancelable: false });
    release();
    await canceling;
    await untilJob(replica, jobId, { phase: 'cancelled' });
    expect(await readWorld()).toEqual(before);
  });

  it('changes nothing before its commit point, and then rejects a cancellation and finishes', async () => {
    const replica = await start(state);
    const jobId = await enqueue(replica);
    let wasChangedEarly = false;
    const { untilHeld, release } = holdCalls(async () => {
      const isChanged =
        effects.length > 0 ||
        n1.vms.size > 1 ||
        n1.vms.get(ID)?.state !== state ||
        ORIGINAL_DATA.some((name) => !data.has(name));
      const { isCancelable } = await replica.jobs.show(jobId, signal);
      wasChangedEarly ||= isChanged && isCancelable;
      return !isCancelable;
    });
    await queues().resume('vms', signal);
    await untilHeld();
    await expect(replica.jobs.cancel(jobId, signal)).rejects.toMatchObject({ code: 'JOB_COMMITTED' });
    release();
    await untilJob(replica, jobId, { phase: 'succeeded' });
    expect(await readWorld()).toMatchObject(result);
    expect(wasChangedEarly).toBe(false);
    holdCalls(() => false);
  });
});

it('keeps an import in its attempt until its node is reachable again', async () => {
  const replica = await start('running');
  n1.afterCall = async (call) => {
    if (call === vmImportCalls.receive || call === vmImportCalls.position)
      throw new AppError('NODE_UNREACHABLE', { message: 'n1 is down' });
  };
  const { jobId } = await importVm(replica);
  await untilJob(replica, jobId, {
    attempts: 1,
    progress: { message: expect.stringContaining('waiting for host n1') },
  });
  n1.afterCall = async () => undefined;
  await untilJob(replica, jobId, { phase: 'succeeded', attempts: 2 });
});

/** Returns the ID of a job whose replica has died at the failpoint. */
const dieAt = async (point: string, request: Case['request'] = replace, state: 'running' | 'stopped' = 'running') => {
  const replica = await start(state, point);
  const jobId = (await request(replica)).jobId ?? expect.unreachable();
  await replica.stopped;
  for (const { lease } of (await server.client.range({ prefix: keys.jobs.workers })).kvs)
    await server.client.leaseRevoke(lease);
  return jobId;
};

describe('a committed job after a quorum recovery', () => {
  const INTERRUPTED = { phase: 'failed', error: { message: expect.stringContaining('may have taken effect') } };
  const OLD_NAME = `web-old-${ID.slice(0, 8)}`;
  const deleteWeb = ({ vms }: Replica) => vms.delete(CONFIRMED, CONTEXT);
  const recover = async (): Promise<Replica> => {
    n1.checkUse = (name) => (data.has(name) ? 'closed' : 'missing');
    await createClaimsStore(server.client).open(2, signal);
    return startReplica(server.client, { nodes, generation: 2, isLossless: true, fenceOffset: 10n ** 9n });
  };

  it('fails a deletion and keeps the disks', async () => {
    const jobId = await dieAt('delete.stopped', deleteWeb);
    await untilJob(await recover(), jobId, INTERRUPTED);
    expect(await readWorld()).toMatchObject({ names: ['web'], data: ORIGINAL_DATA.toSorted() });
  });

  it.each(['replace.stopped', 'replace.started'])('keeps both VMs of a replacement at %s', async (point) => {
    const jobId = await dieAt(point);
    await untilJob(await recover(), jobId, INTERRUPTED);
    const expected = { names: ['web', OLD_NAME], data: expect.arrayContaining([...ORIGINAL_DATA, newVolume]) };
    expect(await readWorld()).toMatchObject(expected);
  });

  it('keeps the old VM if a lost undo has deleted the disks of the new VM', async () => {
    const jobId = await dieAt('replace.stopped');
    data = new Set(ORIGINAL_DATA);
    await untilJob(await recover(), jobId, INTERRUPTED);
    expect(await readWorld()).toMatchObject({ states: ['stopped'], data: ORIGINAL_DATA.toSorted() });
  });

  it('keeps an old VM that still runs, which a project at its quota can delete', async () => {
    const jobId = await dieAt('replace.committed');
    const replica = await recover();
    await untilJob(replica, jobId, INTERRUPTED);
    expect(await readWorld()).toMatchObject({ names: ['web', OLD_NAME], states: ['running'] });

    const { spec } = projectKind.createSchema.parse({ metadata: WEB, spec: { pools: ['*'], quota: { vms: 1 } } });
    const project = { v: 1, id: randomUUID(), name: 'default', createdAt: null, createdBy: null, spec } as const;
    const put = createProjectsStore(createResources({ etcd: server.client })).put(project);
    await server.client.txn({ compares: [], then: [put] }, { signal });
    await expect.poll(async () => (await replica.vms.get(OLD_NAME, signal)).status.state, POLL).toBe('running');
    const deletion = await replica.vms.delete({ name: OLD_NAME, confirm: OLD_NAME }, CONTEXT);
    await untilJob(replica, deletion.jobId, { phase: 'succeeded' });
    expect((await readWorld()).names).toEqual(['web']);
  });

  it('keeps the old and the new disks of a restore in place', async () => {
    const input = { id: 'b', confirm: 'web', start: true, deleteSnapshots: true, copyFirst: true };
    const jobId = await dieAt('restore-in-place.switched', ({ vms }) => vms.restoreInPlace(input, CONTEXT), 'stopped');
    await untilJob(await recover(), jobId, INTERRUPTED);
    expect(await readWorld()).toMatchObject({
      states: ['stopped'],
      data: expect.arrayContaining(['system.qcow2', newVolume]),
    });
  });
});

describe('a restore as a new VM', () => {
  it('warns about a corrupt backup', async () => {
    const template = { ...TEMPLATE, damage: { at: '', reason: 'missing-data' } };
    const backups = { locateBackup: async () => ({}), getVmTemplate: async () => template, restoreDisks };
    const replica = startReplica(server.client, { nodes, backups });
    const input = { id: 'backup', as: 'db', project: 'default', node: 'n1', newIdentity: false };
    const { jobId, warnings } = await replica.vms.restore({ ...input, start: false, copyFirst: true }, CONTEXT);
    expect(warnings).toContainEqual(expect.objectContaining({ code: 'VM_BACKUP_CORRUPT' }));
    await untilJob(replica, jobId, { phase: 'succeeded' });
  });
});

describe('a replacement', () => {
  const failOnNode = (call: typeof volumeCalls.create | typeof vmCalls.start, code: 'POOL_FULL' | 'QEMU_FAILED') => {
    n1.registerHandlers = (agent) => {
      registerStorage(agent);
      agent.handle(call as typeof vmCalls.start, () =>
        Promise.reject(new AppError(code, { message: 'no', data: { isFinal: true } })),
      );
    };
  };

  it.each([
    ['get its disks', volumeCalls.create, 'POOL_FULL'],
    ['start', vmCalls.start, 'QEMU_FAILED'],
  ] as const)('leaves the old VM running under its name if the new VM cannot %s', async (_, call, code) => {
    failOnNode(call, code);
    const replica = await start('running');
    const before = await readWorld();
    await untilJob(replica, (await replace(replica)).jobId, { phase: 'failed', error: { code } });
    await expect.poll(readWorld, POLL).toEqual(before);
  });

  it.each(['replace.committed', 'replace.started'])('finishes if its replica dies at %s', async (point) => {
    const jobId = await dieAt(point);
    expect([...data]).toEqual(expect.arrayContaining(ORIGINAL_DATA));
    expect((await store().get('web', signal))?.value.task).toMatchObject({
      isDone: false,
      predecessorId: ID,
      predecessorNode: 'n1',
    });
    await untilJob(startReplica(server.client, { nodes }), jobId, { phase: 'succeeded' });
    expect(await readWorld()).toMatchObject({ names: ['web'], states: ['running'], data: ['snapshot old', newVolume] });
  });

  it('starts the new VM if the old VM is deleted together with its node', async () => {
    const jobId = await dieAt('replace.committed');
    await server.client.txn({ compares: [], then: store().remove(`web-old-${ID.slice(0, 8)}`) }, { signal });
    n1.vms.delete(ID);
    await untilJob(startReplica(server.client, { nodes }), jobId, { phase: 'succeeded' });
    expect(await readWorld()).toMatchObject({ names: ['web'], states: ['running'] });
  });

  it('is rejected if the VM has another ID', async () => {
    const { vms } = await start('running');
    const replacing = vms.create({ ...toCreateInput('web'), replaces: randomUUID() }, CONTEXT);
    await expect(replacing).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
