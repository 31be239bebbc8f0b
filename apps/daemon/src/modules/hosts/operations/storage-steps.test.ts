// Runs the steps and the plan of an operation against a simulated Ceph, on hosts that have no VMs.

import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { HostStep } from '@quorate/core/api/host-operations';
import type { CephState } from '@quorate/core/storage/ceph';
import { exampleCephState } from '@quorate/core/storage/example-state';
import type { CephRecovery } from '@quorate/core/storage/rbd';
import { expect, it } from 'vitest';
import type { ClusterHost } from '../../nodes/host-service/cluster-hosts';
import type { Visit } from '../../nodes/host-service/operation';
import { poolResource } from '../../resources/definitions/pool';
import { createStorageGuards } from '../../storage/replicated/guards';
import type { StorageRecord } from '../../storage/replicated/store';
import type { OperationsDeps } from './deps';
import { planOperation } from './plan';
import type { StepInput } from './step';
import { STEPS } from './steps';

const { signal } = new AbortController();
const NAMES = ['n1', 'n2', 'n3'];
const healthy = exampleCephState();
const catchingUp = exampleCephState({ data: { clean: 16, degraded: 16, recovering: 16 } });
const hosts = NAMES.map(
  (name, index) =>
    ({ name, member: null, node: { addresses: [`10.0.0.${11 + index}`] }, isOnline: true }) as ClusterHost,
);

/** `fsid` names the Ceph cluster of the only storage pool, whose monitors are on the three hosts. */
const createDeps = (state: CephState | null, fsid = healthy.fsid) => {
  const record = { fsid: healthy.fsid, hosts: NAMES } as StorageRecord;
  const storage = {
    read: async () => ({ record, state }),
    checkStop: async () => true,
    probeDetached: async () => true,
  };
  const listHosts = async () => hosts;
  const readRecords = async () =>
    new Map(NAMES.map((name) => [name, { v: 1 as const, name, problem: null, report: exampleHostReport(name) }]));
  const ceph = { fsid, monitors: healthy.monitors.map(({ address }) => `${address}:3300`) };
  const cephDaemons = { hosts: healthy.monitors.map(({ address }) => address), ports: [] };
  const pools = [{ value: { place: { name: 'replicated', type: 'rbd' }, nodes: NAMES, ceph, cephDaemons } }];
  return {
    ...{ storage, listHosts, storageGuards: createStorageGuards({ storage, listHosts, readRecords }) },
    clock: { now: () => 0, sleep: async () => undefined },
    ha: { resume: async () => undefined },
    listNodes: async () => NAMES.map((name) => ({ name })),
    listPools: async () => [],
    nodes: { planDrain: async () => ({ vms: [] }) },
    inventory: { readRecords, refresh: async () => undefined },
    observer: { feed: { get: () => ({ members: [], healthChecks: [], quorum: { voters: 3 } }) } },
    resources: { of: (kind: unknown) => ({ read: async () => ({ all: () => (kind === poolResource ? pools : []) }) }) },
  } as unknown as OperationsDeps;
};

const run = (
  step: HostStep,
  state: CephState | null,
  { isCanceled = false, isFirst = false, isCephUnknown = false, minutes = 0 } = {},
) => {
  const before: Visit['before'] = {
    ...{ scheduling: 'schedulable', maintenance: null, accel: null, workingPools: [] },
    cephDaemons: isCephUnknown ? [] : ['mon.n1', 'osd.0'],
    isCephUnknown,
  };
  const input = {
    record: { kind: 'reboot', confirmed: [], isCanceled },
    visit: { before: isFirst ? null : before, vms: [], stepAtMs: -minutes * 60_000 },
    host: { ...hosts[0], node: null },
    signal,
  } as unknown as StepInput;
  return STEPS[step].run(createDeps(state), input);
};

const listBlockers = async (deps: OperationsDeps) =>
  (await planOperation(deps, { kind: 'update' }, signal)).hosts.flatMap(({ blockers }) => blockers);

/** The pool belongs to an external Ceph on the three hosts. Without `recovery`, that Ceph does not respond. */
const withExternalCeph = (recovery?: Partial<CephRecovery>) => {
  const call = async () => {
    if (recovery === undefined) throw new Error('no monitor responded');
    return { absentMonitors: 0, cleanPercent: 100, isCopying: false, ...recovery };
  };
  return {
    ...createDeps(healthy, 'external'),
    links: { connectedNodes: () => NAMES, call },
  } as unknown as OperationsDeps;
};

const runUpdate = (step: HostStep, deps: OperationsDeps, host = hosts[0]) => {
  const visit = { before: {}, vms: [], stepAtMs: -9 * 60_000 };
  const node = { ...host?.node, state: 'maintenance' };
  const input = { record: { kind: 'update', confirmed: [] }, visit, host: { ...host, node }, signal };
  return STEPS[step].run(deps, input as unknown as StepInput);
};

it('plans an update of all hosts only if managed Ceph has recovered', async () => {
  expect(await listBlockers(createDeps(healthy))).toEqual([]);
  expect(await listBlockers(createDeps(catchingUp))).toHaveLength(3);
});

