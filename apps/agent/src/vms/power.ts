/** Beginning, finding again and ending the process of a machine. Each of these is called in the machine's turn. */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { bootMemoryBytes } from '@quorate/core/compute/guest-memory';
import type { ProcessState, VmSpec } from '@quorate/core/compute/vm';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { isTimeout, raceAbort, withTimeout } from '@quorate/kit/abort';
import { FILES, qemuArguments } from '@quorate/qemu/arguments';
import { basesOf } from '@quorate/qemu/disk-chain';
import { failedDisk } from '@quorate/qemu/disks';
import { describeExit, lastOutput } from '@quorate/qemu/exit-report';
import { resumeGuest } from '@quorate/qemu/migration';
import type { Qemu } from '@quorate/qemu/probe';
import { findQemu, isGoneWithin, launchQemu } from '@quorate/qemu/process';
import type { Qmp } from '@quorate/qemu/qmp';
import { isPoolFull, poolFullError } from './full-pool';
import type { Machine } from './machine';
import type { Surroundings } from './needs';

const LAUNCH_MS = 60_000;
/** What an agent that begins waits for a process to answer; one that does not is followed all the same. */
const ADOPT_MS = 1_000;
/** A guest that is still booting does not hear the button. */
const PRESS_EVERY_MS = 2_000;
const AGAIN_EVERY_MS = 15_000;
const AGAIN_FOR_MS = 600_000;

/** Throws QEMU_MISSING. */
export const qemuOf = ({ qemu }: Surroundings): Qemu => {
  if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'QEMU is not installed on this node' });
  return qemu;
};

type How = {
  readonly signal: AbortSignal;
  readonly board?: string | null;
  /** The exact size of the memory that the process will load from a migration or snapshot. Default: the size for a boot. */
  readonly memoryBytes?: number;
  readonly isIncoming?: boolean;
  /** What is done with the process, which has run nothing yet. Default: the guest is let run. */
  readonly andThen?: (qmp: Qmp) => Promise<void>;
};

/** Begins a process. Whatever fails, none is left. */
export const launch = async (
  machine: Machine,
  spec: VmSpec,
  { signal, board = null, memoryBytes, isIncoming = false, andThen }: How,
): Promise<void> => {
  const { around, dir } = machine;
  const { system, accel, version } = qemuOf(around);
  if (spec.ha && around.claims === undefined)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `this node cannot hold the HA lease that VM ${spec.name} requires`,
    });
  const run = { name: `quorate-vm-${spec.name}-${randomBytes(3).toString('hex')}`, boot: around.boot, spec };
  const disks = spec.disks.map(({ volume }) => around.pathOf(volume));
  const others = around.runs();
  machine.passing = 'starting';
  let isLaunched = false;
  try {
    rmSync(join(dir, FILES.hostStops), { force: true });
    // The record is flushed before QEMU starts, so that the next agent finds the process if this agent dies.
    await machine.save({ spec, run, ...machine.stated({ state: isIncoming ? 'migrating' : 'running' }) });
    const bases = await basesOf(spec, around.pathOf);
    // A guest that is migrated here keeps the seed that it booted with.
    if (!isIncoming) await around.updateSeed(spec, signal);
    const { args } = await around.networks.connect(spec, { dir, uid: null }, signal);
    signal.throwIfAborted();
    const runsAtOnce = andThen === undefined && !spec.ha;
    const sized = { ...spec, memoryBytes: memoryBytes ?? bootMemoryBytes({ accel, version }, spec.memoryBytes) };
    const command = [
      system,
      ...qemuArguments({
        spec: sized,
        accel,
        pathOf: around.pathOf,
        bases,
        network: args,
        board,
        isIncoming,
        runsAtOnce,
      }),
    ];
    const found = await launchQemu(around.launcher, { spec, name: run.name, dir, command, disks, others, signal });
    isLaunched = true;
    const qmp = found === null ? null : await answering(machine.follow(found, run), signal);
    if (qmp === null) throw new AppError('QEMU_FAILED', { message: 'QEMU has exited' });
    if (!runsAtOnce) await (andThen === undefined ? letRun(machine, signal) : andThen(qmp));
    machine.keepWatch();
  } catch (error) {
    // Until the launch, the log is that of the previous run.
    throw await takeBack(machine, spec, isLaunched ? await explainFailure(machine, run, error) : error);
  } finally {
    machine.passing = null;
  }
  // Its events were passed over until now.
  machine.lookSoon();
};

/** That the socket accepts proves nothing: QEMU listens before it opens the disks. */
const answering = async (connected: Promise<Qmp | null>, outer: AbortSignal): Promise<Qmp | null> => {
  const signal = withTimeout(outer, LAUNCH_MS);
  const qmp = await raceAbort(connected, signal);
  await qmp?.run('query-status', {}, { signal, timeoutMs: null });
  return qmp;
};

