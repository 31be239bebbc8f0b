/** The operation `cluster.shutdown`, from the first guest that stops to the last VM that starts again. See DESIGN.md. */

import { isTaskOpen } from '@quorate/core/api/tasks';
import type { NewEvent } from '@quorate/core/events/event';
import { ClusterShutdownSchema, isShuttingDown, ShutdownPhaseSchema } from '@quorate/core/hosts/shutdown';
import {
  decideShutdownRole,
  describeShutdown,
  listShutdownProblems,
  planGuestStep,
} from '@quorate/core/hosts/shutdown-plan';
import { formatDuration } from '@quorate/core/text/duration';
import { withTimeout } from '@quorate/kit/abort';
import type {
  Operation,
  OperationDefinition,
  Outcome,
  Step,
  StepContext,
} from '../../../platform/operations/definition';
import {
  SHUTDOWN_KIND,
  type ShutdownData,
  ShutdownDataSchema,
  type ShutdownRecord,
  toShutdown,
} from '../../resources/definitions/shutdown';
import { describeHostError, findBoots, HOST_TIMEOUT_MS, type ShutdownDeps } from './deps';

const HOLD_NOTE = 'The cluster is on hold after a restore or a recovery. HA VMs stay off until the hold ends.';

type Result = Promise<Outcome<ShutdownData>>;
type Phase = (deps: ShutdownDeps, shutdown: ShutdownRecord, context: StepContext<ShutdownData>) => Result;

const ROUND_MS = 1_000;
/** The time that the other replicas and the clients get to read the last phase, while the cluster still has quorum. */
const ANNOUNCE_MS = 2_000;
const OWN_HOST_ATTEMPTS = 3;
const MAX_FAILED_HOSTS = 100;

const END_STATES = {
  'powered-on': undefined,
  canceled: 'canceled',
  interrupted: 'interrupted',
  failed: 'failed',
} as const;

/** `observe` receives the ID of the open shutdown, or null, after every read. */
export const defineShutdown = (
  deps: ShutdownDeps,
  observe: (id: string | null) => void,
): OperationDefinition<ShutdownData> => {
  const measureQuietMs = createStopwatch(deps);
  const measurePowerOnMs = createStopwatch(deps);
  let poweredOffId: string | null = null;
  const getRole = (shutdown: ShutdownRecord) =>
    decideShutdownRole(shutdown, {
      name: deps.self().name,
      isWitness: deps.isWitness(shutdown),
      quietMs: measureQuietMs(`${shutdown.id} ${shutdown.updatedAtMs}`),
      nowMs: deps.clock.now(),
    });
  /** Runs a phase as the coordinator, or gives up a shutdown that no coordinator continues. */
  const whileStopping =
    (phase: Phase | null): Step<ShutdownData>['run'] =>
    async (operation, context) => {
      const shutdown = toShutdown(operation);
      const role = getRole(shutdown);
      if (role === 'coordinate' && phase !== null) return phase(deps, shutdown, context);
      if (role !== 'end') return { kind: 'wait', detail: '' };
      const afterGuests = deps.isWitness(shutdown) ? 'failed' : 'powered-on';
      const outcome = shutdown.phase === 'stopping-vms' ? 'interrupted' : afterGuests;
      return { kind: 'continue', step: 'starting-vms', changes: { outcome, currentGroup: null } };
    };
  return {
    kind: SHUTDOWN_KIND,
    group: 'shutdown',
    access: { role: 'admin', scope: 'cluster' },
    schema: ShutdownDataSchema,
    steps: {
      'stopping-vms': { title: 'stopping the guests', run: whileStopping(stopGuests) },
      'stopping-nodes': { title: 'powering off the hosts', cancel: 'never', run: whileStopping(stopNodes) },
      // The work of this step needs no quorum, so it is done by `follow`.
      'stopping-replicas': { title: 'powering off the control plane hosts', cancel: 'never', run: whileStopping(null) },
      'starting-vms': {
        title: 'starting the VMs',
        cancel: 'never',
        run: async (operation, { signal }) => {
          const shutdown = { ...toShutdown(operation), elapsedMs: measurePowerOnMs(operation.id) };
          const outcome = await followPowerOn(deps, shutdown, signal);
          if (outcome.kind === 'wait' || (await deps.restoreHold.read(signal)) === null) return outcome;
          return { ...outcome, notes: [...(outcome.notes ?? []), HOLD_NOTE] };
        },
      },
    },
    undo: { step: 'starting-vms', changes: { outcome: 'canceled', awaitedNodes: [], currentGroup: null } },
    isFinalError: () => false,
    // The UPS turns the power off in any case.
    isCancelable: ({ data }) => !data.isEmergency,
    runsHere: (operation) => {
      if (operation.step !== 'starting-vms') return ['coordinate', 'end'].includes(getRole(toShutdown(operation)));
      return deps.observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader);
    },
    follow: async ([operation], signal) => {
      observe(operation?.id ?? null);
      const shutdown = operation === undefined ? null : toShutdown(operation);
      const facts = shutdown && isShuttingDown(shutdown) ? [shutdown] : [];
      deps.publishProblems({
        HOST_CLUSTER_SHUTDOWN: facts.map(({ requestedBy, isEmergency }) => ({ requestedBy, isEmergency })),
      });
      if (shutdown?.phase !== 'stopping-replicas' || getRole(shutdown) !== 'power-off' || poweredOffId === shutdown.id)
        return;
      poweredOffId = shutdown.id;
      await stopReplicas(deps, shutdown, signal);
    },
    toEvent,
    describe: (operation) => {
      const shutdown = ClusterShutdownSchema.parse(toShutdown(operation));
      const summary = describeShutdown(shutdown);
      const notes = [
        ...(isTaskOpen(operation) || shutdown.outcome === null ? [] : [summary]),
        ...listShutdownProblems(shutdown),
        ...operation.notes,
      ];
      const steps = ShutdownPhaseSchema.options.filter((phase) => phase !== 'finished');
      return { steps, detail: summary, notes, result: shutdown };
    },
  };
};

