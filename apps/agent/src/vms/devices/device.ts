/**
 * The interface between a node's VM operations and the types of devices, which `table.ts` lists. See "Devices" in
 * ../DESIGN.md.
 */
import type { SnapshotMemory, VmIso, VmSpec, Volume } from '@quorate/core/vms/vm';
import type { NetworkAccess } from '@quorate/qemu/launcher';
import type { Qmp } from '@quorate/qemu/qmp';
import type { ActiveRun } from '../active-run';
import type { VmContext } from '../deps';
import type { LocalVmRecord } from '../record';

/** The part of `ManagedVm` that devices use. They cannot import the class, because the class releases them. */
export type DeviceVm = {
  readonly context: VmContext;
  readonly dir: string;
  readonly record: LocalVmRecord;
  readonly activeRun: ActiveRun | null;
  readonly transientState: string | null;
  readonly isIdle: boolean;
  readonly save: (change: Partial<LocalVmRecord>) => Promise<void>;
  readonly trySave: (change: Partial<LocalVmRecord>) => Promise<void>;
  readonly withLock: (fence: null, signal: AbortSignal, work: (signal: AbortSignal) => Promise<void>) => Promise<void>;
  readonly refreshState: (signal: AbortSignal) => Promise<string>;
  readonly throwInvalidState: (reason: string) => never;
};

/** A QEMU process that is about to start. */
export type Start = {
  readonly context: VmContext;
  readonly dir: string;
  readonly spec: VmSpec;
  readonly accel: 'kvm' | 'tcg';
  /** The ISO image to boot from once. */
  readonly bootIso: VmIso | undefined;
  /** True if the process receives its state from a migration. */
  readonly isIncoming: boolean;
  readonly signal: AbortSignal;
};

/** What a QEMU process needs for the devices of one type. */
export type PreparedDevices = {
  readonly args?: readonly string[];
  /** The arguments that end the command line. */
  readonly trailingArgs?: readonly string[];
  /** The VM's own volumes that QEMU opens. The process is recorded as their client, so that it can be fenced. */
  readonly writableVolumes?: readonly Volume[];
  readonly readOnlyVolumes?: readonly Volume[];
  /** The files in /dev, or systemd's device classes, that the sandbox must allow, also for a later hot-plug. */
  readonly hostDevices?: readonly string[];
};

export type ApplyOptions = {
  readonly signal: AbortSignal;
  /** True if a job applies the spec. The job may be changing another type of device. */
  readonly isPartOfJob: boolean;
};

/** The state that a device keeps outside the disks and the memory. The caller holds the VM's lock. */
export type DeviceSnapshots = {
  /** Throws if the state is missing or corrupt. It is called before the disks are changed. */
  readonly requireReadable: (vm: DeviceVm) => Promise<unknown>;
  /** Throws if the state of a VM without a process cannot be written. The state stays the same. */
  readonly requireWritable: (vm: DeviceVm) => Promise<void>;
  /** The name is not in use. */
  readonly create: (vm: DeviceVm, name: string) => Promise<void>;
  readonly delete: (vm: DeviceVm, name: string) => Promise<void>;
  /** Reverts a VM without a process. A state that is newer than the snapshot stays as it is. */
  readonly revert: (vm: DeviceVm, name: string) => Promise<void>;
};

/**
 * One type of device, with its members in the order of a run. Each member covers all of a VM's devices of the type, and
 * is also called for a VM that has none.
 */
export type Device = {
  /** Throws if `prepare` would fail. The VM's previous process may still be running. */
  readonly requireSupport?: (context: VmContext, spec: VmSpec, signal: AbortSignal) => Promise<unknown>;
  /** Returns what the sandbox must allow, apart from access to storage. Default: `none`. */
  readonly getNetworkAccess?: (context: VmContext, spec: VmSpec) => NetworkAccess;
  /** Sets up the host for a new process. `release` follows, even if this fails. */
  readonly prepare: (start: Start) => Promise<PreparedDevices>;
  /** Makes the changes that `release` cannot undo, once every type is prepared. */
  readonly commit?: (start: Start) => Promise<void>;
  /** Returns true if the guest must stay paused until `activate` has succeeded. */
  readonly needsActivation?: (spec: VmSpec) => boolean;
  /** Completes the setup after QEMU has started. The next agent repeats it if the guest has not run. */
  readonly activate?: (context: VmContext, run: ActiveRun['run'], signal: AbortSignal) => Promise<void>;
  /** Takes control of a new process before the agent resumes its guest. */
  readonly attach?: (vm: DeviceVm, qmp: Qmp, spec: VmSpec) => Promise<void>;
  /** Takes control of a process that an earlier agent started, and completes that agent's changes in the background. */
  readonly reattach?: (vm: DeviceVm, qmp: Qmp) => void;
  /**
   * Returns a function that writes the device's state to its volume, or null if the process has no such state. The
   * function runs periodically and after `wake`, without the VM's lock, and not during a migration.
   */
  readonly createSync?: (vm: DeviceVm, activeRun: ActiveRun, wake: () => void) => ((qmp: Qmp) => Promise<void>) | null;
  /**
   * Hot-plugs, unplugs and changes devices until the process, if there is one, matches the VM's spec. It records each
   * step in the run's spec, so whatever remains shows as `isRestartNeeded`. It runs under the VM's lock, and is repeated.
   */
  readonly apply?: (vm: DeviceVm, options: ApplyOptions) => Promise<void>;
  /** Continues in the background what `apply` had to leave open. It is called with each metric sample. */
  readonly retry?: (vm: DeviceVm) => void;
  /** Brings the volumes up to date on the source of a migration. `wasRunning` is true if the VM had a process. */
  readonly beforeMigration?: (vm: DeviceVm, wasRunning: boolean) => Promise<void>;
  /** Cleans up after a process has exited or has failed to start. `spec` describes that process. */
  readonly release?: (vm: DeviceVm, spec: VmSpec) => Promise<void>;
  /** Finishes with the old volumes of a VM without a process, before it gets the spec of a restore or a revert. */
  readonly beforeRestore?: (vm: DeviceVm) => Promise<void>;
  readonly snapshots?: DeviceSnapshots;
  /** Returns why a process with this spec cannot load a snapshot's memory, as a clause that follows "because". */
  readonly findMemoryMismatch?: (context: VmContext, spec: VmSpec, memory: SnapshotMemory) => string | null;
};
