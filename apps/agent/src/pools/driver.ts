/**
 * The interfaces that every type of storage pool implements on a node. A volume is not always a file: give QEMU and its
 * tools the result of `locate`, and use `withFile` and `create` to read or write a volume with Node.js. QEMU's options
 * for a volume come from the type's `BlockDriver` in `@quorate/qemu`.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { FoundVolume, PoolSpace } from '@quorate/core/storage/pool-calls';
import type { PoolCapabilities } from '@quorate/core/storage/pool-types';
import type { Arbiter } from '@quorate/core/vms/arbiter';
import type { PoolLocation, VmSpec, Volume } from '@quorate/core/vms/vm';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import type { DiskTool } from '@quorate/qemu/disk-tool';
import type { OfflineDisk, OfflineTools } from '@quorate/qemu/disks';

/** A volume in the driver's pool. */
export type PoolEntry = Pick<Volume, 'name' | 'format'>;

/** `rejectsFencedWrites` means that the storage rejects this node's writes after another node has taken over a disk. */
export type PingResult =
  | { readonly kind: 'responding'; readonly rejectsFencedWrites: boolean; readonly isUnsafeForHa?: boolean }
  | { readonly kind: 'lost'; readonly error: AppError };

export type NewDisk = PoolEntry & {
  /** The size that a guest sees. */
  readonly sizeBytes: number;
  /** The base image in the same pool, of which the disk is a copy-on-write clone. Without it, the disk reads as zeros. */
  readonly base?: PoolEntry | null;
  /** The free space that `fill` requires. */
  readonly needsBytes?: number | undefined;
  /** Writes and flushes the content with a QEMU tool that does not create the disk again, such as `convert -n`. */
  readonly fill?: (disk: DiskLocation) => Promise<void>;
  /** Makes the disk an incomplete volume with this restore map. Only for a driver that has `restores`. */
  readonly restoreMap?: Pick<NewDisk, 'sizeBytes' | 'fill'>;
};

/** The part of `PoolDriver` that the VM service uses. Its methods do not check that the pool is available. */
export type VmPoolDriver = {
  readonly capabilities: PoolCapabilities;
  /** Returns the snapshot, revert and resize operations for a validated volume that no process has open. */
  readonly openOffline: (volume: PoolEntry, tools: OfflineTools) => OfflineDisk;
  /** See `PoolDriver.requireSpace`. If this is missing, the pool counts as large enough. */
  readonly requireSpace?: (bytes: number) => Promise<void>;
  /** Returns true if writes to the volume fail for lack of space. Throws a system error if that is unknown. */
  readonly isFull: (name: string) => Promise<boolean>;
  /**
   * Present if an instant restore needs a restore map (`@quorate/qemu/restore-map`). The driver lists, describes and
   * removes an incomplete volume like any other, but nothing can open it by its name before `complete`.
   */
  readonly restores?: {
    readonly isComplete: (name: string) => Promise<boolean>;
    readonly complete: (name: string) => Promise<void>;
    /** Throws while a process has the map open. */
    readonly removeMap: (name: string) => Promise<void>;
  };
};

/**
 * Access to one pool on this node. All methods except `getPath`, `locate`, `mark`, `unmark` and those of `VmPoolDriver`
 * throw `POOL_UNUSABLE` if the pool is unavailable.
 */