/** Adds what QEMU wrote during this start, or how it ended, to an error that came from QEMU. */
const explainFailure = async (
  { live, dir }: Machine,
  run: { readonly name: string; readonly spec: VmSpec },
  error: unknown,
): Promise<unknown> => {
  if (!isAppError(error, 'QEMU_FAILED')) return error;
  // If it is ending by itself, it may not have said why yet.
  const hasEnded = live === null || (await isGoneWithin(live.process, 200));
  const reason = hasEnded ? await describeExit(dir, { run: run.name, aliveAtBytes: 0 }) : await lastOutput(dir);
  return reason === null
    ? error
    : new AppError('QEMU_FAILED', { message: `VM ${run.spec.name} failed to start: ${reason}` });
};

const takeBack = async (machine: Machine, spec: VmSpec, error: unknown): Promise<unknown> => {
  const stopped = { state: 'stopped', detail: errorChain(error)[0] ?? null } as const;
  if (machine.live !== null) await machine.end(stopped);
  else if (machine.record.run !== null) await machine.release(spec);
  await machine.note({ ...machine.stated(stopped), run: null });
  return error;
};

/** Lets the guest of a new process run, under its claim if it needs one. */
const letRun = async (machine: Machine, signal: AbortSignal): Promise<void> => {
  const qmp = machine.monitor('the QEMU process has exited');
  await claim(machine, signal);
  await resumeGuest(qmp, signal);
};

/** Takes the claim of a machine that needs one. */
export const claim = async ({ live, around, dir }: Machine, signal: AbortSignal): Promise<void> => {
  if (live?.run.spec.ha === true)
    await around.claims?.hold(live.run.spec, { ...live.process, name: live.run.name, dir }, signal);
};

/** Finds the process that a record tells of. Resolves to true for a machine that is to start again: the host went down while it ran. */
export const adopt = async (machine: Machine): Promise<boolean> => {
  const { around, record, dir } = machine;
  const { run } = record;
  if (run === null) return false;
  const isSameBoot = run.boot === around.boot;
  const found = isSameBoot ? await findQemu(dir) : null;
  if (found === null) {
    await machine.release(run.spec);
    const isDue = !isSameBoot && !run.spec.ha && record.move === null;
    // Its record stays as it is, in case the power fails again.
    if (isDue) machine.passing = 'starting';
    else if (isSameBoot) await machine.afterRun(await machine.death(run.name, null));
    else await machine.become({ state: 'stopped', detail: 'the VM stopped because its node went down' }, { run: null });
    return isDue;
  }
  machine.passing = 'unresponsive';
  // One that is being brought here has no claim yet.
  if (run.spec.ha && record.move?.role !== 'target') around.claims?.resume(run.spec, { ...found, name: run.name, dir });
  const look = async (): Promise<void> => {
    const qmp = await machine.follow(found, run);
    if (qmp === null) return;
    machine.keepWatch();
    if ((await machine.look()) !== 'prelaunch' || machine.record.move !== null) return;
    // The agent died in the middle of a start. Nobody knows whether it had got the claim.
    await (run.spec.ha
      ? machine.end({ state: 'stopped', detail: 'the VM was interrupted while starting', isNews: true })
      : qmp.run('cont'));
  };
  await raceAbort(look(), withTimeout(undefined, ADOPT_MS)).catch(() => undefined);
  return false;
};

/** Starts what ran when the host went down, in the order given. A file server or a bridge may come later than the host: what fails is tried again for a while. */
export const startAllAgain = async ({ clock, signal }: Surroundings, machines: readonly Machine[]): Promise<void> => {
  const untilMs = clock.monotonic() + AGAIN_FOR_MS;
  let due = machines;
  for (let restMs = 500; due.length > 0; restMs = Math.min(2 * restMs, AGAIN_EVERY_MS)) {
    const isLast = clock.monotonic() > untilMs;
    const left: Machine[] = [];
    for (const machine of due)
      if (!(await machine.inTurn(null, signal, (mine) => startAgain(machine, isLast, mine)).catch(() => true)))
        left.push(machine);
    due = left;
    if (due.length > 0) await clock.sleep(restMs, signal);
  }
};

/** False: it is to be tried again. Somebody may have seen to it since. */
const startAgain = async (machine: Machine, isLast: boolean, signal: AbortSignal): Promise<boolean> => {
  const { run, spec } = machine.record;
  if (run === null || machine.live !== null) return true;
  try {
    await launch(machine, spec, { signal });
    await machine.note({ detail: 'the VM was restarted after its node rebooted', isNews: true });
    machine.tell();
    return true;
  } catch (error) {
    machine.passing = null;
    const detail = `the VM failed to start after its node rebooted${isLast ? '' : ' (retrying)'}: ${errorChain(error)[0]}`;
    if (isLast && !signal.aborted) await machine.become({ state: 'crashed', detail, isNews: true }, { run: null });
    else await machine.note({ ...machine.stated({ state: 'stopped', detail }), run });
    return isLast;
  }
};

