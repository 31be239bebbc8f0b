/**
 * Formats QEMU options. QEMU treats a comma as an option separator, so paths are passed only as JSON. Options that do
 * not accept JSON use fixed file names relative to QEMU's working directory.
 */

import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { diskNode } from '../arguments';
import { getBlockDriver } from '../block-drivers/volumes';
import type { FileAccess } from '../disk-access';

/** The properties of a device or block node, as the command line and QMP both take them. */
export type Properties = Readonly<Record<string, unknown>>;

/** What the devices of a VM are built from. */
export type HardwareInput = {
  readonly spec: VmSpec;
  readonly accel: 'kvm' | 'tcg';
  readonly getPath: (volume: Volume) => string;
  /**
   * The backing image of each disk. If omitted, QEMU trusts the disk headers, which is safe only for newly created
   * disks.
   */
  readonly bases?: readonly (Volume | null)[];
  /** How QEMU accesses each writable disk, by path. The default is the host's page cache. */
  readonly fileAccess?: ReadonlyMap<string, FileAccess>;
  /** The QEMU machine type, or null for the latest. Saved or migrated memory requires the type on which it ran. */
  readonly machineType: string | null;
};

/** Formats an option whose value is JSON. Undefined properties are left out. */
export const jsonOption = (option: string, value: Properties): string[] => [option, JSON.stringify(value)];

/** Returns the `-blockdev` option of a read-only volume. */
export const readOnlyNodeOption = ({ getPath }: HardwareInput, node: string, volume: Volume): string[] =>
  jsonOption('-blockdev', {
    'node-name': node,
    ...getBlockDriver(volume).describe(volume, { getPath, base: null }),
    'read-only': true,
  });

/** Returns the `-blockdev` option of a disk. `index` is the disk's position in the spec. */
export const diskNodeOption = (
  { getPath, bases, fileAccess }: HardwareInput,
  volume: Volume,
  { index, slot }: { readonly index: number; readonly slot: number },
): string[] =>
  jsonOption('-blockdev', {
    'node-name': diskNode(slot),
    ...getBlockDriver(volume).describe(volume, {
      getPath,
      base: bases?.[index],
      access: fileAccess?.get(getPath(volume)),
    }),
    discard: 'unmap',
  });

/** An I/O error pauses the guest, and the request is retried when the guest resumes. */
export const PAUSE_ON_DISK_ERROR = { werror: 'stop', rerror: 'stop' } as const;