const toEvent = (before: Operation<ShutdownData> | null, after: Operation<ShutdownData>): NewEvent | null => {
  const shutdown = toShutdown(after);
  const { id: subject, phase, requestedBy, isEmergency } = shutdown;
  if (before === null) {
    const time = formatDuration(1_000 * Math.round((Date.parse(shutdown.deadline) - after.startedAtMs) / 1_000));
    const detail = `${requestedBy} requested ${isEmergency ? 'an emergency' : 'a'} shutdown. The guests have ${time} to stop.`;
    return { type: 'cluster.shutdown-started', subject, detail };
  }
  if (before.step === after.step || (phase !== 'stopping-replicas' && phase !== 'starting-vms')) return null;
  const detail = [describeShutdown(shutdown), ...listShutdownProblems(shutdown)].join(' ').slice(0, 1_000);
  return { type: phase === 'starting-vms' ? 'cluster.resumed' : 'cluster.powered-off', subject, detail };
};

/** Returns a function that returns for how many milliseconds it has been called with the same key. */
const createStopwatch = ({ clock }: ShutdownDeps) => {
  let last = { key: '', sinceMs: 0 };
  return (key: string): number => {
    if (key !== last.key) last = { key, sinceMs: clock.monotonic() };
    return clock.monotonic() - last.sinceMs;
  };
};

const stopGuests: Phase = async (deps, shutdown, { save, signal }) => {
  const running = await deps.guests.listRunning(signal);
  const step = planGuestStep(shutdown, running, deps.clock.now());
  const progress = { coordinator: deps.self().name, updatedAtMs: deps.clock.now(), remainingVms: running.length };
  if (step.kind === 'done') {
    const changes = { ...progress, failedVms: step.failedVms, currentGroup: null };
    if (step.failedVms.length === 0 || shutdown.isEmergency) return { kind: 'next', changes };
    return { kind: 'continue', step: 'starting-vms', changes: { ...changes, outcome: 'failed', awaitedNodes: [] } };
  }
  // The write comes first, so that no guest is stopped on the basis of a record that was canceled before this round.
  await save('', { changes: { ...progress, ...step.changes } });
  // The write also makes the next round due, so the pause is part of this one.
  await Promise.all([
    deps.guests.stop(step.guests, false, signal),
    deps.guests.stop(step.forced, true, signal),
    deps.clock.sleep(ROUND_MS, signal),
  ]);
  return { kind: 'wait', detail: '' };
};