export const start = async (machine: Machine, spec: VmSpec, signal: AbortSignal): Promise<void> => {
  const { state } = machine.status();
  if (state === 'running') return machine.save({ spec });
  // QEMU would let a panicked guest go on where it was.
  if (state === 'panicked') await machine.end({ state: 'stopped' });
  if (machine.live?.gone === null) machine.refuse('resume the VM, or stop it first');
  await machine.live?.gone;
  await launch(machine, spec, { signal });
};

/** `state`: what it was doing, where its status does not say. */
type Stopping = { readonly waitMs: number; readonly isForced: boolean; readonly state?: ProcessState };

export const stop = async (
  machine: Machine,
  { waitMs, isForced, state = machine.status().state }: Stopping,
  signal: AbortSignal,
): Promise<void> => {
  const canHear = state === 'running' || state === 'paused';
  if (canHear && waitMs > 0) await pressButton(machine, waitMs, signal);
  if (machine.live !== null && !isForced && state !== 'panicked') {
    if (!canHear) machine.refuse('a graceful shutdown is not possible, so the VM can only be powered off');
    throw new AppError('VM_SHUTDOWN_TIMEOUT', {
      message: `VM ${machine.record.spec.name} is still running ${Math.round(waitMs / 1_000)} s after the ACPI shutdown request`,
    });
  }
  await machine.end({ state: 'stopped' });
  machine.passing = null;
  if (machine.record.state !== 'stopped' || machine.record.run !== null)
    await machine.become({ state: 'stopped' }, { run: null });
};

const pressButton = async (machine: Machine, waitMs: number, outer: AbortSignal): Promise<void> => {
  const { live } = machine;
  const qmp = live?.qmp;
  if (live === null || !qmp) return;
  const signal = withTimeout(outer, Math.min(waitMs, 2 ** 31 - 1));
  const press = (): void => void qmp.run('system_powerdown').catch(() => undefined);
  const asked = { state: 'stopped' } as const;
  live.asked ??= asked;
  if (machine.record.state === 'paused') void resumeGuest(qmp).catch(() => undefined);
  press();
  let again = setTimeout(function repeat() {
    press();
    again = setTimeout(repeat, PRESS_EVERY_MS);
  }, PRESS_EVERY_MS);
  try {
    await machine.untilGone(signal);
  } catch (error) {
    if (live.asked === asked) live.asked = null;
    if (outer.aborted || !isTimeout(error)) throw error;
  } finally {
    clearTimeout(again);
  }
};

const monitorIf = (machine: Machine, states: readonly string[], wish: string): Qmp =>
  states.includes(machine.status().state) ? machine.monitor(wish) : machine.refuse(wish);

export const reset = async (machine: Machine, signal: AbortSignal): Promise<void> => {
  const qmp = monitorIf(
    machine,
    ['running', 'paused', 'panicked'],
    'only a running, paused or panicked VM can be reset',
  );
  let isReset = false;
  const unlisten = qmp.listen((event) => {
    isReset ||= event === 'RESET';
  });
  try {
    await qmp.run('system_reset', {}, { signal });
    // It answers before it has done so, and one that stood still does not go on by itself.
    await qmp.until(async () => isReset || null, { everyMs: 1_000 });
  } finally {
    unlisten();
  }
  await resumeGuest(qmp);
  await machine.look(signal);
};

export const pause = async (machine: Machine, signal: AbortSignal): Promise<void> => {
  await monitorIf(machine, ['running', 'paused'], 'only a running VM can be paused').run('stop', {}, { signal });
  await machine.look(signal);
};

export const resume = async (machine: Machine, signal: AbortSignal): Promise<void> => {
  const wish =
    machine.status().state === 'panicked'
      ? 'reset or stop the VM instead'
      : 'only a VM that was paused manually or by a disk error can be resumed';
  const qmp = monitorIf(machine, ['running', 'paused', 'out-of-space', 'io-error'], wish);
  const volume =
    machine.record.state === 'out-of-space'
      ? machine.live?.run.spec.disks[(await failedDisk(qmp)).index]?.volume
      : undefined;
  if (volume !== undefined && (await isPoolFull(machine, volume)))
    throw poolFullError(machine, `storage pool ${volume.pool.name} is still full`);
  await resumeGuest(qmp, signal);
  await machine.look(signal);
};
