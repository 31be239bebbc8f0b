import type { UpgradePlan } from '@quorate/core/api/upgrade';
import { exampleHostReport } from '@quorate/core/hosts/example-report';
import type { OfferedRelease } from '@quorate/core/hosts/updates';
import { describe, expect, it } from 'vitest';
import type { OperationsDeps } from './deps';
import type { StepInput } from './step';
import { planHostUpgrade, readRollingPlan, restartReplicas, type UpgradeCandidate } from './upgrade';

const { signal } = new AbortController();
const RELEASE: OfferedRelease = { version: '0.7.0', isInstalled: false, upgradesFrom: '0.6', etcdVersion: '3.7.4' };
const ROUND = { program: 'quorate', version: '0.7.0', isDowngrade: false } as const;

const createHost = (name: string, running = '0.6.0', offer: Partial<OfferedRelease> | null = {}): UpgradeCandidate => ({
  name,
  member: name.startsWith('replica') ? { quorateVersion: running } : null,
  node: { quorateVersion: running },
  problem: null,
  updates: { ...exampleHostReport(name).updates, ...(offer && { release: { ...RELEASE, ...offer } }) },
});
const offline = (host: UpgradeCandidate): UpgradeCandidate => ({ ...host, problem: 'the host is offline' });

const createRollingPlan = ({
  quorate = '0.6.0',
  etcd = '3.6.17',
  file = '/usr/lib/quorate-runtime/bin/etcd',
} = {}): UpgradePlan => {
  const programs = {
    quorate: { running: quorate, onDisk: null, isNew: false, restarts: 'supervisor' as const },
    etcd: { running: etcd, file, found: [] },
  };
  const replicas = [{ memberId: '1', name: 'replica', isLeader: true, programs }];
  return { replicas, rounds: [], missing: [], gates: [], notes: [], confirm: null };
};
const listBlockers = (
  hosts: UpgradeCandidate[],
  rolling: Parameters<typeof planHostUpgrade>[1] = createRollingPlan(),
) => planHostUpgrade(hosts, rolling).hosts.flatMap(({ blockers }) => blockers);

/** Fakes the rolling upgrade. A test changes `state`. */
const createDeps = (plan: UpgradePlan) => {
  const state = { plan, starts: 0, upgrade: null as object | null };
  const start = async (_: unknown, { idempotency }: { idempotency: { seed: () => Buffer } }) => {
    state.starts += 1;
    const id = idempotency.seed().toString('hex', 0, 8);
    state.upgrade = { id, state: 'running', now: 'restarting', snapshot: null, rounds: [], replicas: [] };
  };
  const deps = {
    clock: { now: () => 0 },
    upgrade: { plan: async () => state.plan, status: async () => state, start },
  } as unknown as OperationsDeps;
  const runStep = (attempt = 1) =>
    restartReplicas(deps, {
      record: { id: 'a', attempt, version: '0.7.0', startedBy: 'ada' },
      visit: {},
      signal,
    } as StepInput);
  return { deps, state, runStep };
};

