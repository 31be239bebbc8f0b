/** Starts, stops, pauses and resets a VM's QEMU process. The caller must hold the VM's lock. */

import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { getDefaultRouteMac } from '@quorate/core/networks/default-route';
import { needsClientRecords } from '@quorate/core/placement/devices';
import { bootMemoryBytes } from '@quorate/core/vms/guest-memory';
import { requireSourceIsOff } from '@quorate/core/vms/import-confirmation';
import { hasPassthrough } from '@quorate/core/vms/passthrough';
import { toQemuError } from '@quorate/core/vms/qemu-error';
import type { ProcessState, VmIso, VmSpec } from '@quorate/core/vms/vm';
import { findDisk } from '@quorate/core/vms/vm-disks';
import { isTimeout, raceAbort, withTimeout } from '@quorate/kit/abort';
import { FILES } from '@quorate/qemu/arguments';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { findFailedDisk } from '@quorate/qemu/disks';
import { addQemuOutput, describeExit } from '@quorate/qemu/exit-report';
import { buildQemuArguments } from '@quorate/qemu/hardware/command-line';
import { requireCpuFeatures } from '@quorate/qemu/hardware/cpu';
import { selectEmulator } from '@quorate/qemu/hardware/emulators';
import { resumeGuest } from '@quorate/qemu/migration';
import type { Qemu } from '@quorate/qemu/probe';
import { launchQemu, waitForProcessExit } from '@quorate/qemu/process';
import type { Qmp } from '@quorate/qemu/qmp';
import { describeDiskError, type ObservedState, toClaimedProcess } from './active-run';
import type { VmContext } from './deps';
import { DEVICES, getRequiredNetworkAccess, prepareDevices } from './devices/table';
import { waitForDiskLocks } from './disk-locks';
import { isPoolFull, poolFullError } from './full-pool';
import type { ManagedVm } from './managed-vm';
import { startSampling, trackBoot } from './periodic-tasks';
import { releaseRunResources } from './release-run';
import { waitForRestoreSource } from './restore-disks';
import { isWaitingForBackup, WAITING_FOR_BACKUP } from './restore-state';
import { takeStoredBitmaps } from './stored-bitmaps';

const LAUNCH_TIMEOUT_MS = 60_000;
/** The power button is pressed repeatedly, because a guest that is still booting ignores it. */
const PRESS_EVERY_MS = 2_000;
/** For a PCI device, QEMU allocates and pins all of the guest's memory before it responds. */
const PIN_MS_PER_GIB = 2_000;
/** QEMU retries a failed disk request in the background, and reports only another failure. */
const DISK_RETRY_WAIT_MS = 1_000;

/**
 * Returns this node's QEMU installation.
 *
 * @throws AppError `QEMU_MISSING` if QEMU is not installed.
 */
export const requireQemu = ({ qemu }: VmContext): Qemu => {
  if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'QEMU is not installed on this host' });
  return qemu;
};

type LaunchOptions = {
  readonly signal: AbortSignal;
  /** The exact QEMU machine type, such as "pc-q35-7.2", or null for the default. */
  readonly machineType?: string | null;
  /**
   * The exact size of the memory that the process will load from a migration or snapshot. Default: the size for a boot.
   */
  readonly memoryBytes?: number;
  /** True if the process receives its state from a migration. */
  readonly isIncoming?: boolean;
  /** True if `onStarted` passes the connection for the incoming migration. */
  readonly defersIncoming?: boolean;
  /** The ISO image to boot from. An incoming process uses the image that the migration mark names. */
  readonly bootIso?: VmIso | undefined;
  /** The NIC with the default route in the memory that the process will load. Default: as in the spec. */
  readonly defaultRouteMac?: string | null | undefined;
  /** Runs after QEMU has started with the guest paused. By default, the guest is resumed. */
  readonly onStarted?: (qmp: Qmp) => Promise<void>;
};

/**
 * Starts a QEMU process for the VM. If any step fails, no process is left running.
 *
 * @throws AppError `QEMU_MISSING`, `QEMU_FAILED` or `NODE_UNSCHEDULABLE`, or an error from preparing the devices or
 *   acquiring the claim.
 */
