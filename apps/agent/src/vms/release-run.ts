import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/vms/vm';
import { FILES } from '@quorate/qemu/arguments';
import type { DeviceVm } from './devices/device';
import { DEVICES } from './devices/table';
import { storeExportedBitmaps } from './stored-bitmaps';
import { HELPER_LOGS } from './thaw-helper';

/** A killed QEMU and the helpers of its run leave these files behind. */
const RUN_FILES = [
  FILES.monitor,
  FILES.spareMonitor,
  FILES.fileMonitor,
  FILES.serial,
  FILES.vnc,
  FILES.guestAgent,
  FILES.incoming,
  FILES.pid,
  FILES.cephConfig,
  ...HELPER_LOGS,
];

/** Releases the devices, the claim (HA lease) and the sockets of a finished run. Failures are logged, not thrown. */
export const releaseRunResources = async (vm: DeviceVm, spec: VmSpec): Promise<void> => {
  const { context, dir, record } = vm;
  const steps = [
    // The bitmaps and the devices save their state while the claim is still held.
    () => storeExportedBitmaps(vm),
    ...DEVICES.toReversed().map((device) => () => device.release?.(vm, spec)),
    () => context.claims?.release(spec),
    () => record.run && context.fencing.release(record.run),
    () => {
      for (const file of RUN_FILES) rmSync(join(dir, file), { force: true });
    },
  ];
  for (const step of steps)
    await (async () => step())().catch((err: unknown) =>
      context.logger.warn({ vm: spec.name, err }, 'failed to clean up after the VM stopped'),
    );
};
