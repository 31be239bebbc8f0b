// Tests the decision to commit against simulated host services. The drills `host-network` use real hosts.

import { exampleHostReport } from '@quorate/core/api/example-host-report';
import { isTaskOpen } from '@quorate/core/api/tasks';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import type { NetworkProbe, NetworkTrial } from '@quorate/core/hosts/network/report';
import { expect, it } from 'vitest';
import { createOperationInMemory } from '../../../platform/operations/testing/manual-operations';
import { type ChangeDeps, defineNetworkChange } from './change-host';

/** The change affects only a storage network. The cluster's address and the gateway are on an unmanaged NIC. */
const config = HostNetworkConfigSchema.parse({
  interfaces: [{ type: 'ethernet', name: 'eno2', addresses: ['10.20.0.11/24'] }],
});
const PENDING = { id: 'job1', phase: 'pending', needsConfirmation: false, expiresAt: '2026-01-01T00:00:00Z' } as const;

type Options = {
  readonly names?: readonly string[];
  /** Returns true if the probe from this host fails. `isApplied` is false before the change. */
  readonly fails?: (from: string, probe: NetworkProbe, isApplied: boolean) => boolean;
  /** The trial that a previous leader has started. */
  readonly trial?: NetworkTrial;
  readonly confirmsAtMs?: number;
  /** When the host services start. */
  readonly startsAtMs?: number;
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
    if (name === 'revertNetwork' || trial?.phase === 'committed') return trial;
    trial = { ...PENDING, phase: 'committed' };
    throw new AppError('HOST_SERVICE_UNREACHABLE', { message: 'the response to the commit was lost' });
  };
  const deps = {
    config: {},
    clock: { now: () => nowMs },
    refresh: async () => undefined,
    ha: {
      suspend: async () => steps.push('suspend HA'),
      waitUntilActive: async () => undefined,
      resume: async () => steps.push('resume HA'),
    },
    calls: (host: string) => ({ call: (name: string, input: never) => call(host, name, input) }),
    listHosts: async () =>
      names.map((name) => {
        const member = { replicaUrl: `https://10.0.0.1${name.at(-1)}:8443` } as Member;
        return { name, member, node: null, isOnline: true };
      }),
    readRecords: async () => new Map(names.map((name) => [name, { report: exampleHostReport(name) }])),
  } as unknown as ChangeDeps;
  const change = { config, baseRevision: 'empty' };
  const stored = earlier ? { ...change, needsConfirmation: false, witnessNames: [], excused: [] } : null;
  const data = { hosts: ['n1'], change, timeoutSeconds: 90, trial: stored };
  const operation = createOperationInMemory(
    defineNetworkChange(deps),
    { step: earlier ? 'verify' : 'prepare', data },
    () => nowMs,
  );
  const run = async (): Promise<void> => {
    for (; isTaskOpen(operation.record); nowMs += 1_000) await operation.advance();
    const { failure } = operation.record;
    if (failure !== null) throw Object.assign(new Error(failure.message), { code: failure.code });
  };
  return { steps, done: run() };
};

it('suspends HA before the trial, and repeats a commit whose response was lost', async () => {
  const { steps, done } = runChange({});
  await done;
  expect(steps).toEqual(['suspend HA', 'applyNetwork', 'commitNetwork', 'commitNetwork', 'resume HA']);
});

it('resumes HA if the host never returns', async () => {
  const { steps, done } = runChange({ trial: PENDING, startsAtMs: Number.POSITIVE_INFINITY });
  await expect(done).rejects.toThrow('the outcome of the network change on n1 is unknown');
  expect(steps).toEqual(['resume HA']);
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
  expect(steps).toEqual(['suspend HA', 'applyNetwork', 'revertNetwork', 'resume HA']);
});

it('ignores a path that failed before the change', async () => {
  const fails = (_: string, { address }: NetworkProbe) => address === '10.0.0.13';
  await runChange({ fails }).done;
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