/** Returns the reason why the host has not confirmed the power-off, or null. */
const powerOff = (deps: ShutdownDeps, host: { readonly name: string; readonly bootId: string }, signal: AbortSignal) =>
  deps
    .calls(host.name)
    .call('power', { action: 'poweroff', bootId: host.bootId }, withTimeout(signal, HOST_TIMEOUT_MS))
    .then(({ isStarted }) => (isStarted ? null : 'the host has rebooted in the meantime'), describeHostError);

const stopNodes: Phase = async (deps, _, { signal }) => {
  const hosts = (await deps.listHosts(signal)).filter(({ isOnline }) => isOnline);
  const replicas = new Set(hosts.flatMap(({ name, member }) => (member === null ? [] : [name])));
  const boots = await findBoots(
    deps,
    hosts.map(({ name }) => name),
    signal,
  );
  const results = await Promise.all(
    boots.map(async ({ name, bootId, error }) => ({
      name,
      error: bootId === null || replicas.has(name) ? error : await powerOff(deps, { name, bootId }, signal),
    })),
  );
  const changes: Partial<ShutdownData> = {
    updatedAtMs: deps.clock.now(),
    failedHosts: results
      .flatMap(({ name, error }) => (error === null ? [] : [{ name, error }]))
      .slice(0, MAX_FAILED_HOSTS),
    replicaBoots: boots.flatMap(({ name, bootId }) =>
      bootId !== null && replicas.has(name) ? [{ name, bootId }] : [],
    ),
  };
  return { kind: 'next', changes };
};

/** Needs no quorum. Every replica powers off all replicas, so the last one to run has finished the work. */
const stopReplicas = async (deps: ShutdownDeps, shutdown: ShutdownRecord, signal: AbortSignal): Promise<void> => {
  const { name } = deps.self();
  await deps.clock.sleep(ANNOUNCE_MS, signal);
  const others = shutdown.replicaBoots.filter((host) => host.name !== name);
  await Promise.all(others.map((host) => powerOff(deps, host, signal)));
  // This process was running before the shutdown, so the current boot is the right one.
  const findOwnBoot = async () =>
    shutdown.replicaBoots.find((host) => host.name === name) ??
    (await deps.calls(name).call('observe', {}, signal)).system;
  let error: string | null = null;
  for (let attempt = 1; attempt <= OWN_HOST_ATTEMPTS; attempt += 1) {
    error = await findOwnBoot().then(({ bootId }) => powerOff(deps, { name, bootId }, signal), describeHostError);
    if (error === null) return;
    await deps.clock.sleep(ROUND_MS, signal);
  }
  deps.logger.error({ reason: error }, 'failed to power off this host for the cluster shutdown');
};

/** Records which nodes have returned, and finishes the shutdown when no VM is expected to start. */
const followPowerOn = async (
  deps: ShutdownDeps,
  shutdown: ShutdownRecord & { readonly elapsedMs: number },
  signal: AbortSignal,
): Result => {
  const { missingNodes, pendingCount } = await deps.guests.observePowerOn(shutdown, signal);
  const mayWait = shutdown.elapsedMs < deps.config.node.power_on_wait;
  const awaitedNodes = shutdown.awaitedNodes.filter((node) => mayWait && missingNodes.includes(node));
  const changes = { awaitedNodes, remainingVms: pendingCount };
  if (shutdown.awaitedNodes.length > 0 || pendingCount > 0) return { kind: 'wait', detail: '', changes };
  const state = END_STATES[shutdown.outcome ?? 'powered-on'];
  return { kind: 'finish', changes, ...(state && { state }) };
};
