/** The loop in which every replica follows a cluster shutdown and the next power-on. See DESIGN.md. */
import { isShuttingDown } from '@quorate/core/hosts/shutdown';
import { decideShutdownRole, planGuestStep } from '@quorate/core/hosts/shutdown-plan';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { watchForWakeUps } from '../../../platform/store/wake-watch';
import type { ShutdownRecord } from '../../resources/definitions/shutdown';
import {
  describeHostError,
  type Found,
  findBoots,
  HOST_TIMEOUT_MS,
  LOCK_ID,
  type ShutdownDeps,
  updateShutdown,
} from './deps';

const ROUND_MS = 1_000;
/** The watch wakes the loop. This interval only covers a watch that has failed. */
const IDLE_DELAY_MS = 60_000;
/** The time that the other replicas and the clients get to read the last phase, while the cluster still has quorum. */
const ANNOUNCE_MS = 2_000;
const OWN_HOST_ATTEMPTS = 3;
const MAX_FAILED_HOSTS = 100;

/** Starts the loop, which runs until the replica stops. Returns the function that wakes it. */
export const startShutdownLoop = (deps: ShutdownDeps): (() => void) => {
  const { clock, logger, store } = deps;
  const measureQuietMs = createStopwatch(deps);
  const measurePowerOnMs = createStopwatch(deps);
  let isActive = false;
  let poweredOffId: string | null = null;

  const run = async (signal: AbortSignal): Promise<void> => {
    await deps.untilServing(signal);
    const { shutdown, unchanged } = await store.read(signal);
    isActive = shutdown !== null && shutdown.phase !== 'finished';
    const facts = shutdown && isShuttingDown(shutdown) ? [shutdown] : [];
    deps.publishProblems({
      HOST_CLUSTER_SHUTDOWN: facts.map(({ requestedBy, isEmergency }) => ({ requestedBy, isEmergency })),
    });
    if (shutdown === null || !isActive) return releaseOrphanedLock(deps, unchanged, signal);
    const found = { shutdown, unchanged };
    if (shutdown.phase === 'starting-vms')
      return followPowerOn(deps, { ...found, elapsedMs: measurePowerOnMs(shutdown.id) }, signal);
    const role = decideShutdownRole(shutdown, {
      name: deps.self().name,
      isWitness: deps.isWitness(shutdown),
      quietMs: measureQuietMs(`${shutdown.id} ${shutdown.updatedAtMs}`),
      nowMs: clock.now(),
    });
    if (role === 'end') await endShutdown(deps, found, signal);
    if (role === 'coordinate') await (shutdown.phase === 'stopping-vms' ? stopGuests : stopNodes)(deps, found, signal);
    if (role !== 'power-off' || poweredOffId === shutdown.id) return;
    poweredOffId = shutdown.id;
    await stopReplicas(deps, shutdown, signal);
  };
  return runLoop({
    name: 'cluster-shutdown',
    everyMs: () => (isActive ? ROUND_MS : IDLE_DELAY_MS),
    backoff: { baseMs: ROUND_MS / 2, maxMs: 2 * ROUND_MS },
    wake: watchForWakeUps(deps.etcd, { prefix: store.prefix, signal: deps.signal }),
    signal: deps.signal,
    logger,
    run,
  }).wake;
};

/** Returns a function that returns for how many milliseconds it has been called with the same key. */
const createStopwatch = ({ clock }: ShutdownDeps) => {
  let last = { key: '', sinceMs: 0 };
  return (key: string): number => {
    if (key !== last.key) last = { key, sinceMs: clock.monotonic() };
    return clock.monotonic() - last.sinceMs;
  };
};

/** A quorum recovery makes the record invalid, and keeps the lock. */
const releaseOrphanedLock = async (deps: ShutdownDeps, unchanged: Found['unchanged'], signal: AbortSignal) => {
  if ((await deps.lock.get(signal))?.id !== LOCK_ID) return;
  const { compares, then } = await deps.lock.planRelease(LOCK_ID, signal);
  await deps.etcd.txn({ compares: [unchanged, ...compares], then }, { signal });
};

