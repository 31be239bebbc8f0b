import { AppError } from '@quorate/core/errors/app-error';
import type { FencingView } from '@quorate/core/hosts/fencing';
import { expect, it, vi } from 'vitest';
import type { Operation } from '../../../platform/operations/definition';
import type { VmRecord } from '../../resources/definitions/vm';
import { type CycleDeps, defineFencing, type Fencing } from './definition';

const NOW_MS = 10 ** 9;
const HUNG: FencingView = {
  ...{ name: 'n2', nowMs: NOW_MS, isAutomatic: true, isDrained: false, isShuttingDown: false, isOnHold: false },
  ...{ hasClaims: false, nodes: [], ceph: null, operations: [] },
  members: [{ name: 'n0', role: 'voter', phase: 'ready', maintenance: null }],
};
const WEB = { spec: { name: 'web', ha: true }, desired: 'running' } as VmRecord;
const FAILURE = new AppError('BMC_FAILED', { message: 'the BMC does not respond' });

type Options = Partial<CycleDeps> & { data?: Partial<Fencing>; elapsedMs?: number; save?: () => Promise<void> };
const runStep = async (step: string, { data, elapsedMs = 0, save = async () => undefined, ...deps }: Options = {}) => {
  const setPower = vi.fn<CycleDeps['bmcs']['setPower']>(async () => undefined);
  const { steps } = defineFencing({
    clock: { now: () => NOW_MS, sleep: async () => undefined },
    bmcs: { setPower },
    observe: async () => HUNG,
    confirmIfOff: async () => true,
    listVms: async () => [],
    ...deps,
  });
  const operation = { stepAtMs: NOW_MS - elapsedMs, data: { name: 'n2', wasOff: false, problem: null, ...data } };
  const outcome = await steps[step]
    ?.run(operation as Operation<Fencing>, { save, signal: new AbortController().signal })
    .catch(() => ({ kind: 'retry' }));
  return { ...outcome, commands: setPower.mock.calls.map(([, power]) => power) };
};

it('powers off only after a new check, and only while it can write its record', async () => {
  expect(await runStep('power-off')).toEqual({ kind: 'next', commands: ['off'] });
  const observe = async () => ({ ...HUNG, isDrained: true });
  expect(await runStep('power-off', { observe })).toMatchObject({ kind: 'next', commands: [] });
  expect(await runStep('power-off', { save: () => Promise.reject(FAILURE) })).toEqual({ kind: 'retry', commands: [] });
});

it('counts a host as off only after a status query', async () => {
  expect(await runStep('take-over')).toMatchObject({ kind: 'next', changes: { wasOff: true } });
  expect(await runStep('take-over', { confirmIfOff: async () => false })).toEqual({ kind: 'next', commands: [] });
});

it('keeps watching for a minute after a command that seems to have failed', async () => {
  const stillOn = { confirmIfOff: async () => false, data: { problem: FAILURE.message } };
  expect(await runStep('take-over', { ...stillOn, elapsedMs: 59_000 })).toMatchObject({ kind: 'wait' });
  expect(await runStep('take-over', { ...stillOn, elapsedMs: 60_000 })).toEqual({ kind: 'next', commands: [] });
});

it('waits for the failover, except for a VM that fits nowhere else, and for at most five minutes', async () => {
  const listVms = async () => [WEB];
  expect(await runStep('take-over', { listVms, elapsedMs: 299_000 })).toMatchObject({ kind: 'wait' });
  expect(await runStep('take-over', { listVms, elapsedMs: 300_000 })).toMatchObject({ kind: 'next' });
  const stranded = async () => [{ ...WEB, isStranded: true }];
  expect(await runStep('take-over', { listVms: stranded })).toMatchObject({ kind: 'next' });
});

it('powers on after a failed or abandoned command too, and retries until the BMC responds', async () => {
  const bmcs = { setPower: () => Promise.reject(FAILURE) };
  const data = { problem: FAILURE.message };
  expect(await runStep('power-off', { bmcs })).toMatchObject({ kind: 'next', changes: data });
  expect(await runStep('power-on', { bmcs, data })).toMatchObject({ kind: 'retry' });
  expect(await runStep('power-on', { data })).toMatchObject({ kind: 'fail', commands: ['on'] });
  expect(await runStep('power-on')).toEqual({ kind: 'finish', state: 'canceled', commands: ['on'] });
  expect(await runStep('power-on', { data: { wasOff: true } })).toEqual({ kind: 'finish', commands: ['on'] });
});

it('does not power on during a cluster shutdown', async () => {
  const shutdown = { kind: 'cluster.shutdown', group: 'shutdown', subject: null, endedAtMs: null } as const;
  const observe = async () => ({ ...HUNG, operations: [shutdown] });
  expect(await runStep('power-on', { observe })).toMatchObject({ kind: 'pause', commands: [] });
});
