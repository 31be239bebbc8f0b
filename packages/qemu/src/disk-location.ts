/** Tells QEMU and its tools where a volume is, whether the volume is a file or an image in Ceph. */
import type { Volume } from '@quorate/core/compute/vm';

/**
 * `path` is a file name as QEMU's tools accept it: an absolute path, or a `json:` name for a volume that is not a file.
 * It contains no secret. `format` is the format in which the pool stores the volume.
 */
export type DiskLocation = { readonly path: string; readonly format: Volume['format'] };
type FileOptions = Readonly<Record<string, string>>;

const JSON_PREFIX = 'json:';

/** Returns true if `path` names a file of this host. */
export const isFilePath = (path: string): boolean => !path.startsWith(JSON_PREFIX);

/** Returns the `path` of a volume that QEMU opens with these options of a protocol driver. */
export const toJsonPath = (file: FileOptions): string => JSON_PREFIX + JSON.stringify({ file });

/** Returns the location of a volume at `path`. A volume that is not a file is always raw. */
export const toLocation = (path: string, format: Volume['format']): DiskLocation => ({
  path,
  format: isFilePath(path) ? format : 'raw',
});

/** Returns the options that open a volume with `-blockdev` or `blockdev-add`. */
export const toBlockOptions = ({ path, format }: DiskLocation): { driver: Volume['format']; file: FileOptions } =>
  isFilePath(path)
    ? { driver: format, file: { driver: 'file', filename: path } }
    : { driver: 'raw', file: JSON.parse(path.slice(JSON_PREFIX.length)).file };

/** Returns the argument that opens a volume with `--image-opts` or `--target-image-opts`. */
export const toImageOptions = (disk: DiskLocation): string => {
  const { driver, file } = toBlockOptions(disk);
  const options = Object.entries(file).map(([key, value]) => `file.${key}=${value.replaceAll(',', ',,')}`);
  return [`driver=${driver}`, ...options].join(',');
};

/**
 * Returns the options with which a VM opens a volume that is not a file. Ceph's client cache is off, so a write that
 * the guest sees as complete is stored in Ceph.
 */
export const toUncachedOptions = (path: string) => ({
  ...toBlockOptions({ path, format: 'raw' }),
  cache: { direct: true },
});
