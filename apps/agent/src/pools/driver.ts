/**
 * The interface that every type of storage pool implements. A volume is not always a file: give QEMU and its tools the
 * result of `locate`, and use `withFile` and `create` to read or write a volume with Node.js.
 */
import type { FoundVolume, PoolSpace } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import type { DiskTool } from '@quorate/qemu/disk-tool';

/** A volume in the driver's pool. */
export type PoolEntry = Pick<Volume, 'name' | 'format'>;

/** `rejectsFencedWrites` means that the storage rejects this node's writes after another node has taken over a disk. */
export type PingResult =
  | { readonly kind: 'responding'; readonly rejectsFencedWrites: boolean; readonly isUnsafeForHa?: boolean }
  | { readonly kind: 'lost'; readonly error: AppError };

/** A disk to create. */
export type NewDisk = PoolEntry & {
  /** The size that a guest sees. */
  readonly sizeBytes: number;
  /** The base image in the same pool, of which the disk is a copy-on-write clone. Without it, the disk reads as zeros. */
  readonly base?: PoolEntry | null;
  /** The free space that `fill` requires. */
  readonly needsBytes?: number | undefined;
  /** Writes and flushes the content with a QEMU tool that does not create the disk again, such as `convert -n`. */
  readonly fill?: (disk: DiskLocation) => Promise<void>;
};

/**
 * Access to one pool on this node. All methods except `getPath`, `locate`, `mark` and `unmark` throw `POOL_UNUSABLE` if the pool
 * is unavailable.
 */
export type PoolDriver = {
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
  /** Returns the sorted file names, including those of incomplete volumes. */
  readonly names: () => Promise<readonly string[]>;
  /** Returns a volume's file size or RBD image size in bytes, or null if the volume does not exist. */
  readonly fileSize: (name: string) => Promise<number | null>;
  /**
   * Reads a volume's header without locking the volume or opening any other file. Returns null if the name is not a
   * regular file.
   */
  readonly describe: (name: string) => Promise<FoundVolume | null>;
  /** Describes those of the volumes that exist. */
  readonly describeAll: (names: readonly string[], signal: AbortSignal) => Promise<FoundVolume[]>;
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

export type DriverContext = {
  /** The agent's directory, which holds the pools that have no path. */
  readonly dir: string;
  /** The data directory of the replica or node, in which no other pool may be created. */
  readonly dataDir?: string | undefined;
  readonly tool: DiskTool;
  readonly nowMs: () => number;
  /** When this agent started, in Unix milliseconds. */
  readonly agentStartMs: number;
  /** The bytes reserved for volumes that are being created, by the device number of the file system. */
  readonly pendingBytes: Map<number, number>;
};

/** Throws `IN_USE` if a process may be writing to the volume. */
export const requireIdleVolume = async (driver: PoolDriver, volume: Volume, signal: AbortSignal): Promise<void> => {
  if (await driver.isInUse(volume, signal))
    throw new AppError('IN_USE', {
      message: `volume ${volume.name} is in use by another process`,
      // Ceph lists a dead client for 30 seconds, so a retry can succeed.
      ...(volume.pool.type === 'rbd' && { data: { isFinal: false } }),
    });
};
