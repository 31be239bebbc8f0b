/** Converts between the notations in which QEMU and its tools take the location of a volume. */
import type { Volume } from '@quorate/core/vms/vm';

/**
 * `path` is a file name as QEMU's tools accept it: an absolute path, or a `json:` name for a volume that is not a file.
 * It contains no secret. `format` is the format in which the pool stores the volume.
 */
export type DiskLocation = { readonly path: string; readonly format: Volume['format'] };
type FileOptions = Readonly<Record<string, string>>;

const JSON_PREFIX = 'json:';

/** Returns the `path` of a volume that QEMU opens with these options of a protocol driver. */
export const toJsonPath = (file: FileOptions): string => JSON_PREFIX + JSON.stringify({ file });

/** Returns the options that open a volume with `-blockdev` or `blockdev-add`. */
export const toBlockOptions = ({ path, format }: DiskLocation): { driver: Volume['format']; file: FileOptions } => ({
  driver: format,
  file: path.startsWith(JSON_PREFIX)
    ? JSON.parse(path.slice(JSON_PREFIX.length)).file
    : { driver: 'file', filename: path },
});

/** Returns the argument that opens a volume with `--image-opts` or `--target-image-opts`. */
export const toImageOptions = (disk: DiskLocation): string => {
  const { driver, file } = toBlockOptions(disk);
  const options = Object.entries(file).map(([key, value]) => `file.${key}=${value.replaceAll(',', ',,')}`);
  return [`driver=${driver}`, ...options].join(',');
};