export type PoolDriver = VmPoolDriver & {
  /** Returns the `path` of `locate`. */
  readonly getPath: (name: string) => string;
  /** Returns the name and the format with which QEMU opens a volume. */
  readonly locate: (volume: PoolEntry) => DiskLocation;
  /** Throws `POOL_FULL` if QEMU cannot read volumes now. Only drivers whose reads need free space have this method. */
  readonly requireReadable?: () => Promise<void>;
  /** Creates a disk atomically, without a temporary copy. An existing disk is kept. Throws `POOL_FULL`. */
  readonly createDisk: (disk: NewDisk, signal: AbortSignal) => Promise<void>;
  /** Provides a volume as a read-only file in the volume's format while `use` runs. The file may be a temporary copy. */
  readonly withFile: <T>(volume: PoolEntry, use: (path: string) => Promise<T>, signal: AbortSignal) => Promise<T>;
  /**
   * Writes the marker file. Returns true if the directory was already marked for this pool. Throws `CONFLICT` if it
   * belongs to another pool. An RBD pool has no marker, and is only tested.
   */
  readonly mark: () => Promise<boolean>;
  /** Removes the marker file, or this node's copy of the Ceph key. */
  readonly unmark: () => Promise<void>;
  /** Returns the mode of the pool's directory, which the pool's test can change. Needs no marker. */
  readonly readMode?: () => Promise<number | undefined>;
  /** Restores the result of `readMode` after the pool was rejected. Needs no marker. */
  readonly restoreMode?: (mode: number) => Promise<void>;
  readonly space: () => Promise<PoolSpace>;
  /** Checks cheaply whether the storage responds. Throws if the pool is unusable for another reason. */
  readonly ping: () => Promise<PingResult>;
  /** Throws `POOL_FULL` if writing this many more bytes would use the space that is reserved for running VMs. */
  readonly requireSpace: (bytes: number) => Promise<void>;
  /**
   * Runs `work`, and aborts it with `POOL_FULL` when the pool reaches the space that etcd needs. Absent if the pool
   * cannot share its space with etcd. Call it through `withWriteLimit`.
   */
  readonly limitWrites?: <T>(signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>) => Promise<T>;
  /** Returns the sorted file names, including those of incomplete volumes. */
  readonly names: () => Promise<readonly string[]>;
  /** Returns a volume's file size or RBD image size in bytes, or null if the volume does not exist. */
  readonly fileSize: (name: string) => Promise<number | null>;
  /**
   * Reads a volume's header without locking the volume or opening any other file. Returns null if the name is not a
   * regular file.
   */
  readonly describe: (name: string) => Promise<FoundVolume | null>;
  /** Describes those of the volumes that exist. Without `withSnapshots`, a driver may omit `snapshotBytes`. */
  readonly describeAll: (
    names: readonly string[],
    signal: AbortSignal,
    options?: { readonly withSnapshots?: boolean | undefined },
  ) => Promise<FoundVolume[]>;
  /** Returns true if a QEMU on any host has a writable disk open, whatever its format. Throws if that is unknown. */
  readonly isOpen: (name: string, signal: AbortSignal) => Promise<boolean>;
  /** Returns true if a process has the volume open and may write to it. */
  readonly isInUse: (volume: PoolEntry, signal: AbortSignal) => Promise<boolean>;
  /** Copies a volume within the pool, and keeps its base image. Absent if `qemu-img convert` can do that. */
  readonly copy?: (names: { readonly from: string; readonly to: string }, signal: AbortSignal) => Promise<void>;
  /**
   * Creates a volume atomically. If the volume exists, it is kept and `fill` is not called. `fill` must flush what it
   * writes. Throws `POOL_FULL`.
   */
  readonly create: (name: string, fill: (path: string) => Promise<void>, needsBytes?: number) => Promise<void>;
  /**
   * Replaces a volume atomically with what `fill` writes to disk. In a directory, a process that has the volume
   * open keeps the old one, and earlier replacements that have not finished when `fill` starts fail. Throws `POOL_FULL`.
   */
  readonly replace: (name: string, fill: (path: string) => Promise<void>) => Promise<void>;
  /** Provides an empty temporary file while `use` runs. Throws `POOL_FULL`, unless `needsBytes` is null. */
  readonly scratch: <T>(use: (path: string) => Promise<T>, needsBytes?: number | null) => Promise<T>;
  /** Provides a private temporary directory while `use` runs. */
  readonly withWorkspace: <T>(use: (workspace: Workspace) => Promise<T>) => Promise<T>;
  readonly remove: (name: string) => Promise<void>;
  /** Removes the incomplete volumes that a dead agent left behind. */
  readonly sweep: () => Promise<void>;
};

/** A temporary directory in a pool, for an import that does not know in advance how much space it needs. */
export type Workspace = {
  readonly dir: string;
  /** Reserves space for the next `bytes` bytes, and releases the previous reservation. Throws `POOL_FULL`. */
  readonly claim: (bytes: number) => Promise<void>;
  /** Turns a flushed file in `dir` into a volume. An existing volume is kept. */
  readonly publish: (path: string, name: string) => Promise<void>;
};

