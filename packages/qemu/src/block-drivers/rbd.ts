/** Opens the volumes of an RBD pool, which are raw images that QEMU reaches with its own Ceph client. */
import { chmod, copyFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Volume } from '@quorate/core/vms/vm';
import { FILES } from '../arguments';
import { toBlockOptions } from '../disk-location';
import type { BlockDriver, BlockOptions, LiveProcess } from './block-driver';

/** A Ceph client buffers up to 100 MiB of requests (`objecter_inflight_op_bytes`), and has about 15 threads. */
const CEPH_CLIENT_BYTES = 128 * 2 ** 20;

/** Ceph's client cache is off, so a write that the guest sees as complete is stored in Ceph. */
const toUncachedOptions = (path: string) => ({
  ...toBlockOptions({ path, format: 'raw' }),
  cache: { direct: true },
});

/**
 * Opens an RBD volume as a block node with the given properties. A confined QEMU cannot read the pool's configuration
 * file, so it gets a temporary copy in the VM's directory, which other users cannot reach.
 */
const openRbdNode = async ({ qmp, dir, getPath }: LiveProcess, volume: Volume, node: BlockOptions): Promise<void> => {
  const options = toUncachedOptions(getPath(volume));
  const copy = join(dir, FILES.cephConfig);
  try {
    await copyFile(options.file.conf ?? '', copy);
    await chmod(copy, 0o644);
    const file = { ...options.file, conf: FILES.cephConfig };
    await qmp.run('blockdev-add', { ...options, file, ...node }, { timeoutMs: null });
  } finally {
    await rm(copy, { force: true });
  }
};

export const RBD_BLOCK_DRIVER: BlockDriver = {
  needsNetwork: true,
  memoryBytesPerVolume: CEPH_CLIENT_BYTES,
  getStoredFormat: () => 'raw',
  listWritablePaths: () => [],
  // A raw image has no header.
  validate: async () => null,
  prepare: async () => ({ isDirect: true }),
  describe: (volume, { getPath }) => toUncachedOptions(getPath(volume)),
  open: (live, { name, volume }, isWritable) =>
    openRbdNode(live, volume, { 'node-name': name, ...(isWritable ? { discard: 'unmap' } : { 'read-only': true }) }),
};