export const launch = async (
  vm: ManagedVm,
  spec: VmSpec,
  { signal, machineType = null, memoryBytes, isIncoming = false, onStarted, ...options }: LaunchOptions,
): Promise<void> => {
  const { context, dir } = vm;
  requireSourceIsOff(spec);
  const { system, accel, version } = selectEmulator(requireQemu(context), spec);
  if (spec.ha && context.claims === undefined)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `this host cannot provide the self-fencing that VM ${spec.name} requires`,
    });
  const bootIso = isIncoming ? vm.record.migration?.bootIso : options.bootIso;
  const network = getRequiredNetworkAccess(context, spec);
  const { defaultRouteMac = getDefaultRouteMac(spec.nics) } = options;
  const run = {
    // This name identifies the process in HA claims and in the watchdog, and must not contain a dot.
    name: `quorate-vm-${spec.name.replace('.', '_')}-${randomBytes(3).toString('hex')}`,
    boot: context.boot,
    spec,
    accel,
    bootIso,
    networkBackend: context.networks.backend,
    networkAccess: context.launcher.getNetworkAccess?.(network) ?? 'ip',
    defaultRouteMac,
  };
  const others = context.runs();
  vm.setTransientState('starting');
  let isLaunched = false;
  try {
    rmSync(join(dir, FILES.hostShutdownMarker), { force: true });
    // The record is flushed before QEMU starts, so that the next agent finds the process if this agent dies.
    await vm.save({
      spec,
      run,
      shutdown: undefined,
      ...vm.stateFields({ state: isIncoming ? 'migrating' : 'running' }),
    });
    // The source of a migration still uses the volumes, and its clients stay recorded until it exits.
    await (isIncoming ? context.activation.activate(spec) : fencePreviousRuns(vm, spec, signal));
    if (spec.ha && !isIncoming) {
      const tool = createDiskTool(dirname(requireQemu(context).img));
      await waitForDiskLocks(context, spec, {
        tool,
        signal,
        report: (detail) => void vm.trySave({ detail }),
      });
    }
    await waitForRestoreSource(vm, spec, signal);
    const devices = await prepareDevices({ context, dir, spec, accel, bootIso, isIncoming, signal });
    const { writableVolumes, readOnlyVolumes, hostDevices } = devices;
    const needsActivation = DEVICES.some((device) => device.needsActivation?.(spec));
    const loadBitmaps = await takeStoredBitmaps(vm, { spec, isIncoming });
    const startsImmediately = !(onStarted || loadBitmaps || spec.ha || needsClientRecords(spec) || needsActivation);
    const command = [
      system,
      ...buildQemuArguments({
        spec: { ...spec, memoryBytes: memoryBytes ?? bootMemoryBytes({ accel, version }, spec) },
        accel,
        deviceArgs: devices.args,
        trailingArgs: devices.trailingArgs,
        machineType,
        isIncoming,
        defersIncoming: options.defersIncoming,
        startsImmediately,
      }),
    ];
    const writablePaths = writableVolumes.flatMap((volume) =>
      getBlockDriver(volume).listWritablePaths(context.getPath(volume)),
    );
    const sandbox = { network, writablePaths, hostDevices };
    const qmp = await context.fencing.record(run, [...writableVolumes, ...readOnlyVolumes], async () => {
      const request = { spec, name: run.name, dir, command, sandbox, others, signal };
      const qemuProcess = await launchQemu(context.launcher, request);
      isLaunched = true;
      const monitor = qemuProcess && (await waitForFirstResponse(vm.attach(qemuProcess, run), spec, signal));
      if (monitor === null) throw new AppError('QEMU_FAILED', { message: 'QEMU has exited' });
      return monitor;
    });
    await requireCpuFeatures(qmp, spec);
    for (const device of DEVICES) await device.activate?.(context, run, signal);
    for (const device of DEVICES) await device.attach?.(vm, qmp, spec);
    await loadBitmaps?.(qmp);
    if (!startsImmediately) await (onStarted === undefined ? claimAndResume(vm, signal) : onStarted(qmp));
    startSampling(vm);
    if (!isIncoming) trackBoot(vm);
  } catch (error) {
    // Before QEMU is launched, the log still belongs to the previous run.
    throw await rollBackLaunch(vm, spec, isLaunched ? await explainFailure(vm, run, error) : error);
  } finally {
    vm.setTransientState(null);
  }
  // QEMU's events were ignored during the start.
  vm.refreshStateInBackground();
};

