/** Advances the host operation. Only the leader runs steps, and it stores every outcome by compare-and-swap. */
import { isDeepStrictEqual } from 'node:util';
import { HOST_STEPS, type HostStep, nameHostOperation } from '@quorate/core/api/host-operations';
import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { NewEvent } from '@quorate/core/events/event';
import { formatDuration } from '@quorate/core/text/duration';
import { runLoop } from '@quorate/kit/loop';
import { keys } from '../../../platform/store/keys';
import type { Stored } from '../../../platform/store/records';
import { commit, type Txn } from '../../../platform/store/txn';
import { watchForWakeUps } from '../../../platform/store/wake-watch';
import {
  createOperationStore,
  describeOperation,
  getCurrentHost,
  isAtLastHost,
  type OperationRecord,
  toNextHost,
  type Visit,
} from '../../nodes/host-service/operation';
import { createShutdownStore } from '../../resources/definitions/shutdown';
import type { OperationsDeps } from './deps';
import type { StepInput, StepOutcome } from './step';
import { APT_GRACE_MS, getHaHolder, STEPS } from './steps';
import { restartIfSelected } from './upgrade';

const ACTIVE_INTERVAL_MS = 1_000;
const IDLE_INTERVAL_MS = 10_000;
const MAX_MESSAGE_LENGTH = 2_000;
/** A cancellation takes effect immediately in these steps. In the others, the host must first finish. */
const CANCELABLE_STEPS: readonly HostStep[] = [
  'download',
  'check',
  'drain',
  'prepare',
  'hold',
  'back-up',
  'restart-replicas',
];

type Change = { readonly record: OperationRecord; readonly event?: NewEvent | undefined; readonly also?: Txn };

/** Writes the record, unless it has changed since `expected`. The end of an operation also releases the lock. */
export const writeOperation = async (
  deps: OperationsDeps,
  { record, event, also, expected }: Change & { readonly expected: bigint },
  signal: AbortSignal,
): Promise<boolean> => {
  const key = keys.hostOperation;
  const lock = record.visit === null ? await deps.lock.planRelease(record.id, signal) : also;
  const txn: Txn = {
    compares: [{ kind: 'mod-revision', key, equals: expected }, ...(lock?.compares ?? [])],
    then: [
      { kind: 'put', key, value: createOperationStore(deps.etcd).codec.encode(record) },
      ...(lock?.then ?? []),
      ...(event ? [await deps.events.toPut(event, signal)] : []),
    ],
  };
  return (await commit(deps, txn, { signal })).ok;
};

/** Starts the loop. `onRecord` receives the record on every replica. */
export const startCoordinator = (deps: OperationsDeps, onRecord: (record: OperationRecord | null) => void) => {
  const { logger, observer } = deps;
  const store = createOperationStore(deps.etcd);
  let isActive = false;
  runLoop({
    name: 'host-operation',
    everyMs: () => (isActive ? ACTIVE_INTERVAL_MS : IDLE_INTERVAL_MS),
    idleMarker: () => (isActive ? null : observer.idleMarker()),
    backoff: { baseMs: 1_000, maxMs: 5_000 },
    wake: watchForWakeUps(deps.etcd, { prefix: keys.hostOperation, signal: deps.signal }),
    signal: deps.signal,
    logger,
    run: async (signal) => {
      await deps.untilServing(signal);
      const found = await store.get('', { signal });
      onRecord(found?.value ?? null);
      isActive = found !== null && describeOperation(found.value).state === 'running';
      const isLeader = observer.feed.get().members.some((member) => member.isSelf && member.isLeader);
      if (found?.value.failure !== null || !deps.gate.isOpen()) return;
      const shutdown = isActive ? (await createShutdownStore(deps).read(signal)).shutdown : null;
      // An emergency shutdown does not wait for the lock. A host must not reboot or start apt on battery, or while the
      // other hosts and the VMs are still starting.
      if (shutdown !== null && shutdown.phase !== 'finished') return;
      await restartIfSelected(deps, found.value, signal);
      if (!isLeader) return;
      await advance(deps, { found, resumedAtMs: shutdown === null ? 0 : Date.parse(shutdown.phaseSince) }, signal);
    },
  });
};

/**
 * Runs the current step once, and stores its outcome. The write wakes the loop again. `resumedAtMs` is the end of the
 * last cluster shutdown in Unix milliseconds, or 0.
 */
