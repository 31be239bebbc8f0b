/** The part of a storage driver that tells QEMU how to open the volumes of one type of pool. */
import type { Volume } from '@quorate/core/vms/vm';
import type { FileAccess, PrepareOptions } from '../disk-access';
import type { Qmp } from '../qmp';

/** The options of a block node, as `-blockdev` and `blockdev-add` both take them. */
export type BlockOptions = Readonly<Record<string, unknown>>;

/** A running QEMU process. `dir` is the VM's directory. */
export type LiveProcess = {
  readonly qmp: Qmp;
  readonly dir: string;
  readonly getPath: (volume: Volume) => string;
  readonly signal: AbortSignal;
};

type DescribeRequest = {
  readonly getPath: (volume: Volume) => string;
  /** The validated backing volume, or null if there is none. If it is undefined, QEMU trusts the volume's header. */
  readonly base?: Volume | null | undefined;
  /** The result of `prepare`. */
  readonly access?: FileAccess | undefined;
};

/** A block node to open. The fields of `FileAccess` are the result of `prepare`. */
export type NodeRequest = Partial<FileAccess> & {
  readonly name: string;
  readonly volume: Volume;
  readonly base: Volume | null;
};

/** Each `path` is the result of the node's `PoolDriver.getPath`. */
export type BlockDriver = {
  /** True if QEMU reaches the storage through its own IP sockets. */
  readonly needsNetwork: boolean;
  /** The memory that QEMU needs for each open volume, in addition to its usual overhead. */
  readonly memoryBytesPerVolume: number;
  /** Returns the format in which the pool stores a volume that has this format as a file. */
  readonly getStoredFormat: (format: Volume['format']) => Volume['format'];
  /** Returns the paths on this host that the sandbox of a VM must allow QEMU to write. */
  readonly listWritablePaths: (path: string) => string[];
  /**
   * Checks that a volume cannot make QEMU open anything but an image in the same pool. Returns the backing file that
   * QEMU must open, or null. Throws `IMAGE_INVALID` or a system error.
   */
  readonly validate: (volume: Volume & { readonly path: string }) => Promise<Pick<Volume, 'name' | 'format'> | null>;
  /**
   * Prepares a volume that a VM is about to open for writing. Throws `POOL_UNUSABLE`, or `POOL_UNSAFE_FOR_HA` if `ha`
   * is set and a failover would be unsafe.
   */
  readonly prepare: (volume: Volume, options: PrepareOptions) => Promise<FileAccess>;
  /** Returns the options that open a volume on the command line. */
  readonly describe: (volume: Volume, request: DescribeRequest) => BlockOptions;
  /** Opens a volume in a running process, which is confined. QEMU must not follow the volume's header. */
  readonly open: (live: LiveProcess, request: NodeRequest, isWritable: boolean) => Promise<void>;
};