/**
 * Waits for QEMU's first response. A connected socket is not enough, because QEMU listens before it opens the disks.
 */
const waitForFirstResponse = async (
  connected: Promise<Qmp | null>,
  spec: VmSpec,
  callerSignal: AbortSignal,
): Promise<Qmp | null> => {
  const pinMs = hasPassthrough(spec, 'pci') ? Math.ceil(spec.memoryBytes / 2 ** 30) * PIN_MS_PER_GIB : 0;
  const signal = withTimeout(callerSignal, LAUNCH_TIMEOUT_MS + pinMs);
  const qmp = await raceAbort(connected, signal);
  await qmp?.run('query-status', {}, { signal, timeoutMs: null });
  return qmp;
};

/** Adds QEMU's output during this start, or its exit reason, to an error that came from QEMU. */
const explainFailure = async (
  { activeRun, dir }: ManagedVm,
  run: { readonly name: string; readonly spec: VmSpec },
  error: unknown,
): Promise<unknown> => {
  if (!isAppError(error, 'QEMU_FAILED')) return error;
  // If QEMU is exiting by itself, it may not have written the reason yet.
  const hasExited = activeRun === null || (await waitForProcessExit(activeRun.process, 200));
  if (!hasExited) return addQemuOutput(error, dir, 0);
  const reason = await describeExit(dir, { run: run.name, aliveAtBytes: 0 });
  return toQemuError(`VM ${run.spec.name} failed to start: ${reason}`);
};

/** Cleans up after a failed start, and returns `error` for the caller to throw. */
const rollBackLaunch = async (vm: ManagedVm, spec: VmSpec, error: unknown): Promise<unknown> => {
  const stopped = { state: 'stopped', detail: errorChain(error)[0] ?? null } as const;
  if (vm.activeRun !== null) await vm.terminate(stopped);
  else if (vm.record.run !== null) await releaseRunResources(vm, spec);
  await vm.trySave({ ...vm.stateFields(stopped), run: null });
  return error;
};

/** Resumes the guest of a new process, after acquiring the claim if the VM needs one. */
const claimAndResume = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  const qmp = vm.requireMonitor('the QEMU process has exited');
  await acquireExclusiveUse(vm, signal);
  await resumeGuest(qmp, signal);
};

/** Blocklists the storage clients of the VM's earlier processes. Throws `POOL_UNUSABLE`, `IN_USE` or `VM_BUSY`. */
export const fencePreviousRuns = ({ context }: ManagedVm, spec: VmSpec, signal: AbortSignal): Promise<void> =>
  context.fencing.fence(spec, async () => context.claims?.verify(spec, signal));

/** Acquires the claim of a new process, and checks that the storage has no client of another process of the VM. */
export const acquireExclusiveUse = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  await acquireClaim(vm, signal);
  if (vm.activeRun !== null) await vm.context.fencing.requireNoOtherRun(vm.activeRun.run);
};

/** Acquires the claim (HA lease) for an HA VM's process. Does nothing for other VMs. */
export const acquireClaim = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  if (vm.activeRun?.run.spec.ha !== true) return;
  const { run, process } = vm.activeRun;
  await vm.context.claims?.hold(run.spec, toClaimedProcess(vm, process, run.name), signal);
};

/**
 * Starts the VM. If the VM is already running, only its spec is updated.
 *
 * @throws AppError `VM_STATE` if the VM has a process that is neither running nor panicked, or any error of `launch`.
 */