const stopGuests = async (deps: ShutdownDeps, found: Found, signal: AbortSignal): Promise<void> => {
  const { shutdown } = found;
  const running = await deps.guests.listRunning(signal);
  const step = planGuestStep(shutdown, running, deps.clock.now());
  const progress = { coordinator: deps.self().name, remainingVms: running.length };
  if (step.kind === 'done') {
    const { failedVms } = step;
    const next: Partial<ShutdownRecord> =
      failedVms.length === 0 || shutdown.isEmergency
        ? { phase: 'stopping-nodes' }
        : { phase: 'starting-vms', outcome: 'failed', awaitedNodes: [] };
    return void (await updateShutdown(deps, { ...found, changes: { ...progress, failedVms, ...next } }, signal));
  }
  // The write comes first, so that no guest is stopped on the basis of a record that was canceled before this round.
  if ((await updateShutdown(deps, { ...found, changes: { ...progress, ...step.changes } }, signal)) === null) return;
  // The write also wakes this loop, so the pause is part of the round.
  await Promise.all([
    deps.guests.stop(step.guests, false, signal),
    deps.guests.stop(step.forced, true, signal),
    deps.clock.sleep(ROUND_MS, signal),
  ]);
};

/** Returns the reason why the host has not confirmed the power-off, or null. */
const powerOff = (deps: ShutdownDeps, host: { readonly name: string; readonly bootId: string }, signal: AbortSignal) =>
  deps
    .calls(host.name)
    .call('power', { action: 'poweroff', bootId: host.bootId }, withTimeout(signal, HOST_TIMEOUT_MS))
    .then(({ isStarted }) => (isStarted ? null : 'the host has rebooted in the meantime'), describeHostError);

const stopNodes = async (deps: ShutdownDeps, found: Found, signal: AbortSignal): Promise<void> => {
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
  const changes: Partial<ShutdownRecord> = {
    phase: 'stopping-replicas',
    failedHosts: results
      .flatMap(({ name, error }) => (error === null ? [] : [{ name, error }]))
      .slice(0, MAX_FAILED_HOSTS),
    replicaBoots: boots.flatMap(({ name, bootId }) =>
      bootId !== null && replicas.has(name) ? [{ name, bootId }] : [],
    ),
  };
  await updateShutdown(deps, { ...found, changes }, signal);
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

const endShutdown = async (deps: ShutdownDeps, found: Found, signal: AbortSignal): Promise<void> => {
  const { shutdown } = found;
  const afterGuests = deps.isWitness(shutdown) ? 'failed' : 'powered-on';
  const outcome = shutdown.phase === 'stopping-vms' ? 'interrupted' : afterGuests;
  await updateShutdown(deps, { ...found, changes: { phase: 'starting-vms', outcome } }, signal);
};

/** The leader records which nodes have returned, and finishes the shutdown when no VM is expected to start. */
const followPowerOn = async (
  deps: ShutdownDeps,
  { elapsedMs, ...found }: Found & { readonly elapsedMs: number },
  signal: AbortSignal,
): Promise<void> => {
  if (!deps.observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader)) return;
  const { shutdown } = found;
  const { missingNodes, pendingCount } = await deps.guests.observePowerOn(shutdown, signal);
  const mayWait = elapsedMs < deps.config.node.power_on_wait;
  const awaitedNodes = shutdown.awaitedNodes.filter((node) => mayWait && missingNodes.includes(node));
  const changes = { awaitedNodes, remainingVms: pendingCount };
  if (shutdown.awaitedNodes.length === 0 && pendingCount === 0) {
    const also = await deps.lock.planRelease(LOCK_ID, signal);
    await updateShutdown(deps, { ...found, changes: { ...changes, phase: 'finished' }, also }, signal);
  } else if (awaitedNodes.length < shutdown.awaitedNodes.length || pendingCount !== shutdown.remainingVms)
    await updateShutdown(deps, { ...found, changes }, signal);
};
