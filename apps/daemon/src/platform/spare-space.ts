/**
 * Measures the disk space that the replica's maintenance can use without causing a pause of this host's guests. See
 * "The space that etcd needs" in the agent's pools/DESIGN.md.
 */
import { getAgentDir } from '@quorate/agent/agent-dir';
import { readGuestReserveBytes } from '@quorate/agent/pools/etcd-space';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { freeBytes, nearestDirectory } from '@quorate/host/disk';
import type { ReplicaPaths } from '../config/paths';

type Paths = Pick<ReplicaPaths, 'dataDir' | 'etcdDataDir'>;

/** Returns the free bytes at `path` that neither etcd nor the guests need. The path does not have to exist. */
export const readSpareBytes = async ({ dataDir, etcdDataDir }: Paths, path: string): Promise<number> => {
  const root = await nearestDirectory(path);
  const reservedBytes = await readGuestReserveBytes({ root, dir: getAgentDir(dataDir), etcdDir: etcdDataDir });
  return Math.max(0, (await freeBytes(root)) - reservedBytes);
};

/**
 * Checks that `bytes` can be written at `path`. `action` is the subject of the error message.
 *
 * @throws AppError `DISK_FULL`.
 */
export const requireSpareBytes = async (
  paths: Paths,
  { path, bytes, action }: { readonly path: string; readonly bytes: number; readonly action: string },
): Promise<void> => {
  const spareBytes = await readSpareBytes(paths, path);
  if (spareBytes >= bytes) return;
  throw new AppError('DISK_FULL', {
    message: `${action} requires ${formatBytes(bytes)} in ${path}, but only ${formatBytes(spareBytes)} is available (excluding the space reserved for etcd and running VMs)`,
    hint: 'Free up space on that disk, or migrate VMs to another node or storage pool. Then retry.',
  });
};