export const start = async (
  vm: ManagedVm,
  { spec, bootIso }: { readonly spec: VmSpec } & Pick<LaunchOptions, 'bootIso'>,
  signal: AbortSignal,
): Promise<void> => {
  const { state } = vm.status();
  if (state === 'running') return vm.save({ spec });
  // QEMU would resume a panicked guest where it stopped, so the process is replaced.
  if (state === 'panicked') await vm.terminate({ state: 'stopped' });
  if (vm.activeRun?.exitHandled === null) vm.throwInvalidState('resume the VM, or stop it first');
  await vm.activeRun?.exitHandled;
  await launch(vm, spec, { signal, bootIso });
};

type StopOptions = {
  readonly waitMs: number;
  readonly isForced: boolean;
  /** Overrides the VM's status, which shows only `migrating` during a migration. */
  readonly state?: ProcessState;
  /** The state to record afterward. Default: `stopped`. */
  readonly exitState?: ObservedState;
};

/**
 * Sends an ACPI shutdown request and waits up to `waitMs` for the guest. With `isForced`, the process is then
 * terminated.
 *
 * @throws AppError `VM_SHUTDOWN_TIMEOUT` if the guest keeps running, or `VM_STATE` if it cannot receive the request. A
 *   forced stop throws neither.
 */
export const stop = async (
  vm: ManagedVm,
  { waitMs, isForced, state = vm.status().state, exitState = { state: 'stopped' } }: StopOptions,
  signal: AbortSignal,
): Promise<void> => {
  // A guest that responds to this request only after `waitMs` must not start again because of a canceled shutdown.
  if (vm.record.shutdown?.isComplete === false) await vm.trySave({ shutdown: undefined });
  const canShutDown = state === 'running' || state === 'paused';
  if (canShutDown && waitMs > 0) await requestShutdown(vm, { waitMs, exitState }, signal);
  if (vm.activeRun !== null && !isForced && state !== 'panicked') {
    if (!canShutDown) vm.throwInvalidState('a graceful shutdown is not possible, so the VM can only be powered off');
    throw new AppError('VM_SHUTDOWN_TIMEOUT', {
      message: `VM ${vm.record.spec.name} is still running ${Math.round(waitMs / 1_000)} s after the ACPI shutdown request`,
    });
  }
  await vm.terminate(exitState);
  vm.setTransientState(null);
  if (vm.record.state !== exitState.state || vm.record.run !== null) await vm.setState(exitState, { run: null });
};

/**
 * Prepares a forced stop: aborts the operations ahead of it, and terminates the process if `waitMs` is 0. It does not
 * wait for the VM's lock, because the lock's holder may be waiting for a QEMU that never responds.
 *
 * @throws AppError `JOB_LEASE_LOST` for an outdated fencing token, or `TIMEOUT` if the process does not exit.
 */
export const interruptForForcedStop = async (
  vm: ManagedVm,
  {
    fence,
    waitMs,
    exitState = { state: 'stopped' },
  }: Pick<StopOptions, 'exitState' | 'waitMs'> & { readonly fence: string },
): Promise<void> => {
  vm.checkFence(fence);
  vm.interrupt('was powered off');
  const { migration } = vm.record;
  if (migration !== null) vm.record = { ...vm.record, migration: { ...migration, isRunning: false } };
  if (waitMs === 0) await vm.terminate(exitState);
};

const requestShutdown = async (
  vm: ManagedVm,
  { waitMs, exitState }: { readonly waitMs: number; readonly exitState: ObservedState },
  callerSignal: AbortSignal,
): Promise<void> => {
  const { activeRun } = vm;
  const qmp = activeRun?.qmp;
  if (activeRun === null || !qmp) return;
  const signal = withTimeout(callerSignal, Math.min(waitMs, 2 ** 31 - 1));
  const press = (): void => void qmp.run('system_powerdown').catch(() => undefined);
  const requestedExit = { ...exitState };
  activeRun.requestedExit ??= requestedExit;
  if (vm.record.state === 'paused') void resumeGuest(qmp).catch(() => undefined);
  press();
  let timer = setTimeout(function repeat() {
    press();
    timer = setTimeout(repeat, PRESS_EVERY_MS);
  }, PRESS_EVERY_MS);
  try {
    await vm.waitForExit(signal);
  } catch (error) {
    if (activeRun.requestedExit === requestedExit) activeRun.requestedExit = null;
    if (callerSignal.aborted || !isTimeout(error)) throw error;
  } finally {
    clearTimeout(timer);
  }
};