describe('planHostUpgrade', () => {
  it('skips a node that is offline or has no packages', () => {
    const hosts = [offline(createHost('node-1')), createHost('node-2', '0.6.0', null), createHost('replica')];
    expect(planHostUpgrade(hosts, createRollingPlan())).toMatchObject({
      version: '0.7.0',
      hosts: [
        { skipReason: 'the host is offline', blockers: [] },
        { skipReason: expect.stringContaining('apt does not offer'), blockers: [] },
        { skipReason: null, blockers: [] },
      ],
    });
  });

  it.each([
    ['an offline replica', offline(createHost('replica-2')), 'the host is offline'],
    ['a replica without packages', createHost('replica-2', '0.6.0', null), 'apt does not offer'],
    ['outdated package lists', createHost('node', '0.6.0', { version: '0.6.0' }), 'do not offer Quorate 0.7.0'],
    [
      "a node's choice of the release",
      createHost('node', '0.6.0', { version: '9.0.0' }),
      'of node do not offer Quorate 0.7.0',
    ],
    ['a downgrade', createHost('replica-2', '0.10.0'), 'newer than 0.7.0'],
    ['a version that is too old, even on an offline node', offline(createHost('node', '0.5.9')), 'requires 0.6'],
  ])('rejects %s', (_, host, reason) => {
    expect(listBlockers([host, createHost('replica')])).toEqual([expect.stringContaining(reason)]);
  });

  it.each(['3.5.36', '3.8.0'])('rejects etcd 3.7 after %s, unless the replica has its own etcd', (etcd) => {
    const hosts = [createHost('replica')];
    expect(listBlockers(hosts, createRollingPlan({ etcd }))).toEqual([expect.stringContaining(`runs etcd ${etcd}`)]);
    expect(listBlockers(hosts, createRollingPlan({ etcd, file: '/opt/etcd' }))).toEqual([]);
  });

  it('can be repeated until every host runs the release', () => {
    const upgraded = createHost('replica', '0.7.0', { isInstalled: true });
    expect(listBlockers([createHost('node'), upgraded])).toEqual([]);
    expect(listBlockers([createHost('replica-2', '0.6.0', { isInstalled: true }), upgraded])).toEqual([]);
    expect(listBlockers([upgraded])).toEqual([expect.stringContaining('No release newer than Quorate 0.7.0')]);
  });

  it('installs nothing during a rolling upgrade', async () => {
    const { deps, state } = createDeps(createRollingPlan());
    state.upgrade = { id: 'other', state: 'running', now: '' };
    expect(listBlockers([createHost('replica')], await readRollingPlan(deps, signal))).toEqual([
      'The replicas cannot be restarted: a rolling upgrade is running.',
    ]);
  });
});

describe('restartReplicas', () => {
  it('fails when its rolling upgrade stops, and starts another one in the next attempt', async () => {
    const { state, runStep } = createDeps({ ...createRollingPlan(), rounds: [ROUND], confirm: 'Quorate 0.7.0' });
    await runStep();
    expect(await runStep()).toEqual({ kind: 'wait', detail: 'restarting' });
    Object.assign(state.upgrade ?? {}, { state: 'stopped', now: 'the backup failed' });
    expect(await runStep()).toEqual({ kind: 'fail', message: 'the rolling upgrade stopped: the backup failed' });
    await runStep(2);
    Object.assign(state.upgrade ?? {}, { state: 'done' });
    state.plan = createRollingPlan({ quorate: '0.7.0' });
    expect(await runStep(2)).toMatchObject({ kind: 'finish', state: 'done' });
    expect(state.starts).toBe(2);
  });

  it('finishes after its rolling upgrade, even if a check fails now', async () => {
    const { state, runStep } = createDeps({ ...createRollingPlan(), rounds: [ROUND], confirm: 'Quorate 0.7.0' });
    await runStep();
    Object.assign(state.upgrade ?? {}, { state: 'done' });
    state.plan = createRollingPlan({ quorate: '0.7.0' });
    state.plan.replicas.push({ memberId: '2', name: 'replica-2', isLeader: false, programs: null });
    state.plan.gates.push({ gate: 'members', outcome: 'failed', detail: 'replica-2 is unreachable' });
    expect(await runStep()).toMatchObject({ kind: 'finish', state: 'done' });
    expect(await runStep(2)).toEqual({ kind: 'wait', detail: 'replica-2 is unreachable' });
  });

  it('starts no upgrade to another version', async () => {
    const rounds = [{ ...ROUND, version: '0.8.0' }];
    const { state, runStep } = createDeps({ ...createRollingPlan(), rounds, confirm: 'Quorate 0.8.0' });
    expect(await runStep()).toEqual({ kind: 'fail', message: 'replica does not run Quorate 0.7.0.' });
    expect(state.starts).toBe(0);
  });
});