/** One QEMU process of a VM. `name` is unique. */
export type Run = { readonly name: string; readonly spec: VmSpec };

/** Makes the storage of a VM ready for QEMU and its tools. The methods throw `POOL_UNUSABLE` or `POOL_FULL`. */
export type PoolActivation = {
  /** Connects to the VM's pools, and checks that QEMU would not wait for them without a time limit. */
  readonly activate: (spec: VmSpec) => Promise<void>;
  /** Throws `POOL_FULL` if one of the VM's pools is full and would block QEMU's requests instead of failing them. */
  readonly requireNotFull: (spec: VmSpec) => Promise<void>;
};

/**
 * Implements the capability `fencing: 'blocklist'`. A start calls `fence`, `record` and `requireNoOtherRun` in this
 * order, before the guest runs. See "Fencing" in rbd/DESIGN.md.
 */
export type PoolFencing = {
  /**
   * Activates the pools of a VM that has no process on this node, and blocks the VM's earlier processes. For an HA VM,
   * `confirm` must throw unless this node may run the VM. For another VM, a process that is still connected causes
   * `IN_USE`.
   */
  readonly fence: (spec: VmSpec, confirm: () => Promise<void>) => Promise<void>;
  /** Runs `open`, in which QEMU opens the volumes without writing to them, and then records QEMU's clients. */
  readonly record: <T>(run: Run, volumes: readonly Volume[], open: () => Promise<T>) => Promise<T>;
  /** Throws `IN_USE` if another process of the VM has recorded a client since `fence`. */
  readonly requireNoOtherRun: (run: Run) => Promise<void>;
  /** Removes the records of a process that has exited, in the background. After a failure, `fence` removes them. */
  readonly release: (run: Run) => void;
};

/** Runs the programs with which a pool confirms that this host may run its HA VMs. See `heartbeat-files.ts`. */
export type Heartbeats = {
  /**
   * Starts the arbiter's program unless it is running. The program outlives the agent, and exits when no claim file of a
   * running process names it. Call this every second, after writing such a file. Throws the launcher's errors.
   */
  readonly ensure: (arbiter: Arbiter) => Promise<void>;
};

/**
 * The driver of one type of pool. `activation` and `fencing` cover all pools of the type, because a VM can use several
 * of them. They are called for every VM, and must ignore the volumes of other types.
 */
export type PoolTypeDriver = {
  /** Returns the driver of one pool. It is called for every operation, so it must be cheap. */
  readonly open: (pool: PoolLocation) => PoolDriver;
  /** Null if the volumes are always ready. */
  readonly activation: PoolActivation | null;
  /** Null if file locks protect the volumes. */
  readonly fencing: PoolFencing | null;
};

export type DriverContext = {
  /** The agent's directory, which holds the pools that have no path. */
  readonly dir: string;
  /** The data directory of the replica or node, in which no other pool may be created. */
  readonly dataDir?: string | undefined;
  /** The data directory of etcd, if this host is a replica. */
  readonly etcdDir?: string | undefined;
  readonly tool: DiskTool;
  readonly nowMs: () => number;
  /** When this agent started, in Unix milliseconds. */
  readonly agentStartMs: number;
  /** The bytes reserved for volumes that are being created, by the device number of the file system. */
  readonly pendingBytes: Map<number, number>;
};

/** Runs a long write to a pool. See `PoolDriver.limitWrites`. */
export const withWriteLimit = <T>(
  driver: PoolDriver,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> => (driver.limitWrites === undefined ? work(signal) : driver.limitWrites(signal, work));

/** Throws `IN_USE` if a process may be writing to the volume. */
export const requireIdleVolume = async (driver: PoolDriver, volume: Volume, signal: AbortSignal): Promise<void> => {
  if (await driver.isInUse(volume, signal))
    throw new AppError('IN_USE', {
      message: `volume ${volume.name} is in use by another process`,
      // The storage lists a dead client for a while (30 seconds in Ceph), so a retry can succeed.
      ...(driver.capabilities.fencing === 'blocklist' && { data: { isFinal: false } }),
    });
};
