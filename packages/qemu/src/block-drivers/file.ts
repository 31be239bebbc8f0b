/** Opens the volumes of a directory pool, which are qcow2 or raw files. */
import type { Volume } from '@quorate/core/vms/vm';
import { type FileAccess, prepareWritableFile } from '../disk-access';
import { validateDiskHeader } from '../disk-header';
import { withPassedFiles } from '../pass-file';
import type { BlockDriver, BlockOptions } from './block-driver';

/**
 * Returns the access to the backing image of an overlay. With io_uring, a direct read costs less CPU time than filling
 * the page cache. On other storage, such as NFS, the image stays cached, because several VMs read it.
 */
const getBaseAccess = (aio: FileAccess['aio']): FileAccess =>
  aio === 'io_uring' ? { isDirect: true, aio } : { isDirect: false };

const describeFile: BlockDriver['describe'] = (volume, { getPath, base, access }) => {
  const baseAccess = getBaseAccess(access?.aio);
  const backing = base && {
    ...describeFile(base, { getPath, base: null, access: baseAccess }),
    cache: { direct: baseAccess.isDirect },
  };
  return {
    driver: volume.format,
    file: { driver: 'file', filename: getPath(volume), aio: access?.aio },
    ...(volume.format !== 'raw' && backing !== undefined && { backing }),
    ...(access?.isDirect && { cache: { direct: true } }),
  };
};

const openFile: BlockDriver['open'] = (live, { name, volume, base, isDirect = false, aio }, isWritable) =>
  withPassedFiles(live, async (pass) => {
    const describe = async (entry: Volume, backing: BlockOptions | null, writes: boolean): Promise<BlockOptions> => {
      const access = writes ? { isDirect, aio } : getBaseAccess(aio);
      const filename = await pass(live.getPath(entry), { isWritable: writes, isDirect: access.isDirect });
      return {
        driver: entry.format,
        'read-only': !writes,
        // QEMU cannot reopen a passed file with other flags.
        'auto-read-only': false,
        cache: { direct: access.isDirect },
        file: { driver: 'file', filename, aio: access.aio },
        ...(entry.format === 'raw' ? {} : { backing }),
      };
    };
    const options = await describe(volume, base && (await describe(base, null, false)), isWritable);
    const node = { 'node-name': name, ...options, ...(isWritable && { discard: 'unmap' }) };
    await live.qmp.run('blockdev-add', node, { timeoutMs: null });
  });

export const FILE_BLOCK_DRIVER: BlockDriver = {
  needsNetwork: false,
  memoryBytesPerVolume: 0,
  getStoredFormat: (format) => format,
  listWritablePaths: (path) => [path],
  validate: validateDiskHeader,
  prepare: prepareWritableFile,
  describe: describeFile,
  open: openFile,
};