const requireMonitorInState = (vm: ManagedVm, states: readonly string[], reason: string): Qmp => {
  // QEMU would execute the command at an arbitrary time after the operation has failed.
  if (isWaitingForBackup(vm)) vm.throwInvalidState(WAITING_FOR_BACKUP);
  return states.includes(vm.status().state) ? vm.requireMonitor(reason) : vm.throwInvalidState(reason);
};

/**
 * Resets the guest, like a hardware reset button, and lets it run.
 *
 * @throws AppError `VM_STATE` unless the VM is running, paused or panicked.
 */
export const reset = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  const qmp = requireMonitorInState(
    vm,
    ['running', 'paused', 'panicked'],
    'only a running, paused or panicked VM can be reset',
  );
  let isReset = false;
  const unlisten = qmp.listen((event) => {
    isReset ||= event === 'RESET';
  });
  try {
    await qmp.run('system_reset', {}, { signal });
    // QEMU responds before it has performed the reset, and a paused guest does not resume automatically afterward.
    await qmp.until(async () => isReset || null, { signal, everyMs: 1_000 });
  } finally {
    unlisten();
  }
  await resumeGuest(qmp);
  await vm.refreshState(signal);
};

/**
 * Pauses the guest.
 *
 * @throws AppError `VM_STATE` unless the VM is running or already paused, or the errors of `waitForRestoreSource`.
 */
export const pause = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  if (vm.status().state === 'running') await waitForRestoreSource(vm, vm.record.spec, signal);
  await requireMonitorInState(vm, ['running', 'paused'], 'only a running VM can be paused').run('stop', {}, { signal });
  const status = await vm.refreshState(signal);
  // The space guard has paused the guest at the same time, and would resume it later.
  if (status === 'paused' && vm.record.state === 'out-of-space') await vm.setState({ state: 'paused' });
};

/**
 * Resumes a guest that was paused manually or by a disk error.
 *
 * @throws AppError `POOL_FULL` if the pool that paused the guest is still full, `QEMU_FAILED` if a disk error pauses
 *   the guest again, or `VM_STATE` if the VM cannot be resumed.
 */
export const resume = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  const reason =
    vm.status().state === 'panicked'
      ? 'reset or stop the VM instead'
      : 'only a VM that was paused manually or by a disk error can be resumed';
  const qmp = requireMonitorInState(vm, ['running', 'paused', 'out-of-space', 'io-error'], reason);
  const volume =
    vm.record.state === 'out-of-space' ? findDisk(vm.record.spec, (await findFailedDisk(qmp)).slot)?.volume : undefined;
  if (volume !== undefined && (await isPoolFull(vm, volume)))
    throw poolFullError(vm, `storage pool ${volume.pool.name} is still full`);
  for (const disk of vm.record.state === 'running' ? [] : vm.record.spec.disks)
    if (await vm.context.spaceGuard.isLow(disk.volume))
      throw poolFullError(vm, `the remaining space in storage pool ${disk.volume.pool.name} is reserved for etcd`);
  if (vm.record.state !== 'running' && vm.context.spaceGuard.isCrowding(vm.record.spec))
    throw poolFullError(vm, 'the remaining space in the storage pool is reserved for the VMs of other projects');
  const hadDiskError = vm.record.state === 'out-of-space' || vm.record.state === 'io-error';
  await resumeGuest(qmp, signal);
  if (hadDiskError && (await vm.refreshState(signal)) === 'running')
    await vm.context.clock.sleep(DISK_RETRY_WAIT_MS, signal);
  if ((await vm.refreshState(signal)) !== 'io-error') return;
  const { state, detail = null } = await describeDiskError(qmp, vm.activeRun);
  await vm.trySave({ detail });
  const message = `VM ${vm.record.spec.name} was paused again: ${detail}`;
  if (state === 'out-of-space') throw poolFullError(vm, message);
  throw new AppError('QEMU_FAILED', { message, hint: 'Repair the storage, then resume the VM again.' });
};
