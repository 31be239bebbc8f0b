import { dirname } from 'node:path';
import { POOL_TYPES } from '@quorate/core/storage/pool-types';
import { statfs } from '@quorate/kit/isolated-fs';
import { openOfflineDisk } from '@quorate/qemu/disks';
import type { VmPoolDriver } from './driver';

/** A pool with less free space than this counts as full. */
const MIN_FREE_BYTES = 8 * 2 ** 20;

/** Implements `VmPoolDriver` for a directory pool. A qcow2 file stores its own snapshots. */
export const createFileOperations = (getPath: (name: string) => string): VmPoolDriver => ({
  capabilities: POOL_TYPES.dir.capabilities,
  openOffline: ({ name, format }, tools) => openOfflineDisk({ path: getPath(name), format }, tools),
  isFull: async (name) => {
    const { bavail, bsize } = await statfs(dirname(getPath(name)));
    return bavail * bsize < MIN_FREE_BYTES;
  },
});
