/** Runs the boot test on the volumes of a VM that has no process, such as an imported VM. The volumes are only read. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { listFirmwareKinds } from '@quorate/core/vms/firmware';
import type { VmDisk, Volume } from '@quorate/core/vms/vm';
import { getDiskBootOrder } from '@quorate/core/vms/vm-settings';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import { type NbdExport, startNbdServer } from '@quorate/qemu/backup/nbd-server';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { locateSmallVolume, readSmallVolume } from '@quorate/qemu/firmware/small-volume';
import type * as z from 'zod';
import { type BackupContext, LOCAL_POOL_LOCATION } from './deps';
import { bootTestVm, NBD_SOCKET, requireResources, withTestDirectory } from './verify';

type Input = z.output<typeof backupCalls.bootTest.input>;

/** Implements `backupCalls.bootTest`. */
export const bootTestDisks = async (context: BackupContext, { spec: vm, maxBytes }: Input, signal: AbortSignal) => {
  const { pools, scratch } = context;
  const { img } = requireResources(context, vm);
  const toScratch = ({ name }: Volume): Volume => ({ pool: LOCAL_POOL_LOCATION, name, format: 'qcow2' });
  const spec = {
    ...vm,
    id: randomUUID(),
    disks: vm.disks.map((disk) => ({ ...disk, volume: toScratch(disk.volume) })),
    firmwareVars: vm.firmwareVars && toScratch(vm.firmwareVars),
    tpmState: vm.tpmState && toScratch(vm.tpmState),
    nics: [],
    ha: false,
    bootOrder: getDiskBootOrder(vm),
  };
  const firmware = new Map<string, Buffer>();
  for (const volume of listFirmwareKinds(vm).flatMap((kind) => vm[kind] ?? []))
    firmware.set(
      volume.name,
      await readSmallVolume({ img, scratch, signal }, locateSmallVolume(volume, pools.getPath)),
    );
  return withExports({ ...context, signal }, vm.disks, (exports) =>
    withTestDirectory(context, spec.id, async (dir) => {
      const stopServer = await startNbdServer(join(dir, NBD_SOCKET), exports);
      const test = { spec, dir, firmware, pool: LOCAL_POOL_LOCATION, maxBytes };
      return bootTestVm(context, test, signal).finally(stopServer);
    }),
  );
};

/** The test VM reads the disks through the agent, so its QEMU gets no access to the pool. */
const withExports = async <T>(
  context: BackupContext & { readonly signal: AbortSignal },
  [disk, ...others]: readonly VmDisk[],
  use: (exports: Map<string, NbdExport>) => Promise<T>,
): Promise<T> => {
  if (disk === undefined) return use(new Map());
  const location = context.pools.locate(disk.volume);
  await getBlockDriver(disk.volume).validate({ ...disk.volume, ...location });
  return withDiskServer(context, { ...location, isWritable: false }, ({ sizeBytes, read }) =>
    withExports(context, others, (exports) =>
      use(exports.set(disk.volume.name, { sizeBytes, extents: [{ offset: 0, length: sizeBytes }], read })),
    ),
  );
};
