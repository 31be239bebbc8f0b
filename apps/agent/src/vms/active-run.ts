/**
 * Describes the running QEMU process of a VM (its "run") for `ManagedVm`: what the agent tracks about the process, and
 * how QEMU's states map to VM states.
 */

import { getDefaultRouteMac } from '@quorate/core/networks/default-route';
import { hasOverlayNic } from '@quorate/core/vms/network-backend';
import type { ProcessState, VmSpec, VmStatus } from '@quorate/core/vms/vm';
import { findDifferingSlots, findDisk } from '@quorate/core/vms/vm-disks';
import type { VmSample } from '@quorate/core/vms/vm-sample';
import { pickVmSettings } from '@quorate/core/vms/vm-settings';
import { isSameVmConfig } from '@quorate/qemu/arguments';
import { findFailedDisk } from '@quorate/qemu/disks';
import { addQemuOutput, logSize } from '@quorate/qemu/exit-report';
import { isAwaitingKvm } from '@quorate/qemu/hardware/emulators';
import type { QemuProcess } from '@quorate/qemu/process';
import type { Qmp } from '@quorate/qemu/qmp';
import type { ClaimedProcess, VmContext } from './deps';
import type { GuestAgent } from './guest-agent';
import type { LocalVmRecord } from './record';

/**
 * Maps QEMU's run states (`RunState` in the QMP reference) to VM states. `io-error` and `shutdown` are handled
 * separately. `save-vm` and `restore-vm` are not listed, because QEMU answers no query while they last.
 */
const QEMU_STATES: Readonly<Record<string, ObservedState>> = {
  running: { state: 'running' },
  paused: { state: 'paused' },
  prelaunch: { state: 'paused', detail: 'the guest was reset and has not run since' },
  suspended: { state: 'paused', detail: 'the guest has suspended itself to RAM' },
  debug: { state: 'paused', detail: 'a debugger has stopped the guest' },
  colo: { state: 'paused' },
  'guest-panicked': { state: 'panicked', needsReport: true },
  watchdog: { state: 'panicked', detail: "the guest's watchdog expired", needsReport: true },
  'internal-error': { state: 'panicked', detail: 'the hypervisor could not continue the guest', needsReport: true },
  inmigrate: { state: 'migrating' },
  'finish-migrate': { state: 'migrating' },
  postmigrate: { state: 'migrating' },
};

/** The run states through which a process passes while a snapshot saves its memory. */
const SAVING_STATES = ['running', 'paused', 'finish-migrate', 'postmigrate'];

/** A state to record. `needsReport` marks a change that nobody requested, which must be reported to a replica. */
export type ObservedState = {
  readonly state: ProcessState;
  readonly detail?: string | null;
  readonly isHostFault?: boolean;
  readonly needsReport?: boolean;
  /** When the state began. Default: now. */
  readonly since?: string | undefined;
};

/** The names of the dirty bitmaps of one disk. `stamp` identifies the state of the disk's file. */
export type ExportedBitmaps = { readonly slot: number; readonly stamp: string; readonly names: readonly string[] };

/** A QEMU process that the agent is tracking. */
export type ActiveRun = {
  unresponsiveSince?: string | undefined;
  readonly process: QemuProcess;
  /** A change that is applied to the running process replaces this value. */
  run: NonNullable<LocalVmRecord['run']>;
  /** The last two metric samples, latest first. */
  samples: readonly VmSample[];
  /** Aborted when the process has exited or the agent stops. */
  readonly tracking: AbortController;
  /** The monitor connection, or null until it is connected. */
  qmp: Qmp | null;
  /** Absent until the process has started. */
  guestAgent?: GuestAgent;
  /** True while VMs with a higher start order wait for this guest. */
  isBooting?: boolean;
  /** The number of metric samples during which the guest was running. The seed device counts them. */
  runningSamples?: number;
  stall?: VmStatus['stall'];
  /** QEMU's reason for the latest disk error, such as "Permission denied". QEMU reports it only in an event. */
  diskErrorReason?: string;
  /** The size of QEMU's log when QEMU last responded. Null until then. */
  aliveAtBytes: number | null;
  /** Set when the guest has shut down. Resolves to the bitmaps that QEMU has copied to files. */
  bitmapExport?: Promise<readonly ExportedBitmaps[]>;
  /** The state to record when the process exits, or null if no stop was requested. */
  requestedExit: ObservedState | null;
  /** Resolves when the exit has been recorded. Null until the exit is detected. */
  exitHandled: Promise<void> | null;
};

