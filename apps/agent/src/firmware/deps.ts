/** Declares what the firmware service needs from the agent. */
import type { PoolLocation, VmSpec, Volume } from '@quorate/core/vms/vm';
import type { SmallVolumeTools } from '@quorate/qemu/firmware/small-volume';
import type { Launcher } from '@quorate/qemu/launcher';
import type { VmPoolDriver } from '../pools/driver';

type Fill = (path: string) => Promise<void>;

export type FirmwareDeps = {
  readonly launcher: Launcher;
  readonly searchPath: string;
  /** Throws `QEMU_MISSING` if qemu-img is not installed. */
  readonly getTools: () => SmallVolumeTools;
  readonly getPath: (volume: Volume) => string;
  readonly getDriver: (pool: PoolLocation) => Pick<VmPoolDriver, 'openOffline'>;
  /** Creates a volume unless it exists, and flushes it to disk. */
  readonly createVolume: (volume: Volume, fill: Fill) => Promise<void>;
  /** Replaces a volume atomically, and flushes it to disk. */
  readonly replaceVolume: (volume: Volume, fill: Fill) => Promise<void>;
};

/** A VM, with the directory in which its QEMU runs. */
export type VmLocation = { readonly spec: VmSpec; readonly dir: string };
