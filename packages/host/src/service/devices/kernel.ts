/** What the passthrough code needs from the operating system. Tests provide a simulated kernel. */
import { writeFile } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { type HostContext, runOrThrow } from '../context';

export type Kernel = {
  /** The directory that contains sys, dev and run. */
  readonly root: string;
  /** Writes an attribute in sysfs. Throws `HOST_COMMAND_FAILED`. */
  readonly write: (path: string, text: string) => Promise<void>;
  readonly loadVfio: () => Promise<void>;
  /** Returns a clause such as "is opened by upsd (process 7)" for each file in /dev that a process has open. */
  readonly findOpenFiles: () => Promise<ReadonlyMap<string, string>>;
  /** Returns a clause such as "is mounted at /srv" for each of these whole disks that the host uses. */
  readonly findDiskUses: (paths: readonly string[]) => Promise<ReadonlyMap<string, string>>;
  /** Returns the partition table and the signatures, such as `LVM2_member`, of each whole disk that has any. */
  readonly readDiskContents: () => Promise<ReadonlyMap<string, readonly string[]>>;
  /** Stops the idle logical volumes and arrays on these whole disks. Throws `DEVICE_UNUSABLE` or `HOST_COMMAND_FAILED`. */
  readonly deactivateDisks: (paths: readonly string[]) => Promise<void>;
  /** Lists the network interfaces with their global addresses, including disabled interfaces. */
  readonly listLinks: () => Promise<readonly { readonly name: string; readonly addresses: readonly string[] }[]>;
};

/** Returns the operations that change the real host. */
export const createKernelWriter = (context: Pick<HostContext, 'run'>): Pick<Kernel, 'root' | 'write' | 'loadVfio'> => ({
  root: '/',
  write: (path, text) =>
    writeFile(path, text).catch((cause: Error) => {
      throw new AppError('HOST_COMMAND_FAILED', { message: `cannot write to ${path}: ${cause.message}`, cause });
    }),
  loadVfio: async () => void (await runOrThrow(context, ['modprobe', 'vfio-pci'], { timeoutMs: 60_000 })),
});