it.each([
  ['75% of its data has all copies', { cleanPercent: 75 }],
  ['1 of its monitors is down', { absentMonitors: 1 }],
  ['no manager reports', { cleanPercent: null }],
  ['its state cannot be read', undefined],
])('updates no host of an external Ceph while %s', async (reason, recovery) => {
  const deps = withExternalCeph(recovery);
  const detail = expect.stringContaining(reason);
  expect(await listBlockers(deps)).toEqual([detail, detail, detail]);
  for (const step of ['check', 'prepare'] as const)
    expect(await runUpdate(step, deps)).toEqual({ kind: 'wait', detail, hasProgressed: false });
  const reboot = await planOperation(deps, { kind: 'reboot', name: 'n1' }, signal);
  expect(reboot.hosts).toMatchObject([{ blockers: [], warnings: [detail] }]);
});

it('waits without a timeout while an external Ceph copies data, and then continues', async () => {
  const copying = withExternalCeph({ cleanPercent: 99, isCopying: true });
  expect(await runUpdate('check', copying)).toMatchObject({ kind: 'wait', hasProgressed: true });
  expect(await listBlockers(withExternalCeph({}))).toEqual([]);
  expect(await runUpdate('check', withExternalCeph({}))).toMatchObject({ step: 'drain' });
  expect(await runUpdate('prepare', withExternalCeph({}))).toMatchObject({ step: 'install' });
});

it('updates a host that runs no daemon of an external Ceph without asking that Ceph', async () => {
  const host = { ...hosts[0], node: { addresses: ['10.0.0.99'] } } as ClusterHost;
  expect(await runUpdate('check', withExternalCeph(), host)).toMatchObject({ step: 'drain' });
});

it('warns about a degraded system mirror, which does not block a reboot', async () => {
  const deps = createDeps(healthy);
  const report = exampleHostReport('n1');
  report.disks.systemMirror = { state: 'degraded', members: [], isReplaceable: true };
  const readRecords = async () => new Map([['n1', { v: 1 as const, name: 'n1', problem: null, report }]]);
  const plan = await planOperation(
    { ...deps, inventory: { ...deps.inventory, readRecords } },
    { kind: 'reboot', name: 'n1' },
    signal,
  );
  expect(plan.hosts).toMatchObject([
    { blockers: [], warnings: [expect.stringContaining('system mirror is degraded')] },
  ]);
});

it("checks Ceph before a host goes down, and remembers the host's daemons", async () => {
  expect(await run('check', catchingUp, { isFirst: true })).toMatchObject({ kind: 'wait' });
  expect(await run('check', healthy, { isFirst: true })).toMatchObject({
    step: 'drain',
    changes: { before: { cephDaemons: ['mon.n1', 'osd.0'] } },
  });
});

it('verifies a host only when its daemons have returned', async () => {
  const detail = 'these Ceph daemons are down: mon.n1, osd.0';
  expect(await run('verify', exampleCephState({ down: ['n1'] }))).toEqual({ kind: 'wait', detail });
  expect(await run('verify', catchingUp)).toMatchObject({ step: 'return' });
});

it('finishes with a host only when Ceph has recovered, or when the operation is canceled', async () => {
  expect(await run('return', catchingUp)).toMatchObject({ kind: 'continue', step: 'recover' });
  for (const state of [catchingUp, null]) expect(await run('recover', state)).toMatchObject({ kind: 'wait' });
  expect(STEPS.recover.timeoutMs).toBeUndefined();
  expect(await run('recover', healthy)).toMatchObject({ kind: 'finish' });
  expect(await run('recover', catchingUp, { isCanceled: true })).toMatchObject({ kind: 'finish' });
});

it.each(['check', 'prepare'] as const)(
  'restarts the timeout of %s only while a recovery makes progress',
  async (step) => {
    const copying = exampleCephState({ data: { clean: 16, recovering: 16, recoveredPerSecond: 5 } });
    expect(await run(step, copying, { minutes: 9 })).toMatchObject({ kind: 'wait', hasProgressed: true });
    expect(await run(step, catchingUp, { minutes: 9 })).toEqual({ kind: 'wait', detail: expect.any(String) });
  },
);

it('gives a Ceph that did not respond before the reboot time to start, and then waits for its recovery', async () => {
  const isCephUnknown = true;
  expect(await run('check', null, { isFirst: true })).toMatchObject({ changes: { before: { isCephUnknown } } });
  expect(await run('return', null, { isCephUnknown })).toMatchObject({ step: 'recover' });
  expect(await run('recover', null, { isCephUnknown, minutes: 4 })).toMatchObject({ kind: 'wait' });
  expect(await run('recover', null, { isCephUnknown, minutes: 6 })).toMatchObject({ kind: 'finish' });
  expect(await run('recover', null, { minutes: 6 })).toMatchObject({ kind: 'wait' });
  expect(await run('recover', catchingUp, { isCephUnknown, minutes: 6 })).toMatchObject({
    kind: 'wait',
    changes: { before: { isCephUnknown: false } },
  });
});
