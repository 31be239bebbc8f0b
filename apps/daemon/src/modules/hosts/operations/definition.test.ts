// Advances an upgrade of one replica against a fake host and a clock that the test sets.

import type { HostStep } from '@quorate/core/api/host-operations';
import { MINUTE_MS } from '@quorate/core/units';
import { describe, expect, it, vi } from 'vitest';
import { toOperation } from '../../../platform/operations/definition';
import { createOperationInMemory } from '../../../platform/operations/testing/manual-operations';
import type { HostOperationData } from '../../nodes/host-service/operation';
import { defineHostOperation } from './definition';
import type { OperationsDeps } from './deps';
import { restartIfSelected } from './upgrade';

const { signal } = new AbortController();

const createUpgrade = (step: HostStep, { isCanceled = false } = {}) => {
  const host = { name: 'r0', member: { phase: 'ready' }, node: null, isOnline: true };
  const member = { name: 'r0', role: 'voter', phase: 'ready' };
  const programs = {
    quorate: { installed: '0.6.0', isNew: true },
    etcd: { running: '3.6.17', installed: '3.6.17' },
  };
  const restart = vi.fn();
  const world = { hosts: [host], apt: 'running', backup: 'in-progress', nowMs: 0 };
  const call = async (name: string) =>
    name === 'observe' ? { updates: { isBusy: world.apt === 'running' } } : { state: world.apt, log: '' };
  const deps = {
    calls: () => ({ call }),
    clock: { now: () => world.nowMs, sleep: async () => undefined },
    ha: { resume: async () => undefined },
    listPools: async () => [],
    inventory: { refresh: async () => undefined },
    listHosts: async () => world.hosts,
    gate: { pass: () => signal },
    observer: { feed: { get: () => ({ members: [member], joins: [], healthChecks: [] }) } },
    self: () => member,
    upgrades: { fetchPrograms: async () => programs, restart },
    snapshots: {
      takeSnapshot: async (key: string) => key,
      getSnapshotProgress: async (id: string) => ({ state: world.backup, name: id, reason: 'the disk is full' }),
    },
  } as unknown as OperationsDeps;
  const data: HostOperationData = {
    ...{ kind: 'upgrade', version: '0.6.0', confirmed: [], allowQuorumLoss: false, reason: null },
    hosts: [{ name: 'r0', state: 'current' }],
    visit: { before: null, vms: [], drainRounds: 0, bootId: null, isVerified: false },
  };
  const definition = defineHostOperation(deps, 'upgrade', () => undefined);
  const operation = createOperationInMemory(definition, { step, data, isCanceled }, () => world.nowMs);
  /** Runs enough steps for the operation to wait or to end. */
  const runAt = async (minutes: number) => {
    world.nowMs = minutes * MINUTE_MS;
    for (let count = 0; count < 5; count += 1) await operation.advance();
    return { ...operation.record, hosts: operation.record.data.hosts };
  };
  const resume = (): void => void Object.assign(operation.record, { state: 'running', failure: null, attempt: 2 });
  const runReplica = () => restartIfSelected(deps, toOperation(definition, operation.record), signal);
  const cancel = (): void => void Object.assign(operation.record, { isCanceled: true });
  return { host, member, restart, world, runAt, runReplica, resume, cancel };
};

it('installs nothing until a backup is verified, and repeats a failed backup when it is resumed', async () => {
  const { world, runAt, resume } = createUpgrade('back-up');
  expect(await runAt(1)).toMatchObject({ step: 'back-up', detail: 'verifying backup a-1' });
  world.backup = 'failed';
  expect(await runAt(2)).toMatchObject({
    step: 'back-up',
    failure: { message: 'the backup failed: the disk is full' },
  });
  resume();
  world.backup = 'verified';
  const notes = ['r0: The cluster backup a-2 was created first.'];
  expect(await runAt(3)).toMatchObject({ step: 'install-quorate', notes });
});

describe('a canceled upgrade', () => {
  it('waits only 30 minutes for an installation that never reports its end', async () => {
    const { runAt } = createUpgrade('install-quorate', { isCanceled: true });
    expect(await runAt(29)).toMatchObject({ state: 'running' });
    expect(await runAt(31)).toMatchObject({ state: 'canceled' });
  });

  it('lets the current host finish its installation, and reports that host as done', async () => {
    const { world, runAt } = createUpgrade('install-quorate', { isCanceled: true });
    expect(await runAt(1)).toMatchObject({ state: 'running' });
    world.apt = 'succeeded';
    expect(await runAt(2)).toMatchObject({ state: 'canceled', hosts: [{ state: 'done' }] });
  });

  it('waits for apt after its step has failed', async () => {
    const { world, runAt } = createUpgrade('return', { isCanceled: true });
    expect(await runAt(1)).toMatchObject({ state: 'running', detail: 'waiting for apt to finish' });
    world.apt = 'failed';
    expect(await runAt(2)).toMatchObject({ state: 'canceled', hosts: [{ state: 'canceled' }] });
  });

  it('does not wait for an offline host', async () => {
    const { host, world, runAt } = createUpgrade('install-quorate', { isCanceled: true });
    host.isOnline = false;
    world.apt = 'waiting';
    expect(await runAt(1)).toMatchObject({ state: 'canceled' });
  });
});

it('fails an upgrade whose last host leaves the cluster, until it is canceled', async () => {
  for (const isCanceled of [false, true]) {
    const { world, runAt } = createUpgrade('install-quorate', { isCanceled });
    world.hosts = [];
    expect(await runAt(1)).toMatchObject({ state: isCanceled ? 'canceled' : 'stopped' });
  }
});

describe('the restart of the replicas', () => {
  it('fails 30 minutes after its last progress, even if a replica keeps crashing', async () => {
    const { member, runAt } = createUpgrade('restart-replicas');
    for (const minutes of [20, 30, 40, 49]) {
      member.phase = minutes === 30 ? 'unreachable' : 'ready';
      expect(await runAt(minutes)).toMatchObject({ state: 'running' });
    }
    expect((await runAt(50)).failure?.message).toMatch(/r0 is restarting.*Do not restart or reboot the other hosts/);
  });

  it('restarts a replica only while it is selected, the checks pass and the upgrade is not canceled', async () => {
    const { member, restart, runAt, runReplica, cancel } = createUpgrade('restart-replicas');
    await runReplica();
    await runAt(1);
    member.phase = 'slow';
    await runReplica();
    expect(restart).not.toHaveBeenCalled();
    member.phase = 'ready';
    await runReplica();
    cancel();
    await runReplica();
    expect(restart).toHaveBeenCalledOnce();
  });
});
