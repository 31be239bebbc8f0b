// Tests the decision to commit against simulated host services. The drills `host-network` use real hosts.

import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import type { NetworkProbe, NetworkTrial } from '@quorate/core/hosts/network/report';
import { expect, it } from 'vitest';
import type { CommittingRun } from '../../jobs/job-kind';
import { type ChangeDeps, changeHost } from './change-host';

/** The change affects only a storage network. The cluster's address and the gateway are on an unmanaged NIC. */
const config = HostNetworkConfigSchema.parse({
  interfaces: [{ type: 'ethernet', name: 'eno2', addresses: ['10.20.0.11/24'] }],
});
const PENDING = { id: 'job1', phase: 'pending', needsConfirmation: false, expiresAt: '2026-01-01T00:00:00Z' } as const;

type Options = {
  readonly names?: readonly string[];
  /** Returns true if the probe from this host fails. `isApplied` is false before the change. */
  readonly fails?: (from: string, probe: NetworkProbe, isApplied: boolean) => boolean;
  /** The trial of an earlier attempt. */
  readonly trial?: NetworkTrial;
  readonly confirmsAtMs?: number;
  /** When the host services start. */
  readonly startsAtMs?: number;
  /** Returns true if the cluster is shutting down after these steps. */
  readonly isShuttingDown?: (steps: readonly string[]) => boolean;
};

/** Changes n1, whose service reverts the trial after 90 simulated seconds. `steps` lists the effects in order. */
const runChange = (options: Options) => {
  const { names = ['n1', 'n2', 'n3'], fails = () => false, trial: earlier, confirmsAtMs } = options;
  const steps: string[] = [];
  let nowMs = 0;
  let trial = earlier ?? null;
  const getTrial = () => {
    if (trial?.phase === 'pending' && nowMs >= (confirmsAtMs ?? Infinity)) trial = { ...trial, phase: 'confirmed' };
    if (trial?.phase === 'pending' && nowMs >= 90_000) trial = { ...trial, phase: 'reverted', revertCause: 'timeout' };
    return trial;
  };
  const call = async (host: string, name: string, input: { probes: NetworkProbe[]; needsConfirmation: boolean }) => {
    if (nowMs < (options.startsAtMs ?? 0)) throw new AppError('HOST_NOT_MANAGED', { message: 'not running' });
    const { network } = exampleHostReport(host);
    if (name === 'observeNetwork') return { ...network, trial: getTrial() };
    if (name === 'verifyNetwork') return { trial: getTrial(), links: network.links, problems: [] };
    if (name === 'probeNetwork')
      return {
        failures: input.probes.map((probe) => (fails(host, probe, trial !== null) ? `lost ${probe.address}` : null)),
      };
    steps.push(name);
    if (name === 'applyNetwork') trial = { ...PENDING, needsConfirmation: input.needsConfirmation };
    if (name === 'applyNetwork') return trial;
    trial = { ...PENDING, phase: 'committed' };
    throw new AppError('HOST_SERVICE_UNREACHABLE', { message: 'the response to the commit was lost' });
  };
  const deps = {
    config: {},
    clock: {
      monotonic: () => nowMs,
      sleep: async (ms: number) => {
        nowMs += ms;
      },
    },
    calls: (host: string) => ({ call: (name: string, input: never) => call(host, name, input) }),
    listHosts: async () =>
      names.map((name) => {
        const member = { replicaUrl: `https://10.0.0.1${name.at(-1)}:8443` } as Member;
        return { name, member, node: null, isOnline: true };
      }),
    readRecords: async () => new Map(names.map((name) => [name, { report: exampleHostReport(name) }])),
  } as unknown as ChangeDeps;
  const run = {
    id: PENDING.id,
    attempt: earlier ? 2 : 1,
    signal: new AbortController().signal,
    log: () => undefined,
    commit: async () => steps.push('commit point') > 0,
  } as unknown as CommittingRun;
  const protectVms = async () => void steps.push('suspend HA');
  const requireNoShutdown = async () => {
    if (options.isShuttingDown?.(steps)) throw new AppError('CLUSTER_SHUTTING_DOWN', { message: 'on battery' });
  };
  const request = { name: 'n1', change: { config, baseRevision: 'empty' }, timeoutSeconds: 90, protectVms };
  return { steps, done: changeHost(deps, { ...request, requireNoShutdown, report: () => undefined }, run) };
};

it('suspends HA before the trial, and passes the commit point before the host commits', async () => {
  const { steps, done } = runChange({});
  await done;
  expect(steps).toEqual(['suspend HA', 'applyNetwork', 'commit point', 'commitNetwork']);
});

it.each<[string, string[]]>([
  ['before', []],
  ['during', ['suspend HA']],
])('starts no trial if a cluster shutdown begins %s the preparation', async (_, expected) => {
  const { steps, done } = runChange({ isShuttingDown: ({ length }) => length === expected.length });
  await expect(done).rejects.toMatchObject({ code: 'CLUSTER_SHUTTING_DOWN' });
  expect(steps).toEqual(expected);
});

it.each<[string, NonNullable<Options['fails']>]>([
  ['one peer cannot connect to the host', (from, { kind }) => from === 'n3' && kind === 'tcp'],
  ['the gateway of an unmanaged NIC is lost', (_, { kind }) => kind === 'gateway'],
  [
    'full-sized packets to one peer are lost',
    (from, { kind, address }) => from === 'n1' && kind === 'ping' && address === '10.0.0.12',
  ],
])('does not commit if %s', async (_, fails) => {
  const { steps, done } = runChange({ fails: (from, probe, isApplied) => isApplied && fails(from, probe, isApplied) });
  await expect(done).rejects.toMatchObject({
    code: 'HOST_NETWORK_REVERTED',
    message: expect.stringContaining('lost 10.'),
  });
  expect(steps).not.toContain('commit point');
});

it('ignores a path that failed before the change, except in an attempt that does not know that', async () => {
  const fails = (_: string, { address }: NetworkProbe) => address === '10.0.0.13';
  await runChange({ fails }).done;
  const resumed = runChange({ fails, trial: PENDING });
  await expect(resumed.done).rejects.toMatchObject({ code: 'HOST_NETWORK_REVERTED' });
  expect(resumed.steps).toEqual([]);
});

it('resumes a trial after waiting for a host service that is still starting', async () => {
  const trial = { ...PENDING, phase: 'reverted', revertCause: 'boot' } as const;
  await expect(runChange({ trial, startsAtMs: 5_000 }).done).rejects.toThrow('because the host restarted');
});

it.each<[string, Options]>([
  ['a single host', { names: ['n1'] }],
  ['a host whose pings are filtered', { fails: (_, { kind }) => kind === 'ping' }],
])('commits the change of %s only after a confirmation', async (_, options) => {
  await expect(runChange(options).done).rejects.toThrow('must confirm');
  await runChange({ ...options, confirmsAtMs: 10_000 }).done;
});
