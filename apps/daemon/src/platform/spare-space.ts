/**
 * Measures the disk space that the replica's maintenance can use without causing a pause of this host's guests. See
 * "The space that etcd needs" in the agent's pools/DESIGN.md.
 */
import { getAgentDir } from '@quorate/agent/agent-dir';
import { readGuestReserveBytes } from '@quorate/agent/pools/etcd-space';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes, pluralize } from '@quorate/core/text/format';
import { freeBytes, nearestDirectory } from '@quorate/host/disk';
import type { ReplicaPaths } from '../config/paths';

type Paths = Pick<ReplicaPaths, 'dataDir' | 'etcdDataDir'>;
type Write = { readonly bytes: number; readonly action: string };

/** Returns the free bytes at `path` that neither etcd nor the guests need. The path does not have to exist. */
export const readSpareBytes = async ({ dataDir, etcdDataDir }: Paths, path: string): Promise<number> => {
  const root = await nearestDirectory(path);
  const reservedBytes = await readGuestReserveBytes({ root, dir: getAgentDir(dataDir), etcdDir: etcdDataDir });
  return Math.max(0, (await freeBytes(root)) - reservedBytes);
};

/**
 * Describes how writing `bytes` to etcd's file system can pause this host's running guests. `action` is the subject of
 * `detail`. Returns null if there is enough space, or if no running guest has a disk on that file system.
 */
export const findGuestPause = async (
  { dataDir, etcdDataDir }: Paths,
  { bytes, action }: Write,
): Promise<{ readonly detail: string; readonly fix: string } | null> => {
  // Few runs need this, and a replica otherwise keeps the code for VMs out of its main thread.
  const { predictGuestPause } = await import('@quorate/agent/vms/guest-pause');
  const etcdDir = await nearestDirectory(etcdDataDir);
  const pause = await predictGuestPause({ dir: getAgentDir(dataDir), etcdDir }, bytes);
  if (pause === null) return null;
  return {
    detail: `${action} can pause ${pluralize(pause.guestCount, 'running VM')} on this host, because it requires ${formatBytes(bytes)} in ${etcdDataDir} in addition to the space reserved for etcd and running VMs`,
    fix: `To keep the VMs running, first free up ${formatBytes(pause.missingBytes)} on that disk.`,
  };
};

/** Returns the result of `findGuestPause` as one message, for an operation that has priority over guests. */
export const findPauseWarning = async (paths: Paths, write: Write): Promise<string | null> => {
  const pause = await findGuestPause(paths, write);
  return pause === null ? null : `${pause.detail}. ${pause.fix}`;
};

/**
 * Checks that `bytes` can be written at `path`. `action` is the subject of the error message.
 *
 * @throws AppError `DISK_FULL`.
 */
export const requireSpareBytes = async (
  paths: Paths,
  { path, bytes, action }: Write & { readonly path: string },
): Promise<void> => {
  const spareBytes = await readSpareBytes(paths, path);
  if (spareBytes >= bytes) return;
  throw new AppError('DISK_FULL', {
    message: `${action} requires ${formatBytes(bytes)} in ${path}, but only ${formatBytes(spareBytes)} is available (excluding the space reserved for etcd and running VMs)`,
    hint: 'Free up space on that disk, or migrate VMs to another host or storage pool. Then retry.',
  });
};
