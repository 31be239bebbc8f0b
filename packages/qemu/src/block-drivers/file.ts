/** Opens the volumes of a directory pool, which are qcow2 or raw files. */
import type { Volume } from '@quorate/core/compute/vm';
import { type FileAccess, prepareWritableFile } from '../disk-access';
import { validateDiskHeader } from '../disk-header';
import { withPassedFiles } from '../pass-file';
import type { BlockDriver, BlockOptions } from './block-driver';

/** A backing image never changes and several VMs read it, so it stays cached even if its overlay uses direct I/O. */
const describeFile = (getPath: (volume: Volume) => string, volume: Volume, base?: Volume | null): BlockOptions => ({
  driver: volume.format,
  file: { driver: 'file', filename: getPath(volume) },
  ...(volume.format === 'raw' || base === undefined
    ? {}
    : { backing: base && { ...describeFile(getPath, base, null), cache: { direct: false } } }),
});

const describeDirectAccess = (filename: string, access: FileAccess | undefined): BlockOptions =>
  access?.isDirect ? { cache: { direct: true }, file: { driver: 'file', filename, aio: access.aio } } : {};

const openFile: BlockDriver['open'] = (live, { name, volume, base, isDirect = false, aio }, isWritable) =>
  withPassedFiles(live, async (pass) => {
    const describe = async (entry: Volume, backing: BlockOptions | null, writes: boolean): Promise<BlockOptions> => ({
      driver: entry.format,
      'read-only': !writes,
      // QEMU cannot reopen a passed file with other flags.
      'auto-read-only': false,
      cache: { direct: writes && isDirect },
      file: {
        driver: 'file',
        filename: await pass(live.getPath(entry), { isWritable: writes, isDirect: writes && isDirect }),
        aio: writes ? aio : undefined,
      },
      ...(entry.format === 'raw' ? {} : { backing }),
    });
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
  describe: (volume, { getPath, base, access }) => ({
    ...describeFile(getPath, volume, base),
    ...describeDirectAccess(getPath(volume), access),
  }),
  open: openFile,
};
