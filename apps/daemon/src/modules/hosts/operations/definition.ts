/** Declares the operations that work on one host after another. `steps.ts` has the steps for one host. */

import { HOST_STEPS, type HostOperationKind, type HostStep, HostStepSchema } from '@quorate/core/api/host-operations';
import { isTaskOpen } from '@quorate/core/api/tasks';
import type { NewEvent } from '@quorate/core/events/event';
import { listDowntime } from '@quorate/core/vms/downtime';
import type { Operation, OperationDefinition, Outcome, Step } from '../../../platform/operations/definition';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import {
  getCurrentHost,
  type HostOperationData,
  HostOperationDataSchema,
  isAtLastHost,
  type Visit,
} from '../../nodes/host-service/operation';
import type { OperationsDeps } from './deps';
import { checkHost } from './plan';
import type { HostOperation, StepInput, StepOutcome } from './step';
import { APT_GRACE_MS, getHaHolder, STEPS } from './steps';
import { restartIfSelected } from './upgrade';

const STEP_NAMES: Readonly<Record<HostOperationKind, readonly HostStep[]>> = {
  maintenance: ['check', 'drain', 'prepare', 'hold', 'verify', 'return', 'recover'],
  reboot: ['check', 'drain', 'prepare', 'reboot', 'verify', 'return', 'recover'],
  update: ['download', 'check', 'drain', 'prepare', 'install', 'reboot', 'verify', 'return', 'recover'],
  upgrade: ['back-up', 'install-quorate', 'verify', 'restart-replicas'],
};
const NEW_VISIT: Visit = { before: null, vms: [], drainRounds: 0, bootId: null, isVerified: false };

/** Makes the next pending host the current one. Returns null if there is none. */
export const toNextHost = ({ kind, hosts }: Pick<HostOperationData, 'hosts' | 'kind'>) => {
  const next = hosts.find(({ state }) => state === 'pending');
  if (next === undefined) return null;
  // An upgrade creates its backup only once.
  const isBackedUp = kind === 'upgrade' && hosts.some(({ state }) => state === 'done');
  return {
    step: STEP_NAMES[kind][isBackedUp ? 1 : 0] as HostStep,
    changes: {
      hosts: hosts.map((host) => (host === next ? { ...host, state: 'current' as const } : host)),
      visit: NEW_VISIT,
    },
  };
};

export const defineHostOperation = (
  deps: OperationsDeps,
  kind: HostOperationKind,
  onChange: (operation: Operation<HostOperationData> | undefined) => void,
): OperationDefinition<HostOperationData> => {
  const toStep = (name: HostStep): Step<HostOperationData> => ({
    ...STEPS[name],
    title: HOST_STEPS[name],
    run: (operation, { signal }) => runOnCurrentHost(deps, { operation, step: name }, signal),
  });
  return {
    kind: `host.${kind}`,
    group: 'hosts',
    access: { role: 'admin', scope: 'cluster' },
    schema: HostOperationDataSchema,
    steps: Object.fromEntries(HostStepSchema.options.map((name) => [name, toStep(name)])),
    undo: { step: 'return' },
    onFailure: 'stop',
    isFinalError: ({ code }) => code === 'HOST_COMMAND_FAILED' || code === 'UNSUPPORTED',
    resume: (operation, request) => planResumption(deps, operation, request),
    follow: async ([operation], signal) => {
      onChange(operation);
      if (operation?.state === 'running' && !operation.isSuspended && deps.gate.isOpen())
        await restartIfSelected(deps, operation, signal);
    },
    toEvent,
    describe: ({ data, notes }) => {
      const { hosts, reason } = data;
      const name = getCurrentHost(data);
      const finished = hosts.filter(({ state }) => state === 'done' || state === 'skipped');
      return {
        steps: STEP_NAMES[kind],
        notes: reason === null ? notes : [`Reason: ${reason}`, ...notes],
        percent: hosts.length > 1 ? (100 * finished.length) / hosts.length : null,
        result: { hosts },
        ...(name !== '' && { subject: { type: 'host', name } }),
      };
    },
  };
};

const runOnCurrentHost = async (
  deps: OperationsDeps,
  { operation, step }: { readonly operation: Operation<HostOperationData>; readonly step: HostStep },
  signal: AbortSignal,
): Promise<Outcome<HostOperationData>> => {
  const { id, attempt, isCanceled, startedBy, stepAtMs, data } = operation;
  const record = { ...data, id, attempt, isCanceled, startedBy };
  const host = (await deps.listHosts(deps.gate.pass(signal))).find(({ name }) => name === getCurrentHost(data));
  if (host === undefined) {
    await deps.ha.resume({ holder: getHaHolder(record) }, { signal });
    return toOutcome(operation, decideWithoutHost(record));
  }
  const input = { record, visit: { ...data.visit, stepAtMs }, host, signal };
  return toOutcome(operation, decideCancellation(deps, step, input) ?? (await STEPS[step].run(deps, input)));
};