export const advance = async (
  deps: OperationsDeps,
  { found, resumedAtMs }: { readonly found: Stored<OperationRecord>; readonly resumedAtMs: number },
  signal: AbortSignal,
): Promise<void> => {
  const { value: record, modRevision: expected } = found;
  if (record.visit === null) return;
  // The outage must not count toward the step's timeout or its grace periods.
  const visit = { ...record.visit, stepAtMs: Math.max(record.visit.stepAtMs, resumedAtMs) };
  const name = getCurrentHost(record);
  const host = (await deps.listHosts(signal)).find((candidate) => candidate.name === name);
  if (host === undefined) await deps.ha.resume({ holder: getHaHolder(record) }, { signal });
  const outcome = host ? await runStep(deps, { record, visit, host, signal }) : decideWithoutHost(record);
  const change = applyOutcome(record, { visit, outcome, nowMs: deps.clock.now() });
  if (isDeepStrictEqual(change.record, record)) return;
  await writeOperation(deps, { ...change, expected }, signal);
  // A changing detail must not make the loop spin.
  if (outcome.kind === 'wait') await deps.clock.sleep(ACTIVE_INTERVAL_MS / 2, signal);
};

/** Skips a host that has left the cluster. An upgrade cannot skip its last host, whose steps restart the replicas. */
const decideWithoutHost = (record: OperationRecord): StepOutcome => {
  if (record.kind !== 'upgrade' || record.isCanceled || !isAtLastHost(record))
    return { kind: 'finish', state: 'skipped', notes: ['The host has left the cluster.'] };
  const message = 'the host has left the cluster before the replicas were upgraded. Cancel, and upgrade again.';
  return { kind: 'fail', message };
};

const isCancelable = ({ record, visit: { step }, host }: StepInput): boolean =>
  CANCELABLE_STEPS.includes(step) ||
  (record.kind === 'maintenance' && step === 'verify') ||
  (record.kind === 'upgrade' && !host.isOnline && step !== 'return');

const runStep = async (deps: OperationsDeps, input: StepInput): Promise<StepOutcome> => {
  const { record, visit, signal } = input;
  if (record.isCanceled && isCancelable(input)) return { kind: 'continue', step: 'return' };
  if (record.isCanceled && visit.step === 'install-quorate' && deps.clock.now() - visit.stepAtMs > APT_GRACE_MS)
    return {
      kind: 'finish',
      state: 'skipped',
      notes: ['The installation has not finished, and may still be running.'],
    };
  const { run, timeoutMs, timeoutHint } = STEPS[visit.step];
  const outcome = await run(deps, input).catch((error: unknown): StepOutcome => {
    signal.throwIfAborted();
    const { message } = toAppError(error);
    const isFinal = isAppError(error, 'HOST_COMMAND_FAILED') || isAppError(error, 'UNSUPPORTED');
    return isFinal ? { kind: 'fail', message } : { kind: 'wait', detail: message };
  });
  const stepAtMs = outcome.changes?.stepAtMs ?? visit.stepAtMs;
  if (outcome.kind !== 'wait' || deps.clock.now() - stepAtMs < timeoutMs) return outcome;
  const message = `no result after ${formatDuration(timeoutMs)}: ${outcome.detail}`;
  return { ...outcome, kind: 'fail', message: timeoutHint ? `${message.replace(/\.$/, '')}. ${timeoutHint}` : message };
};

const applyOutcome = (
  before: OperationRecord,
  { outcome, nowMs, ...input }: { readonly visit: Visit; readonly outcome: StepOutcome; readonly nowMs: number },
): Change => {
  const subject = getCurrentHost(before);
  const visit = { ...input.visit, ...outcome.changes };
  const hosts = before.hosts.map((host) =>
    host.name === subject ? { ...host, notes: [...host.notes, ...(outcome.notes ?? [])] } : host,
  );
  const record = { ...before, hosts, visit };
  switch (outcome.kind) {
    case 'wait':
      return {
        record: { ...record, visit: { ...visit, detail: outcome.detail.slice(0, MAX_MESSAGE_LENGTH) || null } },
      };
    case 'continue': {
      const detail = `Requested by ${record.startedBy}`;
      const event = outcome.step === 'reboot' ? ({ type: 'host.reboot-started', subject, detail } as const) : undefined;
      return { record: { ...record, visit: { ...visit, step: outcome.step, stepAtMs: nowMs, detail: null } }, event };
    }
    case 'fail': {
      const message = outcome.message.slice(0, MAX_MESSAGE_LENGTH);
      const detail = `The ${nameHostOperation(record)} stopped while ${HOST_STEPS[visit.step]}: ${message}`;
      return {
        record: { ...record, visit: { ...visit, detail: null }, failure: { message, log: outcome.log ?? '' } },
        event: { type: 'host.operation-failed', subject, detail },
      };
    }
    case 'finish': {
      // A cancellation during an installation or a reboot lets the host finish.
      const state = record.isCanceled && !visit.isVerified ? ('canceled' as const) : outcome.state;
      const next = toNextHost(
        { ...record, hosts: hosts.map((host) => (host.name === subject ? { ...host, state } : host)) },
        nowMs,
      );
      const detail = `The ${nameHostOperation(record)} ${record.isCanceled ? 'was canceled' : 'is complete'}`;
      return {
        record: next,
        event: next.visit === null ? { type: 'host.operation-ended', subject, detail } : undefined,
      };
    }
  }
};