/** Returns the fields of a VM's status that describe its process, and how the process differs from the spec. */
export const compareWithRun = (activeRun: ActiveRun | null, spec: VmSpec, { qemu, networks }: VmContext) => {
  if (activeRun === null) return { isRestartNeeded: false };
  const { run } = activeRun;
  const pendingDiskSlots = findDifferingSlots(run.spec, spec);
  const isRouteMoved = run.defaultRouteMac !== getDefaultRouteMac(spec.nics);
  const isRestartNeeded = !isSameVmConfig(run.spec, spec) || isRouteMoved || isAwaitingKvm(qemu, run);
  const { cpus, memoryBytes } = run.spec;
  const nics = networks.describeNics(run);
  return {
    isRestartNeeded,
    ...(isRestartNeeded && { running: { cpus, memoryBytes, ...pickVmSettings(run.spec) } }),
    ...(pendingDiskSlots && { pendingDiskSlots }),
    ...(hasOverlayNic(run.spec) && { networkBackend: run.networkBackend }),
    ...(nics.length > 0 && { nics }),
    ...(activeRun.isBooting && { isBooting: true }),
    ...(activeRun.stall && { stall: activeRun.stall }),
    ...(run.bootIso && { bootIso: run.bootIso.image }),
  };
};

/** Describes a VM's process for its claim. `name` is the name of the run. */
export const toClaimedProcess = (
  vm: { readonly activeRun: ActiveRun | null; readonly context: VmContext; readonly dir: string },
  process: QemuProcess,
  name: string,
): ClaimedProcess => ({
  ...process,
  name,
  dir: vm.dir,
  onResumed: () => {
    vm.activeRun?.guestAgent?.checkClock();
    vm.context.onStatusChange();
  },
});

/** Returns the VM state for one of QEMU's run states, or undefined if there is none. */
export const observeState = async (
  qmp: Qmp,
  activeRun: ActiveRun | null,
  status: string,
): Promise<ObservedState | undefined> =>
  status === 'io-error' ? describeDiskError(qmp, activeRun) : QEMU_STATES[status];

/** Returns true if a snapshot or the space guard has caused QEMU's run state, so the VM keeps its state. */
export const isCausedByAgent = (status: string, { run, state, migration }: LocalVmRecord): boolean => {
  if (run?.isSavingMemory === true && SAVING_STATES.includes(status)) return true;
  // A migration that has failed in its final pause can leave a paused guest in `postmigrate`.
  return state === 'out-of-space' && (status === 'paused' || (status === 'postmigrate' && migration === null));
};

/** Returns the state of a VM that QEMU has paused after a disk error, with the affected volume or pool. */
export const describeDiskError = async (qmp: Qmp, activeRun: ActiveRun | null): Promise<ObservedState> => {
  const { slot, isFull } = await findFailedDisk(qmp);
  const volume = activeRun === null ? undefined : findDisk(activeRun.run.spec, slot)?.volume;
  const reason = activeRun?.diskErrorReason === undefined ? '' : `: ${activeRun.diskErrorReason}`;
  if (volume === undefined)
    return { state: 'io-error', detail: `one of the VM's files cannot be read${reason}`, needsReport: true };
  if (isFull) return { state: 'out-of-space', detail: `storage pool ${volume.pool.name} is full`, needsReport: true };
  return {
    state: 'io-error',
    detail: `I/O error on volume ${volume.name} in storage pool ${volume.pool.name}${reason}`,
    needsReport: true,
  };
};

/** Runs an operation on a VM. If it fails with `QEMU_FAILED`, adds what the VM's process has logged in the meantime. */
export const withQemuOutput = async <T>(
  { activeRun, dir }: { readonly activeRun: ActiveRun | null; readonly dir: string },
  operation: () => Promise<T>,
): Promise<T> => {
  if (activeRun === null) return operation();
  const fromByte = logSize(dir);
  try {
    return await operation();
  } catch (error) {
    // After a requested exit, the log may belong to a new process.
    throw activeRun.requestedExit === null ? await addQemuOutput(error, dir, fromByte) : error;
  }
};

/** Adds to a status since when the VM has been `unresponsive`, because its record has only the previous state. */
export const dateStatus = (activeRun: ActiveRun | null, { clock }: VmContext, status: VmStatus): VmStatus => {
  if (activeRun === null) return status;
  if (status.state !== 'unresponsive') activeRun.unresponsiveSince = undefined;
  else activeRun.unresponsiveSince ??= new Date(clock.now()).toISOString();
  return { ...status, since: activeRun.unresponsiveSince ?? status.since };
};

/** A guest that resumes after a live migration has been running since before that migration. */
export const keepUptime = (observed: ObservedState | undefined, { migration }: LocalVmRecord) =>
  observed?.state === 'running' ? { ...observed, since: migration?.runningSince } : observed;