/** Skips a host that has left the cluster. An upgrade cannot skip its last host, whose steps restart the replicas. */
const decideWithoutHost = (record: HostOperation): StepOutcome => {
  if (record.kind !== 'upgrade' || record.isCanceled || !isAtLastHost(record))
    return { kind: 'finish', state: 'skipped', notes: ['The host has left the cluster.'] };
  const message =
    'the host has left the cluster before the control plane hosts were upgraded. Cancel, and upgrade again.';
  return { kind: 'fail', message };
};

/** Decides when a canceled operation stops waiting for its host, in the steps that normally let the host finish. */
const decideCancellation = (
  { clock }: OperationsDeps,
  step: HostStep,
  { record, visit, host }: StepInput,
): StepOutcome | null => {
  if (!record.isCanceled || step === 'return') return null;
  const isPointless = record.kind === 'upgrade' ? !host.isOnline : record.kind === 'maintenance' && step === 'verify';
  if (isPointless) return { kind: 'continue', step: 'return' };
  if (step !== 'install-quorate' || clock.now() - visit.stepAtMs <= APT_GRACE_MS) return null;
  return { kind: 'finish', state: 'skipped', notes: ['The installation has not finished, and may still be running.'] };
};

const toOutcome = (
  { data, isCanceled }: Operation<HostOperationData>,
  outcome: StepOutcome,
): Outcome<HostOperationData> => {
  const name = getCurrentHost(data);
  const visit = { ...data.visit, ...outcome.changes };
  const notes = outcome.notes?.map((note) => `${name}: ${note}`);
  if (outcome.kind !== 'finish') return { ...outcome, notes, changes: { visit } };
  // A cancellation during an installation or a reboot lets the host finish.
  const result = isCanceled && !visit.isVerified ? ('canceled' as const) : outcome.state;
  const hosts = data.hosts.map((host) => {
    if (host.name === name) return { name, state: result };
    return isCanceled && host.state === 'pending' ? { ...host, state: 'canceled' as const } : host;
  });
  const next = toNextHost({ ...data, hosts });
  return next === null ? { kind: 'finish', notes, changes: { hosts, visit } } : { kind: 'continue', notes, ...next };
};

/** Ends a maintenance, or repeats the step that has failed. Before the reboot, the safety check is repeated too. */
const planResumption = async (
  deps: OperationsDeps,
  { data, state, step }: Operation<HostOperationData>,
  { allowDowntime, signal }: { readonly allowDowntime: boolean; readonly signal: AbortSignal },
) => {
  if (state === 'paused') return { step: 'verify' };
  const next = { step: ['drain', 'prepare', 'install'].includes(step) ? 'check' : step };
  if (!allowDowntime || data.kind === 'upgrade') return next;
  const { drain, losesQuorum } = await checkHost(
    deps,
    findHost(await deps.listHosts(signal), getCurrentHost(data)),
    signal,
  );
  const added = listDowntime(drain);
  const confirmed = [...data.confirmed.filter((old) => !added.some(({ name }) => name === old.name)), ...added];
  return { ...next, changes: { confirmed, allowQuorumLoss: data.allowQuorumLoss || losesQuorum } };
};

const toEvent = (before: Operation<HostOperationData> | null, after: Operation<HostOperationData>): NewEvent | null => {
  const { title, startedBy, step, state, failure, data } = after;
  const subject = getCurrentHost((before ?? after).data);
  if (before === null) {
    const detail = `${startedBy} started the ${title}${data.reason === null ? '' : `. Reason: ${data.reason}`}`;
    return { type: 'host.operation-started', subject, detail };
  }
  if (failure !== null && before.failure === null) {
    const detail = `The ${title} stopped while ${HOST_STEPS[HostStepSchema.parse(step)]}: ${failure.message}`;
    return { type: 'host.operation-failed', subject, detail };
  }
  if (step === 'reboot' && before.step !== step)
    return { type: 'host.reboot-started', subject, detail: `Requested by ${startedBy}` };
  if (isTaskOpen(after)) return null;
  return {
    type: 'host.operation-ended',
    subject,
    detail: `The ${title} ${state === 'canceled' ? 'was canceled' : 'is complete'}`,
  };
};
